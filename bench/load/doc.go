// Package load puts load on the servers that bench measures, and uses them as a client does.
//
//	Load: requests at a fixed rate, or as fast as replies arrive ─► Result: histogram, Windows
//	Client: single commands, such as INFO
//	Skimmer: one of many clients that a measurement drives itself
//	Rest: connections that do nothing after a PING
//
// The generator of kvorum benchmark sends the requests of a Load. The package works on Linux only.
package load
