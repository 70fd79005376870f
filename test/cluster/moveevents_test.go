package cluster

import (
	"strconv"
	"testing"

	texts "kvorum/test/talk"
)

var withEvents = []string{"--notify-keyspace-events", "Eg$", "--enable-debug-command", "yes", "--cluster-allow-replica-migration", "no"}

func clientOf(t *testing.T, n *Node) texts.Client {
	t.Helper()
	conn, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return texts.Client{Conn: conn, T: t}
}

// watchEvent returns a function that checks which keys a node has published an event for since its last call.
func watchEvent(t *testing.T, n *Node, event string) func(keys ...string) {
	c, channel := clientOf(t, n), "__keyevent@0__:"+event
	c.Ask("SUBSCRIBE " + channel)
	return func(keys ...string) {
		t.Helper()
		n.Must("PUBLISH", channel, "end")
		for _, key := range keys {
			c.WantNext("[message " + channel + " " + key + "]")
		}
		c.WantNext("[message " + channel + " end]")
	}
}

// Keys that have moved still exist, and are not new. Their tracking clients are told, because the source no longer sees the changes.
func TestMovedKeysAreNotPublishedAsDeleted(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "k", withEvents...)
	from, to, replica := c.Masters[0], c.Masters[1], c.Replicas[0]
	put(t, from, []int{0}, "06S", "", 3) // slot 0
	put(t, from, []int{0}, "b", "", 3)
	awaitSizes(c, "db0:6", replica)
	tracker := clientOf(t, from)
	tracker.Ask("HELLO 3")
	tracker.Want("CLIENT TRACKING ON", "OK")
	tracker.Want("GET {06S}0", "0")
	atMaster, atReplica := watchEvent(t, from, "del"), watchEvent(t, replica, "del")
	set, restored := watchEvent(t, to, "set"), watchEvent(t, to, "restore")

	moveSlots(t, from, to)
	awaitMove(t, c, from, "success")
	tracker.WantNext("[invalidate [{06S}0]]")
	from.Must("DEL", "{b}0")
	from.Must("CLUSTER", "SETSLOT", "3300", "MIGRATING", to.ID)
	to.Must("CLUSTER", "SETSLOT", "3300", "IMPORTING", from.ID)
	from.Must("MIGRATE", to.Host, strconv.Itoa(to.Port), "{b}1", "0", "60000")
	from.Must("CLUSTER", "FLUSHSLOT", "3300")
	awaitSizes(c, "", from, replica)
	atMaster("{b}0", "{b}2")
	set()
	restored()
	atReplica("{b}0", "{b}1", "{b}2")
}

// A node that has missed the end of a move deletes the keys that the new owner has. These exist, too.
func TestKeysOfAClaimedSlotAreNotPublishedAsDeleted(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "", withEvents...)
	from, to := c.Masters[0], c.Masters[1]
	from.Must("SET", "{b}0", "v")
	deleted := watchEvent(t, from, "del")
	converse(t, to, `
		CLUSTER SETSLOT 3300 IMPORTING `+from.ID+` => +OK
		ASKING => +OK
		SET {b}0 v => +OK
		CLUSTER SETSLOT 3300 NODE `+to.ID+` => +OK`)
	awaitSizes(c, "", from)
	deleted()
}
