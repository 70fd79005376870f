package verify

import (
	"os"
	"strconv"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
)

func ours(t *testing.T) deploy.Node { return deploy.Spec{Ours: true}.Server(t) }

func TestUnrelatedMastersAreAUnion(t *testing.T) {
	t.Parallel()
	even, odd, all := deploy.Group(t, "rr"), ours(t), ours(t)
	for i := range 100 {
		send(t, []deploy.Node{even[0], odd}[i%2], write(i, 0))
	}
	fill(t, 100, all)
	against := []string{address(all), "--retry-time=1", "--against", address(even[0]), "--against", address(odd), "--against", address(even[1])}
	run(t, against...).want(0, "100 equal, 0 different")
	run(t, address(even[0]), address(odd), "--against", address(all)).want(0, "100 equal, 0 different")

	send(t, odd, write(0, 0), write(3, 1), "SELECT 2", "SET extra v")
	send(t, all, "SET invented v")
	run(t, against...).wantDifferences(`db 0 "key:0": exists on `+address(even[0])+" and "+address(odd), `db 0 "key:3": the values differ`,
		`db 2 "extra": missing on `+address(all), `db 0 "invented": missing on `+address(even[0])+"+"+address(odd))
}

func TestWhatIsNotComparedGivesStatus2(t *testing.T) {
	t.Parallel()
	c, lone, other := cluster.Start(t, "kk", "k"), ours(t), ours(t)
	node := address(c.Masters[0].Node)
	run(t, node).want(2, "masters without a replica: "+address(c.Masters[1].Node))
	run(t, node, address(lone)).want(2, address(lone)+" is not a node of the cluster")
	run(t, address(other), "--against", address(lone), "--against", node).want(2, address(lone)+" is not a node of the cluster")

	fill(t, 10, lone, other)
	against := []string{address(lone), "--against", address(other)}
	run(t, append(against, "--match", "keys:*")...).want(2, `no key matches "keys:*"`)
	other.Must("ACL", "SETUSER", "default", "-function")
	run(t, against...).want(2, "Not compared: function libraries")
	run(t, append(against, "--match", "*")...).want(0, "10 equal")
}

// openSlot leaves a slot open after half of its keys have moved. They begin with moved and stayed.
func openSlot(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	from, to := c.Masters[0], c.Masters[1]
	send(t, from.Node, "MSET moved{06S}1 v moved{06S}2 v stayed{06S}1 v stayed{06S}2 v")
	to.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", from.ID)
	from.Must("CLUSTER", "SETSLOT", "0", "MIGRATING", to.ID)
	from.Must("MIGRATE", "127.0.0.1", strconv.Itoa(to.Port), "", "0", "60000", "KEYS", "moved{06S}1", "moved{06S}2")
}

func TestOpenSlotIsComparedAtBothNodes(t *testing.T) {
	t.Parallel()
	for _, kinds := range []string{"kk", "rr"} {
		t.Run(kinds, func(t *testing.T) {
			t.Parallel()
			c, other := cluster.Start(t, kinds, ""), ours(t)
			openSlot(t, c)
			node := address(c.Masters[0].Node)
			send(t, other, "MSET moved{06S}1 v moved{06S}2 v stayed{06S}1 v stayed{06S}2 v")
			run(t, node, "--against", address(other)).want(0, "4 equal, 0 different, 0 not compared")

			send(t, other, "DEL moved{06S}1", "SET moved{06S}2 w", "SET extra{06S} v")
			run(t, address(other), "--against", node, "--retry-time=1").wantDifferences(`db 0 "moved{06S}1": missing on `+address(other),
				`db 0 "moved{06S}2": the values differ`, `db 0 "extra{06S}": missing on `+node)
		})
	}
}

func TestOpenSlotIsComparedWithReplicasThatServeIt(t *testing.T) {
	t.Parallel()
	t.Run("kvorum", func(t *testing.T) {
		t.Parallel()
		c := cluster.Start(t, "kk", "kk")
		openSlot(t, c)
		run(t, address(c.Masters[0].Node)).want(0).wantEqualAtLeast(4)
	})
	t.Run("Redis", func(t *testing.T) {
		t.Parallel()
		c := cluster.Start(t, "rr", "rr")
		openSlot(t, c)
		if o := run(t, address(c.Masters[0].Node)); o.status == 0 { // a newer server may serve it
			o.wantEqualAtLeast(4)
		} else {
			o.want(2, "Not compared: 1 slots")
		}
	})
}

func TestKeyThatArrivesDuringTheRunIsCompared(t *testing.T) {
	t.Parallel()
	late, old := ours(t), ours(t)
	fill(t, someKeys, late, old)
	send(t, old, "SELECT 1", "SET price 9.90")
	done := start(t, address(late), "--against", address(old), slowly, "--retry-time=1")
	wait.For(t, "the first scan", func() bool { return field(late, "cmdstat_scan")+field(old, "cmdstat_scan") > 10 })
	send(t, late, "SELECT 1", "SET price 9")
	done().wantDifferences(`db 1 "price"`)
}

func TestSwappedDatabaseIsCompared(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kk")
	master, replica := nodes[0], nodes[1]
	fill(t, someKeys/2, master)
	sow(t, master, replica, plant{"SELECT 1|SET order v", "SELECT 1|DEL order", ""})
	done := start(t, address(master), slowly)
	awaitScan(t, master)
	master.Must("SWAPDB", "1", "2")
	done().wantDifferences(`db 2 "order": missing on ` + address(replica))
}

func TestKeyInUseThatOneSideAlwaysLacksDiffers(t *testing.T) {
	t.Parallel()
	first, second := ours(t), ours(t)
	send(t, first, "SET login v EX 30", "INCR counter")
	repeat(t, first, func() []string { return []string{"EXPIRE login 30", "INCR counter"} })
	run(t, address(second), "--against", address(first), "--retry-time=1").wantDifferences(`db 0 "login": missing on`, `db 0 "counter": missing on`)
}

func TestInterruptPrintsTheResultSoFar(t *testing.T) {
	t.Parallel()
	first, second := ours(t), ours(t)
	fill(t, 100, first, second)
	send(t, first, "SET doubtful v")
	process, done := startProcess(t, address(first), "--against", address(second), "--retry-time=3600")
	wait.For(t, "that the key is read again", func() bool { return field(first, "cmdstat_getrange") > 35 })
	must(t, process.Signal(os.Interrupt))
	done().want(2, "INCOMPLETE after 100 equal, 0 different, 1 not compared", "interrupt", `such as db 0 "doubtful"`)
}
