// Package move is what the import and the proxies agree on while the keys of a pool move to a cluster, or back.
//
//	                 ┌──── Store: one Entry and the proxies' Reports, in a key of the cluster ────┐
//	import ──────────┘                                                                            └── Watcher ── proxy
//	   └── Fence ──────────────────────────────► old servers ◄── Reopen ──────────────────────────────────┘
//
// The entry says which side has the keys, and how far a move to the other side is:
//
//		Copying ─► Closing ─┬─► Moved     the import: the other side has everything, and this side refuses clients
//		                    └─► GivenUp   the import after an error, or a proxy that has waited for too long
//
//	 1. The entry changes only by compare and set, so a move is either made or given up.
//	 2. Nobody acts on an entry before the replicas of its master have it, unless it is withdrawn: the only process that could have asked
//	    for Moved says that it never will.
//	 3. Before Moved, the side that has the keys serves no connection of a proxy any more: the old servers refuse every
//	    command on keys, and the nodes of the cluster have ended these connections.
//	 4. A proxy uses a new connection only after a poll of the entry that began later than the connection, or after a reply of the
//	    same process of an old server on an older connection. So a server that has forgotten its refusal in a restart gets no request.
//	 5. Reopen and Fence.Lift cannot undo the refusal of a later move, however long their process hangs, nor that of another
//	    record: see owner.go.
//	 6. Nobody follows an entry that is known to be about another pool of the same name, and no proxy's guess about this
//	    sends another proxy to the old servers: see identity.go.
//	 7. No proxy changes sides because the cluster has lost the entry, or has an older one again: see loss.go.
//
// The package must not copy keys or know the clients of the proxy.
package move
