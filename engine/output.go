package engine

import (
	"kvorum/command"
	"kvorum/resp"
)

const (
	// outMax is the size of the replies after which Serve returns to let the
	// caller write them.
	outMax = 256 << 10

	// replyWhole is the size in bytes up to which a loop keeps a reply in one piece.
	replyWhole = 8 << 20
)

// output is the replies of a worker. While a batch is executed they follow what the caller of Serve has
// in its buffer.
type output struct {
	resp.Writer
	replyAt int // where the reply to the running request begins; negative if its beginning was sent (direct.go)
	fullAt  int // size from which on Serve lets the caller write the replies
}

// begin has replies appended to b.
func (o *output) begin(b []byte, proto uint8) { o.B, o.Proto = b, proto }

// end returns the replies, which are the caller's from now on.
func (o *output) end() (replies []byte) {
	replies, o.B = o.B, nil
	return replies
}

// isFull reports whether the caller of Serve is to write the replies.
func (o *output) isFull() bool { return len(o.B) > o.fullAt }

// mute takes the reply to the running request back, if the client wants none, and ends the
// request unless it goes on.
//
// COMPAT: reply-in-exec: so an EXEC that turned replies off has none.
func (o *output) mute(s *command.Session) {
	if s.Muted() {
		o.B = o.B[:o.replyAt]
	}
	if s.Task == nil && s.Flags&command.Blocked == 0 {
		s.Answered()
	}
}

// push puts what has come for a session behind the reply to its request. While a
// Task makes the reply, what belongs behind it waits.
func (o *output) push(s *command.Session) {
	if s.Inbox != nil {
		s.Inbox.Flush()
	}
	if len(s.Pushes) > 0 && s.Task == nil {
		o.B = append(o.B, s.TakePushes()...)
	}
}

// pushFirst puts what has come for a session in front of the reply to come.
func (o *output) pushFirst(s *command.Session) {
	o.push(s)
	if len(o.B) > o.replyAt {
		o.replyAt = len(o.B)
	}
}

// replySize returns how many bytes the reply to the running request has so far.
func (o *output) replySize() int { return max(o.Size()-o.replyAt, 0) }
