// Package tool is what the special modes of the client have in common: a server or all masters of a
// cluster, output, an interval, and Ctrl-C.
//
//	cli ─► Tool ─► keyscan, probe, transfer
//
// A Tool belongs to one goroutine. The package must not know what the modes do.
package tool

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"

	"kvorum/client"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/cmdline/reply"
	"kvorum/resp"
)

// Tool is a run of a special mode.
type Tool struct {
	Target   link.Target
	Cluster  bool // work on all masters of the cluster that Target belongs to
	Out      *bufio.Writer
	Err      io.Writer
	Format   reply.Format
	Interval time.Duration

	interrupts chan os.Signal
	stopped    bool
}

// Printf writes to standard output. Errors show up in Flush.
func (t *Tool) Printf(format string, args ...any) { fmt.Fprintf(t.Out, format, args...) }

// Flush sends what was printed.
func (t *Tool) Flush() error { return t.Out.Flush() }

// CatchInterrupts lets Ctrl-C end the mode in order: Stopped becomes true.
func (t *Tool) CatchInterrupts() {
	t.interrupts = make(chan os.Signal, 1)
	signal.Notify(t.interrupts, os.Interrupt)
}

// Stopped reports whether Ctrl-C has been pressed.
func (t *Tool) Stopped() bool {
	select {
	case <-t.interrupts:
		t.stopped = true
	default:
	}
	return t.stopped
}

// Sleep waits, but not longer than until Ctrl-C, after it has sent the output.
func (t *Tool) Sleep(d time.Duration) error {
	if err := t.Flush(); err != nil {
		return err
	}
	select {
	case <-t.interrupts:
		t.stopped = true
	case <-time.After(d):
	}
	return nil
}

// Node is a connected server.
type Node struct {
	link.Target
	Conn *client.Conn
}

// Do sends a command. An error reply is an error.
func (n *Node) Do(words ...string) (resp.Value, error) {
	v, err := n.Conn.Do(words...)
	if err != nil {
		return v, fmt.Errorf("Error: %s", link.Reason(err))
	}
	return v, client.ErrorOf(v)
}

// Dial connects to the server.
func (t *Tool) Dial() (*Node, error) {
	conn, err := t.Target.Dial()
	if err != nil {
		return nil, err
	}
	return &Node{t.Target, conn}, nil
}

// Nodes connects to the server, or to all masters if the tool works on a cluster.
func (t *Tool) Nodes() ([]*Node, error) {
	first, err := t.Dial()
	if err != nil || !t.Cluster {
		return []*Node{first}, err
	}
	shards, err := t.Target.Masters(first.Conn)
	_ = first.Conn.Close() // the reply has been read
	if err != nil {
		return nil, err
	}
	var nodes []*Node
	for _, s := range shards {
		conn, err := s.Dial()
		if err != nil {
			for _, n := range nodes {
				_ = n.Conn.Close() // nothing was sent
			}
			return nil, err
		}
		nodes = append(nodes, &Node{s.Target, conn})
	}
	return nodes, nil
}
