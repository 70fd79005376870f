package jsoncmd

import (
	"strconv"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
)

const perArray = "O(N) for each match, where N is the length of the array."

var arrindexSpec = row(arrindex, command.Spec{
	Name: "json.arrindex", Summary: "Returns the first position of a value in the arrays at a path.", Complexity: perArray,
	Arity: -4, Flags: command.ReadOnly,
	Args: []command.Arg{argKey, argPath, argValue, {Name: "range", Type: "block", Optional: true, Args: []command.Arg{
		{Name: "start", Type: "integer"}, {Name: "stop", Type: "integer", Optional: true},
	}}},
})

var arrappendSpec = row(arrappend, command.Spec{
	Name: "json.arrappend", Summary: "Appends values to the arrays at a path.", Complexity: perMatch,
	Arity: -3, Flags: command.Write | command.DenyOOM, Args: []command.Arg{argKey, argPath, argValues},
})

var arrinsertSpec = row(arrinsert, command.Spec{
	Name: "json.arrinsert", Summary: "Inserts values before an index in the arrays at a path.", Complexity: perArray,
	Arity: -5, Flags: command.Write | command.DenyOOM,
	Args: []command.Arg{argKey, argPath, {Name: "index", Type: "integer"}, argValues},
})

var arrpopSpec = row(arrpop, command.Spec{
	Name: "json.arrpop", Summary: "Removes and returns one element of the arrays at a path, by default the last.", Complexity: perArray,
	Arity: -2, Flags: command.Write,
	Args: []command.Arg{
		argKey, argChoice("format", "FORMAT", "STRINGS", "EXPAND1", "EXPAND"),
		{Name: "place", Type: "block", Optional: true, Args: []command.Arg{argPath, {Name: "index", Type: "integer", Optional: true}}},
	},
})

var arrtrimSpec = row(arrtrim, command.Spec{
	Name: "json.arrtrim", Summary: "Trims the arrays at a path to an inclusive range.", Complexity: perArray,
	Arity: 5, Flags: command.Write,
	Args: []command.Arg{argKey, argPath, {Name: "start", Type: "integer"}, {Name: "stop", Type: "integer"}},
})

var (
	indexQuery = query{
		accepts: isArray, scans: true,
		noKey: errNoPath, legacyNoKey: errNoPath, noMatch: errNoPath, wrongKind: errExpected + "array",
	}
	appendUpdate = update{event: "json.arrappend", accepts: isArray, none: errNoArray}
	insertUpdate = update{event: "json.arrinsert", accepts: isArray, none: errNoArray, shifts: true}
	popUpdate    = update{event: "json.arrpop", accepts: isArray, none: errNoArray, shifts: true}
	trimUpdate   = update{event: "json.arrtrim", accepts: isArray, none: errNoArray, shifts: true}
)

// fromEnd returns the position that an index stands for. A negative one counts from the end.
func fromEnd(index, length int) int {
	if index < 0 {
		return length + index
	}
	return index
}

// nearest returns the position of the element that is nearest to an index; 0 in an empty array.
func nearest(index, length int) int { return max(min(fromEnd(index, length), length-1), 0) }

func arrindex(x *call) {
	var bounds [2]int // start, and stop, which is exclusive; 0 stands for the end
	for i := range min(len(x.Args)-4, len(bounds)) {
		n, ok := x.integer(4 + i)
		if !ok {
			return
		}
		bounds[i] = n
	}
	if len(x.Args) > 4+len(bounds) {
		x.Err(x.Spec.ErrArity())
		return
	}
	wanted, ok := x.parse(x.Args[3], errCode)
	if !ok || !x.open(0) {
		return
	}
	x.answer(&indexQuery, x.Args[2], func(x *call, array jsondoc.Value) {
		length := array.Len()
		stop := length
		if bounds[1] != 0 {
			stop = fromEnd(bounds[1], length)
		}
		for it := array.ItemsFrom(nearest(bounds[0], length)); it.Next() && it.Index < stop && x.step(); {
			if jsondoc.Equal(jsondoc.Text(wanted.text), it.Value, false) {
				x.W.Int(int64(it.Index))
				return
			}
		}
		x.W.Int(-1)
	})
}

// parseList parses the arguments from first on, and returns them with commas between them.
func (x *call) parseList(first int) (list value, ok bool) {
	for i, arg := range x.Args[first:] {
		if i > 0 {
			x.text = append(x.text, ',')
		}
		v, ok := x.parse(arg, noCode)
		if !ok || !x.announce(1) || !x.step() {
			return list, false
		}
		list.depth = max(list.depth, v.depth)
	}
	list.text = x.text
	return list, true
}

func arrappend(x *call) {
	if len(x.Args) == 3 {
		x.Err(x.Spec.ErrArity())
		return
	}
	x.insert(&appendUpdate, 3, func(length int) int { return length })
}

