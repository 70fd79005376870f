package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"

	"kvorum/netloop"
	"kvorum/process"
	"kvorum/proxy"
)

// After SIGUSR2 a new process takes over. The old process sends it messages through a process.Line:
//
//	greeting │ a listening socket │ a script │ ... │ begin │ (the new process is ready) │ a script or a client │ ... │ the line is closed
//
// Both processes accept clients until the old one has heard that the new one is ready, so no connection is refused.

// formatVersion changes only if a program of an earlier version would misunderstand the messages. New fields and new kinds of
// messages need no new version: the receiver ignores them.
const formatVersion = 1

// The kinds of messages.
const (
	kindGreeting = "greeting"
	kindListener = "listener" // comes with the listening socket of a pool
	kindStats    = "stats"    // comes with the listening socket of the statistics port
	kindMetrics  = "metrics"  // comes with the listening socket of --metrics-port
	kindScript   = "script"
	kindBegin    = "begin"  // all listening sockets have been sent
	kindClient   = "client" // comes with the client's socket
)

// message is what the old process sends to the new one.
type message struct {
	Kind    string         `json:"kind"`
	Version int            `json:"version,omitempty"` // in the greeting: formatVersion
	LastID  uint64         `json:"last_id,omitempty"` // in the greeting: no client of the old process has a higher number
	Client  *proxy.Carried `json:"client,omitempty"`
	Script  *proxy.Script  `json:"script,omitempty"`

	Migrations []proxy.Migration `json:"migrations,omitempty"` // in the greeting
	Learned    []proxy.Learned   `json:"learned,omitempty"`    // in the greeting
}

// startSuccessor starts a new process, and returns it when it accepts clients. If it returns nil the proxy goes on as it is.
func (r *running) startSuccessor() *process.Successor {
	if !netloop.Carries {
		r.log.Warningf("The proxy keeps running: on this system no new process can take over")
		return nil
	}
	r.log.Noticef("A new process is started to take over")
	ctx, stop := process.CatchInterrupt(context.Background()) // r.signals gets the signal, too
	defer stop()
	successor, err := r.lineage.Start(ctx, !r.background, r.greet)
	if err != nil {
		err = errors.Join(err, r.lineage.Claim(r.pidFile, r.log))
		r.log.Warningf("The proxy keeps running, because the new process has not started: %v", err)
		return nil
	}
	r.proxy.ReleaseListeners()
	r.closeStats()
	r.stopAcceptingMetrics()
	r.log.Noticef("Process %d has taken over from process %d", successor.Pid, os.Getpid())
	return successor
}

// greet sends what a new process needs to begin.
func (r *running) greet(line *process.Line) error {
	sockets, lastID := r.proxy.ListenersForSuccessor()
	greeting := message{Kind: kindGreeting, Version: formatVersion, LastID: lastID, Migrations: r.proxy.Migrations(), Learned: r.proxy.Learned()}
	err := line.Send(greeting, process.NoSocket)
	for i := 0; i < len(sockets) && err == nil; i++ {
		err = line.Send(message{Kind: kindListener}, sockets[i])
	}
	if err == nil {
		err = sendListener(line, kindStats, r.stats)
	}
	if err == nil {
		err = sendListener(line, kindMetrics, r.metricsSocket)
	}
	if err == nil {
		r.scriptsSent = map[string]bool{}
		err = r.sendScripts(line)
	}
	if err != nil {
		return err
	}
	return line.Send(message{Kind: kindBegin}, process.NoSocket)
}

// sendScripts sends the scripts that the new process does not have yet.
func (r *running) sendScripts(line *process.Line) error {
	for _, s := range r.proxy.Scripts(r.scriptsSent) {
		if err := line.Send(message{Kind: kindScript, Script: &s}, process.NoSocket); err != nil {
			return err
		}
	}
	return nil
}

// sendListener sends a message with a listening socket. It sends nothing if ln is nil.
func sendListener(line *process.Line, kind string, ln net.Listener) error {
	if ln == nil {
		return nil
	}
	raw, err := ln.(syscall.Conn).SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { err = line.Send(message{Kind: kind}, int(fd)) }) // the listener is open
	}
	return err
}

// listenerOf makes a listener of the descriptor of a listening socket, which it closes.
func listenerOf(fd int) (net.Listener, error) {
	f := os.NewFile(uintptr(fd), "listening socket")
	defer f.Close() // the listener has a descriptor of its own
	return net.FileListener(f)
}

// inherit takes the listening sockets of the old process.
func (r *running) inherit(line *process.Line) error {
	var greeting message
	if _, err := line.Receive(&greeting); err != nil {
		return fmt.Errorf("the old process does not greet: %w", err)
	}
	if greeting.Version != formatVersion {
		return fmt.Errorf("the old process hands over in format %d, and this program reads format %d: a restart is needed", greeting.Version, formatVersion)
	}
	var sockets []int
	for {
		var m message
		fd, err := line.Receive(&m)
		switch {
		case err != nil:
		case m.Kind == kindBegin:
			r.proxy.Inherit(sockets, greeting.LastID)
			err := r.proxy.InheritMigrations(greeting.Migrations)
			r.proxy.InheritLearned(greeting.Learned)
			return err
		case m.Script != nil:
			r.proxy.InheritScript(*m.Script)
		case m.Kind != kindListener && m.Kind != kindStats && m.Kind != kindMetrics:
			closeSocket(fd)
		case fd == process.NoSocket:
			err = syscall.EMFILE
		case m.Kind == kindListener:
			sockets = append(sockets, fd)
		case m.Kind == kindStats:
			r.stats, err = listenerOf(fd)
		default:
			r.metricsSocket, err = listenerOf(fd)
		}
		if err != nil {
			return fmt.Errorf("the sockets of the old process have not arrived: %w", err)
		}
	}
}

// receiveClients serves the clients that the old process sends, until it closes the line.
func (r *running) receiveClients(line *process.Line) {
	defer close(r.received)
	defer line.Close()
	for {
		var m message
		fd, err := line.Receive(&m)
		switch {
		case errors.Is(err, io.EOF):
			return
		case err != nil:
			r.log.Warningf("No more clients come from the old process: %v", err)
			return
		case m.Script != nil:
			r.proxy.InheritScript(*m.Script)
		case m.Kind != kindClient || m.Client == nil:
			closeSocket(fd)
		case fd == process.NoSocket:
			r.log.Warningf("Client %d of the old process is disconnected: %v", m.Client.ID, syscall.EMFILE)
		default:
			m.Client.Socket = fd
			if err := r.proxy.Receive(m.Client); err != nil {
				r.log.Verbosef("Client %d of the old process is disconnected: %v", m.Client.ID, err)
			}
		}
	}
}

// sendClients gives clients to the new process. After an error the remaining ones are disconnected.
func (r *running) sendClients(line *process.Line, clients []*proxy.Carried) error {
	err := r.sendScripts(line) // the clients may have sent more since the greeting
	for _, c := range clients {
		if err == nil {
			err = line.Send(message{Kind: kindClient, Client: c}, c.Socket)
		}
		closeSocket(c.Socket)
	}
	return err
}

// closeSocket closes a descriptor, which may be process.NoSocket.
func closeSocket(fd int) {
	if fd != process.NoSocket {
		_ = syscall.Close(fd) // the descriptor is closed all the same
	}
}
