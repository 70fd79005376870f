package frontend

import (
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
//	client's loop: deliverPushes ─► Conn.Share
//
// Messages keep their order, and have their place among replies:
//   - A loop delivers waiting messages before it serves a client's requests. If another client
//     says that it has sent a message, and this client then sends a request, it gets the message
//     before the reply.
//   - Messages that arrive while a client's requests are executed, its own above all, are kept
//     in Session.Pushes and sent behind the reply to the running request, never inside of it
//     (engine: output.push, for sessions with a flag of command.GetsPushes). As long as some are
//     kept, later messages are kept too.
//   - Messages wait behind replies that wait for the AOF (heldreplies.go), and until what they show is committed (commitwait.go).
//
// client-output-buffer-limit counts the bytes that wait for a socket.

// newInbox returns the inbox for messages to the clients of a loop.
func (state *loopState) newInbox() *pubsub.Inbox {
	deliver := state.deliverPushes
	return pubsub.NewInbox(func() { state.loop.Post(deliver) }, deliver)
}

// push sends b, which must not change any more, to a client of any loop. Any goroutine, also
// under locks of shards.
func (cl *Client) push(b []byte) {
	cl.state.inbox.Push(cl, b)
}

// deliverPushes sends the messages in the inbox to the clients of the loop. On the loop.
func (state *loopState) deliverPushes() {
	list := state.inbox.Take()
	state.delivering = true
	for i := range list {
		p := &list[i]
		if p.Owner == nil {
			for _, m := range p.To {
				state.deliverPush(m.Sub.Owner.(*Client), p.Bytes[m.Sub.Proto()], len(p.To))
			}
			continue
		}
		cl := p.Owner.(*Client)
		if p.Lost && !cl.closed && !cl.Conn.Closing() {
			cl.CloseOverLimit()
			continue
		}
		state.deliverPush(cl, p.Bytes[0], 1)
	}
	state.delivering, state.batchWait = false, quorum.CommitWait{}
	state.inbox.Done(list)
}

// deliverPush sends b to one client; owners is the number of clients of the loop that get b.
func (state *loopState) deliverPush(cl *Client, b []byte, owners int) {
	if cl.closed || cl.Conn.Closing() || cl.User.Gone() {
		return
	}
	if state.serving == cl || len(cl.Pushes) > 0 || cl.Task != nil {
		cl.Pushes = append(cl.Pushes, b...)
		cl.Flags |= command.Pushed
		cl.showsMessages = state.f.commits.on()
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
	if !cl.holdMessage(b) {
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
	if !cl.holdMessage(b) {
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

// publishes reports whether the requests that were just served may have sent messages.
func (cl *Client) publishes() bool {
	return cl.LastCmd != nil && cl.LastCmd.Flags&command.PubSub != 0 || cl.state.f.eng.Settings().NotifyMask != 0
}

// throttlePublish lets other loops take their messages before this loop publishes more. It is
// called after a client's requests and outside of the engine. It waits for a bounded time, so
// loops cannot block each other for ever.
func (state *loopState) throttlePublish() {
	if state.inbox.Crowded() {
		state.inbox.Flush()
	}
	for _, other := range state.f.loops {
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
				if cl.Sub != nil && cl.Sub.Count(pubsub.Shard) > 0 {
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
