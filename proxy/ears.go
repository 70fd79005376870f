package proxy

import (
	"bytes"
	"slices"
	"time"

	"kvorum/base/ascii"
	"kvorum/proxy/timer"
	"kvorum/resp"
)

// ears are links of one event loop, one to each master, on which servers send messages. While they are wanted, a link that ends is
// made anew, and a new master gets one.
type ears struct {
	group  *group
	kind   linkKind
	hearer hearer
	all    map[*peer]*ear
	wanted bool
	retry  timer.Timer
	pause  time.Duration // before the next attempt to make the missing links
}

// hearer is whoever wants the messages.
type hearer interface {
	begun(e *ear)                // there is a new link: the server has to be told what to send
	heard(e *ear, v *resp.Value) // the server has sent something; v is borrowed
	ended(e *ear)
}

// ear is one of the links.
type ear struct {
	ears      *ears
	link      *link
	pings     []func(complaint []byte, heard bool) // what is to be called when each PING is answered
	complaint []byte                               // first error since the newest answer to PING
	awaitedAt int64                                // since when pings have waited without any input from the server
	wokeAt    int64                                // when the server has last ended a silence of silenceShort; 0 if never
	works     bool                                 // the server has answered a PING
	deaf      bool                                 // the server has refused to send messages
	data      any                                  // for the Listener
}

// After silenceShort without a reply the proxy turns to another server, where a false alarm does no harm.
const silenceShort = 250 * time.Millisecond

const (
	earPauseMin = 10 * time.Millisecond
	earPauseMax = time.Second
)

// init prepares a set without connections. Its connections have a kind, apart from its Use.
func (es *ears) init(g *group, kind linkKind, h hearer) {
	kind.use = listening
	*es = ears{group: g, kind: kind, hearer: h, all: map[*peer]*ear{}, pause: earPauseMin}
	es.retry.Fn = es.tend
}

// want says whether the links are needed.
func (es *ears) want(wanted bool) {
	if wanted != es.wanted || len(es.all) < len(es.group.masters) {
		es.wanted = wanted
		es.tend()
	}
}

// tend closes the links that are not needed, and makes those that are missing.
func (es *ears) tend() {
	masters := es.group.masters
	for p, e := range es.all {
		if !es.wanted || !slices.Contains(masters, p) {
			e.link.close()
		}
	}
	for _, p := range masters {
		if !es.wanted || es.all[p] != nil || p.server == nil {
			continue
		}
		k, _ := p.connect(es.kind)
		if k == nil {
			es.tendLater()
			continue
		}
		k.ear = &ear{ears: es, link: k}
		es.all[p] = k.ear
		es.hearer.begun(k.ear)
	}
}

// tendLater calls tend after a pause, which grows while links keep failing.
func (es *ears) tendLater() {
	if es.wanted && !es.retry.IsSet() {
		es.group.loop.timers.Soon(&es.retry, es.pause)
		es.pause = min(2*es.pause, earPauseMax)
	}
}

// list returns all links.
func (es *ears) list() (all []*ear) {
	for _, e := range es.all {
		all = append(all, e)
	}
	return all
}

// send sends a request whose reply matters only if it is an error.
func (e *ear) send(args ...[]byte) { e.link.send(resp.AppendCommand(nil, args...)) }

// ping calls done when the server has executed all that was sent, or the link has ended. complaint is the first error that the server
// has sent since the PING before.
func (e *ear) ping(done func(complaint []byte, heard bool)) {
	if len(e.pings) == 0 {
		e.awaitedAt = e.ears.group.loop.now()
	}
	e.send([]byte("PING"))
	e.pings = append(e.pings, done)
}

// silentFor reports whether the server owes the answer to a PING, and has sent nothing at all for some time.
func (e *ear) silentFor(limit time.Duration) bool {
	return len(e.pings) > 0 && e.ears.group.loop.now()-e.awaitedAt >= int64(limit)
}

// awakeFor reports whether the server's last silence has ended at least some time ago.
func (e *ear) awakeFor(least time.Duration) bool {
	return e.wokeAt == 0 || e.ears.group.loop.net.Now-e.wokeAt >= int64(least)
}

// serve reads what the server has sent.
func (e *ear) serve(in []byte) (consumed, need int) {
	lp := e.ears.group.loop
	parser := lp.replies
	if e.silentFor(silenceShort) {
		e.wokeAt = lp.net.Now
	}
	e.awaitedAt = lp.net.Now
	for consumed < len(in) && !e.link.conn.Closing() {
		v, n, wanted, err := parser.Next(in[consumed:])
		if err != nil {
			e.link.fail(err.Error())
		}
		if n == 0 {
			return consumed, wanted
		}
		e.take(&v, in[consumed:consumed+n])
		consumed += n
	}
	return consumed, 0
}

// take handles one reply or message, whose bytes are raw.
func (e *ear) take(v *resp.Value, raw []byte) {
	pong := v.Type == '+' && string(v.Str) == "PONG" || v.Type == '*' && len(v.Elems) == 2 && ascii.EqualFold(v.Elems[0].Str, "pong")
	switch {
	case pong && len(e.pings) > 0:
		done, complaint := e.pings[0], e.complaint
		if !e.works {
			e.works, e.ears.pause = true, earPauseMin
		}
		e.pings, e.complaint = e.pings[1:], nil
		done(complaint, true)
		return
	case !v.IsError():
	case refusesPing(raw):
		e.link.fail(string(v.Str))
		return
	case e.complaint == nil:
		e.complaint = bytes.Clone(raw)
	}
	e.ears.hearer.heard(e, v)
}

// refusesPing reports whether an error may be the reply to PING.
func refusesPing(reply []byte) bool {
	return cannotWork(reply) || bytes.HasPrefix(reply, []byte("-NOAUTH")) || bytes.HasPrefix(reply, []byte("-MASTERDOWN")) ||
		bytes.HasPrefix(reply, []byte("-MISCONF")) || bytes.Contains(reply, []byte("'ping'"))
}

// ended is called when the link has ended.
func (e *ear) ended() {
	es := e.ears
	delete(es.all, e.link.peer)
	for _, done := range e.pings {
		done(nil, false)
	}
	e.pings = nil
	es.hearer.ended(e)
	es.tendLater()
}
