package verify

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/sentineltest"
)

// someKeys take a run with slowly some seconds, in which a test changes the deployment.
const (
	someKeys = 6000
	slowly   = "--rate=3000"
)

// awaitScan returns when a run is well into the keys of a server.
func awaitScan(t *testing.T, n deploy.Node) {
	t.Helper()
	wait.For(t, "that the scan is under way", func() bool { return field(n, "cmdstat_scan") >= 5 })
}

// spreadDifferences changes keys all over a server, and returns the lines that report them. A gap in a scan would miss some.
func spreadDifferences(t *testing.T, n deploy.Node) (lines []string) {
	t.Helper()
	for i := 0; i < someKeys; i += someKeys / 10 {
		send(t, n, "DEL key:"+strconv.Itoa(i))
		lines = append(lines, `db 0 "key:`+strconv.Itoa(i)+`": missing on `+address(n))
	}
	return lines
}

func TestLagIsNoDifference(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kr")
	master, replica := nodes[0], nodes[1]
	fill(t, 100, master)
	awaitReplica(t, master, replica)
	replica.Must("CLIENT", "PAUSE", "600000", "WRITE") // which holds back the master's stream
	send(t, master, "SET new v", "DEL key:0", write(1, 1))

	done := start(t, address(master))
	// With the pauses between them, these questions take longer than a key must differ.
	asked := field(master, "cmdstat_info")
	wait.For(t, "that the offset is asked for again and again", func() bool {
		asked++ // by this function
		return field(master, "cmdstat_info") > asked+60
	})
	if replica.Must("EXISTS", "new").Int != 0 {
		t.Fatal("the replica does not lag")
	}
	replica.Must("CLIENT", "UNPAUSE")
	done().wantDifferences().wantEqualAtLeast(100)
}

func TestEvictionIsNoDifference(t *testing.T) {
	t.Parallel()
	master := deploy.Group(t, "kk", "--maxmemory-policy", "volatile-random")[0]
	fill(t, manyKeys/2, master)
	master.Must("CONFIG", "SET", "maxmemory", strconv.Itoa(field(master, "used_memory")+4<<20))
	p, large := dial(t, master), strings.Repeat("x", 1000)
	ended := make(chan outcome)
	go func() { ended <- run(t, address(master), "--rate=40000") }()
	for i := 0; ; i++ {
		select {
		case o := <-ended:
			o.wantDifferences().wantEqualAtLeast(manyKeys / 3)
			if field(master, "evicted_keys") > 0 {
				return
			}
			go func() { ended <- run(t, address(master), "--rate=40000") }()
		default:
			must(t, p.do("SET cache:"+strconv.Itoa(i)+" "+large+" EX 1000"))
		}
	}
}

func TestMasterAndReplicaChangePlaces(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kk")
	master, replica := nodes[0], nodes[1]
	fill(t, someKeys, master)
	lines := sow(t, master, replica, plants[0], plants[1])

	done := start(t, address(master), slowly)
	awaitScan(t, master)
	master.Must("FAILOVER")
	wait.For(t, "the new master", func() bool { return strings.Contains(replica.Ask("INFO", "replication"), "role:master") })
	startLoad(t, replica, someKeys)
	done().wantDifferences(lines...).wantEqualAtLeast(someKeys * 9 / 10)
}

func TestRestartLeavesNoGap(t *testing.T) {
	t.Parallel()
	first, second := deploy.Spec{Ours: true}.Server(t, "--appendonly", "yes"), deploy.Spec{Ours: true}.Server(t)
	fill(t, someKeys, first, second)
	lines := spreadDifferences(t, second)

	done := start(t, address(first), "--against", address(second), slowly, "--retry-time=1")
	awaitScan(t, first)
	must(t, first.Restart())
	done().wantDifferences(lines...).wantEqualAtLeast(someKeys - len(lines))
}

func TestSentinelsReplaceTheMasterMeanwhile(t *testing.T) {
	t.Parallel()
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "kkk", Masters: []string{"kkk"}})
	master, other := r.Nodes[0][0], deploy.Spec{}.Server(t)
	fill(t, someKeys, master.Node, other)
	for _, replica := range r.Nodes[0][1:] {
		awaitReplica(t, master.Node, replica.Node)
	}
	lines := spreadDifferences(t, other)

	against := start(t, address(r.Sentinels[0].Node), "--against", address(other), slowly, "--retry-time=1")
	awaitScan(t, master.Node)
	must(t, master.Kill())
	against().wantDifferences(lines...).wantEqualAtLeast(someKeys - len(lines))

	r.AwaitSwitch(0, master)
	run(t, address(r.Sentinels[0].Node)).want(2, "cannot read "+address(master.Node), strconv.Itoa(someKeys)+" equal, 0 different")
}

func TestReshardingAndFailoverLeaveNoGap(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kkk", "kkk")
	from, to, other := c.Masters[0], c.Masters[1], deploy.Spec{Ours: true}.Server(t)
	fill(t, someKeys, from.Node, to.Node, c.Masters[2].Node, other)
	lines := spreadDifferences(t, other)
	writers := cluster.StartWriters(t, c, 1, 50, func(s int) bool { return s < slot.Count/3 })
	defer writers.End()

	replicas := start(t, address(from.Node), slowly)
	against := start(t, address(other), "--against", address(to.Node), "--match", "key:*", slowly, "--retry-time=1")
	awaitScan(t, from.Node)
	runProgram(t, "cluster", "reshard", address(from.Node), "--cluster-from", from.ID, "--cluster-to", to.ID, "--cluster-slots", "3000", "--cluster-yes")
	c.Promote(c.Replicas[2], c.Masters[2])
	replicas().wantDifferences().wantEqualAtLeast(someKeys)
	against().wantDifferences(lines...).wantEqualAtLeast(someKeys - len(lines))
}

// The scan of a new replica ends before its first sync has brought any key. The scan of the master leaves all values to it.
func TestFirstSyncLeavesNoGap(t *testing.T) {
	t.Parallel()
	master := deploy.Spec{Ours: true}.Server(t, "--repl-diskless-sync-delay", "0")
	replica := deploy.Spec{Ours: true}.Server(t)
	fill(t, someKeys, master)
	master.Must("ACL", "SETUSER", "default", "-psync", "-sync")
	replica.Must("REPLICAOF", "127.0.0.1", strconv.Itoa(master.Port))

	done := start(t, address(replica), "--against", address(master))
	wait.For(t, "that keys are found missing", func() bool { return field(master, "cmdstat_scan") > 0 })
	master.Must("ACL", "SETUSER", "default", "+psync", "+sync")
	done().wantDifferences().wantEqualAtLeast(someKeys)
}
