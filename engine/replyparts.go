package engine

import (
	"kvorum/command"
)

// A reply of one large value, or of many elements, would be in memory beside the data while the
// client takes it. So a long command that only reads sends its reply in parts:
//
//	handler ── Ctx.Large, Ctx.Step ──► sendAhead: gives way until the client has taken the part
//	a command that waits for a pin ── wakeReplies ──► sendAhead: is the pin one of ours?
//	   yes, or the client is too slow ──► the rest is copied at once, and the pins go
//
// So a client that reads slowly never holds up a writer.

// aheadBytes is how much of a reply of many elements is sent at a time.
const aheadBytes = 4 << 20

// reply is how the reply of a long command leaves.
type reply struct {
	asked bool // send is known
	send  func(pieces [][]byte) <-chan bool
	wake  chan struct{} // has an entry if a command has begun to wait for some pin, or waits for working memory

	waitedNs int64 // for the client to take the earlier parts
}

// sendAhead sends what the running command has written of its reply, which is to have whole
// bytes, and waits until the client has taken it, if that is possible.
func (o *offLoop) sendAhead(whole int) {
	if !o.reply.asked {
		o.reply.asked = true
		if o.to.Ahead != nil && !o.pinned && o.to.Size() == 0 && o.spec.Flags&command.Write == 0 {
			o.reply.send = o.to.Ahead(whole)
		}
		if o.reply.send != nil {
			o.reply.wake = make(chan struct{}, 1)
			o.e.long.addReply(o)
		}
	}
	if o.reply.send == nil || o.w.out.Unwanted() {
		return
	}
	if o.holdsOthersUp() {
		o.reply.send = nil
		return
	}
	begin := o.e.clock.MonoNs()
	sent, quick := o.reply.send(o.w.out.Take()), true
	for waits := true; waits && quick; {
		o.endSlice()
		select {
		case quick = <-sent:
			waits = false
		case <-o.reply.wake:
		}
		o.beginSlice()
		quick = quick && !o.holdsOthersUp() && !o.overstays(begin)
	}
	waited := o.e.clock.MonoNs() - begin
	o.to.WaitedNs += waited
	o.reply.waitedNs += waited
	if !quick {
		o.reply.send = nil
	}
}

// holdsOthersUp reports whether another command, or a blocked client, waits for the pins of the
// running command. The locks of its keys' shards are held.
func (o *offLoop) holdsOthersUp() bool { return o.e.long.pinned.Load() || o.e.KS.Pins.Wanted(o.keys) }

// overstays reports whether a slow client keeps working memory from other commands. The present wait for it began at beginNs.
func (o *offLoop) overstays(beginNs int64) bool {
	slow := o.reply.waitedNs+o.e.clock.MonoNs()-beginNs > clientTimeoutNs
	return slow && o.reserved != nil && o.e.working.hasQueue(o.reserved.lane)
}

// addReply has wakeReplies tell a command.
func (l *longCommands) addReply(o *offLoop) {
	l.lateMu.Lock()
	l.replies = append(l.replies, o)
	l.sending.Store(true)
	l.lateMu.Unlock()
}

// endReply ends addReply, if that was called.
func (l *longCommands) endReply(o *offLoop) {
	if o.reply.wake == nil {
		return
	}
	l.lateMu.Lock()
	for i, other := range l.replies {
		if other == o {
			l.replies = append(l.replies[:i:i], l.replies[i+1:]...)
			break
		}
	}
	l.sending.Store(len(l.replies) > 0)
	l.lateMu.Unlock()
}

// wakeReplies tells commands that wait for their clients that another command has begun to
// wait for a pin.
func (l *longCommands) wakeReplies() {
	if !l.sending.Load() {
		return
	}
	l.lateMu.Lock()
	defer l.lateMu.Unlock()
	for _, o := range l.replies {
		select {
		case o.reply.wake <- struct{}{}:
		default: // a hint that waits there says the same
		}
	}
}
