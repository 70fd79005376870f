package repl

import (
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/command"
	"kvorum/frontend"
	"kvorum/resp"
	rules "kvorum/rules/repl"
)

// WAIT and WAITAOF: clients that wait until replicas, or this server's disk, have their changes.
//
// COMPAT: waitaof-fsync: WAITAOF requests the fsyncs that it waits for.

// ackWaits are the clients of a node that wait for acknowledgements.
type ackWaits struct {
	node *Node
	mu   sync.Mutex // guards list
	list []*ackWaiter

	fsyncOwedTo atomic.Int64 // on a replica: the master awaits reports of fsyncs up to this offset; 0: none
}

// ackWaiter is a client in WAIT or WAITAOF.
type ackWaiter struct {
	wait  *command.Waiter
	acks  *command.AckWait
	proto uint8
}

// AwaitAcks implements frontend.Replicas: it lets a client wait until enough is acknowledged.
func (aw *ackWaits) AwaitAcks(cl *frontend.Client) {
	a := &ackWaiter{cl.Session.Wait, cl.Session.Acks, cl.Proto}
	cl.Session.Acks = nil
	a.wait.TimeoutReply = func(w *resp.Writer) {
		local, replicas := aw.Acked(a.acks.Offset, a.acks.OnDisk)
		a.acks.Reply(w, local, replicas)
	}
	aw.mu.Lock()
	aw.list = append(aw.list, a)
	aw.mu.Unlock()
	if a.acks.Local > 0 {
		aw.node.files.RequestFsync(a.acks.Offset)
	}
	aw.node.driver.Post(rules.AskAcks{Fsync: a.acks.OnDisk && a.acks.Replicas > 0})
	aw.AcksChanged() // acknowledgements may have come before the client was in the list
}

// AcksChanged implements driver.Node. Any goroutine.
func (aw *ackWaits) AcksChanged() {
	aw.node.confirm()
	aw.node.group.Synced()
	aw.reportFsync()
	aw.mu.Lock()
	list := slices.Clone(aw.list)
	aw.mu.Unlock()
	for _, a := range list {
		local, replicas := aw.Acked(a.acks.Offset, a.acks.OnDisk)
		unlogged := a.acks.Local > 0 && !aw.AOFEnabled()
		if !unlogged && (local < a.acks.Local || replicas < a.acks.Replicas) {
			continue
		}
		aw.ForgetAcks(a.wait)
		if a.wait.GiveUp() {
			out := resp.Writer{Proto: a.proto}
			if unlogged { // the AOF has been turned off meanwhile
				out.Err(command.ErrWaitAOFDisabled)
			} else {
				a.acks.Reply(&out, local, replicas)
			}
			aw.node.front.Deliver(a.wait, out.B)
		}
	}
}

// fsyncForMaster requests an fsync of all that this replica has applied.
func (aw *ackWaits) fsyncForMaster() {
	end := aw.node.eng.Feed.Offset()
	aw.fsyncOwedTo.Store(end)
	aw.node.files.RequestFsync(end)
}

// reportFsync acknowledges to a master that awaits an fsync. One that falls short of the newest request may satisfy an earlier one.
func (aw *ackWaits) reportFsync() {
	owed := aw.fsyncOwedTo.Load()
	if owed == 0 {
		return
	}
	if aw.node.syncedTo() >= owed {
		aw.fsyncOwedTo.CompareAndSwap(owed, 0)
	}
	aw.node.driver.Post(rules.AckAsked{})
}

// ForgetAcks implements frontend.Replicas: it removes a waiting client from the list, if it is
// there.
func (aw *ackWaits) ForgetAcks(w *command.Waiter) {
	aw.mu.Lock()
	aw.list = slices.DeleteFunc(aw.list, func(a *ackWaiter) bool { return a.wait == w })
	aw.mu.Unlock()
}

// StreamEnd implements command.ReplicationHost.
func (r *Node) StreamEnd() int64 { return r.eng.Feed.Settle() }

// Acked implements command.ReplicationHost.
func (aw *ackWaits) Acked(offset int64, onDisk bool) (local, replicas int64) {
	aw.node.driver.Ask(func(m *rules.Machine) {
		applied, synced := m.Acked(offset)
		replicas = int64(applied)
		if onDisk {
			replicas = int64(synced)
		}
	})
	if at := aw.node.syncedTo(); at >= offset {
		local = 1
	}
	return local, replicas
}

// syncedTo returns the offset up to which the stream is on this server's disk, or -1 if there is no
// AOF.
func (r *Node) syncedTo() int64 { return r.files.SyncedTo() }

// AOFEnabled implements command.ReplicationHost.
func (aw *ackWaits) AOFEnabled() bool { return aw.node.files.AOFWanted() }

// IsReplica implements command.ReplicationHost.
func (r *Node) IsReplica() bool { return r.eng.IsReplica() }

// AskAcks asks the replicas to acknowledge the stream now. Any goroutine.
func (r *Node) AskAcks() { r.driver.Post(rules.AskAcks{}) }