func arrinsert(x *call) {
	if index, ok := x.integer(3); ok {
		x.insert(&insertUpdate, 4, func(length int) int {
			if index < 0 && length == 0 && x.differs() {
				return 0
			}
			return fromEnd(index, length)
		})
	}
}

// insert inserts the arguments from first on into each array, at a position that depends on its length.
func (x *call) insert(u *update, first int, position func(length int) int) {
	list, ok := x.parseList(first)
	if !ok {
		return
	}
	legacy := jsonpath.IsLegacy(x.Args[2])
	matches, ok := x.selectFor(u, x.Args[2], legacy)
	if !ok {
		return
	}
	for _, i := range x.order {
		x.step()
		length := matches[i].Value.Len()
		switch at := position(length); {
		case at < 0 || at > length:
			x.Err("-ERR index out of bounds")
			return
		case !list.fitsAt(len(matches[i].Path) + 1):
			x.Err(errDepth)
			return
		}
	}
	ok = x.apply(u, matches, len(list.text)+1, func(path []jsondoc.Step, array jsondoc.Value) result {
		length := array.Len()
		x.editor.Splice(&x.doc, path, position(length), position(length), list.text)
		return intResult(length + len(x.Args) - first)
	})
	if ok {
		x.replyIntegers(legacy)
	}
}

// popOptions reads the arguments of JSON.ARRPOP. As in Redis, an index that is no integer stands for the last element.
func (x *call) popOptions() (f format, path []byte, index int, ok bool) {
	pathAt := 2
	if len(x.Args) > 3 && is(x.Args[2], "FORMAT") {
		pathAt = 4
		f, ok = x.parseFormat(x.Args[3], "STRINGS")
		if !ok {
			return f, nil, 0, false
		}
		// An AOF or a master may have the request of a RESP3 client as it was sent.
		if !x.resp3() && x.Sess.Flags&command.Internal == 0 {
			return f, nil, 0, x.fail(errFormatRESP2)
		}
	}
	path, index = x.pathAt(pathAt), -1
	plain := pathAt == 2 && len(x.Args) <= 4
	if pathAt+1 < len(x.Args) {
		if n, ok := num.ParseInt64(x.Args[pathAt+1]); ok {
			index = int(n)
		} else {
			plain = false
		}
	}
	if !plain {
		if is(path, "FORMAT") { // a legacy path, which must not be read as the option
			path = append([]byte{'.'}, path...)
		}
		x.plain = [][]byte{x.Args[0], x.Args[1], path, strconv.AppendInt(nil, int64(index), 10)}
	}
	if f != asText && jsonpath.IsLegacy(path) {
		return f, nil, 0, x.fail("-Legacy paths are supported only with FORMAT STRINGS")
	}
	return f, path, index, true
}

func arrpop(x *call) {
	f, path, index, ok := x.popOptions()
	if !ok {
		return
	}
	legacy := jsonpath.IsLegacy(path)
	matches, ok := x.selectFor(&popUpdate, path, legacy)
	ok = ok && x.apply(&popUpdate, matches, 0, func(path []jsondoc.Step, array jsondoc.Value) result {
		at := nearest(index, array.Len())
		element, exists := array.Child(jsondoc.Step{Index: at})
		if !exists {
			return result{done: legacy} // with a legacy path, Redis publishes the event also for an empty array
		}
		from := len(x.out)
		x.out = element.Append(x.out)
		x.editor.Splice(&x.doc, path, at, at+1, nil)
		return result{done: true, text: x.out[from:]}
	})
	switch {
	case !ok:
	case legacy:
		x.replyPopped(x.lastResult(), f)
	default:
		x.W.Array(len(x.results))
		for _, r := range x.results {
			x.replyPopped(r, f)
		}
	}
}

func (x *call) replyPopped(r result, f format) {
	switch {
	case r.text == nil:
		x.W.Null()
	case f == asText:
		x.W.Bulk(r.text)
	default:
		x.replyExpanded(jsondoc.Text(r.text), f, &jsondoc.Style{})
	}
}

func arrtrim(x *call) {
	start, ok := x.integer(3)
	if !ok {
		return
	}
	stop, ok := x.integer(4)
	if !ok {
		return
	}
	legacy := jsonpath.IsLegacy(x.Args[2])
	matches, ok := x.selectFor(&trimUpdate, x.Args[2], legacy)
	ok = ok && x.apply(&trimUpdate, matches, 0, func(path []jsondoc.Step, array jsondoc.Value) result {
		length := array.Len()
		from, to := nearest(start, length), nearest(stop, length)+1
		if (start < 0 || stop < 0) && x.differs() { // Valkey does not count from the end
			from, to = max(start, 0), min(stop, length-1)+1
		}
		if start >= length || from >= to || length == 0 {
			x.editor.Replace(&x.doc, path, []byte("[]"))
			return intResult(0)
		}
		x.editor.Splice(&x.doc, path, to, length, nil)
		x.editor.Splice(&x.doc, path, 0, from, nil)
		return intResult(to - from)
	})
	if ok {
		x.replyIntegers(legacy)
	}
}
