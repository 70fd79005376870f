package proxy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/base/ascii"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/netloop"
	"kvorum/proxy/wire"
)

// CLIENT LIST and CLIENT KILL are about the clients of one pool of the proxy, not about those of the servers.
//
// COMPAT: proxy-clients: they have the filters of Redis 7.2.

// eachClient calls fn for every client of the pool on this event loop.
func (b *loopPool) eachClient(fn func(s *session)) {
	b.loop.net.Each(func(c *netloop.Conn) bool {
		if s := sessionOf(c); s != nil && s.loopPool == b {
			fn(s)
		}
		return true
	})
}

// waits reports whether the client waits for keys or replicas.
func (s *session) waits() bool { return s.job != nil && s.job.waiter != nil }

// flags returns the letters that tell the client's state.
func (s *session) flags() string {
	var letters []byte
	for _, f := range []struct {
		on     bool
		letter byte
	}{
		{s.topics != nil, 'P'}, {s.txn != nil, 'x'}, {s.waits(), 'b'}, {s.tracking != nil, 't'}, {s.tracking != nil && s.tracking.mode.Bcast, 'B'},
		{s.conn.Unix(), 'U'}, {s.noEvict, 'e'}, {s.kind.NoTouch, 'T'},
	} {
		if f.on {
			letters = append(letters, f.letter)
		}
	}
	return cmp.Or(string(letters), "N")
}

// line returns the client's line of CLIENT LIST.
func (s *session) line() string {
	now, queued, last := s.loop.now(), -1, "NULL"
	if s.txn != nil {
		queued = len(s.txn.queue.rules)
	}
	if s.requests > 0 {
		last = s.loop.names[s.last]
	}
	var subscribed [topicKinds]int
	if s.topics != nil {
		subscribed = s.topics.counts
	}
	in, out := s.conn.InputBuffered(), s.backlog()
	received, sent := s.received, s.Sent
	if host, ok := s.conn.Data.(Host); ok {
		hostIn, hostOut := host.Traffic()
		received, sent = received+hostIn, sent+hostOut
	}
	return fmt.Sprintf("id=%d addr=%s laddr=%s fd=%d name=%s age=%d idle=%d flags=%s db=%d sub=%d psub=%d ssub=%d multi=%d "+
		"qbuf=%d qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=%d tot-mem=%d events=r cmd=%s user=%s redir=%d resp=%d lib-name=%s lib-ver=%s "+
		"tot-net-in=%d tot-net-out=%d tot-cmds=%d\n",
		s.id, s.remote(), s.conn.LocalAddr(), s.conn.FD(), s.name, (now-s.created)/int64(time.Second), (now-s.seen)/int64(time.Second),
		s.flags(), s.kind.DB, subscribed[channelTopic], subscribed[patternTopic], subscribed[shardTopic], queued,
		in, out, in+out, last, s.userName, s.redirect(), s.kind.Proto, s.lib, s.version, received, sent, s.requests)
}

func clientInfo(s *session, _ [][]byte) []byte {
	w := s.writer()
	w.Verbatim("txt", s.line())
	return w.B
}

// filter chooses clients: all of its tests must hold.
type filter []func(s *session) bool

func (f filter) passes(s *session) bool {
	return !slices.ContainsFunc(f, func(test func(*session) bool) bool { return !test(s) })
}

