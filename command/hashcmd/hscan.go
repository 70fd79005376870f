package hashcmd

import (
	"slices"

	"kvorum/command"
	"kvorum/data/object"
	"kvorum/data/object/hash"
)

var hscanSpec = &command.Spec{
	Name: "hscan", Since: "2.8.0", Group: "hash",
	Complexity: command.ElementScanComplexity,
	Summary:    "Iterates with a cursor over the fields of a hash, one batch per call.",
	Arity:      -3, Flags: command.ReadOnly, Categories: command.CatHash,
	Tips:    []string{"nondeterministic_output"},
	Keys:    []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, Step: 1}},
	Args:    append(slices.Clone(command.ElementScanArgs), command.Arg{Name: "novalues", Type: "pure-token", Token: "NOVALUES", Optional: true}),
	Handler: hscan,
}

func hscan(c *command.Ctx) {
	s := command.ElementScan{OnlyNames: "novalues"}
	if !s.Begin(c) {
		return
	}
	e := c.Read(0)
	var h hash.Hash
	if !openHash(c, &e, &h) {
		return
	}
	if !e.OK() {
		s.Absent()
		return
	}
	if !s.Options() {
		return
	}
	if s.Long(h.Len()) {
		return
	}
	if object.Load(e.Rec).Encoding() == object.EncListpack && s.ReplyPacked(object.Packed(e.Rec)) {
		return
	}
	for more := true; more; more = s.More() {
		s.Cursor = h.Scan(s.Cursor, func(field, value []byte) {
			switch {
			case s.NoValues:
				if s.Wants(field, 1) {
					s.Found.Bulk(field)
				}
			case s.Wants(field, 2):
				s.Found.Bulk(field)
				s.Found.Bulk(value)
			}
		})
	}
	s.Reply()
}
