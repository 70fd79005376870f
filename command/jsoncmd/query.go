package jsoncmd

import (
	"kvorum/command"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
)

// A query is a command that replies something about each match. Redis has no common rule for what is missing, so each
// query has its own errors. An empty one stands for a null reply.
type query struct {
	accepts func(jsondoc.Kind) bool // nil: all types
	scans   bool                    // the reply takes time in proportion to the size of the value

	noKey       string
	legacyNoKey string
	noMatch     string // with a legacy path; if it is empty, a malformed path also gets null
	wrongKind   string // with a legacy path
}

func isString(k jsondoc.Kind) bool { return k == jsondoc.String }
func isArray(k jsondoc.Kind) bool  { return k == jsondoc.Array }
func isObject(k jsondoc.Kind) bool { return k == jsondoc.Object }

// queryRow returns the row of a query whose arguments are a key and an optional path.
func queryRow(name, summary string, q query, reply func(*call, jsondoc.Value)) *command.Spec {
	complexity := perMatch
	if q.scans {
		complexity = perMatchSize
	}
	run := func(x *call) {
		if x.open(0) {
			x.answer(&q, x.pathAt(2), reply)
		}
	}
	return row(run, command.Spec{
		Name: name, Summary: summary, Complexity: complexity,
		Arity: -2, Flags: command.ReadOnly, Args: []command.Arg{argKey, argOptionalPath},
	})
}

var strlenSpec = queryRow("json.strlen", "Returns the lengths in bytes of the strings at a path.",
	query{accepts: isString, scans: true, noKey: errNoKey, noMatch: errNoPath, wrongKind: errExpected + "string"},
	func(x *call, v jsondoc.Value) { x.W.Int(int64(len(jsondoc.Unquote(v.Scalar())))) })

var arrlenSpec = queryRow("json.arrlen", "Returns the lengths of the arrays at a path.",
	query{accepts: isArray, noKey: errNoKey, noMatch: errNoPath, wrongKind: errNoArray}, replyLen)

var objlenSpec = queryRow("json.objlen", "Returns the numbers of members of the objects at a path.",
	query{accepts: isObject, noKey: errNoObject, wrongKind: errExpected + "object"}, replyLen)

var objkeysSpec = queryRow("json.objkeys", "Returns the names of the members of the objects at a path.",
	query{accepts: isObject, scans: true, noKey: errNoKey, wrongKind: errNoObject}, replyNames)

var respSpec = queryRow("json.resp", "Returns the values at a path as nested arrays.",
	query{scans: true, noMatch: errNoPath}, replyNested)

var typeSpec = row(typeOf, command.Spec{
	Name: "json.type", Summary: "Returns the types of the values at a path.", Complexity: perMatch,
	Arity: -2, Flags: command.ReadOnly, Args: []command.Arg{argKey, argOptionalPath},
})

var debugSpec = &command.Spec{
	Name: "json.debug", Since: "8.0.0", Group: "json", Summary: "Is a container for commands that inspect JSON documents.",
	Complexity: "Depends on subcommand.", Arity: -2,
	Subs: []*command.Spec{
		row(debugMemory, command.Spec{
			Name: "memory", Summary: "Returns the memory in bytes of the values at a path.", Complexity: perMatchSize,
			Arity: -3, Flags: command.ReadOnly,
			Keys: []command.KeySpec{{Flags: command.RO, Index: 2, Step: 1}},
			Args: []command.Arg{argKey, argOptionalPath},
		}),
		row(debugHelp, command.Spec{
			Name: "help", Summary: "Returns helpful text about the subcommands.", Complexity: "O(1)",
			Arity: -2, Flags: command.ReadOnly, Keys: []command.KeySpec{},
		}),
	},
}

// failOrNull replies an error, or null if text is empty.
func (x *call) failOrNull(text string) {
	if text == "" {
		x.W.Null()
	} else {
		x.Err(text)
	}
}

