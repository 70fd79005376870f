package driver_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/base/logx"
	"kvorum/nodes/repl/driver"
	"kvorum/rules/repl"
)

// What could break: an operator takes a replica away from its master during a synchronization,
// while the master is frozen. Then REPLICAOF could wait for the network, or loaded data that were
// never used could be kept for ever. In this test nothing that waits for the master returns before
// the driver closes the link. So if the driver waits for it, the test hangs.

// node is a server that counts its loaded payloads. It lacks the methods of driver.Node that only a
// server with replicas needs: a call of one of them panics.
type node struct {
	driver.Node
	asks chan struct{} // closed when a payload is complete and Load waits for the master once more

	mu      sync.Mutex
	kept    int // payloads that are loaded but neither adopted nor discarded
	adopted int
	end     int64 // offset of the end of the stream
}

func (n *node) View() repl.View             { n.mu.Lock(); defer n.mu.Unlock(); return repl.View{End: n.end} }
func (n *node) Refresh()                    {}
func (n *node) NowMs() int64                { return 0 } // no time passes, so nothing times out
func (n *node) Log(logx.Level, string)      {}
func (n *node) MarkReplID(string)           {}
func (n *node) Promoting()                  {}
func (n *node) RoleChanged(bool)            {}
func (n *node) KeepStream()                 {}
func (n *node) Fit(context.Context, func()) {}
func (n *node) Stopped()                    {}
func (n *node) BeginApply(net.Conn, bool)   {}
func (n *node) EndApply()                   {}
func (n *node) Hold(int) bool               { return false }
func (n *node) Drop(repl.PeerID)            {}
func (n *node) Control([]string)            {}
func (n *node) AcksChanged()                {}
func (n *node) ResizeStream()               {}
func (n *node) ForgetStream()               {}
func (n *node) FreeSnapshot(uint64)         {}
func (n *node) StopSnapshot(uint64)         {}

func (n *node) Apply(b []byte) (used, need int, asked bool, err error) { return len(b), 0, false, nil }

func (n *node) Load(ctx context.Context, r io.Reader, _ int64, _ func()) (repl.Loaded, error) {
	if _, err := io.Copy(io.Discard, r); err != nil {
		return repl.Loaded{}, err
	}
	n.mu.Lock()
	n.kept++
	n.mu.Unlock()
	close(n.asks)
	<-ctx.Done()
	return repl.Loaded{Keys: 1}, nil
}

func (n *node) Adopt(offset int64, _ string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.kept--
	n.adopted++
	n.end = offset
}

func (n *node) Discard() { n.mu.Lock(); n.kept--; n.mu.Unlock() }

const (
	payload   = "data of the master"
	newOffset = 1000
)

var replID = strings.Repeat("a", repl.IDLen)

// master plays a master up to a certain moment, and then calls frozen. From then on it sends
// nothing, but its system still accepts what it is sent.
func master(conn net.Conn, moment string, frozen func()) {
	in := bufio.NewReader(conn)
	defer io.Copy(io.Discard, in)
	request := func() string { // returns the last word of the request, which is all that matters here
		line, _ := in.ReadString('\n')
		n, last := 0, ""
		fmt.Sscanf(line, "*%d", &n)
		for range 2 * n {
			last, _ = in.ReadString('\n')
		}
		return strings.TrimSpace(last)
	}
	say := func(text string) { io.WriteString(conn, text) }
	steps := []struct{ moment, reply string }{
		{"connected", "+PONG\r\n"}, {"amid the handshake", "+OK\r\n"}, {"", "+OK\r\n"}, {"", "-ERR Unrecognized REPLCONF option: version\r\n"},
	}
	for _, step := range steps {
		request()
		if step.moment == moment {
			frozen()
			return
		}
		say(step.reply)
	}
	request()
	if moment == "before the answer to PSYNC" {
		frozen()
		return
	}
	say(fmt.Sprintf("+FULLRESYNC %s %d\r\n", replID, newOffset))
	if moment == "before the snapshot" {
		frozen()
		return
	}
	say(fmt.Sprintf("$%d\r\n%s", len(payload), payload[:5]))
	if moment == "amid the snapshot" {
		frozen()
		return
	}
	say(payload[5:])
}

func TestLeavingAFrozenMasterNeverWaits(t *testing.T) {
	events := map[string]repl.Event{"REPLICAOF NO ONE": repl.NoOne{}, "REPLICAOF another": repl.ReplicaOf{Host: "another", Port: 2}, "the end": nil}
	for _, moment := range []string{
		"connecting", "connected", "amid the handshake", "before the answer to PSYNC", "before the snapshot", "amid the snapshot", "when all is loaded",
	} {
		for name, event := range events {
			t.Run(moment+"/"+name, func(t *testing.T) { leave(t, moment, event) })
		}
	}
}

// leave makes a replica leave its master at a certain moment.
func leave(t *testing.T, moment string, event repl.Event) {
	n := &node{asks: make(chan struct{})}
	frozen := make(chan struct{})
	reached := sync.OnceFunc(func() { close(frozen) })
	var dials atomic.Int32
	dial := func(ctx context.Context, host string, _ int, _ time.Duration) (net.Conn, error) {
		if dials.Add(1) > 1 {
			return nil, errors.New("the other master is away")
		}
		if moment == "connecting" {
			reached()
			<-ctx.Done()
			return nil, ctx.Err()
		}
		here, there := net.Pipe()
		t.Cleanup(func() { there.Close() })
		go master(there, moment, reached)
		return here, nil
	}
	machine := repl.New(repl.Config{Timeout: 1000}, func() string { return strings.Repeat("b", repl.IDLen) })
	d := driver.New(machine, n, dial)
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() { defer close(ended); d.Run(stop) }()
	d.Call(repl.ReplicaOf{Host: "master", Port: 1})
	loaded := moment == "when all is loaded"
	if loaded {
		<-n.asks
	} else {
		<-frozen
	}
	if event != nil {
		d.Call(event)
	}
	close(stop)
	<-ended
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.kept != 0 {
		t.Errorf("%d payloads are kept that nobody will use", n.kept)
	}
	// A complete payload is worth more than the old data, because its master may be gone.
	if want := loaded && event != nil; (n.adopted == 1) != want {
		t.Errorf("%d payloads came into use", n.adopted)
	}
	d.Ask(func(m *repl.Machine) {
		id, second, to := m.ReplIDs()
		if _, promoted := event.(repl.NoOne); promoted && loaded && (second != replID || to != newOffset+1) {
			t.Errorf("the new history %s goes on from %s up to %d", id, second, to)
		}
	})
}
