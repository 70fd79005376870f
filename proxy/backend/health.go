package backend

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"syscall"

	"kvorum/proxy/backend/multiplex"
	"kvorum/resp"
)

// An ejection gives a server's keys to other shards, and what clients write there is hidden when the server rejoins. So only a failure of
// the server may count, and a connection that cannot be made does not prove one: the server may be at maxclients or have a full backlog,
// or the resolver may be down. If another connection is open, a PING on that one decides.

// workingConns are the ready connections for ordinary requests that all event loops have to a server. Any goroutine may use them.
type workingConns struct {
	mu   sync.Mutex
	list []*Conn // the oldest first
}

func (w *workingConns) add(k *Conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.list = append(w.list, k)
}

func (w *workingConns) remove(k *Conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.list = without(w.list, k)
}

// otherThan returns the oldest connection but k, and prefers one whose requests are quick; nil if there is none.
func (w *workingConns) otherThan(k *Conn) (other *Conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.list {
		if c != k && (other == nil || other.Kind.Use == Heavy && c.Kind.Use == Light) {
			other = c
		}
	}
	return other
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
	case k.RepliedAt == 0: // it may have been in the server's backlog all the time
		k.suspectServer()
	default:
		k.Backend.Server.Health.Failed(k.CreatedAt)
	}
}

// suspectServer counts the failure of a connection that has never worked, unless the server answers on another one.
func (k *Conn) suspectServer() {
	s, since := k.Backend.Server, k.CreatedAt
	if !k.Backend.Group.Settings.Eject {
		return
	}
	other := s.working.otherThan(k)
	if other == nil {
		s.Health.Failed(since)
		return
	}
	other.Backend.Group.Loop.Net.Post(func() { other.checkServer(func() { s.Health.Failed(since) }) })
}

// checkServer calls failed, now or later, if the server does not answer on a connection that has been ready.
func (k *Conn) checkServer(failed func()) {
	switch {
	case k.Broken() && !k.Lost: // the proxy has closed it meanwhile; the next attempt to connect decides
	case k.Broken() || k.Closing():
		failed()
	case k.Idle():
		request, command := k.ProbeRequest(), uint16(0)
		if protocol := k.Backend.Group.Settings.Dialect.Protocol; protocol != nil {
			request, command = []byte(protocol.Probe+"\r\n"), protocol.ProbeCommand
		}
		k.query(command, request, 1, func(reply []byte) {
			if reply == nil {
				failed()
			}
		})
	case k.SilentFor(k.Backend.Group.Settings.Patience): // a pool without a timeout never gives these requests up
		failed()
	}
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
