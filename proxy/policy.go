package proxy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kvorum/acl"
	"kvorum/command"
	"kvorum/proxy/timer"
	"kvorum/proxy/wire"
)

// policy is what a pool allows all its clients together: which commands, and how often. Only its rates change.
type policy struct {
	denied   map[string]bool  // by the full name of a command
	commands map[string]*rate // by the full name of a command
	prefixes []*rate
}

// rate is a limit of requests per second, on all event loops together.
type rate struct {
	bucket
	perSec int
	prefix string
	what   string // the requests that count, for the error
}

// newPolicy returns the policy of a pool, nil if the pool allows everything.
func newPolicy(o *ClientOptions, commands *command.Table) (*policy, error) {
	if !o.hasPolicy() {
		return nil, nil
	}
	p := &policy{denied: map[string]bool{}, commands: map[string]*rate{}}
	for _, word := range o.Denied {
		names, err := commandsCalled(word, commands)
		if err != nil {
			return nil, fmt.Errorf("deny_commands: %w", err)
		}
		for _, name := range names {
			p.denied[name] = true
		}
	}
	for _, word := range slices.Sorted(maps.Keys(o.CommandRates)) {
		names, err := commandsCalled(word, commands)
		if err != nil {
			return nil, fmt.Errorf("command_limits: %w", err)
		}
		shared := &rate{perSec: o.CommandRates[word], what: word}
		for _, name := range names {
			if other := p.commands[name]; other != nil {
				return nil, fmt.Errorf("command_limits: both %s and %s have the command %s: remove one of them", other.what, word, name)
			}
			p.commands[name] = shared
		}
	}
	for prefix, perSec := range o.PrefixRates {
		p.prefixes = append(p.prefixes, &rate{perSec: perSec, prefix: prefix, what: "keys that begin with " + prefix})
	}
	return p, nil
}

func (o *ClientOptions) hasPolicy() bool {
	return len(o.Denied)+len(o.CommandRates)+len(o.PrefixRates) > 0
}

// commandsCalled returns the full names of the commands that a word in lower case stands for: a command with its subcommands,
// a subcommand as in client|list, or a category as in @dangerous. A name with a dot is that of a module's command.
func commandsCalled(word string, commands *command.Table) (names []string, err error) {
	if category, ok := strings.CutPrefix(word, "@"); ok {
		if names, ok = commands.ForRules().In(category); !ok {
			return nil, fmt.Errorf("there is no category %q: ACL CAT lists them", word)
		}
		return names, nil
	}
	for _, spec := range commands.Specs() {
		if name := spec.FullName(); name == word || strings.HasPrefix(name, word+"|") {
			names = append(names, name)
		}
	}
	switch {
	case names != nil:
		return names, nil
	case word == "proxy" || strings.Contains(word, "."):
		return []string{word}, nil
	}
	return nil, fmt.Errorf("there is no command %q: write a name like keys, client|list or json.get, or a category like @dangerous", word)
}

// throttle is what a client has of the pool's rates.
type throttle struct {
	paid    uint64 // 1 + the number of the newest request that the rates have counted
	readyAt int64  // when that request may go on
	alarm   timer.Timer
}

// withinPolicy refuses a request that the pool does not allow, and lets a request wait until its rates allow it.
func (s *session) withinPolicy(p *policy, r *rule, args [][]byte) verdict {
	name, now := r.spec.FullName(), s.loop.now()
	if p.denied[name] {
		s.countDenied(acl.DeniedCommand)
		s.refuse(r, "-NOPERM this pool of the proxy does not allow the '"+name+"' command")
		return dealtWith
	}
	if s.throttle == nil || s.throttle.paid != s.requests+1 {
		var buffer [4]*rate
		rates := p.ratesOf(buffer[:0], s.loop, r, args)
		if len(rates) == 0 {
			return admitted
		}
		if full := s.book(rates, now); full != nil {
			s.refuse(r, fmt.Sprintf("-ERR too many requests: this pool of the proxy allows %d per second for %s", full.perSec, full.what))
			return dealtWith
		}
	}
	if now >= s.throttle.readyAt {
		return admitted
	}
	s.loop.timers.Set(&s.throttle.alarm, s.throttle.readyAt)
	return deferred
}

// ratesOf appends the rates that a request counts for.
func (p *policy) ratesOf(rates []*rate, lp *loop, r *rule, args [][]byte) []*rate {
	if limit := p.commands[r.spec.FullName()]; limit != nil {
		rates = append(rates, limit)
	}
	if !r.keyed || len(p.prefixes) == 0 {
		return rates
	}
	keys := lp.keysOf(r, args)
	for _, limit := range p.prefixes {
		if slices.ContainsFunc(keys, func(key []byte) bool { return hasPrefix(key, limit.prefix) }) {
			rates = append(rates, limit)
		}
	}
	return rates
}

func hasPrefix(key []byte, prefix string) bool {
	return len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix
}

// book counts the client's request for some rates. If the request would wait for one of them longer than the pool's requests may, book
// returns this rate and counts nothing: otherwise clients that give up and come back would lengthen the queue for ever.
func (s *session) book(rates []*rate, now int64) (full *rate) {
	for _, limit := range rates {
		if time.Duration(limit.booked.Load()-now) > s.layout.options.waitTimeout() {
			return limit
		}
	}
	if s.throttle == nil {
		s.throttle = &throttle{alarm: timer.Timer{Fn: func() {
			if !s.gone {
				s.conn.Resume()
			}
		}}}
	}
	t := s.throttle
	t.paid, t.readyAt = s.requests+1, now
	for _, limit := range rates {
		t.readyAt = max(t.readyAt, limit.book(now, limit.perSec))
	}
	return nil
}

// refuseBad answers a request that is unknown, has a wrong number of arguments, or administers one server. In a pool that
// wants twemproxy's way, the client gets no reply and is disconnected.
func (s *session) refuseBad(r *rule, text string) {
	if !s.layout.options.Clients.CloseOnBad {
		s.refuse(r, text)
		return
	}
	s.loop.proxy.log.Verbosef("Pool %s: client %s is disconnected: %s", s.loopPool.pool.name, s.remote(), wire.ErrorText([]byte(text)))
	s.loopPool.counts.ClientErrors++
	s.End()
}
