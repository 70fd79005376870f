package frontend

import (
	"bytes"
	"math"
	"time"

	"kvorum/command"
	"kvorum/pubsub"
	"kvorum/resp"
	"kvorum/rules/quorum"
)

// Clients get some bytes that are not replies: messages of channels, and invalidations of keys
// that they track.
//
//	any goroutine ─ Bus.Publish, push ─► inbox of the client's loop ─ Post ─►
//	client's loop: deliverPushes ─► Conn.Share ─► netloop writes them in a pass
//
// Messages keep their order, and have their place among replies:
//   - A loop delivers waiting messages before it serves a client that may get some. If another client
//     says that it has sent a message, and this client then sends a request, it gets the message
//     before the reply.
//   - Messages that arrive while a client's requests are executed, its own above all, are kept
//     in Session.Pushes and sent behind the reply to the running request, never inside of it
//     (engine: output.push, for sessions with a flag of command.GetsPushes). As long as some are
//     kept, later messages are kept too.
//   - Messages wait behind replies that wait for the AOF (heldreplies.go), and until what they show is committed (commitwait.go).
//
// client-output-buffer-limit counts the bytes that wait for a socket.
//
// A broadcast yields to other clients. The loop delivers a slice of its inbox in each round, and leaves new messages there until netloop
// has ended its pass, so that they share the next one. Publishers wait if they get far ahead of that (runsAhead). Invalidations are
// never put off.

const (
	sliceReceivers = 4 << 10 // about how many times one slice gives a client a message or a run

	// A run is consecutive messages for the same subscribers. It is copied to one buffer, which they share.
	runReceiversMin = 16
	runMessageMax   = 4 << 10 // bytes
	runMax          = 64 << 10

	// Bytes that have been added to an inbox since its last pass began: see runsAhead.
	aheadLow  = 256 << 10
	aheadHigh = pubsub.InboxBytesHigh / 2
)

// delivery is a loop's state for the messages in its inbox.
type delivery struct {
	added    uint64 // Inbox.Added when the loop was last free to take new messages
	putOff   bool   // messages were left in the inbox
	putOffIn uint32 // Commits.Generation at that time

	// committed says that the message in hand shows no uncommitted write of this server. It is not held for an origin
	// subscriber, whose connection a planned failover would end otherwise.
	committed bool
}

// newInbox returns the inbox for messages to the clients of a loop.
func (state *loopState) newInbox() *pubsub.Inbox {
	slice := state.deliverSlice
	return pubsub.NewInbox(func() { state.loop.Post(slice) }, func() { state.deliverPushes(math.MaxInt) })
}

// push sends b, which must not change any more, to a client of any loop. Any goroutine, also
// under locks of shards.
func (cl *Client) push(b []byte) {
	cl.state.inbox.Push(cl, b)
}

// deliverSlice delivers as much of the inbox as is due in this round. Tick calls it again while anything waits. On the loop.
func (state *loopState) deliverSlice() {
	in, d, generation := state.inbox, &state.delivery, state.f.commits.Generation()
	free := !in.Begun() && !state.loop.Broadcasting()
	if free {
		d.added = in.Added()
	}
	switch {
	case in.Personal(), d.putOff && d.putOffIn != generation:
		in.Flush()
	case in.Begun(), free && in.Waiting():
		state.deliverPushes(sliceReceivers)
	}
	d.putOff, d.putOffIn = in.Waiting(), generation
}

// hasMessages reports whether messages wait in the inbox, or may not be written yet.
func (state *loopState) hasMessages() bool {
	return state.inbox.Waiting() || state.inbox.Added() != state.delivery.added
}

// deliverBefore delivers the messages that must come before the replies to a client's next requests, which have size bytes. It returns
// false if these have to wait for a later round. On the client's loop.
func (cl *Client) deliverBefore(size int) (serve bool) {
	state, in := cl.state, cl.state.inbox
	if cl.runsAhead(size) && !in.Begun() {
		state.deliverSlice()
	}
	if cl.runsAhead(size) {
		cl.Conn.ServeAll()
		return false
	}
	if cl.Flags&command.GetsPushes != 0 || in.Personal() || in.Added()-state.delivery.added > aheadHigh && in.Crowded() {
		in.Flush()
	}
	return true
}

