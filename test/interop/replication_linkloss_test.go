package interop

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// The link of a replica breaks while it loads its snapshot. The replica continues to load and
// then gets the stream from there on, although the backlog is much smaller. Its announced
// address, which is not the one that it connects from, is logged once.
func TestLinkLostWhileLoading(t *testing.T) {
	t.Parallel()
	const (
		keys        = "10000"
		loadDelayUs = "200"
		values      = 16
	)
	for _, c := range []struct {
		name    string
		replica starter
		loading string // the field of INFO that tells of it
	}{{"ours", peer.StartKvorum, "async_loading"}, {"theirs", peer.StartOracle, "loading"}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			m := startNode(t, peer.StartKvorum, "--repl-backlog-size", "1mb")
			m.do(t, "DEBUG", "POPULATE", keys)
			r := startNode(t, c.replica, "--key-load-delay", loadDelayUs, "--loading-process-events-interval-bytes", "1024",
				"--replica-announce-ip", "127.0.0.9")
			w := relayTo(t, m)
			r.do(t, "REPLICAOF", "127.0.0.1", strconv.Itoa(w.Port()))
			r.await(t, c.loading, "1")
			wait.For(t, "that the master has sent all", func() bool {
				return strings.Contains(m.Log(), "Streamed RDB transfer with replica 127.0.0.9:"+strconv.Itoa(r.port)+" succeeded")
			})
			w.Refuse(true)
			m.do(t, "CLIENT", "KILL", "TYPE", "replica")
			m.await(t, "connected_slaves", "0")
			value := strings.Repeat("v", 1<<20)
			for i := range values {
				m.do(t, "SET", "large"+strconv.Itoa(i), value)
			}
			r.await(t, c.loading, "0")
			w.Refuse(false)
			r.await(t, "master_link_status", "up")
			inStep(t, m, r)
			if full, partial := m.info(t, "sync_full"), m.info(t, "sync_partial_ok"); full != "1" || partial != "1" {
				t.Errorf("%s full and %s partial synchronizations\n%s", full, partial, m.Log())
			}
			if n := strings.Count(m.Log(), "A replica announces the address 127.0.0.9 and connects from 127.0.0.1."); n != 1 {
				t.Errorf("%d lines about the address\n%s", n, m.Log())
			}
		})
	}
}
