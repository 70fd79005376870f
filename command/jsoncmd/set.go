package jsoncmd

import (
	"bytes"

	"kvorum/command"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
)

var argInputFormat = argChoice("format", "FORMAT", "STRING", "JSON")

var setSpec = row(set, command.Spec{
	Name: "json.set", Summary: "Sets the values at a path, or adds a member to an object.",
	Complexity: "O(M+N) for each match, where M is the size of the old value and N the size of the new one.",
	Arity:      -4, Flags: command.Write | command.DenyOOM,
	Args: []command.Arg{
		argKey, argPath, argValue, argChoice("condition", "", "NX", "XX"),
		argChoice("fpha", "FPHA", "BF16", "FP16", "FP32", "FP64"), argInputFormat,
	},
})

var msetSpec = row(mset, command.Spec{
	Name: "json.mset", Summary: "Atomically sets values in several documents.", Complexity: "That of JSON.SET for each key.",
	Arity: -4, Flags: command.Write | command.DenyOOM,
	Keys: []command.KeySpec{{Flags: command.RW | command.Access | command.Update, Index: 1, LastKey: -1, Step: 3}},
	Args: []command.Arg{{Name: "triplet", Type: "block", Multiple: true, Args: []command.Arg{argKey, argPath, argValue}}},
})

var mergeSpec = row(merge, command.Spec{
	Name: "json.merge", Summary: "Applies a JSON merge patch to the values at a path.",
	Complexity: "O(M+N) for each match, where M is the size of what is replaced and N the size of the patch.",
	Arity:      -4, Flags: command.Write | command.DenyOOM,
	Args: []command.Arg{argKey, argPath, argValue, argInputFormat},
})

const (
	errNotAtRoot = "-ERR new objects must be created at the root"
	errNotStatic = "-Err wrong static path"
	errNoElement = "-ERR array index out of range"
)

var precisions = map[string]*jsondoc.Precision{
	"BF16": &jsondoc.BFloat16, "FP16": &jsondoc.Float16, "FP32": &jsondoc.Float32, "FP64": &jsondoc.Float64,
}

type setOptions struct {
	nx, xx    bool
	precision *jsondoc.Precision
}

// setOptions reads the options of JSON.SET; without all, those of JSON.MERGE.
func (x *call) setOptions(all bool) (o setOptions, ok bool) {
	for i := 4; i < len(x.Args); i++ {
		arg := x.Args[i]
		if all && !o.nx && !o.xx && (is(arg, "NX") || is(arg, "XX")) {
			o.nx, o.xx = is(arg, "NX"), is(arg, "XX")
			continue
		}
		isFormat := is(arg, "FORMAT")
		if !isFormat && !(all && is(arg, "FPHA")) {
			return o, x.fail(command.ErrSyntax)
		}
		x.valkeyLacks()
		operand, ok := x.operand(i)
		i++
		switch {
		case !ok:
			return o, false
		case !isFormat:
			o.precision = precisions[command.AsciiUpper(operand)]
			if o.precision == nil {
				return o, x.fail("-ERR invalid FPHA type")
			}
		case string(operand) != "JSON" && string(operand) != "STRING": // COMPAT: json-replies: BSON is refused.
			return o, x.fail("-ERR wrong format")
		}
	}
	return o, true
}

// setValue reads the value of JSON.SET or JSON.MERGE.
//
// COMPAT: json-fpha: the numbers are rounded once; the array does not remember the format.
func (x *call) setValue(o setOptions) (v value, ok bool) {
	v, ok = x.parse(x.Args[3], noCode)
	if !ok || o.precision == nil {
		return v, ok
	}
	const slowdown = 16 // of rounding, compared with parsing
	if !x.announce(len(v.text) * slowdown / textPerElement) {
		return v, false
	}
	rounded, err := o.precision.AppendRounded(x.out[:0], v.text, x.pause)
	switch {
	case err != nil:
		return v, x.fail(noCode + err.Error())
	case len(rounded) > jsondoc.SizeMax:
		return v, x.fail(errSize)
	}
	x.out, v.text = rounded, rounded
	return v, true
}

func set(x *call) {
	o, ok := x.setOptions(true)
	if !ok || !x.open(0) {
		return
	}
	v, ok := x.setValue(o)
	exists, atRoot := x.entry.OK(), jsonpath.IsRoot(x.Args[2])
	switch {
	case !ok:
	case !exists && o.xx, exists && atRoot && o.nx:
		x.W.Null()
	case atRoot:
		x.setRoot(v, "json.set")
	case !exists:
		x.Err(errNotAtRoot)
	default:
		if t, ok := x.targetsOf(x.Args[2], o); ok {
			t.matches = x.outermost(t.matches)
			x.putAndReply(t, v, "json.set")
		}
	}
}

