package cluster

import (
	"strings"
	"testing"
)

// With min-sync-replicas, the node of a plain port cannot commit anything while its replicas hang. A read that it has executed already,
// and a write that it refuses, wait until it can, and their clients keep their connections.
func TestPlainPortRetriesNoReplicas(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "k", "kk", "--min-sync-replicas", "1", "--min-sync-timeout", "60000", "--min-sync-lease", "0", "--cluster-node-timeout", "600000")
	master := c.Masters[0]
	await := func(section, text string) {
		t.Helper()
		c.Until("that INFO has "+text, func() bool { return strings.Contains(master.Ask("INFO", section), text) })
	}
	for _, field := range []string{"sync_members:3", "sync_members_changing:0", "sync_promise:holds"} {
		await("replication", field)
	}
	reader, writer := dialPlain(t, master), dialPlain(t, master)
	writer.want("SET key value => +OK")
	for _, r := range c.Replicas {
		if err := r.Pause(); err != nil {
			t.Fatal(err)
		}
	}

	if err := reader.Send(append(encoded("GET key"), encoded("STRLEN key")...)); err != nil {
		t.Fatal(err)
	}
	await("commandstats", "cmdstat_get:calls=1,")
	master.Must("CONFIG", "SET", "min-sync-timeout", "100")
	await("errorstats", "errorstat_NOREPLICAS")
	if err := writer.Send(encoded("INCR n")); err != nil {
		t.Fatal(err)
	}
	await("commandstats", "cmdstat_incr:calls=0,")

	master.Must("CONFIG", "SET", "min-sync-timeout", "60000")
	for _, r := range c.Replicas {
		if err := r.Resume(); err != nil {
			t.Fatal(err)
		}
	}
	if have := reader.next() + reader.next() + writer.next(); have != "$5 value :5 :1 " {
		t.Errorf("replies: %s", have)
	}
	reader.want("GET n => $1 1")
}
