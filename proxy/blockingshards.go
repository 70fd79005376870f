package proxy

import (
	"bytes"
	"regexp"
	"slices"
	"time"

	"kvorum/base/ascii"
	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// A client that waits for keys of several places must get exactly one element, also if two servers have one at the same moment. So
// it waits in the proxy, and takes elements by commands that do not wait, one key after the other:
//
//	take ─nothing─► ask the servers to tell of a change ─► take ─nothing─► wait for a change ─► take ...
//
// The servers tell of changes by CLIENT TRACKING. A change wakes only the client that has waited longest, and this client wakes the
// next one when it leaves.

// source is one key of a request that waits for several.
type source struct {
	key   []byte
	take  [][]byte // request that takes from this key without waiting
	alone [][]byte // the client's request with this key only
}

// sourcesOf returns the sources of a request, nil if its command needs its keys at one moment. timeoutAt is the argument that is the
// timeout.
func (j *job) sourcesOf(r *rule, args [][]byte, timeoutAt int) (all []source) {
	keys := j.loop.keysOf(r, args)
	for i, key := range keys {
		s := source{key: key}
		switch name := r.spec.Name; name {
		case "blpop", "brpop", "bzpopmin", "bzpopmax":
			s.take, s.alone = [][]byte{[]byte(name[1:]), key}, [][]byte{args[0], key, args[timeoutAt]}
		case "blmpop", "bzmpop":
			rest := slices.Concat([][]byte{[]byte("1"), key}, args[3+len(keys):])
			s.take, s.alone = slices.Concat(wire.Words(name[1:]), rest), slices.Concat(args[:2], rest)
		case "xread", "xreadgroup":
			s.alone = slices.Concat(args[:len(args)-2*len(keys)], [][]byte{key, args[len(args)-len(keys)+i]})
			s.take = slices.Clone(s.alone)
			for at := blockOption(s.take); at != 0; at = blockOption(s.take) {
				s.take = slices.Delete(s.take, at-1, at+1)
			}
		default:
			return nil
		}
		all = append(all, s)
	}
	return all
}

// How often a client looks at its keys without being woken: if the servers tell of changes, and if one of them may not.
const (
	slowPollInterval = time.Second
	fastPollInterval = 100 * time.Millisecond
)

// waitCrossPlace serves a request that waits for keys of several places. Keys whose master is unavailable are left out until it is back. It
// returns nil if the client is disconnected instead.
func (j *job) waitCrossPlace(r *rule, sources []source, w *waiter, t *timeout) []byte {
	if r.spec.Name == "xreadgroup" {
		if reply := j.checkGroups(sources[1:], w, t); reply != nil || j.final && t.blocks() {
			return reply
		}
	}
	var reply []byte
	var unavailable *backend.Backend
	takes := func(first bool) bool {
		reply, unavailable = j.take(r, sources, t, first)
		return reply != nil || j.final && t.blocks()
	}
	limit := func() int64 {
		if unavailable != nil {
			return t.waitLimit(j.loopPool.layout.options, unavailable)
		}
		return t.until
	}
	if takes(true) {
		return reply
	}
	if t.at == 0 {
		return j.emptyReply(w)
	}

	kw := j.loopPool.keyWaitersOf(j.kind.DB)
	j.beginWait(w)
	kw.join(j, sources)
	defer kw.leave(j, sources)
	for {
		w.woken = false
		armed := kw.arm(j, sources)
		if takes(false) {
			return reply
		}
		interval := slowPollInterval
		if unavailable != nil || !armed {
			interval = fastPollInterval
		}
		j.await(min(limit(), j.loop.now()+int64(interval)), func() bool { return w.woken || w.unblocked })
		if w.woken && !w.unblocked && takes(false) { // an element is taken before the servers are asked again
			return reply
		}
		if !w.unblocked && !j.canceled && j.loop.now() < limit() {
			continue
		}
		if unavailable != nil {
			return j.abandonWait(w)
		}
		return j.emptyReply(w)
	}
}

// streamID matches what XREADGROUP takes as an ID.
var streamID = regexp.MustCompile(`^(>|[0-9]{1,19}(-[0-9]{1,19})?)$`)

// checkGroups returns the error that XREADGROUP would get for one of the sources, or what abandonWait returns if the wait has ended
// meanwhile, or nil. A server hands out no entry of one stream if it refuses the request for another one.
func (j *job) checkGroups(sources []source, w *waiter, t *timeout) []byte {
	for _, s := range sources {
		at := slices.IndexFunc(s.take, func(a []byte) bool { return ascii.EqualFold(a, "group") })
		if at < 0 || at+1 == len(s.take) {
			return nil // the first source gets the error
		}
		pending := slices.Concat(wire.Words("XPENDING"), [][]byte{s.key, s.take[at+1]}, wire.Words("+", "+", "1"))
		if streamID.Match(s.take[len(s.take)-1]) {
			reply := j.runWhileWaiting(newSubrequest(s.key, true, pending...), w, t)
			if reply == nil {
				return j.abandonWait(w)
			}
			if !wire.IsError(reply) {
				continue
			}
		}
		probe := slices.Clone(s.take)
		if id := &probe[len(probe)-1]; streamID.Match(*id) {
			*id = []byte("18446744073709551615-0") // behind all entries
		}
		reply := j.runWhileWaiting(newSubrequest(s.key, true, probe...), w, t)
		if reply == nil {
			return j.abandonWait(w)
		}
		if wire.IsError(reply) {
			return reply
		}
	}
	return nil
}

// take looks at each source once, and returns the reply for the client; nil if no source has anything. unavailable is a master whose
// source it had to leave out. first says that the client has not waited yet: later a key of another type is no error.
func (j *job) take(r *rule, sources []source, t *timeout, first bool) (reply []byte, unavailable *backend.Backend) {
	var streams [][]byte
	j.since = j.loop.now()
	for _, s := range sources {
		if j.canceled {
			return errGone, nil
		}
		reply := j.takeFrom(r, s, t)
		if reply == nil && j.final {
			break
		}
		if reply == nil {
			unavailable = j.loopPool.masterOf(s.key)
			continue
		}
		elements := wire.Elements(reply)
		switch {
		case wire.IsError(reply) && !first && bytes.HasPrefix(reply, []byte("-WRONGTYPE")) && r.spec.Name != "xreadgroup":
		case wire.IsError(reply) && (streams == nil || r.reads): // entries that a group has handed out must reach the client
			return reply, nil
		case wire.IsError(reply) || wire.IsNull(reply) || reply[0] == '*' && len(elements) == 0:
		case r.spec.Group == "stream":
			streams = append(streams, bytes.Join(elements, nil))
		case len(s.take) > 2: // the reply names the key
			return reply, nil
		case elements == nil:
			return append(resp.AppendBulk(resp.AppendArrayHead(nil, 2), s.key), reply...), nil
		default:
			return append(resp.AppendBulk(resp.AppendArrayHead(nil, 1+len(elements)), s.key), bytes.Join(elements, nil)...), nil
		}
	}
	if streams == nil {
		return nil, unavailable
	}
	w := j.writer()
	if j.kind.Proto == 3 {
		w.Map(len(streams))
	} else {
		w.Array(len(streams))
	}
	return append(w.B, bytes.Join(streams, nil)...), nil
}

// takeFrom returns the reply of one source, or nil if the request is a blocking one and the source's master is unavailable. If a reply
// is lost that may have had an element, the connection ends after this check of the sources.
func (j *job) takeFrom(r *rule, s source, t *timeout) []byte {
	e := newSubrequest(s.key, r.reads, s.take...)
	if !t.blocks() {
		return j.run(e)
	}
	if !j.responsive(j.loopPool.masterOf(s.key), j.kind, silenceLong) {
		return nil // a server that hangs would pop an element when it wakes up, for nobody
	}
	if j.conn.Closing() {
		return nil // the client has hung up meanwhile
	}
	reply := j.runIfAvailable(e, t)
	if !r.reads && e.replyLost() {
		return j.disconnect()
	}
	return reply
}

// keyWaiters wakes the clients of one database that wait for keys of several places.
type keyWaiters struct {
	backend.Subscribers
	waiting map[string][]*job // by key, the oldest first
	usedAt  int64
}

// keyWaitersOf returns the keyWaiters of a database.
func (b *loopPool) keyWaitersOf(db int32) *keyWaiters {
	if b.keyWaiters[db] == nil {
		kw := &keyWaiters{waiting: map[string][]*job{}}
		kw.Subscribers.Init(&b.group, backend.Kind{Proto: 3, DB: db}, kw)
		b.keyWaiters[db] = kw
	}
	return b.keyWaiters[db]
}

// join adds a client to those that wait for some keys.
func (kw *keyWaiters) join(j *job, sources []source) {
	kw.Want(true)
	for _, s := range sources {
		kw.waiting[string(s.key)] = append(kw.waiting[string(s.key)], j)
	}
}

// leave undoes join. The next client looks at each key: the key may have more elements, and the servers tell of a change only once.
func (kw *keyWaiters) leave(j *job, sources []source) {
	kw.usedAt = j.loop.now()
	for _, s := range sources {
		key := string(s.key)
		kw.waiting[key] = slices.DeleteFunc(kw.waiting[key], func(other *job) bool { return other == j })
		if len(kw.waiting[key]) == 0 {
			delete(kw.waiting, key)
		}
	}
	for _, s := range sources {
		kw.wake(string(s.key), false)
	}
}

// closeIfUnused closes the connections if no client has waited for long, and reports whether it did.
func (kw *keyWaiters) closeIfUnused(now int64) bool {
	unused := len(kw.waiting) == 0 && now-kw.usedAt > int64(backend.UnusedMax)
	if unused {
		kw.Want(false)
	}
	return unused
}

// arm asks the servers to tell of the next change of each key, and reports whether all of them will.
func (kw *keyWaiters) arm(j *job, sources []source) bool {
	var asked []*backend.Subscriber
	sure := true
	for _, s := range sources {
		e := kw.ByBackend[j.loopPool.masterOf(s.key)]
		if e == nil || e.Refused {
			sure = false
			continue
		}
		e.Send([]byte("TYPE"), s.key)
		if !slices.Contains(asked, e) {
			asked = append(asked, e)
		}
	}
	complaint, whole := j.catchUp(asked)
	return sure && whole && complaint == nil
}

// wake wakes the first client of each group that waits for a key. Readers of a stream do not take each other's entries, so a change
// wakes all of them.
func (kw *keyWaiters) wake(key string, changed bool) {
	var groups []string
	for _, j := range kw.waiting[key] {
		if w := j.waiter; changed && w.group == "stream" || !slices.Contains(groups, w.group) {
			w.woken = true
			j.Wake()
			if !slices.Contains(groups, w.group) {
				groups = append(groups, w.group)
			}
		}
	}
}

// wakeAll wakes the clients of all keys.
func (kw *keyWaiters) wakeAll() {
	for key := range kw.waiting {
		kw.wake(key, true)
	}
}

// Opened implements backend.Listener.
func (kw *keyWaiters) Opened(e *backend.Subscriber) {
	e.Send(wire.Words("CLIENT", "TRACKING", "ON")...)
	e.Ping(func(complaint []byte, heard bool) {
		e.Refused = complaint != nil
		if heard {
			kw.wakeAll()
		}
	})
}

// Received implements backend.Listener.
func (kw *keyWaiters) Received(_ *backend.Subscriber, v *resp.Value) {
	keys, all, ok := wire.Invalidation(v)
	if ok && all {
		kw.wakeAll()
	}
	for _, key := range keys {
		kw.wake(string(key.Str), true)
	}
}

// Closed implements backend.Listener.
func (kw *keyWaiters) Closed(*backend.Subscriber) {}
