package pod

import (
	"context"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/process"
	"kvorum/programs/kube/health"
)

const (
	roleEvery = 20 * time.Millisecond // pause between two questions about the role of a server while a handover may be under way
	// detourMax is how long a connection may lead through the relay to the master's pod. Then the relay closes the connection, and
	// the service leads the client's next one there directly.
	detourMax = 5 * time.Second
	// quietFor is how long the relay must be unused before its pod ends. A master whose pod ends at the same moment connects sooner.
	quietFor = time.Second
	dialMax  = 3 * time.Second // longest wait for a connection
)

// relay is the port of the stand-in's pod to which the master's service leads during a handover. The relay passes bytes on,
// unread: to the server of its own pod while that server is the master, else to the master of that server.
type relay struct {
	own health.Note // how to reach the server of this pod

	mu       sync.Mutex
	local    *wire.Conn         // connection for questions to the server of this pod; may be nil
	master   string             // address of the master that the server follows; "" while the server is the master itself
	term     context.Context    // done when master changes; nil until the server has answered
	endTerm  context.CancelFunc // ends term
	open     int                // connections that are passed on
	lastUsed time.Time
}

// run serves connections until the pod ends, and delays that end while the server is the master or clients use the relay.
func (r *relay) run(ending context.Context, l net.Listener) {
	defer l.Close()
	go func() {
		for {
			if conn, err := l.Accept(); err == nil {
				go r.pass(conn.(*net.TCPConn))
			} else if !process.Pause(ending, pollInterval) { // the process may be out of file descriptors
				return
			}
		}
	}()
	for process.Pause(ending, roleEvery) {
		if r.count(0) > 0 {
			r.refresh()
		}
	}
	began := time.Now()
	process.Until(context.Background(), roleEvery, process.Forever, func() bool {
		master, term := r.refresh()
		standsIn := term != nil && master == ""
		return !standsIn && time.Since(began) > quietFor && r.quiet()
	})
}

// count adds to the number of open connections, and returns the sum.
func (r *relay) count(change int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open += change
	if change != 0 {
		r.lastUsed = time.Now()
	}
	return r.open
}

func (r *relay) quiet() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.open == 0 && time.Since(r.lastUsed) > quietFor
}

// refresh asks the server of this pod whom it follows, and returns the fields master and term. Without an answer both stay as they are.
func (r *relay) refresh() (master string, term context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	info := r.replication()
	if !info.HasRole() {
		return r.master, r.term
	}
	if !info.IsMaster() {
		master = net.JoinHostPort(info.Link.Host, strconv.Itoa(info.Link.Port))
	}
	if r.term == nil || master != r.master {
		if r.term != nil {
			r.endTerm()
		}
		r.master = master
		r.term, r.endTerm = context.WithCancel(context.Background())
	}
	return r.master, r.term
}

// replication returns INFO replication of the server of this pod, zero if the server does not answer. r.mu must be locked.
func (r *relay) replication() nodeinfo.Status {
	for range 2 { // the server may have closed an idle connection
		var err error
		if r.local == nil {
			if r.local, err = r.own.Dial(r.own.Host); err != nil {
				break
			}
		}
		if info, err := client.AskStatus(r.local.Do, "replication"); err == nil {
			return info
		}
		r.local.Close()
		r.local = nil
	}
	return nodeinfo.Status{}
}

// pass connects a client with the master, until one of them closes the connection or another server becomes the master.
func (r *relay) pass(from *net.TCPConn) {
	defer from.Close()
	r.count(1)
	defer r.count(-1)
	address, ctx := r.refresh()
	if ctx == nil {
		return
	}
	if address == "" {
		// The server trusts clients on the loopback address more, so the relay uses the address that the client has reached.
		address = client.Address(from.LocalAddr().(*net.TCPAddr).IP.String(), r.own.Port)
	} else {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, detourMax)
		defer cancel()
	}
	conn, err := client.Dialer{Timeout: dialMax}.Connect(ctx, address)
	if err != nil {
		return
	}
	to := conn.(*net.TCPConn)
	defer to.Close()
	defer context.AfterFunc(ctx, func() { _ = to.Close() })() // the copy of the replies ends by this
	go func() {
		_, _ = io.Copy(to, from) // the client notices a failure by the end of its connection
		_ = to.CloseWrite()      // the server may have closed the connection first
	}()
	_, _ = io.Copy(from, to) // the client notices a failure by the end of its connection
}
