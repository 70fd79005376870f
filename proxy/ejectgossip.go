package proxy

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"kvorum/client"
	"kvorum/proxy/place"
	"kvorum/resp"
)

// Proxies that eject different servers look for one key in different places. With PoolOptions.ShareEjections they tell each other which
// servers they cannot reach, by messages on a channel of the pool's first servers, the carriers. So no proxy needs the address of another.
//
//	proxy A ── PUBLISH {"ejected":["two"]} ──► carriers ── message ──► proxy B: ejects server two while A keeps sending this
//
// A server is ejected everywhere while any proxy has ejected it by itself. A proxy never passes on what it has only heard, so the
// ejection ends when that proxy stops reporting it. When more than half of the servers would be ejected, the proxies' own
// connections are more likely at fault than the servers, and each proxy goes by its own failures only.

const (
	carriersMax = 3               // servers that carry the messages
	gossipEvery = time.Second     // how often a proxy repeats its message, or checks its connections by PING
	gossipLasts = 3 * gossipEvery // how long a message holds if it is not repeated
)

// ejections is the message of a proxy.
type ejections struct {
	Proxy   string   `json:"proxy"`
	Version int64    `json:"version"` // grows when Ejected changes: the carriers may deliver messages in any order
	Ejected []string `json:"ejected"` // names of servers
}

// gossip is what the proxies of a pool tell each other. Pool.mu guards it.
type gossip struct {
	own       ejections
	changedAt time.Time             // when own has changed last
	changed   chan struct{}         // closed, and replaced, when own changes
	heard     map[string]*ejections // the newest message of each other proxy
}

// startGossip begins the exchange with the other proxies, if the options ask for it. pool.mu is held.
func (pool *Pool) startGossip(ctx context.Context) {
	o := pool.setup.options
	if !o.ShareEjections {
		return
	}
	if g := &pool.gossip; g.heard == nil {
		host, _ := os.Hostname() // the random part alone tells proxies apart
		g.own.Proxy, g.changed, g.heard = host+"/"+rand.Text()[:8], make(chan struct{}), map[string]*ejections{}
	}
	var names []string
	for _, s := range o.Place.Servers {
		names = append(names, s.Name)
	}
	slices.SortFunc(names, place.CompareNames)
	for _, name := range names[:min(len(names), carriersMax)] {
		go pool.gossipAt(ctx, name)
	}
}

// shareEjections brings the proxy's message up to date with the masters of a layout, and sets their field reported by the messages of
// the other proxies. It reports whether such a field has changed. pool.mu is held.
func (pool *Pool) shareEjections(l *layout) (changed bool) {
	g := &pool.gossip
	if g.heard == nil {
		return false
	}
	var own []string
	sources := map[string]string{} // for the name of each server that another proxy has ejected, such a proxy
	for _, sh := range l.shards {
		if s := sh.master; s != nil && l.options.ShareEjections {
			if source := g.sourceOf(s.Name); source != "" {
				sources[s.Name] = source
			}
			if s.ejected {
				own = append(own, s.Name)
			}
		}
	}
	ejectedMax := len(l.shards) / 2
	if len(own) > ejectedMax {
		own = nil
	}
	g.announce(own)
	if onlyOwn := slices.DeleteFunc(slices.Clone(own), func(name string) bool { return sources[name] != "" }); len(sources)+len(onlyOwn) > ejectedMax {
		clear(sources)
	}
	for _, sh := range l.shards {
		if s := sh.master; s != nil && s.reported != (sources[s.Name] != "") {
			s.setReported(sources[s.Name])
			changed = true
		}
	}
	return changed
}

// announce makes the names of ejected servers the proxy's message.
func (g *gossip) announce(ejected []string) {
	if !slices.Equal(ejected, g.own.Ejected) {
		g.own.Ejected, g.own.Version, g.changedAt = ejected, g.own.Version+1, time.Now()
		close(g.changed)
		g.changed = make(chan struct{})
	}
}

// sourceOf returns another proxy that has ejected a server, or "".
func (g *gossip) sourceOf(name string) string {
	for _, m := range g.heard {
		if slices.Contains(m.Ejected, name) {
			return m.Proxy
		}
	}
	return ""
}

