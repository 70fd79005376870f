package tracking

import (
	"slices"

	"kvorum/base/num"
	"kvorum/base/rng"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
)

// Actor is what the registry knows about one goroutine that changes keys. Not safe for concurrent
// use.
type Actor struct {
	// Client is the client whose command runs, nil if no client's does. It gets messages about its
	// own changes behind the reply: see Own.
	Client *Client
	// OffLoop tells that the reply is made on another goroutine. Messages about the client's own
	// changes are then sent as those about the changes of others; they arrive behind the reply,
	// too.
	OffLoop bool
	// Batch collects the changes to broadcast; with nil each change is broadcast at once.
	Batch *Batch
	own   []ownMessage
}

// ownMessage is a message to a client about a change that it made itself.
type ownMessage struct {
	payload  []byte // the changed keys, encoded; nil: all keys
	redirect uint64 // id of the client that gets the message instead; 0: none
}

// The parts of messages.
const (
	pushHead      = ">2\r\n$10\r\ninvalidate\r\n"
	messageHead   = "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n"
	brokenHead    = ">2\r\n$21\r\ntracking-redir-broken\r\n:"
	nullResp3     = "_\r\n"
	nullBulkResp2 = "$-1\r\n"
)

// appendKeys appends an array of keys.
func appendKeys(dst []byte, keys ...string) []byte {
	dst = append(num.AppendInt(append(dst, '*'), int64(len(keys))), "\r\n"...)
	for _, key := range keys {
		dst = append(num.AppendInt(append(dst, '$'), int64(len(key))), "\r\n"...)
		dst = append(append(dst, key...), "\r\n"...)
	}
	return dst
}

// appendKey is appendKeys for one key.
func appendKey(dst, key []byte) []byte {
	dst = append(num.AppendInt(append(dst, "*1\r\n$"...), int64(len(key))), "\r\n"...)
	return append(append(dst, key...), "\r\n"...)
}

// all returns the payload that means "all keys": null, in the protocol that c speaks.
func (c *Client) all() []byte {
	if c.resp3.Load() {
		return []byte(nullResp3)
	}
	return []byte(nullBulkResp2)
}

// message is one message in the forms that receivers need. Each form is encoded once, however many
// clients get it.
type message struct {
	payload []byte
	push    []byte // for clients that speak RESP3; nil until one needs it
	channel []byte // for clients that speak RESP2 and are subscribed; nil until one needs it
}

// bytes returns the message in the form that a client needs, nil if the client can get none.
func (m *message) bytes(to *Client, redirected bool) []byte {
	switch {
	case to.resp3.Load():
		if m.push == nil {
			m.push = join(pushHead, m.payload)
		}
		return m.push
	case redirected && to.subscribed.Load():
		if m.channel == nil {
			m.channel = join(messageHead, m.payload)
		}
		return m.channel
	}
	return nil
}

func join(head string, payload []byte) []byte {
	return append(append(make([]byte, 0, len(head)+len(payload)), head...), payload...)
}

// send sends a message to a client, or to the client redirect if redirect is not 0.
func (r *Registry) send(c *Client, redirect uint64, m *message) {
	to := c
	if redirect != 0 {
		if to = r.find(redirect); to == nil {
			c.mu.Lock()
			r.push(c, c.breaks(redirect))
			c.mu.Unlock()
			return
		}
	}
	to.mu.Lock()
	r.push(to, m.bytes(to, redirect != 0))
	to.mu.Unlock()
}

// breaks notes that the client that c redirects to is gone, and returns the message for c about it.
func (c *Client) breaks(redirect uint64) []byte {
	c.broken.Store(true)
	if !c.resp3.Load() {
		return nil
	}
	return append(num.AppendUint([]byte(brokenHead), redirect), "\r\n"...)
}

func (r *Registry) push(to *Client, b []byte) {
	if len(b) > 0 && r.hooks.Push != nil {
		r.hooks.Push(to.Owner, b)
	}
}

// Remember notes that a client may have a key in its cache from now on. The client tracks keys that
// it reads, not prefixes. The caller holds the lock of the key's shard.
func (r *Registry) Remember(c *Client, k keyspace.Key) { r.table.add(k, c.ID, r) }

