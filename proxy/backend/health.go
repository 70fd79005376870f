package backend

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"kvorum/proxy/backend/multiplex"
	"kvorum/proxy/timer"
	"kvorum/resp"
)

// An ejection gives a server's keys to other shards, and what clients write there is hidden when the server rejoins. So only a failure of
// the server may count, and the fault of one connection seldom proves one: the server may be at maxclients or have a full backlog, or
// the resolver may be down. A timeout on a connection that has worked counts at once. After any other fault, each event loop sends a
// PING on an open connection, and the fault counts if none is answered.

// openBackends are the backends of a server that have connections, one for each event loop at most. Any goroutine may use them.
type openBackends struct {
	mu   sync.Mutex
	list []*Backend
}

func (o *openBackends) add(p *Backend) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.list = append(o.list, p)
}

func (o *openBackends) remove(p *Backend) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.list = without(o.list, p)
}

func (o *openBackends) all() []*Backend {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.list)
}

// noteUnreachable is told that a connection has not become ready.
func (k *Conn) noteUnreachable() {
	// The keys of a former master wait for its successor.
	if !k.demoted && !k.atMaxclients() && !isShortage(k.dialError) {
		k.suspectServer()
	}
}

// noteClosed is told that a connection that was ready has ended by a fault. A server that works closes idle connections after its timeout,
// and single ones at their buffer limit. One that has failed refuses the next connection, or closes it without a reply.
func (k *Conn) noteClosed() {
	byServer := k.problem == closedByServer
	switch {
	case !k.Kind.CarriesRequests(), k.atMaxclients(), byServer && (k.Idle() || k.RepliedAt != 0):
	case k.timedOut && k.RepliedAt != 0:
		k.Backend.Server.Health.Failed(k.CreatedAt)
	default: // a connection without a reply may have been in the server's backlog all the time
		k.suspectServer()
	}
}

// suspectServer counts the fault of a connection, unless the server answers on another one.
func (k *Conn) suspectServer() {
	s, since := k.Backend.Server, k.CreatedAt
	if !k.Backend.Group.Settings.Eject || !s.checking.CompareAndSwap(false, true) { // faults during a check are the same failure
		return
	}
	backends := s.open.all() // with that of k
	var left atomic.Int32
	var works atomic.Bool
	left.Store(int32(len(backends)))
	checked := func(answers bool) {
		if answers {
			works.Store(true)
		}
		if left.Add(-1) > 0 {
			return
		}
		if !works.Load() {
			s.Health.Failed(since)
		}
		s.checking.Store(false)
	}
	for _, p := range backends {
		if p == k.Backend {
			p.checkServer(k, checked)
		} else {
			p.Group.Loop.Net.Post(func() { p.checkServer(nil, checked) })
		}
	}
}

// checkServer calls checked once, now or within Settings.WaitTimeout, and tells it whether the server answers on the connection with the
// newest reply. It does not use the connection faulty.
func (p *Backend) checkServer(faulty *Conn, checked func(answers bool)) {
	lp, timeout := p.Group.Loop, p.Group.Settings.WaitTimeout
	var k *Conn
	for _, c := range slices.Concat(p.Shared, p.spare) {
		if c != faulty && c.Ready() && !c.Closing() && (k == nil || c.RepliedAt > k.RepliedAt) {
			k = c
		}
	}
	if k == nil {
		checked(p.servesPrivateClient())
		return
	}
	done := false
	finish := func(answers bool) {
		if !done {
			done = true
			checked(answers || p.servesPrivateClient())
		}
	}
	request, command := k.ProbeRequest(), uint16(0)
	if protocol := p.Group.Settings.Dialect.Protocol; protocol != nil {
		request, command = []byte(protocol.Probe+"\r\n"), protocol.ProbeCommand
	}
	k.query(command, request, 1, func(reply []byte) { finish(reply != nil) })
	lp.Timers.Soon(&timer.Timer{Fn: func() { finish(false) }}, timeout) // not all connections have a timeout
}

// servesPrivateClient reports whether a private connection that a client holds has had a reply lately. Nobody else may send on it.
func (p *Backend) servesPrivateClient() bool {
	lately := p.Group.Loop.Now() - int64(p.Group.Settings.WaitTimeout)
	for k := range p.Open {
		if k.Kind.Use == Private && k.RepliedAt > max(lately, 0) && !k.Closing() {
			return true
		}
	}
	return false
}

var (
	pingRequest  = resp.AppendCommandStrings(nil, "PING")
	helloRequest = resp.AppendCommandStrings(nil, "HELLO")
)

// ProbeRequest returns a RESP request that only shows whether the server answers. Nobody may change it.
func (k *Conn) ProbeRequest() []byte {
	if k.Credentials().User != "" { // no ACL rule can deny HELLO, so the probe never enters the server's ACL log
		return helloRequest
	}
	return pingRequest
}

// atMaxclients reports whether the server has said that it takes no further client.
func (k *Conn) atMaxclients() bool {
	return isFull(k.Refusal) || k.problem == multiplex.ErrFull.Error()
}

// isFull reports whether a reply is the error of a server at maxclients.
func isFull(reply []byte) bool { return bytes.HasPrefix(reply, []byte(multiplex.FullReply)) }

// isShortage reports whether an error says that this host has run out of ports, descriptors or memory.
func isShortage(err error) bool {
	shortages := []error{syscall.EADDRNOTAVAIL, syscall.EADDRINUSE, syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM}
	return slices.ContainsFunc(shortages, func(shortage error) bool { return errors.Is(err, shortage) })
}
