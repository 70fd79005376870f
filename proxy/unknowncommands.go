package proxy

import (
	"math"
	"slices"
	"strings"
	"time"

	"kvorum/base/ascii"
	"kvorum/command"
	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// Servers may have commands that kvorum lacks, from modules or newer versions. The proxy asks a server about such a command by COMMAND
// INFO, once for each event loop, and makes a rule from the reply.

// foreignCommand is what a server has said of a command.
type foreignCommand struct {
	rule    *rule // nil if the server does not know the command
	askedAt int64
}

const (
	foreignMax = 1024             // names that an event loop remembers
	unknownFor = 10 * time.Second // how long a command counts as unknown before a server is asked again
	nameMax    = 64               // longest name that a server is asked about
)

// foreignRule returns the rule of a command that is not in kvorum's table, nil if there is none.
func (b *loopPool) foreignRule(args [][]byte) *rule {
	if len(args[0]) > nameMax {
		return nil
	}
	var lower [nameMax]byte
	for i, c := range args[0] {
		lower[i] = c
		if 'A' <= c && c <= 'Z' {
			lower[i] = c + 'a' - 'A'
		}
	}
	if c := b.foreign[string(lower[:len(args[0])])]; c != nil {
		return c.rule
	}
	return nil
}

// serveUnknown does what serveRequest does for a command without a rule.
func (s *session) serveUnknown(args [][]byte) bool {
	lp := s.loop
	if ascii.EqualFold(args[0], "post") || ascii.EqualFold(args[0], "host:") {
		// A web page may make a browser send commands in the body of a request: nothing more is read.
		lp.proxy.log.Warningf("Disconnecting client %s, which speaks HTTP: somebody may be trying to send commands through a browser", s.remote())
		s.End()
		return true
	}
	if v := s.admitAny(!s.authenticated && !s.anonymous); v != admitted {
		return v == dealtWith
	}
	commands := lp.proxy.commands
	// A node asks nobody: the command may be one that rename-command has taken away.
	if lp.proxy.node == nil && len(args[0]) <= nameMax && s.authenticated && commands.Lookup(args[0]) == nil && s.learned != s.requests+1 {
		name := ascii.Lower(string(args[0]))
		if c := s.loopPool.foreign[name]; c == nil || lp.net.Now-c.askedAt > int64(unknownFor) {
			if s.alone() {
				s.learned = s.requests + 1
				s.begin(func(j *job) { j.learn(name) })
			}
			return false
		}
	}
	s.refuseBad(nil, commands.ErrUnknown(args))
	return true
}

// learn asks a server about a command.
func (j *job) learn(name string) {
	b := j.loopPool
	reply := j.runAs(backend.Kind{Proto: 2}, newSubrequest(b.anyKey(), true, wire.Words("COMMAND", "INFO", name)...))
	v, _, _, _ := resp.NewReplyParser(inputMax).Next(reply) // the connection has checked the reply
	if known := b.foreign[name]; len(v.Elems) != 1 || known != nil && known.rule != nil {
		return
	}
	if len(b.foreign) >= foreignMax {
		for other, c := range b.foreign {
			if c.rule == nil {
				delete(b.foreign, other)
			}
		}
	}
	c := &foreignCommand{askedAt: j.loop.now()}
	if row := v.Elems[0].Elems; len(row) >= 6 {
		c.rule = j.loop.foreignRuleOf(name, row)
	}
	b.foreign[name] = c
}

// addRule completes a rule for a command that is not in kvorum's table; nil if the command cannot have one.
func (lp *loop) addRule(r rule, spec *command.Spec) *rule {
	spec.Handler = func(*command.Ctx) {} // a table wants one; the proxy calls none
	if _, err := command.NewTable([]*command.Spec{spec}); err != nil || len(lp.names) == math.MaxUint16 {
		return nil
	}
	id := slices.Index(lp.names, spec.Name)
	if id < 0 {
		id, lp.names = len(lp.names), append(lp.names, spec.Name)
	}
	r.describe(spec, id)
	if lp.proxy.dialect.FirstArgIsKey && !r.keyed {
		r.first = 1
	}
	return &r
}

// foreignRuleOf returns the rule for a row of COMMAND INFO.
func (lp *loop) foreignRuleOf(name string, row []resp.Value) *rule {
	has := func(flag string) bool {
		return slices.ContainsFunc(row[2].Elems, func(f resp.Value) bool { return string(f.Str) == flag })
	}
	spec := &command.Spec{Name: name, Arity: int(row[1].Int)}
	if has("readonly") {
		spec.Flags |= command.ReadOnly
	}
	first, last, step := int(row[3].Int), int(row[4].Int), int(row[5].Int)
	if first > 0 && step > 0 {
		if last >= 0 {
			last -= first
		}
		spec.Keys = []command.KeySpec{{Index: first, LastKey: last, Step: step}}
	}
	const subcommandsAt = 9
	switch container := len(row) > subcommandsAt && len(row[subcommandsAt].Elems) > 0; {
	case has("admin"):
		return lp.addRule(refusedRule(strings.ToUpper(name)), spec)
	case has("movablekeys") || has("blocking") || container:
		return lp.addRule(rule{way: inSteps, txn: ownConn, steps: (*job).serveForeign}, spec)
	}
	return lp.addRule(rule{way: toKeys, txn: atServer}, spec)
}

// serveForeign serves a command whose keys only a server can find, or that may wait.
func (j *job) serveForeign(r *rule, args [][]byte) []byte {
	l, key := j.loopPool.layout, j.loopPool.anyKey()
	keys := wire.Elements(j.runAs(backend.Kind{Proto: 2}, newSubrequest(key, true, append(wire.Words("COMMAND", "GETKEYS"), args...)...)))
	if len(keys) > 0 { // otherwise any server executes the request, or says what is wrong with it
		key = wire.Text(keys[0])
	}
	if slices.ContainsFunc(keys, func(other []byte) bool { return l.placeOf(wire.Text(other)) != l.placeOf(key) }) && !j.toleratesCrossPlace(r) {
		return errCrossPlace(l)
	}
	return j.waitAtServer(r, key, args, &waiter{}, &timeout{until: never})
}
