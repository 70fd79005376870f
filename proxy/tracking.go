package proxy

import (
	"slices"
	"strings"

	"kvorum/base/ascii"
	"kvorum/command"
	"kvorum/command/conncmd"
	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
	"kvorum/resp"
	"kvorum/tracking"
)

// While an event loop has clients with CLIENT TRACKING, every master tells it of all keys that change. The loop remembers which of its
// clients has read which key, from the moment of the request on, and sends an invalidation behind the replies that the client still waits
// for. So no old value arrives behind its invalidation. Whenever a change may have gone unheard, all clients are told to forget all keys.
//
// COMPAT: proxy-noloop: servers do not tell who has changed a key.

// clientTracking is the tracking of one client.
type clientTracking struct {
	mode       tracking.Mode
	caching    bool   // CLIENT CACHING holds
	cachingFor uint64 // number of the last request that it holds for
	broken     bool   // the client that gets the invalidations is gone
}

// trackers are the clients of an event loop that have CLIENT TRACKING on.
type trackers struct {
	backend.Subscribers
	clients   map[uint64]*session // by their numbers
	broadcast map[*session]struct{}
	readers   map[string][]uint64 // by key, the numbers of the clients that have read it
	settled   bool                // the first connections have been made: a further one means that changes were not heard
}

// invalidationChannel is where a client of RESP2 gets invalidations.
const invalidationChannel = "__redis__:invalidate"

// trackedMax is how many keys an event loop remembers, as tracking-table-max-keys does in a server.
const trackedMax = 1_000_000

func (c *trackers) init(b *loopPool) {
	c.Subscribers.Init(&b.group, backend.Kind{Proto: 3}, c)
	c.clients, c.broadcast, c.readers = map[uint64]*session{}, map[*session]struct{}{}, map[string][]uint64{}
}

// trackMode returns the mode in which the client tracks keys, nil if it does not.
func (s *session) trackMode() *tracking.Mode {
	if s.tracking == nil {
		return nil
	}
	return &s.tracking.mode
}

// redirect returns the number of the client that gets the invalidations: 0 for the client itself, -1 if it does not track keys.
func (s *session) redirect() int64 {
	if s.tracking == nil {
		return -1
	}
	return int64(s.tracking.mode.Redirect)
}

// track serves CLIENT TRACKING.
func (j *job) track(_ *rule, args [][]byte) []byte {
	c := &j.loopPool.trackers
	mode, problem := conncmd.ParseTracking(args, func(id uint64) bool { return j.loopPool.clientBy(id) != nil })
	switch {
	case problem != "":
	case ascii.EqualFold(args[2], "off"):
		c.turnOff(j.session)
		return okReply
	case !ascii.EqualFold(args[2], "on"):
		problem = command.ErrSyntax
	default:
		problem = conncmd.RefuseMode(j.trackMode(), &mode)
	}
	if problem != "" {
		return wire.Line(problem)
	}
	j.awaitMasters()
	if j.canceled {
		return errGone
	}
	c.turnOn(j.session, mode)
	j.catchUp(c.List())
	c.settled = c.Wanted
	if slices.ContainsFunc(c.List(), func(e *backend.Subscriber) bool { return e.Refused }) {
		c.turnOff(j.session)
		return wire.Line("-ERR a server of the pool does not send invalidations to the proxy: CLIENT TRACKING needs Redis 6 or later, and permission to use it")
	}
	return okReply
}

// turnOn gives a client a mode. Prefixes are added to those that it has.
func (c *trackers) turnOn(s *session, mode tracking.Mode) {
	if mode.Bcast {
		if len(mode.Prefixes) == 0 {
			mode.Prefixes = []string{""}
		}
		if s.tracking != nil {
			mode.Prefixes = append(mode.Prefixes, s.tracking.mode.Prefixes...)
		}
		slices.Sort(mode.Prefixes)
		mode.Prefixes = slices.Compact(mode.Prefixes)
		c.broadcast[s] = struct{}{}
	}
	if s.tracking == nil {
		s.tracking, c.clients[s.id] = &clientTracking{}, s
	}
	s.tracking.mode, s.tracking.broken = mode, false
	s.review()
	c.Want(true)
}

// turnOff ends the tracking of a client.
func (c *trackers) turnOff(s *session) {
	if s.tracking == nil {
		return
	}
	s.tracking = nil
	s.review()
	delete(c.broadcast, s)
	delete(c.clients, s.id)
	if len(c.clients) == 0 {
		c.readers, c.settled = map[string][]uint64{}, false
		c.Want(false)
	}
}

// next is told of the client's next request. CLIENT CACHING holds for one command, or for a whole transaction; commands that begin with
// CLIENT do not count.
func (c *clientTracking) next(s *session, r *rule) {
	c.caching = c.caching && s.requests <= c.cachingFor
	switch name := r.spec.FullName(); {
	case name == "exec" || name == "discard":
	case name == "multi" || s.txn != nil || strings.HasPrefix(name, "client|"):
		c.cachingFor = s.requests + 1
	}
}

