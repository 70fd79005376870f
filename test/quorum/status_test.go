package quorum

import (
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// What INFO says while writes are still acknowledged, and the next failure would stop them.

// Replicas are replaced one by one at new addresses. The old ones stay members, and an election would need their answers.
func TestWarningWhenNoElectionCouldSucceed(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g[0].awaitInfo("sync_failover_possible", "1")
	for range 2 {
		g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, g[0].asMaster())...))
	}
	g.awaitWhole()
	g[1].must(g[1].Kill())
	g[2].must(g[2].Kill())
	left := group{g[0], g[3], g[4]}
	for _, m := range left {
		m.awaitInfo("sync_failover_possible", "0")
		m.awaitInfo("sync_warning", "SYNCGROUP FORGET")
	}
	g[0].want("SET x 1", "OK")
	for _, gone := range g[1:3] {
		g[0].await("SYNCGROUP FORGET "+gone.address(), "OK")
	}
	left.awaitWhole().awaitInfo("sync_failover_possible", "1")
	g[3].lead()
}

// The replicas reach their master, and not each other.
func TestWarningWhenReplicasDoNotReachEachOther(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	for _, m := range g[1:] {
		m.want("CONFIG SET replica-announce-port 1", "OK") // nobody listens there
	}
	g[0].awaitInfo("sync_warning", "no election could succeed")
	g[0].awaitInfo("sync_warning", "does not reach 127.0.0.1:1 ")
	for _, m := range g[1:] {
		m.want("CONFIG SET replica-announce-port 0", "OK")
	}
	g[0].awaitInfo("sync_failover_possible", "1")
}

// A replica that acknowledges nothing says so, and so does a master that has no other one.
func TestReplicaThatAcknowledgesNothing(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2, "--appendonly", "yes", "--appendfsync", "always")
	g[1].leaveBehind()
	writer := g[0].send("SET x 1")
	for _, m := range g {
		m.awaitInfo("sync_promise_reason", "its replication is stalled")
	}
	g[1].want("CLIENT UNPAUSE", "OK")
	writer.want("OK")
	g.awaitWhole()

	limitFiles := func(bytes uint64) {
		g[1].must(unix.Prlimit(g[1].Pid(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}, nil))
	}
	limitFiles(1)
	writer.send("SET x 2")
	for _, m := range g {
		m.awaitInfo("sync_promise_reason", "its AOF cannot be written")
	}
	limitFiles(unix.RLIM_INFINITY)
	writer.want("OK")
	g.awaitWhole()
}

func TestFullDiskOfAReplicaIsKnownToPreventAFailover(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--appendonly", "yes")
	g[1].limitFiles(1)
	g[0].want("SET x 1", "OK")
	g[0].awaitInfo("sync_warning", "cannot write its group file")
	g[1].limitFiles(unix.RLIM_INFINITY)
	g[0].awaitInfo("sync_failover_possible", "1")
}

// The password of replication is changed, and masterauth is forgotten. Links and connections that exist go on.
func TestWarningWhenMasterauthIsOutdated(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--user", "replication", "on", ">old", "+@all", "--masteruser", "replication", "--masterauth", "old")
	for _, m := range g {
		m.want("ACL SETUSER replication resetpass >new", "OK")
	}
	g[0].awaitInfo("sync_failover_possible", "0")
	g[0].awaitInfo("sync_warning", "check masterauth")
}

// A replica that cannot save a promise fails an election. From then on the master knows, until the disk works again.
func TestWarningWhenAReplicaCannotWriteItsGroupFile(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	obstacle := g[2].stateFile() + ".new"
	g[2].must(os.Mkdir(obstacle, 0o755))
	g[1].lead()
	g[1].awaitInfo("sync_warning", "cannot write its group file")
	g[2].must(os.Remove(obstacle))
	g.awaitWhole().awaitInfo("sync_failover_possible", "1")
}

// With appendfsync everysec, too, a master whose AOF takes nothing acknowledges nothing.
func TestMasterThatRefusesWritesBecauseOfItsDisk(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2, "--appendonly", "yes")
	g[0].must(unix.Prlimit(g[0].Pid(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: 1, Max: unix.RLIM_INFINITY}, nil))
	g[0].send("SET x 1")
	g[0].awaitInfo("sync_promise_reason", "MISCONF")
}

func TestWarningWhileAHigherSettingIsNotInForce(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g[2].must(g[2].Kill())
	g[0].awaitInfo("sync_warning", "is unreachable")
	g[0].want("CONFIG SET min-sync-replicas 2", "OK")
	g[0].awaitInfo("sync_warning", "min-sync-replicas 2 is not in force")
}

func TestWarningOfAWritableMember(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	g[1].want("CONFIG SET replica-read-only no", "OK")
	g[0].awaitInfo("sync_warning", g[1].address()+" has replica-read-only no")
}

func TestWarningOfAMemberWithALowerSetting(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g[0].want("CONFIG SET min-sync-replicas 2", "OK")
	g[0].awaitInfo("sync_warning", "has min-sync-replicas 1, which would apply after a failover")
}

func TestMasterThatRefusesWritesBecauseOfMinReplicasToWrite(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	g[0].want("CONFIG SET min-replicas-to-write 2", "OK")
	g[0].awaitInfo("sync_promise_reason", "min-replicas-to-write")
}

func TestNoFailoverToReplicasThatCannotTakeTheData(t *testing.T) {
	t.Parallel()
	g := group{startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, []string{"--databases", "32"})...)}
	for range 2 {
		g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, g[0].asMaster())...))
	}
	g.awaitWhole().send("SELECT 20", "SET x 1")
	g[0].awaitInfo("sync_warning", "cannot take the data")
}

// limitFiles makes writes beyond a file size fail, as a full disk does.
func (m *member) limitFiles(bytes uint64) {
	m.must(unix.Prlimit(m.Pid(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}, nil))
}

func TestIdleWitnessNoticesItsFullDisk(t *testing.T) {
	t.Parallel()
	g, witness := startWitnessed(t)
	witness.limitFiles(1)
	witness.awaitInfo("sync_warning", "cannot write its group file")
	g[0].awaitInfo("sync_witness_online", "0")
	g[0].want("INCR x", "1")
	witness.limitFiles(unix.RLIM_INFINITY)
	g.awaitWitnessed(witness)
}

func TestReplicaOfALoneMasterWithAFullDiskIsSalvaged(t *testing.T) {
	t.Parallel()
	g, _ := startWitnessed(t)
	g[1].must(g[1].Pause())
	g[0].want("INCR x", "1")
	g[0].limitFiles(1)
	g[0].send("SET y 1")
	g[1].must(g[1].Resume())
	g[1].awaitCalls("set", "1")
	g[0].awaitInfo("sync_promise_reason", "cannot be promoted")

	g[0].must(g[0].Kill())
	g[1].await("SYNCGROUP SALVAGE ACCEPT-LOSS", "OK")
	g[1].await("GET x", "1")
}
