package order

// Cutter finds the ends of replies in a protocol other than that of Redis.
type Cutter interface {
	// Next consumes the input up to the end of the current reply, which answers a request with this Request.Command, and reports whether
	// the reply has ended. What it leaves of a reply that has not ended is given to it again, with more behind it.
	Next(in []byte, command uint16) (consumed int, ended bool, err error)
}

// TakeBy does what Take does for the replies that a cutter finds. None of them sets a request aside.
func (k *ConnQueue) TakeBy(cutter Cutter, in []byte) (consumed int, err error) {
	at, from := 0, 0 // in[from:at] belongs to the oldest entry
	for at < len(in) {
		if k.first == nil {
			return at, ErrUnasked
		}
		n, ended, problem := cutter.Next(in[at:], k.first.command)
		if err = problem; err != nil {
			break
		}
		at += n
		if !ended {
			k.partial += n
			break
		}
		k.partial = 0
		k.Replies++
		k.first.left--
		if k.first.left == 0 {
			k.finish(in[from:at], false)
			from = at
		}
	}
	if at > from {
		k.calls.deliver(k.first, in[from:at], false)
	}
	return at, err
}
