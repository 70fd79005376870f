package conformance

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/resp"
	"kvorum/test/peer"
)

// eventClasses is the value of notify-keyspace-events on both servers: all classes of events, on
// the channels of events. The channels of keys would only repeat them.
const eventClasses = "EAmn"

// listener is a connection that receives the keyspace events of its server.
type listener struct {
	*peer.Conn
	count int // number of events so far
}

func newListener(srv *peer.Server, admin *peer.Conn) (*listener, error) {
	if _, err := admin.DoChecked("CONFIG", "SET", "notify-keyspace-events", eventClasses); err != nil {
		return nil, err
	}
	c, err := srv.Dial()
	if err != nil {
		return nil, err
	}
	_, err = c.DoChecked("PSUBSCRIBE", "__keyevent@*__:*")
	return &listener{Conn: c}, err
}

// take returns the events that have arrived, each as "event@db key". It sends a PING: the events
// of all requests that were answered before come before its reply.
func (l *listener) take() ([]string, error) {
	if err := l.Send(resp.AppendCommandStrings(nil, "PING")); err != nil {
		return nil, err
	}
	var list []string
	for {
		raw, err := l.Reply()
		if err != nil {
			return nil, err
		}
		v, err := peer.Parse(raw)
		switch {
		case err != nil:
			return nil, err
		case len(v.Elems) == 2 && string(v.Elems[0].Str) == "pong":
			l.count += len(list)
			return list, nil
		case len(v.Elems) != 4:
			return nil, fmt.Errorf("%q is no message", raw)
		}
		list = append(list, strings.TrimPrefix(string(v.Elems[2].Str), "__keyevent@")+" "+string(v.Elems[3].Str))
	}
}

// disordered are commands that visit keys in an order that differs between servers.
var disordered = []string{"keys", "scan", "randomkey", "dbsize", "flushall", "flushdb"}

// compareEvents compares the events of requests whose replies were equal.
func (p *pair) compareEvents(ops []op) (*mismatch, error) {
	theirs, err := p.theirs.events.take()
	if err != nil {
		return nil, fmt.Errorf("%s: events: %w", p.theirs.srv, err)
	}
	ours, err := p.ours.events.take()
	if err != nil {
		return &mismatch{at: len(ops) - 1, ours: p.gone(err), theirs: fmt.Sprintf("events %q", theirs)}, nil
	}
	if slices.ContainsFunc(ops, func(o op) bool { return known(p.theirs.srv, o.args) }) {
		return nil, nil
	}
	if isValkey9(p.theirs.srv) {
		theirs, ours = expiredAsDeleted(theirs), expiredAsDeleted(ours)
	}
	if p.hadWaiters || slices.ContainsFunc(ops, func(o op) bool { return slices.Contains(disordered, fullName(o.args)) }) {
		slices.Sort(theirs)
		slices.Sort(ours)
	}
	// SORT visits the elements of sets and sorted sets in an order that differs between servers.
	// With LIMIT and equal weights it even visits different elements.
	if slices.ContainsFunc(ops, func(o op) bool { n := fullName(o.args); return n == "sort" || n == "sort_ro" }) {
		miss := func(event string) bool { return strings.Contains(event, "keymiss") }
		theirs, ours = slices.DeleteFunc(theirs, miss), slices.DeleteFunc(ours, miss)
	}
	if slices.Equal(ours, theirs) {
		return nil, nil
	}
	return &mismatch{at: len(ops) - 1, ours: fmt.Sprintf("events %q", ours), theirs: fmt.Sprintf("events %q", theirs)}, nil
}
