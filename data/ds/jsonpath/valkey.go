package jsonpath

import (
	"slices"

	"kvorum/data/ds/jsondoc"
)

// Comparison is what a Finder notes about valkey-json, whose paths select other values in some cases.
type Comparison struct {
	// AsValkey makes Find select what Valkey selects, where Varies is set.
	AsValkey bool
	// Varies says that Valkey is known to select other values, and Unsure that it may. Reset clears them.
	Varies, Unsure bool
	// Missed says that an object lacked the last name of the path. JSON.SET of Valkey adds it.
	Missed bool
}

// differs notes that Valkey does something else at this point, and reports whether the evaluation must do that, too.
func (c *Comparison) differs() bool {
	c.Varies = true
	return c.AsValkey
}

// MayOverlap reports whether p can select a value twice, or one inside another.
func (p *Path) MayOverlap() bool {
	return slices.ContainsFunc(p.segments, func(s segment) bool { return s.kind == descendants || len(s.steps) > 1 })
}

// isUsual reports whether a comparison is that of a member, or of the item itself, with a literal.
func (t *test) isUsual() bool {
	return t.left.literal == nil && !t.left.fromRoot && (t.op == exists || t.op != matches && t.right.literal != nil) &&
		!slices.ContainsFunc(t.left.segments, func(s segment) bool { return s.kind != byNames || len(s.steps) > 1 })
}

// alike reports whether two values have one type, for which Valkey has all comparisons.
func alike(a, b jsondoc.Value) bool {
	return a.Kind().IsNumber() && b.Kind().IsNumber() || a.Kind() == b.Kind() && a.Kind() != jsondoc.Null
}
