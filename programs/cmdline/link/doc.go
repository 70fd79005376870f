// Package link connects command-line tools with servers: it logs in, and finds the masters of a
// cluster.
//
//	Target ─► Dial ─► client.Conn
//	   └────► Masters ─► one Target per master
//
// A connection has no time limit for replies: the person who waits can press Ctrl-C. Each function
// may be called by any goroutine; a Target is copied, not shared.
//
// The package must not print and must not repeat commands.
package link
