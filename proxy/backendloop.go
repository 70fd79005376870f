package proxy

import "time"

// lateEvery is how often links are looked at for late replies.
const lateEvery = 5 * time.Millisecond

// closeLate closes the links whose replies are late, and returns when to look again; -1 if no link waits for a reply.
func (lp *loop) closeLate(now int64) (next int64) {
	if now < lp.lateAt {
		return lp.lateAt
	}
	next = -1
	for _, k := range lp.timed {
		since, waits := k.waitsSince()
		timeout := k.peer.branch.layout.options.replyTimeout()
		if !waits || timeout == 0 {
			continue
		}
		if next = now + int64(lateEvery); now-since > timeout {
			k.timeOut(since)
		}
		lp.lateAt = next
	}
	return next
}
