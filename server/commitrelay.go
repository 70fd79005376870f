package server

import (
	"bytes"
	"slices"
	"sync"

	"kvorum/command"
	"kvorum/rules/cluster"
)

// relayBytesMax bounds the messages that wait behind those whose commit is being awaited. Above it, publishers wait for that commit.
const relayBytesMax = 16 << 20

// relayedBytes is about what a waiting message takes besides its channel and its text.
const relayedBytes = 96

// commitRelay keeps the messages of a node with min-sync-replicas from the other nodes until the writes before them are committed: a
// subscriber there must not hear of a transaction that may still vanish.
type commitRelay struct {
	mu      sync.Mutex
	waiting []relayed
	bytes   int
	taken   chan struct{} // is closed when the waiting messages are taken; nil while no publisher waits
	running bool          // a goroutine sends the messages
}

// relayed is a message with the generation of frontend.Commits in which it was published.
type relayed struct {
	cluster.Message
	generation uint32
	showsData  bool // otherwise it only waits for its turn
}

// Publish implements command.ClusterHost.
func (c *clustering) Publish(by *command.Session, m cluster.Message) (backlog <-chan struct{}) {
	if !c.s.group.On() {
		c.Driver.Publish(m)
		return nil
	}
	r, showsData := &c.relay, by.MayShowWrites()
	r.mu.Lock()
	if !showsData && !r.running {
		r.mu.Unlock()
		c.Driver.Publish(m)
		return nil
	}
	defer r.mu.Unlock()
	by.ShowsMessages = true
	m.Channel, m.Text = bytes.Clone(m.Channel), bytes.Clone(m.Text)
	r.waiting = append(r.waiting, relayed{m, c.s.front.Commits().Generation(), showsData})
	r.bytes += len(m.Channel) + len(m.Text) + relayedBytes
	if r.bytes > relayBytesMax && r.taken == nil {
		r.taken = make(chan struct{})
	}
	if !r.running {
		r.running = true
		go c.s.guard(nil, c.relayMessages)
	}
	return r.taken
}

// relayMessages sends the waiting messages when they are committed, and drops those whose writes may be lost.
func (c *clustering) relayMessages() {
	for r := &c.relay; ; {
		r.mu.Lock()
		messages := r.waiting
		r.waiting, r.bytes, r.running = nil, 0, len(messages) > 0
		if r.taken != nil {
			close(r.taken)
			r.taken = nil
		}
		r.mu.Unlock()
		if len(messages) == 0 {
			return
		}
		commits := c.s.front.Commits()
		isSafe := func(m relayed) bool { return !m.showsData || commits.EndedWhole(m.generation) }
		mustWait := slices.ContainsFunc(messages, func(m relayed) bool { return !isSafe(m) })
		committed := mustWait && c.s.group.AwaitCommitted()
		for _, m := range messages {
			if committed && m.generation == commits.Generation() || isSafe(m) {
				c.Driver.Publish(m.Message)
			}
		}
	}
}