// setReported notes that another proxy has ejected the server, or with "" that none has any more. pool.mu is held.
func (s *server) setReported(source string) {
	pool := s.pool
	s.reported = source != ""
	switch {
	case s.ejected: // the server gets no requests in any case
	case s.reported:
		s.ejectAt = time.Now()
		pool.ejects++
		pool.proxy.log.Warningf("Pool %s: server %s is ejected, because proxy %q cannot use it", pool.name, s.Title, source)
	default:
		pool.proxy.log.Noticef("Pool %s: server %s is no longer ejected for the sake of another proxy, and has its keys back", pool.name, s.Title)
	}
}

// hear takes a message of the channel. Anything but the message of another proxy is ignored.
func (pool *Pool) hear(text []byte) {
	m, g := &ejections{}, &pool.gossip
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if json.Unmarshal(text, m) != nil || m.Proxy == "" || m.Proxy == g.own.Proxy || pool.background.Err() != nil {
		return
	}
	known := g.heard[m.Proxy]
	if known != nil && known.Version > m.Version {
		return
	}
	g.heard[m.Proxy] = m
	if known == nil || known.Version != m.Version {
		pool.change()
	}
	time.AfterFunc(gossipLasts, func() {
		pool.mu.Lock()
		defer pool.mu.Unlock()
		if g.heard[m.Proxy] == m && pool.background.Err() == nil {
			delete(g.heard, m.Proxy)
			pool.change()
		}
	})
}

// errRefusesGossip says that a carrier does not let the proxy use the channel.
var errRefusesGossip = errors.New("it refuses")

// gossipAt exchanges messages at the carrier with a name until ctx ends.
func (pool *Pool) gossipAt(ctx context.Context, name string) {
	for warned := false; ; {
		if s, _, _ := pool.gossipFor(name); s != nil {
			// The failures of requests tell the log of a server that cannot be reached.
			if err := pool.converse(ctx, s); errors.Is(err, errRefusesGossip) && !warned {
				warned = true
				pool.proxy.log.Warningf("Pool %s: server %s carries no messages for share_ejections: %v", pool.name, s.Title, err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(gossipEvery):
		}
	}
}

// gossipFor returns the master with a name, or nil; the request that is to be sent to it now; and a channel that is closed when the
// proxy has an update.
func (pool *Pool) gossipFor(name string) (s *server, request []string, changed <-chan struct{}) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, sh := range pool.layout.shards {
		if sh.master != nil && sh.master.Name == name {
			s = sh.master
		}
	}
	g := &pool.gossip
	if len(g.own.Ejected) == 0 && time.Since(g.changedAt) > gossipLasts {
		return s, []string{"PING"}, g.changed
	}
	text, _ := json.Marshal(g.own) // strings and numbers have a JSON
	return s, []string{"PUBLISH", pool.gossipChannel(), string(text)}, g.changed
}

func (pool *Pool) gossipChannel() string { return "__kvorum_ejections__:" + pool.name }

// converse listens and publishes at a carrier until a connection fails, ctx ends, or another server has the carrier's name.
func (pool *Pool) converse(ctx context.Context, s *server) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var conns [2]*client.Conn
	for i := range conns {
		c, err := s.Access.Connect(ctx, s.Address, gossipLasts)
		if err != nil {
			return err
		}
		conns[i] = c
		context.AfterFunc(ctx, func() { _ = c.Close() }) // the connection is given up in any case
	}
	listener, publisher := conns[0], conns[1]
	if err := gossipError(listener.Do("SUBSCRIBE", pool.gossipChannel())); err != nil {
		return err
	}
	go func() { cancel(pool.listenToGossip(listener)) }()
	for {
		master, request, changed := pool.gossipFor(s.Name)
		if master != s {
			return nil
		}
		if err := errors.Join(gossipError(publisher.Do(request...)), listener.Send(resp.AppendCommandStrings(nil, "PING"))); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-changed:
		case <-time.After(gossipEvery):
		}
	}
}

// listenToGossip takes the messages of a subscribed connection until the connection fails.
func (pool *Pool) listenToGossip(c *client.Conn) error {
	for {
		v, err := c.Read()
		if err = gossipError(v, err); err != nil {
			return err
		}
		if len(v.Elems) == 3 && string(v.Elems[0].Str) == "message" {
			pool.hear(v.Elems[2].Str)
		}
	}
}

// gossipError returns the error of an exchange with a carrier, or its reply if that is an error.
func gossipError(reply resp.Value, err error) error {
	if err == nil && reply.IsError() {
		return fmt.Errorf("%w: %s", errRefusesGossip, reply.Str)
	}
	return err
}
