package repl

import (
	"context"
	"time"

	"kvorum/base/lineage"
	"kvorum/client"
	rules "kvorum/rules/repl"
)

// A master that has yielded for its stalled or full disk asks its successor how much of its stream that has taken over, by REPLCONF INHERITED id.
// It cannot learn that by replicating: a member of a group must write to its disk first.

const (
	// undecided is the answer of a server that is no master yet, or has not made the stream durable.
	undecided = -1
	// inheritedPause is the time between two questions.
	inheritedPause = 20 * time.Millisecond
)

// Inherited implements command.ReplicationHost.
func (r *Node) Inherited(id string) (offset int64) {
	var own lineage.Position
	isMaster := false
	r.driver.Ask(func(m *rules.Machine) { own, isMaster = m.Position(), !m.IsReplica() && !m.Recovering() })
	if !isMaster || !r.files.Loaded() {
		return undecided
	}
	offset, _ = own.Reach(id)
	if r.files.Acknowledgeable() < offset {
		return undecided
	}
	if r.group.On() {
		if committed, _ := r.group.IsCommitted(own.ID, offset); !committed {
			return undecided
		}
	}
	return offset
}

// AwaitInherited returns the Inherited of this server's master, as soon as that is decided. It returns 0 if ctx ends first, or the master
// refuses the question, as Redis does.
func (r *Node) AwaitInherited(ctx context.Context, id string) (offset int64) {
	for {
		var link rules.MasterLink
		r.driver.Ask(func(m *rules.Machine) { link = m.Link() }) // each time, because another candidate may win the election
		offset, err := r.askInherited(ctx, link.Host, link.Port, id)
		switch {
		case client.IsReply(err):
			return 0
		case err == nil && offset != undecided:
			return offset
		}
		select {
		case <-ctx.Done():
			return 0
		case <-time.After(inheritedPause):
		}
	}
}

func (r *Node) askInherited(ctx context.Context, host string, port int, id string) (offset int64, err error) {
	if host == "" { // the failover was given up, and this server is its own successor
		return r.Inherited(id), nil
	}
	conn, err := r.Dial(ctx, host, port, askTimeout)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	other := client.New(conn, answerTimeout)
	if err := r.authenticate(other, false); err != nil {
		return 0, err
	}
	reply, err := other.Call("REPLCONF", "INHERITED", id)
	return reply.Int, err
}
