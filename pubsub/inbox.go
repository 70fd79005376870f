package pubsub

import (
	"sync"
	"sync/atomic"
)

const (
	// InboxBytesMax bounds the bytes of messages that wait for a loop. Bytes that wait for sockets
	// are limited by client-output-buffer-limit.
	//
	// COMPAT: message-inbox: messages wait for the loop first, then for the socket.
	InboxBytesMax = 64 << 20
	// InboxBytesHigh is the number of waiting bytes above which publishers should yield to the
	// loop.
	InboxBytesHigh = 8 << 20

	entryBytes  = 96      // memory of an entry besides its message
	entriesKept = 4 << 10 // the largest capacity of a drained list that is kept for reuse
)

// Push is an entry of an Inbox: bytes for one owner, or for the members of a topic.
type Push struct {
	// Bytes holds the message encoded for protocol 2 and for protocol 3, nil where no subscriber
	// needs it. The bytes are never changed. With Lost set there is no message.
	Bytes [2][]byte
	To    []Member // the subscribers that get the message; used if Owner is nil
	Owner any
	Lost  bool // Owner has lost messages

	From From // with Elsewhere, the origin subscribers in To do not get the message
}

// Inbox holds what waits for the clients of one loop besides replies: messages of subscriptions and
// invalidations, in the order in which they were added.
type Inbox struct {
	wake     func()
	deliver  func()
	waiting  atomic.Bool   // list is not empty
	begun    atomic.Bool   // some of taken are not delivered
	personal atomic.Bool   // see Personal
	added    atomic.Uint64 // see Added

	taken []Push // the list that the loop is delivering; only the loop uses it
	done  int    // entries of taken that are delivered

	mu     sync.Mutex
	list   []Push
	spare  []Push // the last drained list, empty, for reuse
	bytes  int
	owners bool             // list has bytes of Push
	lost   map[any]struct{} // owners that the present list reports as having lost messages
}

// NewInbox returns the inbox of a loop. wake has the loop call Flush soon; it is called by any
// goroutine, under locks. deliver sends all entries that one Take returns to the
// connections, and calls Done; it is called by Flush, on the loop.
func NewInbox(wake, deliver func()) *Inbox { return &Inbox{wake: wake, deliver: deliver} }

// Waiting reports whether anything waits in the inbox. Any goroutine may ask.
func (in *Inbox) Waiting() bool { return in.waiting.Load() || in.begun.Load() }

// Begun reports whether the loop has delivered only a part of what it has taken.
func (in *Inbox) Begun() bool { return in.begun.Load() }

// Personal reports whether bytes of Push may be waiting. Without such, only subscribers get anything.
func (in *Inbox) Personal() bool { return in.personal.Load() }

// Added returns the bytes of all entries that have ever been added.
func (in *Inbox) Added() uint64 { return in.added.Load() }

// Flush delivers the waiting entries. On the loop.
func (in *Inbox) Flush() {
	if in.begun.Load() {
		in.deliver()
	}
	if in.waiting.Load() {
		in.deliver()
	}
}

// Push adds b for one owner, whatever protocol the owner speaks when it gets b. b must not be
// changed any more. Any goroutine.
func (in *Inbox) Push(owner any, b []byte) {
	in.add(Push{Bytes: [2][]byte{b, b}, Owner: owner}, len(b))
}

// add adds an entry with a message of size bytes.
func (in *Inbox) add(p Push, size int) {
	in.mu.Lock()
	if in.bytes+size > InboxBytesMax {
		in.lose(p)
	} else {
		in.bytes += size + entryBytes
		in.added.Add(uint64(size + entryBytes))
		in.list = append(in.list, p)
		in.owners = in.owners || p.Owner != nil
	}
	first := len(in.list) > 0 && !in.waiting.Load() || in.owners && !in.personal.Load()
	if first {
		in.personal.Store(in.personal.Load() || in.owners)
		in.waiting.Store(true)
	}
	in.mu.Unlock()
	if first {
		in.wake()
	}
}

// lose notes that the owners of an entry have lost its message.
func (in *Inbox) lose(p Push) {
	if in.lost == nil {
		in.lost = make(map[any]struct{})
	}
	notify := func(owner any) {
		if _, notified := in.lost[owner]; !notified {
			in.lost[owner] = struct{}{}
			in.list = append(in.list, Push{Owner: owner, Lost: true})
		}
	}
	if p.Owner != nil {
		notify(p.Owner)
	}
	for _, m := range p.To {
		notify(m.Sub.Owner)
	}
}

// Take returns the oldest entries, which are borrowed until Done: those that the last Done has left, or else all that wait. On the loop.
func (in *Inbox) Take() []Push {
	if in.begun.Load() {
		return in.taken[in.done:]
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.taken = in.list
	in.list, in.spare = in.spare, nil
	in.bytes, in.lost, in.owners = 0, nil, false
	in.waiting.Store(false)
	return in.taken
}

// Done says that the first count entries of the last Take are delivered.
func (in *Inbox) Done(count int) {
	clear(in.taken[in.done:][:count])
	in.done += count
	in.begun.Store(in.done < len(in.taken))
	if in.done < len(in.taken) {
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if cap(in.taken) <= entriesKept {
		in.spare = in.taken[:0]
	}
	in.taken, in.done = nil, 0
	in.personal.Store(in.owners)
}

// Crowded reports whether so many bytes wait that publishers should yield to the loop. Any
// goroutine.
func (in *Inbox) Crowded() bool {
	if !in.waiting.Load() {
		return false
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.bytes > InboxBytesHigh
}
