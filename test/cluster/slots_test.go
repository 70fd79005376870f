package cluster

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"
)

// slotChanges are requests that change slots, some of them wrongly. Words are separated by blanks; a
// line that begins with > calls the command from a script.
const slotChanges = `
CLUSTER ADDSLOTSRANGE 0 99 200 299
CLUSTER ADDSLOTS 100 101
CLUSTER ADDSLOTS 99 abc
CLUSTER ADDSLOTS 102 102
CLUSTER ADDSLOTS 99 99
CLUSTER DELSLOTS 5 5
CLUSTER DELSLOTS 103
CLUSTER DELSLOTS 5 16384
CLUSTER ADDSLOTSRANGE 300 400 350 360
CLUSTER ADDSLOTSRANGE 300 400 10 5
CLUSTER ADDSLOTSRANGE 300
CLUSTER DELSLOTSRANGE 0 10
CLUSTER DELSLOTSRANGE 0 10
CLUSTER ADDSLOTSRANGE 0 10
MULTI
CLUSTER DELSLOTS 5
CLUSTER ADDSLOTS 5
CLUSTER DELSLOTS 5
EXEC
> CLUSTER ADDSLOTS 5
> CLUSTER DELSLOTS 5
> CLUSTER DELSLOTS 5
> CLUSTER SETSLOT 6 STABLE
> CLUSTER COUNTKEYSINSLOT 6
> CLUSTER SAVECONFIG
> CLUSTER FLUSHSLOTS
> CLUSTER BUMPEPOCH
CLUSTER ADDSLOTSRANGE 0 16383
CLUSTER RESET SOFT X
CLUSTER RESET X
CLUSTER FAILOVER FORCE X
`

// Requests that change slots have the replies of a real node, also in transactions and scripts, and leave
// the same slots.
//
//kvorum:also peers-long
func TestSlotsAreChangedAsByARealNode(t *testing.T) {
	t.Parallel()
	requests, theirs := slotChanges, StartNode(t, false)
	if theirs.IsValkey9() { // it has more options, and another error for a wrong one
		requests = strings.Replace(requests, "CLUSTER FAILOVER FORCE X\n", "", 1)
	}
	compareNodes(t, StartNode(t, true), theirs, requests)
}

// slotUses are requests that use slots, or look at them, in the transaction or the script that changes them.
// The key a has slot 15495.
const slotUses = `
SET a 1
MULTI
GET a
CLUSTER COUNTKEYSINSLOT 15495
CLUSTER GETKEYSINSLOT 15495 10
CLUSTER SETSLOT 15495 STABLE
EXEC
MULTI
CLUSTER DELSLOTS 15495
> SET a 2
CLUSTER ADDSLOTS 15495
> SET a 3
EXEC
GET a
MULTI
CLUSTER DELSLOTS 15495
SET a 4
CLUSTER ADDSLOTS 15495
EXEC
GET a
`

// Commands behind a change of slots use the new slots, in a transaction and in a script too, as on a real
// node.
func TestChangedSlotsHoldAtOnce(t *testing.T) {
	t.Parallel()
	ours, theirs := StartNode(t, true), StartNode(t, false)
	for _, n := range []*Node{ours, theirs} {
		n.Must("CONFIG", "SET", "cluster-require-full-coverage", "no")
		n.Must("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
		c := &Cluster{T: t, Masters: []*Node{n}}
		c.AwaitHealthy()
	}
	compareNodes(t, ours, theirs, slotUses)
}

// channelUses are transactions with sharded channels. Of the names, a has slot 15495, b 3300, c 7365, and {b}c the
// slot of b.
const channelUses = `
MULTI
SPUBLISH b x
GET c
EXEC
MULTI
GET {b}c
SPUBLISH b x
EXEC
MULTI
SPUBLISH b x
SPUBLISH c x
EXEC
MULTI
GET b
GET c
EXEC
MULTI
SSUBSCRIBE b c
EXEC
MULTI
SPUBLISH a x
GET b
EXEC
MULTI
SUNSUBSCRIBE b
GET c
EXEC
CLUSTER DELSLOTS 3300
MULTI
SPUBLISH b x
EXEC
CLUSTER ADDSLOTS 3300
MULTI
SPUBLISH b x
CLUSTER DELSLOTS 3300
EXEC
MULTI
SSUBSCRIBE c
GET b
EXEC
`

// The channels of a transaction need the slot of its keys, as on a real node.
func TestTransactionsWithChannelsUseOneSlot(t *testing.T) {
	t.Parallel()
	ours, theirs := StartNode(t, true), StartNode(t, false)
	for _, n := range []*Node{ours, theirs} {
		n.Must("CONFIG", "SET", "cluster-require-full-coverage", "no")
		n.Must("CLUSTER", "ADDSLOTSRANGE", "0", "8000")
		c := &Cluster{T: t, Masters: []*Node{n}}
		c.AwaitHealthy()
	}
	compareNodes(t, ours, theirs, channelUses)
}

// compareNodes sends both nodes the same requests, one a line, and compares the replies, and the slots that
// the nodes serve afterwards.
func compareNodes(t *testing.T, ours, theirs *Node, requests string) {
	t.Helper()
	a, err := ours.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	b, err := theirs.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	for line := range strings.Lines(strings.TrimSpace(requests)) {
		words := strings.Fields(line)
		if words[0] == ">" {
			words = append([]string{"EVAL", "return redis.pcall(unpack(ARGV))", "0"}, words[1:]...)
		}
		have, err := a.Do(words...)
		if err != nil {
			t.Fatalf("%s: %q: %v", ours.Server, words, err)
		}
		want, err := b.Do(words...)
		if err != nil {
			t.Fatalf("%s: %q: %v", theirs.Server, words, err)
		}
		if have, want := string(have.AppendWire(nil)), string(want.AppendWire(nil)); have != want {
			t.Errorf("%q: have %q, want %q", words, have, want)
		}
		slots := func(n *Node) string { return strings.Join(strings.Fields(n.Lines()[0])[8:], " ") }
		if have, want := slots(ours), slots(theirs); have != want {
			t.Errorf("slots after %q: have %s, want %s", words, have, want)
		}
	}
}

// A master that has lost its last slot becomes a replica. Its own replicas then follow the new master, too,
// even if they are told not to move to other masters. Until the data of this master have come, nobody takes them
// for replicas with data.
//
//kvorum:also peers-long
func TestNoReplicaFollowsAReplica(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "kkk")
	from, to, replica := c.Masters[0], c.Masters[1], c.Replicas[0]
	replica.Must("CONFIG", "SET", "cluster-allow-replica-migration", "no")
	from.Must("SET", c.keyOf(0), "1")
	to.Must("SET", c.keyOf(1), "1")
	// No snapshot ends during the test, and the master does not wait for its replicas when it ends.
	to.Must("CONFIG", "SET", "rdb-key-save-delay", "100000000", "shutdown-timeout", "0")
	from.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", strconv.Itoa(slot.Count/len(c.Masters)-1), "NODE", to.ID)
	for _, n := range []*Node{from, replica} {
		c.Until("that all follow the new master", func() bool {
			return strings.Contains(n.Ask("INFO", "replication"), "master_port:"+strconv.Itoa(to.Port))
		})
	}
	c.Until("that the new replicas have no data", func() bool {
		served := to.Must("CLUSTER", "SLOTS")
		slots := served.Text()
		return strings.Count(to.Ask("CLUSTER", "NODES"), "slave "+to.ID) == 3 && strings.Contains(slots, c.Replicas[1].ID) &&
			!strings.Contains(slots, from.ID) && !strings.Contains(slots, replica.ID)
	})
}
