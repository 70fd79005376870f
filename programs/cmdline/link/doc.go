// Package link connects command-line tools with servers. It has the connection options, the URIs and the connection file of all
// tools, authenticates, and finds the masters of a cluster.
//
//	Rows, Add ─► Options ─► Resolve ─► Dialers, Addresses   for tools that talk to a deployment
//	                           └─────► Aim ─► Target        for tools that talk to one server
//	Target ─► Dial ─► client.Conn
//	   └────► Masters ─► one Target per master
//
// A connection has no time limit for replies: the person who waits can press Ctrl-C. Each function
// may be called by any goroutine; a Target is copied, not shared.
//
// The package must not print and must not repeat commands.
package link