// parseFilter reads the options of CLIENT LIST or CLIENT KILL, or returns the error. kill says that the option SKIPME is yes by default.
func (s *session) parseFilter(args [][]byte, kill bool) (f filter, problem string) {
	skipMe := kill
	for ; len(args) > 0; args = args[2:] {
		if len(args) < 2 || len(f) > 0 && !kill {
			return nil, command.ErrSyntax
		}
		value := string(args[1])
		n, isNumber := num.ParseInt64(args[1])
		switch option, word := ascii.Lower(string(args[0])), ascii.Lower(value); {
		case option == "id" && !isNumber && !kill:
			return nil, "-ERR Invalid client ID"
		case option == "id" && (!isNumber || n < 1) && kill:
			return nil, "-ERR client-id should be greater than 0"
		case option == "id":
			ids := []uint64{uint64(n)}
			for ; len(args) > 2; args = args[1:] {
				if n, isNumber = num.ParseInt64(args[2]); !isNumber && !kill {
					return nil, "-ERR Invalid client ID"
				} else if !isNumber {
					break
				}
				ids = append(ids, uint64(n))
			}
			f = append(f, func(c *session) bool { return slices.Contains(ids, c.id) })
		case option == "type" && !slices.Contains([]string{"normal", "pubsub", "master", "replica", "slave"}, word):
			return nil, "-ERR Unknown client type '" + command.Text(args[1]) + "'"
		case option == "type":
			f = append(f, func(c *session) bool {
				return word == "normal" && c.topics == nil || word == "pubsub" && c.topics != nil
			})
		case option == "addr":
			f = append(f, func(c *session) bool { return c.remote() == value })
		case option == "laddr":
			f = append(f, func(c *session) bool { return c.conn.LocalAddr() == value })
		case option == "user" && !s.loopPool.layout.mayHaveUser(value):
			return nil, "-ERR No such user '" + command.Text(args[1]) + "'"
		case option == "user":
			f = append(f, func(c *session) bool { return c.userName == value })
		case option == "maxage" && isNumber:
			f = append(f, func(c *session) bool { return (c.loop.now()-c.created)/int64(time.Second) >= n })
		case option == "skipme" && (word == "yes" || word == "no"):
			skipMe = word == "yes"
		default:
			return nil, command.ErrSyntax
		}
	}
	return append(f, func(c *session) bool { return c != s || !skipMe }), ""
}

func (j *job) listClients(_ *rule, args [][]byte) []byte {
	f, problem := j.parseFilter(args[2:], false)
	if problem != "" {
		return wire.Line(problem)
	}
	type listed struct {
		id   uint64
		line string
	}
	var all []listed
	if !j.onAllLoops(func(b *loopPool) {
		b.eachClient(func(s *session) {
			if f.passes(s) {
				all = append(all, listed{s.id, s.line()})
			}
		})
	}) {
		return errGone
	}
	slices.SortFunc(all, func(a, b listed) int { return cmp.Compare(a.id, b.id) })
	var text strings.Builder
	for _, c := range all {
		text.WriteString(c.line)
	}
	w := j.writer()
	w.Verbatim("txt", text.String())
	return w.B
}

func (j *job) killClients(_ *rule, args [][]byte) []byte {
	options, old := args[2:], len(args) == 3
	if old {
		options = [][]byte{[]byte("addr"), args[2]}
	}
	f, problem := j.parseFilter(options, !old)
	if problem != "" {
		return wire.Line(problem)
	}
	killed, me := int64(0), false
	if !j.onAllLoops(func(b *loopPool) {
		b.eachClient(func(s *session) {
			if !f.passes(s) {
				return
			}
			killed++
			if s == j.session {
				me = true
			} else {
				s.conn.Close()
			}
		})
	}) {
		return errGone
	}
	reply := intReply(killed)
	if old {
		reply = okReply
		if killed == 0 {
			reply = wire.Line("-ERR No such client")
		}
	}
	j.final = me // a client that kills itself still gets its reply
	return reply
}

// clientBy returns the client of the pool that has a number, nil if there is none. Only its own event loop may use it.
func (b *loopPool) clientBy(id uint64) *session {
	found, _ := b.loop.proxy.clients.Load(id)
	if s, ok := found.(*session); ok && s.loopPool.pool == b.pool {
		return s
	}
	return nil
}

func (j *job) unblock(_ *rule, args [][]byte) []byte {
	id, isNumber := num.ParseInt64(args[2])
	asError := len(args) == 4 && ascii.EqualFold(args[3], "error")
	switch {
	case len(args) > 4:
		return wire.Line("-ERR unknown subcommand or wrong number of arguments for '" + command.Text(args[1]) + "'. Try CLIENT HELP.")
	case len(args) == 4 && !asError && !ascii.EqualFold(args[3], "timeout"):
		return wire.Line("-ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
	case !isNumber:
		return wire.Line(command.ErrNotInt)
	}
	target, freed := j.loopPool.clientBy(uint64(id)), int64(0)
	if target != nil && !j.onAllLoops(func(b *loopPool) {
		if target.loopPool == b && target.waits() {
			target.job.waiter.unblocked, target.job.waiter.asError, freed = true, asError, 1
			target.job.Wake()
		}
	}) {
		return errGone
	}
	return intReply(freed)
}
