package engine_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/engine"
	"kvorum/engine/enginetest"
	"kvorum/resp"
	"kvorum/rules/cluster"
)

// A long command is routed on its loop, and pins its keys later. What could break: its key or slot has moved in between, so that a
// read finds nothing, or a write is acknowledged by a node that no longer has the slot.

// leavingNode is a node that has the set {c} and all slots, until a test gives it another View.
type leavingNode struct {
	*enginetest.Server
	t     *testing.T
	w     *engine.Worker
	views uint64
}

func newLeavingNode(t *testing.T) *leavingNode {
	n := &leavingNode{Server: enginetest.NewNode(t, all.Families()...), t: t}
	n.w = n.Engine.NewWorker()
	t.Cleanup(n.w.Close)
	add := []string{"SADD", "{c}"}
	for i := range 10_000 {
		add = append(add, fmt.Sprint(i))
	}
	n.Do(add...)
	n.show(viewOf(t, "0-16383", ""), nil)
	return n
}

func (n *leavingNode) show(v cluster.View, held *slot.Set) {
	n.views++
	v.Number = n.views
	n.SetView(v.Hold(held, n.views))
}

// leave has a request leave its loop. run executes the rest, and returns the reply.
func (n *leavingNode) leave(line string) (run func() string) {
	s := n.Engine.NewSession(nil)
	n.w.Serve(s, resp.AppendCommandStrings(nil, strings.Fields(line)...), nil)
	if s.Task == nil {
		n.t.Fatalf("%s is no long command", line)
	}
	return func() string { return runTask(s) }
}

func runTask(s *command.Session) string {
	w := resp.Writer{Proto: s.Proto}
	s.Task(&w)
	return string(bytes.Join(w.Take(), nil))
}

var longRequests = []string{"SMEMBERS {c}", "SPOP {c} 9000", "SUNIONSTORE {c} {c} {c}"}

func TestLongCommandIsRedirectedIfItsKeyHasMigrated(t *testing.T) {
	for _, line := range append(longRequests, "SORT {c}") {
		n := newLeavingNode(t)
		run := n.leave(line)
		n.Do("DEL", "{c}")
		n.show(viewOf(t, fmt.Sprintf("0-8191 [%d->-THERE]", slotC), "8192-16383"), nil)
		want := fmt.Sprintf("-ASK %d there:2", slotC)
		if line == "SORT {c}" {
			want = "-TRYAGAIN"
		}
		if reply := run(); !strings.HasPrefix(reply, want) {
			t.Errorf("%s: %.40q", line, reply)
		}
	}
}

func TestLongCommandWaitsForTheHandoverOfItsSlot(t *testing.T) {
	var held slot.Set
	held.Add(slotC)
	for _, line := range longRequests {
		for _, succeeds := range []bool{true, false} {
			n := newLeavingNode(t)
			run, dirty := n.leave(line), n.Dirty()
			n.show(viewOf(t, "0-16383", ""), &held)
			replies := make(chan string)
			go func() { replies <- run() }()
			if succeeds {
				n.show(viewOf(t, "0-100", "101-16383"), nil)
			} else {
				n.show(viewOf(t, "0-16383", ""), nil)
			}
			reply := <-replies
			if moved := strings.HasPrefix(reply, "-MOVED"); moved != succeeds || moved && n.Dirty() != dirty || !moved && reply[0] == '-' {
				t.Errorf("%s, handover %v: %.40q", line, succeeds, reply)
			}
		}
	}
}
