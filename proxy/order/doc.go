// Package order brings replies of several servers to the clients that wait for them, each client's in
// the order of its requests.
//
//	client A ── GET x, GET y ──►┐            ┌── connection to server 1: A 1 reply, B 2 replies
//	client B ── GET x, GET x ──►┤  requests  │
//	client B ── MGET x y ──────►┘            └── connection to server 2: A 1 reply, B a part of MGET
//
// A server answers the requests of one connection in their order, so the oldest entry of its
// [ConnQueue] says whose reply is the next one. Where the client still waits for an earlier reply of another
// server, the reply is held back. Requests that follow each other at the client and at the server share one entry.
//
// The short requests of a pipeline can form a bundle, whose replies the client gets in one write (bundle.go).
//
// If the server refuses a request that may be sent again, or its connection ends, the request has an entry of its own, and
// is set aside: it keeps its place in the client's queue until [Client.Finish] gives it a reply.
// A [Question] is a request whose reply the proxy itself wants, and a [Copy] a client's reply that the proxy wants, too.
//
// Everything belongs to one event loop: no method may be called by two goroutines at a time.
//
//  1. Every request gets exactly one reply: that of its server, the error that [ConnQueue.Fail] is given, or that of Finish.
//     Only a client that is disconnected gets none.
//  2. A ConnQueue belongs to one connection. It ends with it, so a reply never reaches a request that was sent
//     through another connection.
//  3. A client that has got a part of a reply whose rest is lost is disconnected: any further byte would be taken for the rest.
//  4. A request that changes data is set aside only if its server has certainly not executed it.
//  5. In steady state nothing is allocated.
//
// The package must not know sockets, the time, or what a command means.
package order
