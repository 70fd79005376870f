// Package cache keeps replies to reads of some keys, so that an event loop of the proxy answers equal requests by itself.
//
//	Lookup ─► reply is cached ─────────────────────────────────► Hit
//	       ─► equal request is under way ─► Wait for its reply ─► Hit
//	       ─► Miss ─► Fetch sends PTTL and the request ─► the client gets the reply, and the cache a copy
//
// Each event loop has a [Cache] for a pool, and a [Client] for each client that has used it; only that loop may call them. [Versions]
// is shared by all loops. The caller decides which commands may be cached, and tells the Client of every other request that names a key.
//
// A cached reply is used only while all of this holds:
//
//  1. The version of its key is the one from before the request was sent (versions.go). Every write through the proxy changes the
//     version, and so does every invalidation.
//  2. The master of its key has told of all changes since then, and has answered lately (lease.go).
//  3. The pool has the same layout: after a failover, a moved slot, an ejection and a reload the caller empties the cache by Reset.
//  4. Neither Options.TTL nor the key's own TTL is over. Both count from before the request was sent.
//  5. The client has the same database and protocol, and at the servers the same user, as the client that has asked.
//  6. No earlier request of the client for this key is under way.
//
// The package must not know sessions, command rules or layouts.
package cache