func merge(x *call) {
	x.valkeyLacks()
	o, ok := x.setOptions(false)
	if !ok || !x.open(0) {
		return
	}
	v, ok := x.setValue(o)
	atRoot := jsonpath.IsRoot(x.Args[2])
	switch {
	case !ok:
	case atRoot && (!x.entry.OK() || v.text[0] != '{'):
		x.setRoot(v, "json.merge")
	case !x.entry.OK():
		x.Err(errNotAtRoot)
	default:
		if t, ok := x.targetsOf(x.Args[2], o); ok {
			t.merge = true
			x.putAndReply(t, v, "json.merge")
		}
	}
}

func (x *call) setRoot(v value, event string) {
	if !x.mayGrow(0, len(v.text)) {
		return
	}
	x.Draft(len(v.text))
	x.replaceDocument(x.editor.New(x.DB.ArenaOf(x.key), v.text))
	x.notify(event)
	x.W.OK()
}

// targets are the places where a value is put.
type targets struct {
	matches []jsonpath.Match
	name    []byte // if not nil, the value becomes a new member of the matches
	merge   bool   // otherwise it replaces them, or is merged into them
}

// size returns how many bytes putting v adds to each match, at most.
func (t *targets) size(v value) int { return len(t.name) + len(":,") + len(v.text) }

// targetsOf returns the matches of a path, or if there are none, the object that lacks its last name.
func (x *call) targetsOf(path []byte, o setOptions) (t targets, ok bool) {
	matches, ok := x.find(path)
	x.unsure = x.unsure || x.finder.Missed && !x.path.Static()
	switch {
	case !ok:
		return t, false
	case o.xx, len(matches) > 0 && !o.nx:
		return targets{matches: matches}, true
	case !x.path.Static() && x.replaysValkey(): // it accepts any path
		x.unsure = x.unsure || len(matches) > 0
		return t, true
	case !x.path.Static():
		return t, x.fail(errNotStatic)
	case len(matches) > 0:
		return t, true
	}
	last := x.path.Pop()
	if last.Name == nil {
		return t, x.fail(errNoElement)
	}
	x.unsure = x.unsure || bytes.ContainsAny(last.Name, `/~\`) // Valkey reads a new name as a JSON pointer
	from := len(x.text)
	x.text = append(x.text, last.Name...)
	t.name = x.text[from:]
	t.matches, ok = x.evaluate()
	return t, ok
}

func (x *call) putAndReply(t targets, v value, event string) {
	if len(t.matches) == 0 {
		x.W.Null()
		return
	}
	edits := len(t.matches)
	if t.merge {
		const memberBytes = 16 // of a patch, whose members are edits of their own
		edits *= 1 + len(v.text)/memberBytes
	}
	present, size := x.doc.Value().Size(), len(t.matches)*t.size(v)
	if x.exceedsMemory(present+size) && present+size <= jsondoc.SizeMax { // beginChange refuses a larger one
		if !x.announce(edits) || !x.mayGrow(present, x.growth(t, v)) {
			return
		}
	}
	if !x.beginChange(edits, size) {
		return
	}
	if x.put(t, v) {
		x.commit(event)
		x.W.OK()
	} else {
		x.commit("")
		x.W.Null()
	}
}

// put puts a value in the open document, and reports whether it did so anywhere. As in Redis, it skips the places that
// earlier edits have removed, and those where the value would be nested too deeply.
func (x *call) put(t targets, v value) (done bool) {
	for _, m := range t.matches {
		x.step()
		old, exists := x.doc.Value().At(m.Path)
		switch {
		case !exists || !v.fitsAt(len(m.Path)):
			x.unsure = true
			continue
		case t.name != nil:
			_, taken := old.Child(jsondoc.Step{Name: t.name})
			if taken || old.Kind() != jsondoc.Object || !v.fitsAt(len(m.Path)+1) {
				x.unsure = x.unsure || old.Kind() == jsondoc.Object
				continue
			}
			x.editor.Add(&x.doc, m.Path, t.name, v.text)
		case t.merge:
			x.editor.Merge(&x.doc, m.Path, v.text)
		default:
			x.editor.Replace(&x.doc, m.Path, v.text)
		}
		done = true
	}
	return done
}
