package quorum

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/client"
	"kvorum/internal/wait"
)

// Messages for other nodes wait behind one that tells of an uncommitted write. If they are many, their publishers wait too, and none is lost.
func TestBurstOfMessagesReachesOtherNodes(t *testing.T) {
	t.Parallel()
	const messages = 70
	first, second := startNodes(t, 2), startNodes(t, 2)
	formCluster(first, second)
	from, to := first.awaitWhole(), second.awaitWhole()
	from.await("SET {b}k 1", "OK")
	_, err := to.node().Do("CONFIG", "SET", "client-output-buffer-limit", "pubsub 0 0 0")
	to.must(err)
	listener := to.send("SUBSCRIBE news").want("subscribe")

	from.must(first[1].Pause())
	writer := from.send("EVAL redis.call('INCR',KEYS[1])return(redis.call('PUBLISH','news','changed')) 1 {b}k")
	from.awaitCalls("publish", "1")
	var publishers []conn
	for range messages {
		publishers = append(publishers, from.send("PUBLISH news "+strings.Repeat("x", 1<<20)))
	}
	wait.For(t, "all messages are published", func() bool {
		executed, _ := strconv.Atoi(client.ParseInfo(from.ask("INFO stats"))["total_net_input_bytes"]) // 0 after an error
		return executed > messages<<20
	}, from.explain)
	if !slices.ContainsFunc(publishers, func(p conn) bool { return !p.Arrived() }) {
		t.Fatal("no publisher waits")
	}
	from.must(first[1].Resume())
	writer.want("0")
	listener.want("message news changed")
	for _, p := range publishers {
		p.want("0")
		listener.want("message news x")
	}
}
