// Package backend has the proxy's connections to servers. It knows neither clients nor which server has a key.
//
//	shared by all event loops   Server       address, credentials, failure count    Multiplexer   sockets that loops share
//	of one event loop           Loop         reply timeouts, write coalescing
//	  of one pool                 Group      Settings, Owner, its backends          Subscribers   a connection to each master
//	    of one server               Backend  its connections, counters, outage
//	      of one Kind                 Conn   handshake, queue of requests (order.ConnQueue)
//
// Clients that need the same [Kind] of connection (user, database, protocol) share one [Conn], so what they send in one round of the event
// loop reaches the server in one write. A request that blocks, or changes its connection, borrows a private one.
//
//	connecting ─► handshaking ─► ready ─► broken      requests wait in the Conn until it is ready, and while its server is silent
//
// A goroutine dials, and hands the socket to the event loop. Everything else runs on the event loop, whose handler passes the socket's
// events to [Conn.Opened], [Conn.Serve] and [Conn.Closed]. Only [Access], [Server] and [Multiplexer] may be used by any goroutine.
//
//  1. A Conn never connects again: a new one takes its place, so no reply is carried over between two sockets.
//  2. Requests are sent only after the server has accepted the credentials and the database, has not said that it is a replica where
//     Sentinels name it as the master (role.go), and the [Owner] has admitted the connection.
//  3. When a Conn breaks, each of its requests gets an error or is set aside. The error says whether the server may have executed it.
//  4. A request that simply succeeds allocates nothing here, takes no lock, and calls neither the Owner nor [Health].
//
// The package must not know sessions, command rules or layouts.
package backend
