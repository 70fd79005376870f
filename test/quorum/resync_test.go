package quorum

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"kvorum/internal/wait"
)

// Failures during a full resync.

// withoutHeadroom returns a group with 100 keys whose replicas have no memory for two data sets.
func withoutHeadroom(t *testing.T) group {
	g := startGroup(t, 3, "--repl-diskless-load", "flush-before-load", "--repl-backlog-size", "16kb", "--rdbcompression", "no", "--save", "")
	for i := range 100 {
		g[0].want(fmt.Sprintf("SETRANGE k%d 100000 x", i), "100001")
	}
	for _, m := range g[1:] {
		m.await("DBSIZE", "100")
	}
	return g
}

// forceFullResyncs lets all replicas miss a write that is larger than the backlog. Its key is the 101st.
func (g group) forceFullResyncs() {
	for _, m := range g[1:] {
		m.must(m.Pause())
	}
	g[0].disconnectReplicas(2)
	end := g[0].info().Number("master_repl_offset")
	g[0].send("SET burst " + strings.Repeat("y", 3<<20))
	wait.For(g[0].t, "the write is in the stream", func() bool { return g[0].info().Number("master_repl_offset") > end+3<<20 }, g[0].explain)
	for _, m := range g[1:] {
		m.must(m.Resume())
	}
}

// The master dies during the transfer.
func TestReplicasKeepTheirDataUntilThePayloadHasCome(t *testing.T) {
	t.Parallel()
	g := withoutHeadroom(t)
	g[0].want("CONFIG SET rdb-key-save-delay 300000", "OK")
	g.forceFullResyncs()
	for _, m := range g[1:] {
		wait.For(t, "keys have come", func() bool { return m.info().Number("master_sync_read_bytes") > 300_000 }, g.explain)
	}
	g[0].must(g[0].Kill())
	g[1].lead()
	g[1].await("DBSIZE", "100")
}

// The master dies while its replicas load the staged payload. Nobody is left to tell them that they have caught up.
func TestReplicasThatHaveLoadedThePayloadElectAMaster(t *testing.T) {
	t.Parallel()
	g := withoutHeadroom(t)
	for _, m := range g[1:] {
		m.want("CONFIG SET key-load-delay 30000", "OK")
	}
	g.forceFullResyncs()
	for _, m := range g[1:] {
		m.awaitLog("Flushing old data")
	}
	g[0].awaitInfo("sync_warning", "has not caught up")
	g[0].must(g[0].Kill())
	g[1].lead()
	g[1].await("DBSIZE", "101")
}

// The disks of the replicas take the group file, but not the payload.
func TestFullResyncWithoutRoomOnDisk(t *testing.T) {
	t.Parallel()
	g := withoutHeadroom(t)
	for _, m := range g[1:] {
		m.must(unix.Prlimit(m.Pid(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: 1 << 20, Max: unix.RLIM_INFINITY}, nil))
	}
	g.forceFullResyncs()
	for _, m := range g[1:] {
		m.awaitLog("the payload cannot be staged on disk")
		m.await("DBSIZE", "101")
	}
	g.awaitWhole().want("SET x acknowledged", "OK")
}

// A reused server with old keys is added. The master dies during its full resync, and the failover chooses it for its large offset.
func TestNewcomerWithOldKeysIsPromoted(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g[0].want("SET x acknowledged", "OK")
	newcomer := startMember(t, nil, "127.0.0.1", true)
	newcomer.want("SET old key", "OK")
	newcomer.want("SAVE", "OK")
	group{newcomer}.stop()
	g[0].want("CONFIG SET repl-diskless-sync-delay 600", "OK")
	newcomer.must(newcomer.StartAgainWith(slices.Concat(longTimeout, g[0].asMaster())...))
	newcomer.awaitLog("the master of epoch 1 of its group")
	g[0].must(g[0].Kill())
	newcomer.lead()
	newcomer.await("GET x", "acknowledged")
	newcomer.want("EXISTS old", "0")
}
