package interop

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/relay"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// A replica is cut off while the master writes much more than its backlog in memory holds. The
// replica then continues from the stream on disk, without a full synchronization.
func TestLongAbsence(t *testing.T) {
	t.Parallel()
	const (
		valueBytes = 1 << 20
		values     = 200
	)
	m := startNode(t, peer.StartKvorum, "--repl-backlog-size", "1mb", "--repl-backlog-disk-size", "1gb")
	a, b := startNode(t, peer.StartKvorum), startNode(t, peer.StartOracle)
	relays := []*relay.Relay{relayTo(t, m), relayTo(t, m)}
	a.follow(t, relays[0].Port())
	b.follow(t, relays[1].Port())
	m.do(t, "SET", "k", "v")
	inStep(t, m, a, b)
	for _, w := range relays {
		w.Refuse(true)
		w.Cut()
	}
	m.await(t, "connected_slaves", "0")
	value := strings.Repeat("v", valueBytes)
	for i := range values {
		m.do(t, "SET", "k"+strconv.Itoa(i%10), value+strconv.Itoa(i))
	}
	if mem, err := strconv.Atoi(m.info(t, "mem_replication_backlog")); err != nil || mem > 64<<20 {
		t.Errorf("the stream takes %d bytes of memory: %v", mem, err)
	}
	for _, w := range relays {
		w.Refuse(false)
	}
	a.await(t, "master_link_status", "up")
	b.await(t, "master_link_status", "up")
	inStep(t, m, a, b)
	if full, partial := m.info(t, "sync_full"), m.info(t, "sync_partial_ok"); full != "2" || partial != "2" {
		t.Errorf("%s full and %s partial synchronizations\n%s", full, partial, m.Log())
	}
	// Without it only the backlog in memory is left.
	m.do(t, "CONFIG", "SET", "repl-backlog-disk-size", "0")
	for i := range 3 {
		m.do(t, "SET", "k", value+strconv.Itoa(i))
	}
	inStep(t, m, a, b)
	wait.For(t, "that the backlog is what memory keeps", func() bool { // the replicas have said that they are online
		n, err := strconv.Atoi(m.info(t, "repl_backlog_histlen"))
		return err == nil && n <= 1<<20
	})
}
