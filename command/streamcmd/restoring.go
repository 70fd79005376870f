package streamcmd

import "kvorum/command"

// An entry stays pending when its message is trimmed or deleted, but no command of Redis can create that state. So where a stream is
// rebuilt from commands (rdb.Commander), XCLAIM and XNACK have FORCE twice: the entry becomes pending even without its message. Other
// servers and earlier releases read this as one FORCE, and drop the entry. So nothing has to be negotiated with a migration's target,
// with its replicas, or with whoever loads its AOF.

// restoresPending reports whether a request with so many FORCE options and IDs is such a command.
//
// A client's XNACK is replicated verbatim, and must not mean more on the replica. With only one ID it cannot: if it has had no effect, it
// is not replicated.
func restoresPending(c *command.Ctx, forces, ids int) bool {
	return forces == 2 && ids == 1 && c.Sess.Flags&command.Internal != 0
}
