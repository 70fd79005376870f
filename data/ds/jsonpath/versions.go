package jsonpath

import (
	"bytes"
	"regexp"
	"slices"

	"kvorum/data/ds/jsondoc"
)

// Other versions of Redis read some paths differently. Source: the grammar and the evaluator of RedisJSON.
//
// Redis 8.10 has more operators, and functions. Most of them are syntax errors here, but two forms are well-formed with another
// meaning: "@ in [6,8]" selects two elements of the member "in", and "$.a~" selects the member "a~".
//
// In releases before April 2026, a filter on a scalar tests the scalar itself, and a side of a comparison that selects several
// values counts as missing. Before December 2025, backslashes in names were not always resolved.

// Versions is what a Finder notes about other versions of Redis.
type Versions struct {
	// CompareOlder has Find also evaluate the filters that only older versions apply.
	CompareOlder bool
	// OlderDiffers says that a version before 8.8 may select other values. It needs CompareOlder. Reset clears it.
	OlderDiffers bool
	// OperatorIsName says that the last Find has met a member with the name that Path.Operator is about.
	OperatorIsName bool
}

// Operator returns an operator of Redis 8.10 that p takes for a name, or for the end of one; else "".
func (p *Path) Operator() string { return p.operator }

var listOperators = []string{"in", "nin", "subsetof", "anyof", "noneof"}

// noteOperator follows a name without quotes, and reports whether Redis 8.10 reads an operator there. before is the path up to the name.
func (c *compiler) noteOperator(before, name []byte) bool {
	if len(name) == 0 || (c.nesting == 0 && name[len(name)-1] != '~') {
		return false
	}
	next := c.peek()
	afterDot := bytes.HasSuffix(bytes.TrimRight(before, " "), []byte("."))
	switch {
	case name[len(name)-1] == '~' && next != '.' && next != '[':
		c.path.operator = "~"
	case !afterDot && next == '[' && slices.Contains(listOperators, string(name)):
		c.path.operator = string(name)
	default:
		return false
	}
	return true
}

// newerSyntax finds a function, a negation, arithmetic, "~", an array or object as an operand, or an operator that is a word.
var newerSyntax = regexp.MustCompile(`\w *\(|! *[@$(]| [-+*/%] |[\w\]@]\*|[\]*]~|= *[\[{]| (n?in|subsetof|anyof|noneof|size(of)?|empty)\b`)

// HasNewerSyntax reports whether a path that Compile refuses seems to use an operator or a function of Redis 8.10.
func HasNewerSyntax(text []byte) bool { return len(text) <= LengthMax && newerSyntax.Match(text) }

// compareOnScalar notes whether an older version selects the scalar v by segments.
func (f *Finder) compareOnScalar(segments []segment, v, root jsondoc.Value) {
	if f.OlderDiffers || f.err != nil {
		return
	}
	visitsLeft := f.visitsLeft
	fails := slices.ContainsFunc(segments, func(s segment) bool { return s.kind != byFilter || !f.holds(s.filter, v, root) })
	f.OlderDiffers = f.OlderDiffers || !fails
	f.visitsLeft = visitsLeft // I2
}
