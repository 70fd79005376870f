package quorum

import (
	"fmt"
	"testing"

	"kvorum/internal/wait"
)

// An observer commits nothing, even if it acknowledges in the name of a member. It can ask what is committed.
func TestObserverCommitsNothing(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	master := g.awaitWhole()
	replica := g.without(master)[0]
	master.want("SET k 1", "OK")
	member := replica.info()["sync_id"]
	replica.must(replica.Kill())
	info := master.info()
	id, end := info["master_replid"], info.Number("master_repl_offset")

	master.send("SET k 2")
	master.awaitCalls("set", "2")
	observer := master.send("REPLCONF capa psync2 capa observer").want("OK")
	observer.send(fmt.Sprint("PSYNC ", id, " ", end+1)).want("CONTINUE", "") // and a command that no member has
	observer.send("REPLCONF ACK 1000000000", fmt.Sprint("REPLCONF HAVE 1000000000 ", member, " ", info["sync_epoch"]))
	observer.send("PING") // a follower that causes a reply is disconnected, after its earlier requests
	wait.For(t, "the observer is disconnected", func() bool { return master.info()["connected_observers"] == "0" }, master.explain)

	master.want(fmt.Sprint("REPLCONF SAFE ", end+1, " HISTORY ", id), "0")
	master.want(fmt.Sprint("REPLCONF SAFE ", info["sync_safe_offset"], " HISTORY ", id), "1")
}
