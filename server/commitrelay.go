package server

import (
	"bytes"
	"sync"

	"kvorum/rules/cluster"
)

// relayBytesMax bounds the messages that wait for replicas before other nodes get them. Further ones are lost, as on a full link.
const relayBytesMax = 64 << 20

// commitRelay keeps the messages of a node with min-sync-replicas from the other nodes until the writes before them are committed: a
// subscriber there must not hear of a transaction that may still vanish.
type commitRelay struct {
	mu      sync.Mutex
	waiting []relayed
	bytes   int
	running bool // a goroutine sends the messages
}

// relayed is a message with the generation of frontend.Commits in which it was published.
type relayed struct {
	cluster.Message
	generation uint32
}

// Publish implements command.ClusterHost.
func (c *clustering) Publish(m cluster.Message) {
	if !c.s.group.On() {
		c.Driver.Publish(m)
		return
	}
	r := &c.relay
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bytes += len(m.Channel) + len(m.Text)
	if r.bytes <= relayBytesMax {
		m.Channel, m.Text = bytes.Clone(m.Channel), bytes.Clone(m.Text)
		r.waiting = append(r.waiting, relayed{m, c.s.front.Commits().Generation()})
	}
	if !r.running {
		r.running = true
		go c.s.guard(nil, c.relayMessages)
	}
}

// relayMessages sends the waiting messages when they are committed, and drops those that are not in time.
func (c *clustering) relayMessages() {
	for r := &c.relay; ; {
		r.mu.Lock()
		messages := r.waiting
		r.waiting, r.bytes, r.running = nil, 0, len(messages) > 0
		r.mu.Unlock()
		if len(messages) == 0 {
			return
		}
		committed := c.s.group.AwaitCommitted()
		for _, m := range messages {
			if committed && m.generation == c.s.front.Commits().Generation() {
				c.Driver.Publish(m.Message)
			}
		}
	}
}