// runsAhead reports whether a client's next requests, of size bytes, are likely to add to messages that come faster than the loop writes
// them. Those of other clients go on.
func (cl *Client) runsAhead(size int) bool {
	ahead := cl.state.inbox.Added() - cl.state.delivery.added
	if ahead <= aheadLow {
		return false
	}
	publisher, floods := cl.mayHavePublished(), size > floodBytes
	if ahead > aheadHigh {
		return publisher || floods
	}
	return publisher && floods
}

// mayHavePublished reports whether the client's last command can have caused messages or keyspace events.
func (cl *Client) mayHavePublished() bool {
	if wroteLast(cl.Session) && cl.state.f.eng.Settings().NotifyMask != 0 {
		return true
	}
	last := cl.LastCmd
	return last != nil && (last.Flags&command.PubSub != 0 || last.RunsScripts || last.Mode == command.Transaction)
}

// deliverPushes sends the oldest messages in the inbox to the clients of the loop, until it has had receiversMax receivers. On the loop.
func (state *loopState) deliverPushes(receiversMax int) {
	list, done := state.inbox.Take(), 0
	state.delivering = true
	for receivers := 0; done < len(list) && receivers < receiversMax; {
		run := firstRun(list[done:])
		state.deliverRun(run)
		done += len(run)
		receivers += max(len(run[0].To), 1)
	}
	state.delivering, state.batchWait = false, quorum.CommitWait{}
	state.inbox.Done(done)
	state.delivery.putOff = state.delivery.putOff && state.inbox.Waiting()
}

// firstRun returns the run at the front of a list, or else its first entry. The messages of Sentinels are in no run, because they alone
// are not held.
func firstRun(list []pubsub.Push) []pubsub.Push {
	to, count := list[0].To, 0
	if len(to) < runReceiversMin {
		return list[:1]
	}
	for size := 0; count < len(list) && size < runMax; count++ {
		p := &list[count]
		b := p.Bytes[to[0].Sub.Proto()]
		sameReceivers := len(p.To) == len(to) && &p.To[0] == &to[0] && p.From == list[0].From
		if !sameReceivers || len(b) > runMessageMax || bytes.Contains(b, []byte(command.HelloChannel)) {
			break
		}
		size += len(b)
	}
	return list[:max(count, 1)]
}

// deliverRun sends a run, or one entry of the inbox, to its clients.
func (state *loopState) deliverRun(run []pubsub.Push) {
	first := &run[0]
	if first.Owner != nil {
		cl := first.Owner.(*Client)
		if first.Lost && !cl.closed && !cl.Conn.Closing() {
			cl.CloseOverLimit()
			return
		}
		state.deliverPush(cl, first.Bytes[0], 1)
		return
	}
	var joined [len(first.Bytes)][]byte
	for _, m := range first.To {
		if first.From == pubsub.Elsewhere && m.Sub.IsOrigin() {
			continue
		}
		state.delivery.committed = first.From == pubsub.Committed && m.Sub.IsOrigin()
		proto := m.Sub.Proto()
		if joined[proto] == nil {
			joined[proto] = joinRun(run, proto)
		}
		state.deliverPush(m.Sub.Owner.(*Client), joined[proto], len(first.To))
	}
	state.delivery.committed = false
}

// joinRun returns the messages of a run in one encoding.
func joinRun(run []pubsub.Push, proto uint8) []byte {
	if len(run) == 1 {
		return run[0].Bytes[proto]
	}
	size := 0
	for i := range run {
		size += len(run[i].Bytes[proto])
	}
	joined := make([]byte, 0, size)
	for i := range run {
		joined = append(joined, run[i].Bytes[proto]...)
	}
	return joined
}

