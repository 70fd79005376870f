package proxy

import (
	"kvorum/netloop"
	"kvorum/proxy/memcache"
	"kvorum/proxy/order"
)

// A pool for memcached has the sessions, connections and layouts of every pool. Only the form of requests and replies differs, and no request is
// ever sent again.

// memcachedClient is what a session has in a pool for memcached.
type memcachedClient struct {
	parser memcache.Parser
	// silent is the queue of the requests with noreply. Servers answer them, but the replies go nowhere, and no other reply waits for them.
	silent order.Client
}

// nowhere is the output for the replies to requests with noreply.
//
// COMPAT: proxy-memcached: the servers answer these requests.
type nowhere struct{ muted }

// KeepOpen implements order.Output.
func (nowhere) KeepOpen(bool) {}

// serveMemcached serves requests until one has to wait.
func (s *session) serveMemcached(in []byte) (consumed, need int) {
	if s.memcached == nil {
		s.memcached = &memcachedClient{}
		s.memcached.silent.Init(&s.loop.calls, nowhere{muted{s.conn}}, s)
	}
	m := s.memcached
	if s.layout != s.loopPool.layout && !m.silent.Idle() { // a request must not overtake one that went to the former server of its key
		m.silent.NotifySettled = true
		s.conn.Park()
		return 0, 0
	}
	if s.layout != s.loopPool.layout && !s.alone() {
		return 0, 0
	}
	s.layout, s.seen = s.loopPool.layout, s.loop.net.Now
	for consumed < len(in) && !s.Ending() {
		if s.parts() {
			s.conn.Park()
			return consumed, 0
		}
		if s.parkFor(&s.Client) || s.parkFor(&m.silent) {
			return consumed, 0
		}
		if s.conn.Full() {
			return consumed, netloop.Later
		}
		r := memcache.Request{Keys: s.loop.keys}
		size, need, refusal := m.parser.Next(in[consumed:], &r)
		s.loop.keys = r.Keys
		switch {
		case refusal != nil:
			s.refuseMemcached(refusal)
		case size == 0:
			return consumed, need
		default:
			s.dispatchMemcached(&r, in[consumed:consumed+size])
		}
		consumed += size
	}
	return len(in), 0
}

// parkFor stops reading the client, and reports so, if too many requests of a queue wait for their servers.
func (s *session) parkFor(queue *order.Client) bool {
	if queue.Waiting <= waitingMax {
		return false
	}
	queue.ResumeAt = waitingMax / 2
	s.conn.Park()
	return true
}

// refuseMemcached answers a wrong request.
func (s *session) refuseMemcached(refusal *memcache.Refusal) {
	closes := s.layout.options.Clients.CloseOnBad
	if refusal.Reply != "" && !closes {
		s.Answer([]byte(refusal.Reply))
	}
	if refusal.Ends || closes {
		s.loop.proxy.log.Verbosef("Pool %s: client %s is disconnected: it has sent an invalid request", s.loopPool.pool.name, s.remote())
		s.loopPool.counts.ClientErrors++
		s.End()
	}
}

// dispatchMemcached sends a request on its way. whole is the request as the client has sent it.
func (s *session) dispatchMemcached(r *memcache.Request, whole []byte) {
	switch {
	case r.Kind == memcache.Quit:
		s.End()
	case r.Kind == memcache.Version:
		s.forwardMemcached(r, placeholder, whole)
	case len(r.Keys) > 1 || r.Kind == memcache.GetAndTouch && len(whole) > memcache.LineMax:
		s.splitMemcached(r)
	default:
		s.forwardMemcached(r, r.Keys[0], whole)
	}
}

// forwardMemcached sends a request to the server of a key.
func (s *session) forwardMemcached(r *memcache.Request, key, whole []byte) {
	queue := &s.Client
	if r.NoReply {
		queue = &s.memcached.silent
	}
	k, problem := s.loopPool.masterOf(key).Conn(s.kind)
	if k == nil {
		s.loopPool.counts.ForwardErrors++
		queue.Answer(s.layout.options.Dialect.Protocol.Error(problem))
		return
	}
	k.Expect(queue, &order.Request{Bytes: whole, Now: s.loop.net.Now, Command: uint16(r.Kind)})
	k.Count(1, len(whole))
	k.Send(r.Bytes)
	if r.NoReply {
		k.Send(r.Rest)
	}
}

// splitMemcached sends each server a request for the keys that it has.
func (s *session) splitMemcached(r *memcache.Request) {
	p := &s.loop.parts
	p.divideLine(s.layout, r)
	whole := s.Split(memcache.Merge, len(p.list))
	whole.Order = append(whole.Order, p.of...)
	for i := range p.list {
		t := &p.list[i]
		t.request = append(t.request, "\r\n"...)
		if k, problem := s.loopPool.masterAt(t.place).Conn(s.kind); k != nil {
			k.ExpectPart(whole, &order.Request{Bytes: t.request, Now: s.loop.net.Now, Command: uint16(r.Kind)})
			k.Count(1, len(t.request))
			k.Send(t.request)
		} else {
			s.loopPool.counts.ForwardErrors++
			whole.AnswerPart(s.layout.options.Dialect.Protocol.Error(problem))
		}
		if cap(t.request) > partKept {
			t.request = nil
		}
	}
}

// divideLine finds the parts of a request of memcached, and writes their lines without the line ends. A server gets several parts of a
// long gat, since memcached would close the connection for one long line.
func (p *parts) divideLine(l *layout, r *memcache.Request) {
	p.divide(l, nil, 1) // without keys it only forgets the parts of the previous request
	for _, key := range r.Keys {
		place := l.placeOf(key)
		n := p.number[place+1]
		if n == 0 || r.Kind == memcache.GetAndTouch && len(p.list[n-1].request)+len(key)+len(" \r\n") > memcache.LineMax {
			n = p.add(place, nil)
			p.list[n-1].request = append(p.list[n-1].request, r.Head...)
		}
		t := &p.list[n-1]
		t.request = append(append(t.request, ' '), key...)
		p.of = append(p.of, n-1)
	}
}
