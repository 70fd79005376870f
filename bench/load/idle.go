//go:build linux

package load

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"kvorum/resp"
)

const greeters = 8 // goroutines of Rest

// Rest opens connections, each of which sends one PING and rests when it has the reply. dial is DialPlain or DialTLS.
// closeAll closes them, also after an error.
func Rest(dial func(addr string) (net.Conn, error), addr string, count int) (closeAll func(), err error) {
	conns, errs := make([]net.Conn, count), make([]error, greeters)
	var running sync.WaitGroup
	for g := range greeters {
		running.Go(func() {
			for i := g; i < count && errs[g] == nil; i += greeters {
				conns[i], errs[g] = greet(dial, addr)
			}
		})
	}
	running.Wait()
	return func() {
		for _, c := range conns {
			if c != nil {
				_ = c.Close() // nobody uses the connection any more
			}
		}
	}, errors.Join(errs...)
}

// DialPlain opens a connection without encryption.
func DialPlain(addr string) (net.Conn, error) { return net.Dial("tcp", addr) }

// greet opens a connection, sends a PING and reads the reply.
func greet(dial func(addr string) (net.Conn, error), addr string) (net.Conn, error) {
	c, err := dial(addr)
	if err != nil {
		return nil, err
	}
	b := make([]byte, len("+PONG\r\n"))
	if _, err = c.Write(resp.AppendCommandStrings(nil, "PING")); err == nil {
		_, err = io.ReadFull(c, b)
	}
	if err != nil || string(b) != "+PONG\r\n" {
		return nil, errors.Join(fmt.Errorf("PING: reply %q: %w", b, err), c.Close())
	}
	return c, nil
}
