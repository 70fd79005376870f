package zsetcmd

import (
	"slices"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/object/zset"
)

var zscanSpec = &command.Spec{
	Name: "zscan", Since: "2.8.0", Group: "sorted-set", Complexity: command.ElementScanComplexity,
	Summary: "Iterates with a cursor over the members of a sorted set with their scores, one batch per call.",
	Arity:   -3, Flags: command.ReadOnly, Categories: command.CatSortedSet,
	Tips:    []string{"nondeterministic_output"},
	Keys:    []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, Step: 1}},
	History: []command.Change{{Since: "8.0.0", Text: "Added the `NOSCORES` option."}},
	Args:    append(slices.Clone(command.ElementScanArgs), command.Arg{Name: "noscores", Type: "pure-token", Token: "NOSCORES", Optional: true}),
	Handler: zscan,
}

func zscan(c *command.Ctx) {
	s := command.ElementScan{OnlyNames: "noscores"}
	if !s.Begin(c) {
		return
	}
	e := c.Read(0)
	if !isZSet(c, e) {
		return
	}
	if !e.OK() {
		s.Absent()
		return
	}
	if !s.Options() {
		return
	}
	set := open(c, e)
	if s.Long(set.Len()) {
		return
	}
	if set.Packed() {
		scanPacked(&s, set)
	} else {
		scanTable(&s, set)
	}
	s.Reply()
}

// scoreDigits is the size in bytes of a buffer for the text of a score.
const scoreDigits = 40

// scanMember visits a member for Valkey's NOSCORES.
func scanMember(s *command.ElementScan, member []byte) {
	if s.Wants(member, 1) {
		s.Found.Bulk(member)
	}
}

// scanPacked visits all members of a packed set.
func scanPacked(s *command.ElementScan, set *zset.Set) {
	var digits [scoreDigits]byte
	var at zset.Cursor
	for set.At(0, &at); at.Valid(); at.Next() {
		if s.NoValues {
			scanMember(s, at.Member())
		} else if s.Wants(at.Member(), 2) {
			member, score := at.Texts(digits[:])
			s.Found.Bulk(member)
			s.Found.Bulk(score)
		}
	}
	s.Cursor = 0
}

// scanTable goes on from the cursor until enough members were looked at. Here Redis writes scores
// with 17 digits.
func scanTable(s *command.ElementScan, set *zset.Set) {
	var digits [scoreDigits]byte
	for more := true; more; more = s.More() {
		s.Cursor = set.Scan(s.Cursor, func(member []byte, score float64) {
			if s.NoValues {
				scanMember(s, member)
			} else if s.Wants(member, 2) {
				s.Found.Bulk(member)
				s.Found.Bulk(num.AppendFloat17(digits[:0], score))
			}
		})
	}
}
