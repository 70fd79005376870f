package slotmove

import (
	"strconv"
	"strings"

	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/resp"
)

// filter finds the changes of some slots in the stream of all changes.
type filter struct {
	table  *command.Table
	parser resp.Parser
	limits resp.Limits
	req    resp.Request
	rest   []byte // beginning of a command whose end has not come yet
	refs   []command.KeyRef

	streamDB int // database that the stream of all changes has selected
	targetDB int // database that the commands for the target have selected so far
}

// appendSelect appends a SELECT, unless the commands for the target have selected the database already. So a move whose
// keys are all in database 0 has no SELECT.
func (f *filter) appendSelect(dst []byte, db int) []byte {
	if db == f.targetDB {
		return dst
	}
	f.targetDB = db
	return resp.AppendCommandStrings(dst, "SELECT", strconv.Itoa(db))
}

// append appends the commands of the next part of the stream that change keys of the given slots.
func (f *filter) append(dst, in []byte, slots *slot.Set) ([]byte, error) {
	if f.limits.MaxBulk == 0 {
		f.limits = resp.DefaultLimits()
		f.limits.MaxBulk = 1 << 62 // the stream has what this server has taken already
	}
	if len(f.rest) > 0 {
		f.rest = append(f.rest, in...)
		in = f.rest
	}
	for len(in) > 0 {
		n, ok, _, err := f.parser.Next(in, &f.req, &f.limits)
		if err != nil {
			return dst, err
		}
		if !ok {
			in = in[n:]
			break
		}
		wanted, keyErr := f.wants(f.req.Args, slots)
		if keyErr != nil {
			return dst, keyErr
		}
		if wanted {
			dst = append(f.appendSelect(dst, f.streamDB), in[:n]...)
		}
		in = in[n:]
	}
	if len(in) == 0 {
		f.rest = f.rest[:0]
		return dst, nil
	}
	f.rest = append(f.rest[:0], in...) // in may be the end of rest: append copies like memmove
	return dst, nil
}

// wants reports whether a command changes keys of the given slots. It notes which database a SELECT selects.
func (f *filter) wants(args [][]byte, slots *slot.Set) (bool, error) {
	spec := f.table.Lookup(args[0])
	if spec == nil {
		return false, nil
	}
	if len(spec.Subs) > 0 && len(args) > 1 {
		if spec = spec.Sub(args[1]); spec == nil {
			return false, nil
		}
	}
	if spec.Selects() {
		f.streamDB = int(spec.HighestDB(args))
	}
	if strings.HasPrefix(spec.Name, "flush") && spec.Parent == nil {
		return false, errFlushed
	}
	if spec.Flags&command.Write == 0 {
		return false, nil
	}
	f.refs, _ = spec.AppendKeys(args, f.refs[:0])
	inside, outside := false, false
	for _, ref := range f.refs {
		if slots.Has(slot.Of(args[ref.Arg])) {
			inside = true
		} else {
			outside = true
		}
	}
	if inside && outside {
		return false, errMixed
	}
	return inside, nil
}
