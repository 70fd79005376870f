package jsoncmd

import (
	"slices"

	"kvorum/command"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
)

var (
	delSpec    = delRow("json.del", "Deletes the values at a path, and the key if its document becomes empty.")
	forgetSpec = delRow("json.forget", "Is the same as JSON.DEL.")
)

func delRow(name, summary string) *command.Spec {
	return row(del, command.Spec{
		Name: name, Summary: summary, Complexity: perMatchSize,
		Arity: -2, Flags: command.Write, Args: []command.Arg{argKey, argOptionalPath},
	})
}

var clearSpec = row(clearValues, command.Spec{
	Name: "json.clear", Summary: "Empties the arrays and objects at a path, and sets the numbers to 0.", Complexity: perMatchSize,
	Arity: -2, Flags: command.Write, Args: []command.Arg{argKey, argOptionalPath},
})

func del(x *call) {
	path := x.pathAt(2)
	x.ignoresFrom(3)
	switch {
	case !x.open(0):
	case !x.entry.OK():
		x.W.Int(0)
	case jsonpath.IsRoot(path):
		x.DB.Delete(x.key, x.entry)
		x.notify("json.del")
		x.W.Int(1)
	default:
		x.deleteMatches(path)
	}
}

func (x *call) deleteMatches(path []byte) {
	matches, ok := x.find(path)
	if !ok {
		return
	}
	matches = x.outermost(matches)
	if len(matches) == 0 || len(matches[0].Path) == 0 { // a path such as "$ " names the root, which only "$" and "." delete
		x.W.Int(0)
		return
	}
	if !x.beginChange(len(matches), 0) {
		return
	}
	for _, m := range matches {
		x.step()
		x.editor.Delete(&x.doc, m.Path)
	}
	x.commit("json.del")
	if isEmpty(x.doc.Value()) && x.deletesEmptied() {
		x.DB.Delete(x.key, x.entry)
		x.Effect(command.Removal(false), x.key.Bytes)
	}
	x.W.Int(int64(len(matches)))
}

// isEmpty reports whether a container has no items.
func isEmpty(container jsondoc.Value) bool { return container.Size() == len("[]") }

// cleared returns what JSON.CLEAR makes of a value, or nil if it leaves it alone.
func (x *call) cleared(v jsondoc.Value) []byte {
	switch kind := v.Kind(); {
	case kind.IsNumber() && v.Number().Float != 0:
		if kind == jsondoc.Float && x.differs() {
			return []byte("0.0")
		}
		return []byte("0")
	case kind == jsondoc.Boolean && v.Bool() && x.differs():
		return []byte("false")
	case kind == jsondoc.String && v.Size() > len(`""`) && x.differs():
		return []byte(`""`)
	case !kind.IsContainer() || isEmpty(v):
		return nil
	case kind == jsondoc.Array:
		return []byte("[]")
	}
	return []byte("{}")
}

// COMPAT: json-replies: a match inside another one is not counted; Redis fails at it, after the earlier changes.
func clearValues(x *call) {
	if len(x.Args) > 3 {
		x.Err(x.Spec.ErrArity())
		return
	}
	if !x.openExisting() {
		return
	}
	matches, ok := x.find(x.pathAt(2))
	if !ok {
		return
	}
	matches = x.outermost(slices.DeleteFunc(matches, func(m jsonpath.Match) bool { return x.step() && x.cleared(m.Value) == nil }))
	switch {
	case len(matches) == 0:
	case len(matches[0].Path) == 0:
		x.store(x.editor.New(x.DB.ArenaOf(x.key), x.cleared(matches[0].Value)))
		x.notify("json.clear")
	case !x.beginChange(len(matches), 0):
		return
	default:
		for n, m := range matches {
			x.editor.Replace(&x.doc, m.Path, x.cleared(x.current(m, n)))
		}
		x.commit("json.clear")
	}
	x.W.Int(int64(len(matches)))
}
