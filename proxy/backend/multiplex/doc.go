// Package multiplex lets several event loops of the proxy, and clients of several databases, use one connection to a server.
//
//	loop 1, database 0 ── Member ─┐
//	loop 2, database 0 ── Member ─┼─► queue ─► writer ─► server
//	loop 2, database 5 ── Member ─┘                        │
//	            each Member's Receiver ◄── reader ◄────────┘
//
// To its user a [Member] is a connection of its own. Any goroutine may call any method.
//
//  1. What one call of Send is given reaches the server in one piece, so a transaction stays whole.
//  2. A member gets the replies to its own requests, in their order.
//  3. Requests are executed in their member's database. They are sent only when the server has accepted SELECT; if it refuses SELECT,
//     each of them gets this refusal as its reply.
//  4. A member belongs to one connection, and ends with it.
//
// Requests must get one reply each, must not wait at the server, and must not change the connection, except in a handshake. All members of
// a connection must have the same handshake, apart from SELECT.
//
// The package must not know pools or event loops.
package multiplex
