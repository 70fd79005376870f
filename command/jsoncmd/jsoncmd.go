// Package jsoncmd has the JSON commands of Redis 8. Package jsondoc stores the documents, and package jsonpath
// evaluates the paths.
//
// The dialect of a path decides the form of the reply. With a JSONPath ("$.a") it is an array with an element for each
// match, which is null where the value has the wrong type. With a legacy path (".a") it is about one match, and the lack
// of one is usually an error.
//
// I1: a command that fails changes nothing. I2: commands are replicated as they were sent, except as dialect.go says.
package jsoncmd

import (
	"strings"

	"kvorum/command"
)

// Specs returns the rows of the family.
func Specs() []*command.Spec {
	return []*command.Spec{
		getSpec, mgetSpec, setSpec, msetSpec, mergeSpec, delSpec, forgetSpec, clearSpec,
		typeSpec, respSpec, debugSpec, objkeysSpec, objlenSpec, strlenSpec, strappendSpec, toggleSpec,
		numincrbySpec, nummultbySpec, numpowbySpec,
		arrlenSpec, arrindexSpec, arrappendSpec, arrinsertSpec, arrpopSpec, arrtrimSpec,
	}
}

// Error replies of several commands. In Redis, some have no error code.
const (
	errWrongType = "-Existing key has wrong Redis type"
	errNoKey     = "-ERR could not perform this operation on a key that doesn't exist"
	errNoPath    = "-ERR Path does not exist"
	errNoArray   = errNoPath + " or not an array"
	errNoObject  = errNoPath + " or not an object"
	errExpected  = "-WRONGTYPE wrong type of path value - expected "
	errNotInt    = "-Couldn't parse as integer"
	errNotUTF8   = "-Couldn't parse as UTF-8 string"
	errDepth     = "-ERR recursion limit exceeded"

	// COMPAT: json-limits: Redis limits neither documents nor replies.
	errSize      = "-ERR the JSON document would exceed 512 MB"
	errReplySize = "-ERR the JSON reply would exceed 1 GB"

	errMatchMemory    = "-OOM the path matches too many values for 'maxmemory'"
	errDocumentMemory = "-OOM the JSON document would be larger than 'maxmemory'"
)

var (
	argKey          = command.Arg{Name: "key", Type: "key", Key: 1}
	argPath         = command.Arg{Name: "path", Type: "string"}
	argOptionalPath = command.Arg{Name: "path", Type: "string", Optional: true}
	argValue        = command.Arg{Name: "value", Type: "string"}
	argValues       = command.Arg{Name: "value", Type: "string", Multiple: true}
)

// argChoice describes an optional token that one of some words follows.
func argChoice(name, token string, words ...string) command.Arg {
	arg := command.Arg{Name: name, Type: "oneof", Token: token, Optional: true}
	for _, word := range words {
		arg.Args = append(arg.Args, command.Arg{Name: strings.ToLower(word), Type: "pure-token", Token: word})
	}
	return arg
}

// Complexities of several commands.
const (
	perMatch     = "O(1) for each value that the path matches."
	perMatchSize = "O(N) where N is the size of the values that the path matches."
)

// row completes the row of a command. Without key specs, argument 1 is its only key.
//
// COMPAT: json-command-info: Since is the version of Redis that made the commands its own.
func row(run func(*call), s command.Spec) *command.Spec {
	s.Since, s.Group, s.Categories = "8.0.0", "json", command.CatJSON
	if s.Keys == nil {
		s.Keys = []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, Step: 1}}
		if s.Flags&command.Write != 0 {
			s.Keys[0].Flags = command.RW | command.Access | command.Update
		}
	}
	s.Handler = func(c *command.Ctx) {
		x := begin(c)
		run(x)
		x.reviewDialect()
		if x.dialect == command.DialectValkey {
			x.settleDialect()
		}
		if x.misread && !x.stopped {
			x.reportUncertain()
		}
		if x.plain != nil {
			x.feedPlain()
		}
		x.end()
	}
	return &s
}
