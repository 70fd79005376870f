package proxy

import (
	"slices"

	"kvorum/resp"
)

// A server executes a series of SUBSCRIBE and UNSUBSCRIBE at once, and Celery sends such series. In the proxy each is a job, and a job
// waits for the one before. So the proxy goes on reading during these jobs, and begins each SUBSCRIBE when it arrives: it draws the ticket
// (subscribegate.go), and subscribes at the servers. The jobs then find their work done, and the series takes one round trip.
//
// The client gets messages only from its job on, which checks the permissions.

// readAheadMax is how many bytes of a client's input may wait before the proxy stops reading.
const readAheadMax = 16 << 10

// series is what a session knows of the (un)subscriptions that wait in its input. Positions count the bytes of session.received.
type series struct {
	seenUpTo uint64            // the end of the last one
	planned  []*plannedRequest // the SUBSCRIBE requests among them, in their order
	readsOn  bool              // input waits for the job, and the connection is not parked
}

// plannedRequest is a SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE that has arrived, and whose job has not ended.
type plannedRequest struct {
	rule    *rule
	args    [][]byte
	ticket  *ticket
	allowed bool // the servers have said that the user may send it
}

// managesSubscriptions reports whether a request can be part of a series. Libraries send PING to check their connection.
func (r *rule) managesSubscriptions() bool { return r.confirms || r.spec.Name == "ping" }

// readAhead is called with input, from a position on, that waits for the client's job. It reports whether more input is wanted.
func (s *session) readAhead(in []byte, at uint64) (readsOn bool) {
	lp, rules := s.loop, s.loop.proxy.rules
	if s.job == nil || int(s.last) >= len(rules) || !rules[s.last].confirms {
		return false
	}
	for seen := int(max(s.series.seenUpTo, at) - at); seen < readAheadMax; {
		var parser resp.Parser
		n, ok, _, err := parser.Next(in[seen:], &lp.request, &lp.limits)
		if !ok { // an error is reported in its turn
			return err == nil && len(in) < readAheadMax
		}
		r := s.loopPool.ruleOf(lp.request.Args)
		if r == nil || !r.managesSubscriptions() || !r.spec.ArityOK(len(lp.request.Args)) {
			return false
		}
		seen += n
		if r.confirms {
			s.series.seenUpTo = at + uint64(seen)
		}
		if r.subscribes {
			s.series.planned = append(s.series.planned, s.plan(r, lp.request.Args))
		}
	}
	return false
}

// continuesSeries reports whether an (un)subscription waits behind the request of the client's job.
func (s *session) continuesSeries() bool { return s.series.seenUpTo > s.received }

// plan begins a subscription ahead of its job.
func (s *session) plan(r *rule, args [][]byte) *plannedRequest {
	p := &plannedRequest{rule: r, args: cloneArgs(args), ticket: s.loopPool.drawTicket()}
	s.loopPool.channels.connect()
	s.loopPool.channels.expect(p, 1)
	s.loopPool.channels.probe() // a server's silence counts from now
	s.loopPool.channels.advancedAt = s.loop.now()
	return p
}

// unplan is called when a planned request has been executed, or will not be soon.
func (s *session) unplan(p *plannedRequest) {
	p.ticket.finish()
	s.loopPool.channels.expect(p, -1)
}

// dropSeries gives up all planned requests: one was refused or is rate-limited, or the client is gone.
func (s *session) dropSeries() {
	for _, p := range s.series.planned {
		s.unplan(p)
	}
	s.series = series{}
}

// expect changes the number of planned requests for some topics.
func (c *channels) expect(p *plannedRequest, change int) {
	kind, _ := kindOf(p.rule.spec.Name, "subscribe")
	for _, name := range p.args[1:] {
		t := topic{kind, string(name)}
		if n := c.expected[t] + change; n == 0 {
			delete(c.expected, t)
		} else {
			c.expected[t] = n
		}
		if c.listeners[t] == nil {
			c.syncAll(t)
		}
	}
}

// beginSubscribe starts the job of SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE.
func (s *session) beginSubscribe(r *rule, args [][]byte) {
	p := s.takePlanned(r, args)
	s.beginRequest(r, args, func(j *job, r *rule, args [][]byte) []byte {
		defer j.unplan(p)
		if refusal := j.askForSeries(p); refusal != nil {
			return refusal
		}
		return j.subscribe(r, args, p.ticket)
	})
}

// subscribeQueued executes a subscription of a transaction, for which nobody has waited so far.
func (j *job) subscribeQueued(r *rule, args [][]byte) []byte {
	t := j.loopPool.drawTicket()
	defer t.finish()
	return j.subscribe(r, args, t)
}

// takePlanned returns the plan for a request whose turn has come. One that other requests have passed counts as just arrived: the client
// would be disconnected otherwise, and would send the same series again.
func (s *session) takePlanned(r *rule, args [][]byte) *plannedRequest {
	planned := s.series.planned
	if len(planned) == 0 || planned[0].rule != r || !slices.EqualFunc(planned[0].args, args, slices.Equal) {
		s.dropSeries()
		return s.plan(r, args)
	}
	p := planned[0]
	planned[0], s.series.planned = nil, planned[1:]
	if p.ticket.isReliedOn() {
		p.ticket.finish()
		p.ticket = s.loopPool.drawTicket()
	}
	return p
}

// askForSeries is askForRight for a planned request. One question covers the later ones of the same command, if all are allowed.
func (j *job) askForSeries(p *plannedRequest) (refusal []byte) {
	if p.allowed || j.kind.Login == nil {
		return nil
	}
	later := slices.DeleteFunc(slices.Clone(j.series.planned), func(other *plannedRequest) bool { return other.rule != p.rule })
	if len(later) > 0 {
		all := slices.Clone(p.args)
		for _, other := range later {
			all = append(all, other.args[1:]...)
		}
		if refusal, _ := j.checkRight(p.rule, all); refusal == nil {
			for _, other := range later {
				other.allowed = true
			}
			return nil
		}
	}
	return j.askForRight(p.rule, p.args)
}
