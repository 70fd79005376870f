package frontend

import (
	"time"

	"kvorum/command"
	"kvorum/pubsub"
)

// Clients of Sentinels, such as Lettuce and Jedis, look for the new master only when their connection ends. A Sentinel's CLIENT KILL misses
// those that come a moment later, and those of a master that has stepped down by itself. So a replaced master dismisses a client when it
// has refused its request: it sends the error, and closes the connection. A reader of a replica is not refused, and stays.
//
// COMPAT: sentinel-dismissal: Redis keeps such clients.

const (
	// Until one of these times has passed, clients only get the errors. Pipelined requests that were on their way at the failover thus
	// learn that they have changed nothing, which the end of the connection would hide.
	demotionGrace = time.Second            // a member of a group steps down before it has a successor
	killGrace     = 250 * time.Millisecond // a Sentinel has announced the successor

	// lateWriters is for how long after the failover a new client may have been sent here by a Sentinel that has missed it.
	lateWriters = 30 * time.Second
	// lateReaders is the same for clients that get LOADING. They may want a replica, so they are dismissed once, after this time.
	lateReaders = time.Second
	// latePublishers is for how long all messages are refused. Afterwards, a new client that publishes here may want a replica.
	latePublishers = 5 * time.Second
)

// replacement says when this server has ceased to be the master.
type replacement struct {
	atMono int64
	grace  time.Duration
	// formerBelow is the ID of the first client after that, if Sentinels are going to disconnect the earlier ones; else 0.
	formerBelow uint64
}

// NoteRole is called when a master has become a replica, or a replica a master. Any goroutine.
func (f *Frontend) NoteRole(replica bool) {
	if !replica {
		f.replaced.Store(nil)
		return
	}
	r := &replacement{atMono: f.Clock.MonoNs(), grace: demotionGrace}
	if f.hasSentinels() {
		r.formerBelow = f.eng.NextSessionID()
	}
	f.replaced.Store(r)
}

// takesForMaster reports whether a client has connected while this replica was the master of a group or of Sentinels, or whether
// Sentinels may still send clients here.
func (f *Frontend) takesForMaster(clientID uint64) bool {
	if r := f.replaced.Load(); r != nil && r.formerBelow != 0 {
		if clientID < r.formerBelow || time.Duration(f.Clock.MonoNs()-r.atMono) < latePublishers {
			return true
		}
	}
	return f.commits.predatesDemotion(clientID)
}

// NoteSentinelKill implements command.ClientHost.
func (f *Frontend) NoteSentinelKill() {
	now := f.Clock.MonoNs()
	switch r := f.replaced.Load(); {
	case f.eng.Loading(): // it refuses REPLICAOF, so this is all that it hears of its successor
		f.replaced.Store(&replacement{atMono: now, grace: killGrace})
	case r != nil: // a Sentinel that lags behind may send the killed clients straight back
		f.replaced.CompareAndSwap(r, &replacement{r.atMono, min(r.grace, time.Duration(now-r.atMono)+killGrace), r.formerBelow})
	}
}

// dismissIfMisdirected is called when requests of a client have been refused, before their replies are held or sent. On its loop.
func (cl *Client) dismissIfMisdirected() {
	if cl.Halted() || cl.Flags&command.Postponed != 0 {
		return // a reply is still to come, so the next requests decide
	}
	f, wrote := cl.state.f, cl.Misdirected == command.RefusedWrite
	cl.Misdirected = 0
	r := f.replaced.Load()
	if r == nil {
		return
	}

	grace, late := lateReaders, lateReaders
	if wrote {
		grace, late = r.grace, lateWriters
	}
	since := time.Duration(f.Clock.MonoNs() - r.atMono)
	age := time.Duration(f.Clock.NowMs()-cl.Created) * time.Millisecond
	connectedAfter := since - age // time from the failover to the connection; negative for an older client
	switch {
	case since <= grace:
		// Pipelined requests may still be on their way, and must get their errors.
	case f.commits.predatesDemotion(cl.ID):
		// A group with min-sync-replicas shows such a client no data, with or without Sentinels. command.Shows makes these replies
		// count as those of a read: they get a quorum.CommitWait, which is aborted at once, and refuseHeld ends the connection.
		cl.Ran |= command.Shows
	case connectedAfter < late && f.hasSentinels():
		// The client probably takes this server for the master, and asks the Sentinels again when its connection ends.
		cl.Flags |= command.CloseAfterReply
	}
}

func (f *Frontend) hasSentinels() bool {
	return f.eng.Bus.Subscribers(pubsub.Channel, []byte(command.HelloChannel)) > 0
}
