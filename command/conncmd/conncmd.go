// Package conncmd is the family of connection commands: with them a client says something about
// itself, or learns something about other clients and acts on them.
//
// A handler touches only the session that it runs for: other sessions belong to other loops.
// Commands about all clients go on in a Task, off the loop, which visits each session on its own
// loop through command.Host.
package conncmd

import (
	"kvorum/base/ascii"
	"kvorum/command"
)

// Specs returns the rows of the family.
func Specs() []*command.Spec {
	return []*command.Spec{
		authSpec, clientSpec, echoSpec, helloSpec, pingSpec, quitSpec, resetSpec, selectSpec,
	}
}

// Printable reports whether a name has only characters that do not break the lines of CLIENT LIST.
// As in Redis, characters behind a NUL byte are not checked.
func Printable(name []byte) bool {
	for _, c := range ascii.CString(name) {
		if c < '!' || c > '~' {
			return false
		}
	}
	return true
}