// deliverPush sends b to one client; owners is the number of clients of the loop that get b.
func (state *loopState) deliverPush(cl *Client, b []byte, owners int) {
	if cl.closed || cl.Conn.Closing() || cl.User.Gone() {
		return
	}
	if state.serving == cl || len(cl.Pushes) > 0 || cl.Task != nil {
		cl.Pushes = append(cl.Pushes, b...)
		cl.Flags |= command.Pushed
		cl.ShowsMessages = state.f.commits.on()
		if len(cl.Pushes) > replyFree && cl.Task != nil {
			cl.unasked = len(cl.Pushes)
			cl.checkOutput(cl.Conn.PendingOut() + len(cl.Pushes)) // check now, because a long command may take minutes
		}
		return
	}
	if cl.Flags&command.Subscribed == 0 {
		cl.noteUnasked(len(b))
	}
	cl.NetOut += uint64(len(b))
	state.counts.add(0, 0, uint64(len(b)))
	if !cl.holdMessage(b, owners) {
		cl.Conn.Share(b, owners)
	}
	cl.noteReplies(cl.Conn.NextOut()) // NextOut includes the output that goes in the same write
}

// sendPushes sends the messages that had to wait for the reply of a long command.
func (state *loopState) sendPushes(cl *Client) {
	b := cl.TakePushes()
	cl.NetOut += uint64(len(b))
	state.counts.add(0, 0, uint64(len(b)))
	cl.noteUnasked(len(b))
	if !cl.holdMessage(b, borrowed) {
		cl.Conn.Send(b)
	}
	cl.noteReplies(cl.Conn.NextOut())
}

// How long a loop that publishes waits for another loop that has not taken its messages: at most
// throttleTurns times throttleSleep.
const (
	throttleTurns = 20
	throttleSleep = 100 * time.Microsecond
)

// floodBytes is how many bytes of requests a publisher must send at once to be slowed down. A Sentinel publishes less.
const floodBytes = 4 << 10

// publishes reports whether the requests that were just served may have sent messages.
func (cl *Client) publishes() bool {
	return cl.LastCmd != nil && cl.LastCmd.Flags&command.PubSub != 0 || cl.state.f.eng.Settings().NotifyMask != 0
}

// throttlePublish lets other loops take their messages before this loop publishes more. It is
// called after a client's requests of size bytes, and outside of the engine. It waits for a bounded
// time, so loops cannot block each other for ever.
func (cl *Client) throttlePublish(size int) {
	state, f := cl.state, cl.state.f
	if size > floodBytes && f.commits.on() && cl.publishes() && f.Memory.holdsMuch() {
		// Its replies are held like its messages, so it waits for them.
		cl.ShowsMessages = true
		cl.Ran |= command.Shows
	}
	if state.inbox.Crowded() {
		state.inbox.Flush()
	}
	for _, other := range f.loops {
		for n := 0; n < throttleTurns && other.inbox.Crowded(); n++ {
			time.Sleep(throttleSleep)
		}
	}
}

// EndShardChannels ends all subscriptions of sharded channels that this node of a cluster does not serve
// any more, and tells the subscribers. It calls lost on the loops.
func (f *Frontend) EndShardChannels(lost func(channel []byte) bool) {
	for _, state := range f.loops {
		state.run(func() {
			for _, cl := range state.sessions {
				if cl.Sub != nil && cl.Sub.Count(pubsub.Shard) > 0 && !cl.Sub.IsOrigin() {
					cl.endShardChannels(lost)
				}
			}
		})
	}
}

func (cl *Client) endShardChannels(lost func(channel []byte) bool) {
	out := resp.Writer{Proto: cl.Proto}
	for i := cl.Sub.Count(pubsub.Shard) - 1; i >= 0; i-- {
		name := []byte(cl.Sub.Name(pubsub.Shard, i))
		if !lost(name) {
			continue
		}
		cl.state.f.eng.Bus.Unsubscribe(cl.Sub, pubsub.Shard, name)
		out.Push(3)
		out.BulkString("sunsubscribe")
		out.Bulk(name)
		out.Int(int64(cl.Sub.Count(pubsub.Shard)))
	}
	if cl.Sub.Total() == 0 {
		cl.Flags &^= command.Subscribed
		cl.Track.SetSubscribed(false)
	}
	if len(out.B) > 0 {
		cl.state.deliverPush(cl, out.B, 1)
	}
}
