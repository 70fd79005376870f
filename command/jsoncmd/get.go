package jsoncmd

import (
	"kvorum/command"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
)

var getSpec = row(get, command.Spec{
	Name: "json.get", Summary: "Returns the values at one or more paths as JSON text.", Complexity: perMatchSize,
	Arity: -2, Flags: command.ReadOnly,
	Args: []command.Arg{
		argKey,
		{Name: "indent", Type: "string", Token: "INDENT", Optional: true},
		{Name: "newline", Type: "string", Token: "NEWLINE", Optional: true},
		{Name: "space", Type: "string", Token: "SPACE", Optional: true},
		argChoice("format", "FORMAT", "STRING", "EXPAND1", "EXPAND"),
		{Name: "path", Type: "string", Optional: true, Multiple: true},
	},
})

// COMPAT: json-command-info: all keys are declared, where Redis declares the first one.
var mgetSpec = row(mget, command.Spec{
	Name: "json.mget", Summary: "Returns the values at a path in several documents as JSON text.", Complexity: perMatchSize,
	Arity: -3, Flags: command.ReadOnly,
	Keys: []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, LastKey: -2, Step: 1}},
	Args: []command.Arg{{Name: "key", Type: "key", Key: 1, Multiple: true}, argPath},
})

// getOptions reads the arguments of JSON.GET. Options and paths may come in any order; the paths go to x.Words.
func (x *call) getOptions(style *jsondoc.Style) (f format, ok bool) {
	x.Words, ok = x.Words[:0], true
	for i := 2; i < len(x.Args) && ok; i++ {
		switch arg := x.Args[i]; {
		case is(arg, "NOESCAPE"): // it has no effect in Redis either: characters outside ASCII are never escaped
			continue
		case is(arg, "INDENT"):
			style.Indent, ok = x.operand(i)
		case is(arg, "NEWLINE"):
			style.Newline, ok = x.operand(i)
		case is(arg, "SPACE"):
			style.Space, ok = x.operand(i)
		case !is(arg, "FORMAT"):
			x.Words = append(x.Words, arg)
			continue
		case !x.resp3() && len(x.Words) == 0:
			return f, x.fail(errFormatRESP2)
		default:
			arg, ok = x.operand(i)
			if ok {
				f, ok = x.parseFormat(arg, "STRING")
			}
		}
		i++
	}
	if len(x.Words) == 0 {
		x.Words = append(x.Words, legacyRoot)
	}
	return f, ok
}

func get(x *call) {
	var style jsondoc.Style
	f, ok := x.getOptions(&style)
	switch {
	case !ok || !x.open(0):
	case !x.entry.OK():
		x.W.Null()
	case f != asText && x.resp3():
		x.getExpanded(x.Words, f, &style)
	case len(x.Words) > 1:
		x.getSeveral(x.Words, &style)
	default:
		x.getOne(x.Words[0], &style)
	}
}

func (x *call) getOne(path []byte, style *jsondoc.Style) {
	matches, ok := x.find(path)
	switch {
	case !ok:
	case !jsonpath.IsLegacy(path):
		x.replyComposition(&composition{groups: []group{{matches: matches}}}, style)
	case len(matches) == 0:
		x.Err(errNoPath)
	default:
		x.replyText(matches[0].Value, style)
	}
}

// getSeveral replies an object with a member for each path. Malformed paths are left out.
//
// COMPAT: json-replies: the members have the order of the arguments; in Redis it is random.
func (x *call) getSeveral(paths [][]byte, style *jsondoc.Style) {
	t := composition{groups: x.groups[:0], named: true, legacy: true}
	for _, path := range paths {
		t.legacy = t.legacy && jsonpath.IsLegacy(path)
	}
	seen := make(map[string]bool)
	for _, path := range paths {
		if seen[string(path)] || x.malformed(path) {
			continue
		}
		seen[string(path)] = true
		matches, ok := x.evaluate()
		switch {
		case !ok:
			return
		case t.legacy && len(matches) == 0:
			x.Err(errNoPath)
			return
		case t.legacy:
			matches = matches[:1]
		}
		t.groups = append(t.groups, group{jsondoc.AppendQuoted(nil, path), matches})
	}
	x.groups = t.groups
	x.replyComposition(&t, style)
}

// getExpanded replies an array of matches for each path. A malformed path has none.
func (x *call) getExpanded(paths [][]byte, f format, style *jsondoc.Style) {
	x.groups = x.groups[:0]
	for _, path := range paths {
		var g group
		if !x.malformed(path) {
			matches, ok := x.evaluate()
			if !ok || !x.announceScan(matches) {
				return
			}
			g.matches = matches
		}
		x.groups = append(x.groups, g)
	}
	x.W.Array(len(x.groups))
	for _, g := range x.groups {
		x.W.Array(len(g.matches))
		for _, m := range g.matches {
			if !x.replyExpanded(m.Value, f, style) && x.stopped {
				return
			}
		}
	}
}

// mget replies null for a key of another type, and for all keys if the path is malformed. An exceeded limit is an error
// in the place of its key.
func mget(x *call) {
	path := x.Args[len(x.Args)-1]
	valid, legacy := !x.malformed(path), jsonpath.IsLegacy(path)
	var plain jsondoc.Style
	x.W.Array(len(x.Keys))
	lookups := x.Lookups()
	for i := 0; i < len(x.Keys) && !x.stopped; i++ {
		x.EndLookups(lookups)
		if !x.lookup(i) || !x.entry.OK() || !valid {
			x.W.Null()
			continue
		}
		x.finder.Reset()
		matches, ok := x.evaluate()
		switch {
		case !ok:
		case !legacy:
			x.replyComposition(&composition{groups: []group{{matches: matches}}}, &plain)
		case len(matches) == 0:
			x.W.Null()
		default:
			x.replyText(matches[0].Value, &plain)
		}
	}
}