// Changed tells clients that a key has changed. The caller holds the lock of the key's shard. asked
// says that a command of the actor's client wanted the change; it is false for a key that expired
// or was evicted, and in scripts.
func (r *Registry) Changed(k keyspace.Key, a *Actor, asked bool) {
	if set := r.prefixes.Load(); set != nil {
		r.note(set, k.Bytes, a, asked)
	}
	if slot := r.table.find(k); slot.OK() {
		h := r.table.remove(k, slot)
		r.invalidate(h, a)
		mem.Free(h, mem.KindOther)
	}
}

// invalidate tells the clients that are remembered in a block that its key has changed.
func (r *Registry) invalidate(h mem.Handle, a *Actor) {
	m := message{payload: appendKey(nil, keyOf(h))}
	for i := range int(mem.Load32(h, offCount)) {
		c := r.find(idAt(h, i))
		if c == nil {
			continue
		}
		switch mode := c.Mode(); {
		case mode == nil || mode.Bcast:
		case c != a.Client || a.OffLoop && !mode.NoLoop:
			r.send(c, mode.Redirect, &m)
		case !mode.NoLoop:
			a.own = append(a.own, ownMessage{m.payload, mode.Redirect})
		}
	}
}

// Flushed tells all tracking clients that every key may have changed, and forgets all remembered
// keys. Exclusive.
func (r *Registry) Flushed(a *Actor) {
	r.mu.RLock()
	list := make([]*Client, 0, len(r.on))
	for _, c := range r.on {
		list = append(list, c)
	}
	r.mu.RUnlock()
	slices.SortFunc(list, func(a, b *Client) int { return int(int64(a.ID) - int64(b.ID)) })
	for _, c := range list {
		switch mode := c.Mode(); {
		case mode == nil: // the client has stopped tracking meanwhile
		case c == a.Client:
			a.own = append(a.own, ownMessage{nil, mode.Redirect})
		default:
			r.send(c, mode.Redirect, &message{payload: c.all()})
		}
	}
	r.table.clear()
}

// Own appends to dst the messages for the actor's client about its own changes, to be sent behind
// the reply to its command. If the client redirects, the messages go to the other client.
func (r *Registry) Own(a *Actor, dst []byte) []byte {
	for _, m := range a.own {
		said := message{payload: m.payload}
		if said.payload == nil {
			said.payload = a.Client.all()
		}
		switch {
		case m.redirect == 0:
			dst = append(dst, said.bytes(a.Client, false)...)
		case r.Has(m.redirect):
			r.send(a.Client, m.redirect, &said)
		default:
			dst = append(dst, a.Client.breaks(m.redirect)...)
		}
	}
	clear(a.own)
	a.own = a.own[:0]
	return dst
}

// HasOwn reports whether Own has a message.
func (a *Actor) HasOwn() bool { return len(a.own) > 0 }

// Over reports whether more than max keys are remembered; 0 is no limit.
func (r *Registry) Over(max int64) bool { return max > 0 && r.table.keys.Load() > max }

// Trim forgets random keys, at most effort of them, until no more than max are left, and tells
// their clients that the keys have changed. It reports whether no more than max are left. The
// caller is in a batch and holds no lock of a shard.
func (r *Registry) Trim(max int64, effort int, rand *rng.Rand) bool {
	// COMPAT: tracking-noloop: the client whose command runs gets the message, too.
	for ; r.Over(max); effort-- {
		if effort == 0 {
			return false
		}
		first := int(rand.Uint64n(keyspace.ShardCount))
		for i := range keyspace.ShardCount {
			if r.drop((first+i)%keyspace.ShardCount, rand) {
				break
			}
		}
	}
	return true
}

// nobody is the actor of changes that no client makes.
var nobody Actor

// drop forgets a random key of a shard, tells its clients, and reports whether there was a key.
func (r *Registry) drop(shard int, rand *rng.Rand) bool {
	ks := r.table.ks
	ks.Lock(shard)
	defer ks.Unlock(shard)
	h := r.table.sample(shard, rand)
	if h == 0 {
		return false
	}
	k := ks.Key(keyOf(h))
	r.table.remove(k, r.table.find(k))
	r.invalidate(h, &nobody)
	mem.Free(h, mem.KindOther)
	return true
}
