package proxy

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/acl"
	"kvorum/proxy/backend"
	"kvorum/proxy/timer"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// The proxy reads all messages at once, so a server never sees a subscriber that does not read. The proxy therefore applies the servers'
// client-output-buffer-limit for the class pubsub itself. It asks them for the limit only while a subscriber lags. At a node's proxy
// port the node does all this, as for its other clients.

// outputLimit is client-output-buffer-limit for one class of clients. A size of 0 means no limit.
type outputLimit struct {
	hardBytes, softBytes int
	softFor              time.Duration
}

// defaultSubscriberLimit is that of Redis. It holds if the servers do not tell theirs.
var defaultSubscriberLimit = outputLimit{32 << 20, 8 << 20, time.Minute}

const (
	lagFrom          = 16 << 10 // bytes of output that never count, as in a server
	lagCheckInterval = time.Second
	limitRetry       = time.Minute // pause after a server has refused to tell its limit
)

// subscriberLimit disconnects the subscribers of an event loop that let too much output wait.
type subscriberLimit struct {
	loopPool   *loopPool
	limit      outputLimit
	validUntil int64 // nobody is disconnected by an older limit: it may have been raised
	asking     map[*backend.Backend]bool

	lagging map[*session]int64 // since when each has been over the soft limit; 0 if it is not
	timer   timer.Timer
}

func (sl *subscriberLimit) init(b *loopPool) {
	*sl = subscriberLimit{loopPool: b, asking: map[*backend.Backend]bool{}, lagging: map[*session]int64{}}
	sl.timer.Fn = sl.checkLagging
}

// check is called when output waits for a subscriber.
func (sl *subscriberLimit) check(s *session) {
	lp, backlog := s.loop, s.backlog()
	if backlog <= lagFrom || s.topics == nil || s.gone || s.conn.Closing() {
		delete(sl.lagging, s)
		return
	}
	lp.timers.Soon(&sl.timer, 0) // unless it is set already
	since, now := sl.lagging[s], lp.net.Now
	if now >= sl.validUntil {
		sl.lagging[s] = since
		return
	}

	switch limit := &sl.limit; {
	case limit.softBytes == 0 || backlog < limit.softBytes:
		since = 0
	case since == 0:
		since = now
	}
	sl.lagging[s] = since
	overSoft := since != 0 && now-since > int64(sl.limit.softFor)
	if overSoft || sl.limit.hardBytes != 0 && backlog >= sl.limit.hardBytes {
		lp.proxy.log.Warningf("Pool %s: disconnecting subscriber %s: %d bytes of unread output exceed client-output-buffer-limit",
			s.loopPool.pool.name, s.remote(), backlog)
		s.conn.Close()
	}
}

// checkLagging checks all subscribers that lag, and keeps the limit up to date while there are some.
func (sl *subscriberLimit) checkLagging() {
	if len(sl.lagging) == 0 {
		return
	}
	lp := sl.loopPool.loop
	lp.timers.Soon(&sl.timer, lagCheckInterval)
	if lp.now()+int64(lagCheckInterval) >= sl.validUntil {
		sl.ask()
	}
	sl.checkAll()
}

func (sl *subscriberLimit) checkAll() {
	for s := range sl.lagging {
		sl.check(s)
	}
}

var limitRequest = []string{"CONFIG", "GET", "client-output-buffer-limit"}

// query sends limitRequest to a server; done is that of Backend.Query. A denial would enter the server's ACL LOG, so it first finds out
// whether the pool's user has the permission: from the pool's users, or by ACL DRYRUN.
func (sl *subscriberLimit) query(p *backend.Backend, done func(reply []byte)) {
	send := func(words []string, done func(reply []byte)) {
		p.Query(backend.Kind{Proto: 2}, resp.AppendCommandStrings(nil, words...), 1, done)
	}
	if sl.isForbidden() {
		done(wire.Line("-NOPERM"))
		return
	}
	o := sl.loopPool.layout.options
	if !o.Clients.ServerUsers {
		send(limitRequest, done)
		return
	}
	send(append([]string{"ACL", "DRYRUN", cmp.Or(o.Access.User, acl.DefaultName)}, limitRequest...), func(reply []byte) {
		if reply == nil || reply[0] == '$' { // the text of a denial
			done(reply)
		} else {
			send(limitRequest, done)
		}
	})
}

// isForbidden reports whether the pool's users include the one that it is at the servers, as on an application host, and deny it
// limitRequest. Their user default says nothing about that of the servers.
func (sl *subscriberLimit) isForbidden() bool {
	l := sl.loopPool.layout
	access := &l.options.Access
	if l.users == nil || l.options.Clients.ServerUsers || cmp.Or(access.User, acl.DefaultName) == acl.DefaultName {
		return false
	}
	own := l.users.Login([]byte(access.User), []byte(access.Password))
	configGet := sl.loopPool.loop.proxy.commands.Find(wire.Words(limitRequest...))
	return own != nil && configGet != nil && !own.Rules().Passes(configGet.ID, nil)
}

// ask asks all masters for the limit, since any of them may hang. The first answer counts.
func (sl *subscriberLimit) ask() {
	answered := false
	for _, p := range sl.loopPool.group.Masters {
		if sl.asking[p] {
			continue
		}
		sl.asking[p] = true
		sl.query(p, func(reply []byte) {
			delete(sl.asking, p)
			if reply == nil || backend.CannotWork(reply) || answered {
				return
			}
			answered = true
			limit, reported := subscriberLimitIn(reply)
			validFor := 2 * lagCheckInterval
			if !reported {
				limit, validFor = defaultSubscriberLimit, limitRetry
			}
			sl.limit, sl.validUntil = limit, sl.loopPool.loop.now()+int64(validFor)
			sl.checkAll()
		})
	}
}

// subscriberLimitIn returns the limit of the class pubsub in a reply to limitRequest.
func subscriberLimitIn(reply []byte) (limit outputLimit, ok bool) {
	pair := wire.Elements(reply)
	if len(pair) != 2 {
		return limit, false
	}
	fields := strings.Fields(string(wire.Text(pair[1])))
	at := slices.Index(fields, "pubsub")
	if at < 0 || at+3 >= len(fields) {
		return limit, false
	}
	var numbers [3]int
	for i := range numbers {
		n, err := strconv.Atoi(fields[at+1+i])
		if err != nil {
			return limit, false
		}
		numbers[i] = n
	}
	const secondsMax = 1 << 30 // a longer time would overflow
	return outputLimit{numbers[0], numbers[1], time.Duration(min(numbers[2], secondsMax)) * time.Second}, true
}
