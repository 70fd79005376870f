// Package repl decides how a server takes part in replication: as the master of replicas, as the
// replica of a master, or as both in a chain. It is a pure machine: it gets events, the time and a
// View of the stream, and returns actions, which package nodes/repl/driver carries out. Its contract
// is that of package machine, so a simulation uses the same Core as a server.
//
//	Step(now, view, event) ─┐
//	                        ├─► rules ─► Take(): actions in order ─► driver ─► results, as events
//	Tick(now, view) ────────┘
//
// A stream is counted in bytes from its beginning. An offset is a number of bytes, so "the stream
// at offset n" continues with byte n+1; this is the number with which a replica asks for it in
// PSYNC. An ID names a history. ID and offset together name a state of the data: two servers with
// the same ID and offset have the same data.
//
// # Who may call what
//
// A Machine belongs to one goroutine at a time. The driver gives it the next event when all earlier
// actions have been carried out, so the View shows their effects. Two actions have a result that the
// machine needs to go on, and that comes before any other event:
//
//	a payload is loaded            Adopt ─► Adopted      the stream begins at the payload's offset
//	the server leaves its master   EndLink ─► LinkEnded  the stream ends where the View says
//
// # Invariants
//
//	R1  A replica's stream is the beginning of its master's stream: a partial
//	    resynchronization continues at the byte that the replica asks for, in a history
//	    that both servers share.
//	R3  A history gets a new ID whenever its stream may continue differently: after a
//	    promotion the old ID is valid only up to the offset of the promotion.
//	R4  No replica gets +FULLRESYNC before the offset of its snapshot is known.
//	R5  What an observer has or acknowledges decides nothing but what it is sent.
//	R6  A master that restarts from its own files gives no replica older data than
//	    the replica has, if it can fetch them from there (recovery.go).
//
// The package must not open sockets or files, read a clock, start goroutines, or look at the data.
package repl
