package admin

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// replying returns a connected node that gives one reply to each request that ends with the word "target" or "NODES".
func replying(t *testing.T, reply string) *node {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			if lines.Text() == "target" || lines.Text() == "NODES" {
				_, _ = io.WriteString(conn, reply+"\r\n") // the caller misses the reply if this fails
			}
		}
	}()
	n := &node{}
	n.ID, n.Host, n.Port = "target", "127.0.0.1", l.Addr().(*net.TCPAddr).Port
	if err := n.connect(&Options{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.close)
	return n
}

// The replies are those of Redis and Valkey when the target's claim of the last slot overtakes CLUSTER SETSLOT.
func TestSourceThatLostItsLastSlotDoesNotFailTheMigration(t *testing.T) {
	for _, reply := range []string{
		"-ERR Please use SETSLOT only with masters.",
		"-NOREPLICAS Not enough good replicas to write.",
		"-UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)",
		"-ERR Unknown node target",
	} {
		p := pair{s: &session{}, from: replying(t, reply), to: replying(t, "+OK")}
		if err := p.assign([]int{1}); (err != nil) != strings.Contains(reply, "Unknown") {
			t.Errorf("%s from the source: %v", reply, err)
		}
		p.from, p.to = p.to, p.from
		if p.assign([]int{1}) == nil {
			t.Errorf("%s from the target is no error", reply)
		}
	}
}

func TestRoundTripsDoNotShrinkMoves(t *testing.T) {
	for _, row := range []struct {
		overhead, perKey  time.Duration
		smallest, largest int64
	}{
		{1500 * time.Millisecond, time.Microsecond, atomicKeysFirst, atomicKeysMax},
		{time.Millisecond, time.Millisecond, 500, 2000},
	} {
		size := batchSize{keys: atomicKeysFirst, keysMax: atomicKeysMax, aim: atomicAim, aimMax: atomicAimMax}
		for range 30 {
			size.adapt(row.overhead + time.Duration(size.keys)*row.perKey)
		}
		if size.keys < row.smallest || size.keys > row.largest {
			t.Errorf("%+v: %d keys in a move", row, size.keys)
		}
	}
}

func TestRoundTripsDoNotShrinkMIGRATE(t *testing.T) {
	p := &pair{s: &session{}, keys: keysFirst}
	for range 30 {
		p.adapt(p.keys, 200*time.Millisecond+time.Duration(p.keys)*10*time.Microsecond)
	}
	if p.keys != keysMax {
		t.Errorf("%d keys in a MIGRATE", p.keys)
	}
}

// A drained master becomes a replica, and gives this reply during its full resync.
func TestLoadingIsNoRestart(t *testing.T) {
	s := &session{nodes: []*node{replying(t, "-LOADING Redis is loading the dataset in memory")}}
	if err := s.awaitUndisturbed(); !isLoading(err) {
		t.Error(err)
	}
}
