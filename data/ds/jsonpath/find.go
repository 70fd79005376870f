package jsonpath

import (
	"errors"

	"kvorum/data/ds/jsondoc"
	"kvorum/internal/invariants"
)

// Errors of Find.
var (
	ErrMatches = errors.New("the path matches too many values")
	ErrWork    = errors.New("the path takes too many steps to evaluate")
	ErrStopped = errors.New("the evaluation was stopped") // by Finder.Progress
)

// The limits of one evaluation. A document has fewer values than bytes, so a path that selects each value at most
// once meets only matchesMax.
const (
	matchesBase   = 1 << 16 // matches that any document allows; each of its bytes allows one more
	matchesMax    = 1 << 22
	stepsPerMatch = 8 // the average depth of the matches at the limit, if their paths are kept
	visitsBase    = 1 << 22
	visitsPerByte = 64

	bytesPerVisit        = 64 // of values that are compared
	visitsPerPatternByte = 4  // of a regular expression that is compiled
	visitsPerProgress    = 64
)

// Match is a value that a path selects.
type Match struct {
	Value jsondoc.Value
	Path  []jsondoc.Step // only if asked for; it does not refer to the document
}

// Finder evaluates paths. The zero value is ready for use. Results stay valid until Reset.
type Finder struct {
	// Progress, if not nil, is told from time to time how many more values were visited. It returns false to stop.
	Progress func(visits int) bool
	Comparison
	Versions

	matches  []Match
	steps    []jsondoc.Step // memory of the paths of the matches
	names    []byte         // memory of the names in steps
	operands []jsondoc.Value

	// The state of one evaluation.
	withPaths    bool
	trail        []jsondoc.Step // the path to the present value
	copied       int            // the names of trail[:copied] lie in names
	inFilter     int            // above 0, selected values are operands and not matches
	visitsLeft   int
	unreported   int // visits that Progress has not been told of
	limit        int // of matches, and of operands
	first, step0 int // where its matches and steps begin
	err          error
}

// Reset ends the life of all results, and keeps their memory for the next ones.
func (f *Finder) Reset() {
	f.matches, f.steps, f.names = f.matches[:0], f.steps[:0], f.names[:0]
	f.Varies, f.Unsure, f.OlderDiffers = false, false, false
}

// Find returns the values that p selects in root, in the order of Redis; with their paths if withPaths is set.
// It visits at most 4 million values and 64 for each byte of root (ErrWork). It selects at most 65,536 values and
// one for each byte, and all calls since Reset select at most 4 million (ErrMatches).
func (f *Finder) Find(p *Path, root jsondoc.Value, withPaths bool) ([]Match, error) {
	f.withPaths, f.first, f.step0, f.err = withPaths, len(f.matches), len(f.steps), nil
	f.visitsLeft = visitsBase + visitsPerByte*root.Size()
	f.limit = min(matchesBase+root.Size(), matchesMax)
	f.Unsure, f.Missed = f.Unsure || p.unusual, false
	f.OperatorIsName = false
	f.OlderDiffers = f.OlderDiffers || (f.CompareOlder && p.escapes)
	f.walk(p.segments, root, root)
	if f.err != nil {
		return nil, f.err
	}
	return f.matches[f.first:], nil
}

// Count returns how many values the running or the last Find has selected.
func (f *Finder) Count() int { return len(f.matches) - f.first }

// visit counts work, and reports whether the evaluation goes on.
func (f *Finder) visit(n int) bool {
	f.visitsLeft -= n
	f.unreported += n
	switch {
	case f.err != nil:
	case f.visitsLeft < 0:
		f.err = ErrWork
	case f.unreported >= visitsPerProgress:
		if f.Progress != nil && !f.Progress(f.unreported) {
			f.err = ErrStopped
		}
		f.unreported = 0
	}
	return f.err == nil
}

