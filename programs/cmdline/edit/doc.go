// Package edit reads lines that a person types on a terminal: with editing, history, reverse
// search, colours, completion and hints.
//
//	Console.Line ─► go-readline-ny ─► keys ─► Console
//	     │                └─► Hint, Complete, Known: what the caller knows of the language
//	     └► History ─► file
//
// A Console belongs to one goroutine. Between two lines the terminal is as the shell left it, so that
// Ctrl-C is a signal and output needs no care. While a line is typed, Ctrl-C is a key.
//
// The package must not know commands.
package edit
