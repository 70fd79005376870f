package proxy

import (
	"time"

	"kvorum/command"
	"kvorum/netloop"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/proxy/timer"
	"kvorum/resp"
)

// loop is what an event loop needs to serve clients.
type loop struct {
	proxy    *Proxy
	net      *netloop.Loop
	calls    order.Calls
	backends backend.Loop
	names    []string // names of the commands by rule.id

	ownRules map[string]*rule // rules of the commands that only proxies have, by their names

	lastName []byte // name of the newest command without subcommands, as its client has written it
	lastRule *rule  // rule of lastName; nil before the first request

	request     resp.Request
	limits      resp.Limits // limits of requests
	strangers   resp.Limits // limits of requests from clients that have not given the password
	run         run
	refs        []command.KeyRef // memory for the keys of a request
	keys        [][]byte         // memory for the result of keysOf
	parts       parts
	permissions command.Permissions

	runnable []*job // jobs that go on at the end of the round
	timers   timer.Queue
	parting  Parting // set when the proxy is about to end

	connections int64 // of clients since the start
	spoolAt     int64 // no file for replies is made before this time
	waitingSum  int64 // bytes of replies that wait for clients, as far as Pending has told; see pending
}

func newLoop(p *Proxy, l *netloop.Loop) *loop {
	lp := &loop{
		proxy: p, net: l, timers: timer.NewQueue(l), calls: order.Calls{HeldMax: int(p.outputMax), OwnError: ownError},
		limits: resp.DefaultLimits(), strangers: resp.DefaultLimits(),
	}
	lp.backends = backend.Loop{
		Net: l, Calls: &lp.calls, Timers: &lp.timers, Log: p.log, Context: p.context, FilesReserved: &p.files.conns,
		Parser: resp.NewReplyParser(inputMax),
	}
	lp.strangers.Unauth = true
	for _, s := range p.commands.Specs() {
		lp.names = append(lp.names, s.FullName())
	}
	lp.addInspection()
	return lp
}

// now returns the time in nanoseconds, on the clock of netloop.Loop.Now.
func (lp *loop) now() int64 { return lp.proxy.net.Mono() }

// handler receives the events of all connections: those of clients, and those to servers.
type handler struct{ proxy *Proxy }

// Open implements netloop.Handler.
func (handler) Open(l *netloop.Loop, c *netloop.Conn) bool {
	switch d := c.Data.(type) {
	case *Pool:
		if d.loopPools[l.ID].group.Ended {
			return false
		}
		s := newSession(d.loopPools[l.ID], c)
		c.Data = s
		s.welcome()
		if s.layout.options.Codis != nil {
			s.admitToCodis(s.layout.options.Codis)
		}
	case *backend.Conn:
		return d.Opened(c)
	case *introduced:
		return d.opened(l, c)
	case *arrival:
		return d.opened(l, c)
	}
	return true
}

// Serve implements netloop.Handler.
func (handler) Serve(_ *netloop.Loop, c *netloop.Conn, in []byte) (consumed, need int) {
	if s, ok := c.Data.(*session); ok {
		return s.serve(in)
	}
	return c.Data.(*backend.Conn).Serve(in)
}

// Closed implements netloop.Handler.
func (h handler) Closed(l *netloop.Loop, c *netloop.Conn) {
	switch d := c.Data.(type) {
	case *session:
		d.closed()
	case *backend.Conn:
		d.Closed()
	}
	h.proxy.loops[l.ID].runJobsSoon()
}

// runJobsSoon gives the jobs that were woken another round. It is for events that may come behind Tick, such as the end of a connection.
func (lp *loop) runJobsSoon() {
	if len(lp.runnable) > 0 {
		lp.net.Post(func() {})
	}
}

// lingerAwaitedMax is the largest number of open requests for whose replies a loop polls. A server needs too long for more of them.
const lingerAwaitedMax = 4

// Tick implements netloop.Handler: it runs timers and jobs, and closes connections to servers that do not answer in time.
func (h handler) Tick(l *netloop.Loop, now int64) time.Duration {
	lp := h.proxy.loops[l.ID]
	lp.timers.Fire(now)
	lp.runJobs()
	if lp.backends.KeepsCoalescing(now) {
		return 0
	}
	l.AwaitsAnswer = lp.proxy.node == nil && lp.calls.Awaited > 0 && lp.calls.Awaited <= lingerAwaitedMax
	next := lp.backends.CloseLate(now)
	if at, ok := lp.timers.Next(); ok && (next < 0 || at < next) {
		next = at
	}
	if since, waits := lp.calls.FlushBundles(now - int64(bundleWait)); waits && (next < 0 || since+int64(bundleWait) < next) {
		next = since + int64(bundleWait)
	}
	if next < 0 {
		return -1
	}
	return time.Duration(max(next-now, 0))
}