// walk selects by segments in v.
func (f *Finder) walk(segments []segment, v, root jsondoc.Value) {
	if len(segments) == 0 {
		f.selected(v)
		return
	}
	s, rest := &segments[0], segments[1:]
	switch s.kind {
	case byNames, byIndexes:
		f.walkSteps(s, rest, v, root)
	case bySlice:
		f.walkSlice(s, rest, v, root)
	case allItems, byFilter:
		f.Unsure = f.Unsure || s.kind == byFilter && v.Kind() != jsondoc.Array // Valkey tests the value itself
		if f.CompareOlder && !v.Kind().IsContainer() {
			f.compareOnScalar(segments, v, root)
		}
		for it := v.Items(); it.Next() && f.visit(1); {
			if s.kind == allItems || f.holds(s.filter, it.Value, root) {
				f.enter(it.Step, rest, it.Value, root)
			}
		}
	case descendants:
		f.walk(rest, v, root)
		for it := v.Items(); it.Next() && f.visit(1); {
			if it.Value.Kind().IsContainer() { // the next segment selects nothing in a scalar
				f.enter(it.Step, segments, it.Value, root)
			} else if f.CompareOlder {
				f.compareOnScalar(rest, it.Value, root)
			}
		}
	default:
		invariants.Fail("jsonpath: segment of kind %d", s.kind)
	}
}

func (f *Finder) walkSteps(s *segment, rest []segment, v, root jsondoc.Value) {
	for _, step := range s.steps {
		if !f.visit(1) {
			return
		}
		if step.Index < 0 && v.Kind() == jsondoc.Array {
			if step.Index < -v.Len() && f.differs() {
				continue
			}
			step.Index = position(step.Index, v.Len())
		}
		if child, ok := v.Child(step); ok {
			f.OperatorIsName = f.OperatorIsName || s.operator
			f.enter(step, rest, child, root)
		} else if len(rest) == 0 && f.inFilter == 0 && step.Name != nil && v.Kind() == jsondoc.Object {
			f.Missed = true
		}
	}
}

func (f *Finder) walkSlice(s *segment, rest []segment, v, root jsondoc.Value) {
	if v.Kind() != jsondoc.Array {
		return
	}
	length := v.Len()
	from, to := position(s.from, length), position(s.to, length)
	for it := v.ItemsFrom(from); it.Next() && it.Index < to && f.visit(1); {
		if (it.Index-from)%s.stride == 0 {
			f.enter(it.Step, rest, it.Value, root)
		}
	}
}

// position turns an index that may count from the end into one from 0 to length.
func position(index, length int) int {
	if index < 0 {
		return max(length+index, 0)
	}
	return min(index, length)
}

// enter is walk in the item v, to which step leads.
func (f *Finder) enter(step jsondoc.Step, segments []segment, v, root jsondoc.Value) {
	f.trail = append(f.trail, step)
	f.walk(segments, v, root)
	f.trail = f.trail[:len(f.trail)-1]
	f.copied = min(f.copied, len(f.trail))
}

func (f *Finder) selected(v jsondoc.Value) {
	switch {
	case len(f.matches)-f.first >= f.limit, len(f.operands) >= f.limit, len(f.steps)-f.step0 > f.limit*stepsPerMatch:
		f.err = ErrMatches
	case len(f.matches) >= matchesMax, len(f.steps) > matchesMax*stepsPerMatch, len(f.names) > jsondoc.SizeMax: // since Reset
		f.err = ErrMatches
	case f.inFilter > 0:
		f.operands = append(f.operands, v)
	case f.withPaths:
		f.matches = append(withCapacity(f.matches, 1), Match{v, f.keepTrail()})
	default:
		f.matches = append(withCapacity(f.matches, 1), Match{Value: v})
	}
}

// withCapacity doubles a slice that has no room for n more elements. append would add a quarter, and so allocate five times the final size.
func withCapacity[E any](s []E, n int) []E {
	if len(s)+n <= cap(s) {
		return s
	}
	return append(make([]E, 0, 2*(len(s)+n)), s...)
}

// keepTrail returns a copy of the trail. Matches below the same member share the copy of its name.
func (f *Finder) keepTrail() []jsondoc.Step {
	for ; f.copied < len(f.trail); f.copied++ {
		if step := &f.trail[f.copied]; step.Name != nil {
			from := len(f.names)
			f.names = append(f.names, step.Name...)
			step.Name = f.names[from:]
		}
	}
	from := len(f.steps)
	f.steps = append(withCapacity(f.steps, len(f.trail)), f.trail...)
	return f.steps[from:len(f.steps):len(f.steps)]
}