// answer replies to a query about the open key.
func (x *call) answer(q *query, path []byte, reply func(*call, jsondoc.Value)) {
	matches, ok := x.selectOf(q, path)
	if ok {
		x.replyEach(q, matches, jsonpath.IsLegacy(path), reply)
	}
}

// selectOf returns the matches that a query replies about.
func (x *call) selectOf(q *query, path []byte) (matches []jsonpath.Match, ok bool) {
	legacy := jsonpath.IsLegacy(path)
	switch {
	case !x.entry.OK() && legacy:
		x.failOrNull(q.legacyNoKey)
	case !x.entry.OK():
		x.failOrNull(q.noKey)
	case legacy && q.noMatch == "" && x.malformed(path):
		x.W.Null()
	default:
		matches, ok = x.find(path)
	}
	if legacy {
		matches = matches[:min(len(matches), 1)]
	}
	return matches, ok && (!q.scans || x.announceScan(matches))
}

func (x *call) replyEach(q *query, matches []jsonpath.Match, legacy bool, reply func(*call, jsondoc.Value)) {
	switch {
	case !legacy:
		x.W.Array(len(matches))
	case len(matches) == 0:
		x.failOrNull(q.noMatch)
	}
	for i := 0; i < len(matches) && x.step(); i++ {
		switch v := matches[i].Value; {
		case q.accepts == nil || q.accepts(v.Kind()):
			reply(x, v)
		case legacy:
			x.Err(q.wrongKind)
		default:
			x.W.Null()
		}
	}
}

func replyLen(x *call, v jsondoc.Value) { x.W.Int(int64(v.Len())) }

func replyNames(x *call, v jsondoc.Value) {
	x.W.Array(v.Len())
	for it := v.Items(); it.Next() && x.step(); {
		x.W.Bulk(jsondoc.Unquote(it.Name))
	}
}

// replyNested replies a value in the form of JSON.RESP: a container is an array that begins with its opening bracket.
func replyNested(x *call, v jsondoc.Value) {
	switch kind := v.Kind(); kind {
	case jsondoc.Boolean:
		x.W.Simple(string(v.Scalar()))
	case jsondoc.Array:
		x.W.Array(1 + v.Len())
		x.W.Simple("[")
	case jsondoc.Object:
		x.W.Array(1 + 2*v.Len())
		x.W.Simple("{")
	default:
		x.replyExpanded(v, expand, nil)
	}
	for it := v.Items(); it.Next() && x.step(); {
		if it.Name != nil {
			x.W.Bulk(jsondoc.Unquote(it.Name))
		}
		replyNested(x, it.Value)
	}
}

// typeOf wraps its reply in one more array in RESP3, unless it is an error.
func typeOf(x *call) {
	if !x.open(0) {
		return
	}
	path := x.pathAt(2)
	legacy := jsonpath.IsLegacy(path)
	null := !x.entry.OK() || legacy && x.malformed(path)
	var q query
	var matches []jsonpath.Match
	if !null {
		found, ok := x.selectOf(&q, path)
		if !ok {
			return
		}
		matches = found
	}
	if x.resp3() {
		x.W.Array(1)
	}
	x.replyEach(&q, matches, legacy || null, func(x *call, v jsondoc.Value) { x.W.BulkString(v.Kind().Name()) })
}

// COMPAT: json-replies: the sizes are those of kvorum's layout.
func debugMemory(x *call) {
	path := x.pathAt(3)
	switch {
	case !x.open(0):
	case x.entry.OK():
		x.answer(&query{scans: true, noMatch: errNoPath}, path, func(x *call, v jsondoc.Value) { x.W.Int(int64(v.Memory())) })
	case jsonpath.IsLegacy(path):
		x.W.Int(0)
	default:
		x.W.Array(0)
	}
}

func debugHelp(x *call) {
	x.W.Array(2)
	x.W.BulkString("MEMORY <key> [path] - reports memory usage")
	x.W.BulkString("HELP                - this message")
}
