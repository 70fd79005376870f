package jsoncmd

import (
	"strconv"

	"kvorum/command"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
)

var toggleSpec = row(toggle, command.Spec{
	Name: "json.toggle", Summary: "Negates the booleans at a path.", Complexity: perMatch,
	Arity: 3, Flags: command.Write, Args: []command.Arg{argKey, argPath},
})

var strappendSpec = row(strappend, command.Spec{
	Name: "json.strappend", Summary: "Appends a JSON string to the strings at a path.", Complexity: perMatchSize,
	Arity: -3, Flags: command.Write | command.DenyOOM, Args: []command.Arg{argKey, argOptionalPath, argValue},
})

var (
	toggleUpdate = update{
		event: "json.toggle", none: errNoPath + " or not a bool",
		accepts: func(k jsondoc.Kind) bool { return k == jsondoc.Boolean },
	}
	strappendUpdate = update{event: "json.strappend", accepts: isString, none: errNoPath + " or not a string"}
)

func toggle(x *call) {
	legacy := jsonpath.IsLegacy(x.Args[2])
	matches, ok := x.selectFor(&toggleUpdate, x.Args[2], legacy)
	ok = ok && x.apply(&toggleUpdate, matches, 1, func(path []jsondoc.Step, v jsondoc.Value) result {
		now := !v.Bool()
		x.out = strconv.AppendBool(x.out[:0], now)
		x.editor.Replace(&x.doc, path, x.out)
		if now {
			return intResult(1)
		}
		return intResult(0)
	})
	switch {
	case !ok:
	case legacy:
		x.W.Bulk(x.out)
	default:
		x.replyNumbers()
	}
}

func strappend(x *call) {
	path, arg := legacyRoot, x.Args[2]
	if len(x.Args) > 3 {
		path, arg = x.Args[2], x.Args[3]
	}
	legacy := jsonpath.IsLegacy(path)
	matches, ok := x.selectFor(&strappendUpdate, path, legacy)
	if !ok {
		return
	}
	if len(x.order) == 0 { // Redis reads the value only if there is a string to append it to
		x.replyNumbers()
		return
	}
	suffix, ok := x.parse(arg, errCode)
	if !ok {
		return
	}
	if suffix.text[0] != '"' {
		x.Err(errExpected + "string")
		return
	}
	ok = x.apply(&strappendUpdate, matches, len(suffix.text), func(path []jsondoc.Step, v jsondoc.Value) result {
		old := v.Scalar()
		x.out = append(append(x.out[:0], old[:len(old)-1]...), suffix.text[1:]...)
		x.editor.Replace(&x.doc, path, x.out)
		return intResult(len(jsondoc.Unquote(x.out)))
	})
	if ok {
		x.replyIntegers(legacy)
	}
}
