// Package survey finds a deployment from some of its addresses, watches it, and says what is wrong with it.
//
//	server ◄── probe ─┐                   ┌─ discovery which servers there are
//	server ◄── probe ─┼─ reports ─► owner ┼─ compose   who is the master of what, and the stats  ─► Overview
//	server ◄── probe ─┘                   ├─ problems  what is wrong, each cause before its consequences
//	                                      └─ events, outages, history
//
// Each server has a goroutine, its probe, which asks a little more often than once a second. One goroutine, the owner, has
// all state and never waits for the network. Any goroutine may call the methods of a Survey.
//
// S1: an Overview never changes after it is published. S2: a server that hangs delays nothing but its own stats.
// S3: memory is bounded: servers, events and samples each have a maximum. S4: long replies, such as that of CLUSTER NODES,
// are asked for when a short one has changed, and otherwise the more seldom the more nodes there are.
//
// The package only reads, and only with the dashboard's own account. It must not read keys, or keep passwords.
package survey
