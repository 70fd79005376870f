// Package guide knows the commands of a server for people who type them: help texts, hints behind
// the cursor, and the words that may come next.
//
//	COMMAND DOCS ─► Read ──┐
//	our own table ─► Own ──┴► Guide ─► Help, Hint, Next, Names
//
// A Guide never changes and may be used by any goroutine. The package must not talk to servers.
package guide