// note remembers the keys that a request reads.
func (c *trackers) note(s *session, r *rule, args [][]byte) {
	mode, said := &s.tracking.mode, s.tracking.caching
	if mode.Bcast || !r.keyed {
		return
	}
	if !r.reads && !r.spec.RunsScripts {
		if mode.NoLoop && overwrites(r, args) { // the client knows of its own change
			c.forgetReader(s, s.loop.keysOf(r, args))
		}
		return
	}
	if mode.OptIn && !said || mode.OptOut && said {
		return
	}
	if len(c.readers) >= trackedMax { // even the first step through a map takes long if it was once large
		c.evict()
	}
	for _, key := range s.loop.keysOf(r, args) {
		if ids := c.readers[string(key)]; !slices.Contains(ids, s.id) {
			if len(ids) == cap(ids) { // a key that never changes must not collect the numbers of clients that are gone
				ids = slices.DeleteFunc(ids, func(id uint64) bool { return c.clients[id] == nil })
			}
			c.readers[string(key)] = append(ids, s.id)
		}
	}
}

// evict forgets keys, and tells their readers, until there is space for another one.
func (c *trackers) evict() {
	for key := range c.readers {
		c.changed(key, false)
		if len(c.readers) < trackedMax {
			return
		}
	}
}

// overwrites reports whether a request changes all its keys, whatever they hold. Any other write may leave a key as the client has it.
func overwrites(r *rule, args [][]byte) bool {
	switch r.spec.Name {
	case "setex", "psetex", "mset":
		return true
	case "set":
		expires := func(option []byte) bool { return ascii.EqualFold(option, "ex") || ascii.EqualFold(option, "px") }
		return len(args) == 3 || len(args) == 5 && expires(args[3])
	}
	return false
}

// forgetReader forgets that a client has read some keys.
func (c *trackers) forgetReader(s *session, keys [][]byte) {
	for _, key := range keys {
		if ids := slices.DeleteFunc(c.readers[string(key)], func(id uint64) bool { return id == s.id }); len(ids) > 0 {
			c.readers[string(key)] = ids
		} else {
			delete(c.readers, string(key))
		}
	}
}

// changed tells the clients that have read a key to forget it; toPrefixes also tells those that track a prefix of it.
func (c *trackers) changed(key string, toPrefixes bool) {
	if len(c.readers[key]) == 0 && len(c.broadcast) == 0 {
		return
	}
	keys := resp.AppendCommandStrings(nil, key)
	for _, id := range c.readers[key] {
		if s := c.clients[id]; s != nil && !s.tracking.mode.Bcast {
			s.invalidate(keys)
		}
	}
	delete(c.readers, key)
	if !toPrefixes {
		return
	}
	for s := range c.broadcast {
		if slices.ContainsFunc(s.tracking.mode.Prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
			s.invalidate(keys)
		}
	}
}

// allChanged tells all clients to forget all keys.
func (c *trackers) allChanged() {
	clear(c.readers)
	for _, s := range c.clients {
		s.invalidate(nil)
	}
}

// invalidate tells a client, or the client that it has named, to forget keys, which are an array as it is sent; nil for all keys.
func (s *session) invalidate(keys []byte) {
	id := s.tracking.mode.Redirect
	if id == 0 {
		s.sendInvalidation(keys, false)
		return
	}
	if target := s.loopPool.clientBy(id); target != nil {
		target.loop.net.Post(func() { target.sendInvalidation(keys, true) })
		return
	}
	s.tracking.broken = true
	if s.kind.Proto == 3 {
		w := s.writer()
		w.Push(2)
		w.BulkString("tracking-redir-broken")
		w.Int(int64(id))
		s.push(w.B)
	}
}

// sendInvalidation sends an invalidation in the form that the client's protocol has for it.
func (s *session) sendInvalidation(keys []byte, redirected bool) {
	w := s.writer()
	switch {
	case s.gone:
		return
	case s.kind.Proto == 3:
		w.Push(2)
		w.BulkString("invalidate")
	case redirected && s.topics != nil:
		w.Push(3)
		w.BulkString("message")
		w.BulkString(invalidationChannel)
	default:
		return
	}
	w.Raw(keys)
	if keys == nil {
		w.Null()
	}
	s.push(w.B)
}

// Opened implements backend.Listener.
func (c *trackers) Opened(e *backend.Subscriber) {
	e.Send(wire.Words("CLIENT", "TRACKING", "ON", "BCAST")...)
	e.Ping(func(complaint []byte, heard bool) {
		e.Refused = complaint != nil
		if heard && c.settled {
			c.allChanged()
		}
	})
}

// Received implements backend.Listener.
func (c *trackers) Received(_ *backend.Subscriber, v *resp.Value) {
	keys, all, ok := wire.Invalidation(v)
	if ok && all {
		c.allChanged()
	}
	for _, key := range keys {
		if !isMark(key.Str) {
			c.changed(string(key.Str), true)
		}
	}
}

// Closed implements backend.Listener.
func (c *trackers) Closed(e *backend.Subscriber) {
	if e.Works {
		c.allChanged()
	}
}

func caching(s *session, args [][]byte) []byte {
	if problem := conncmd.RefuseCaching(s.trackMode(), args[2]); problem != "" {
		return wire.Line(problem)
	}
	s.tracking.caching = true
	return okReply
}

func getRedirect(s *session, _ [][]byte) []byte { return intReply(s.redirect()) }

func trackingInfo(s *session, _ [][]byte) []byte {
	w := s.writer()
	conncmd.WriteTrackingInfo(w, s.trackMode(), s.tracking != nil && s.tracking.caching, s.tracking != nil && s.tracking.broken)
	return w.B
}
