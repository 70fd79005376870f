package move

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// In a pool without hash_tag, a script keeps its second key on the server of the first one.
func TestScriptWhoseKeysShareATagButNoServerStopsTheMigration(t *testing.T) {
	t.Parallel()
	const tag = "  hash_tag: \"{}\"\n"
	w := newWorld(t, "")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...), peer.StartKvorum(t, oldArgs...)}
	w.addPool(1)
	p, importFile := w.proxies[0], w.read(w.from[1])
	tagged := w.read(p.args[1])
	plain := strings.Replace(tagged, tag, "", 1)
	w.reload(p, plain, "has been read again")
	w.write("import.yml", strings.Replace(importFile, tag, "", 1))
	c, second := w.connect(p.sock), ""
	for i := 0; second == "" || c.Ask("PROXY WHERE "+second) == c.Ask("PROXY WHERE {u}n"); i++ {
		second = fmt.Sprint("{u}log", i)
	}
	push := "EVAL return(redis.call('RPUSH',KEYS[2],1)) 2 {u}n " + second
	c.Want(push, "1")
	w.awaitReport("shop", "split_tags")
	w.imports("--yes --strays take", 1, "hash to different old servers: EVAL")

	w.reload(p, plain, "has been read again")
	w.imports("--yes --strays take", 0, "The cluster has all keys")
	c.Want(push, "2")
	w.awaitReport("shop", "split_tags")
	w.imports("--back --yes", 1, "would not find their keys")

	w.reload(p, tagged, "has been read again")
	w.write("import.yml", importFile)
	w.imports("--back --yes", 0, "The old servers have all keys")
	c.Want(push, "3")
}

// The first address in moves_to has been given to a server outside of any cluster, and the second one to a node of another cluster.
func TestProxyFindsTheRecordAlthoughSeedsLeadElsewhere(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...)}
	w.addPool(1)
	w.imports("--yes", 0, "The cluster has all keys")
	p := w.proxies[0]
	w.connect(p.sock).Want("SET k new", "OK")
	foreign, alone := cluster.Start(t, "k", "").Masters[0], deploy.Spec{Ours: true}.Server(t)
	w.signal(p.program, syscall.SIGKILL)
	p.end(t)
	w.write("0.yml", strings.Replace(w.read(p.args[1]), "moves_to:", fmt.Sprintf("moves_to: %s:%d %s", alone.Host, alone.Port, addressOf(foreign)), 1))
	w.startAgain(p)
	w.connect(p.sock).Want("GET k", "new")

	// One of two addresses is a node that was removed from the cluster.
	w.signal(p.program, syscall.SIGKILL)
	p.end(t)
	movesTo := "moves_to: " + addressOf(cluster.StartNode(t, true)) + " " + addressOf(w.cluster.Masters[0])
	w.write("0.yml", poolText(p.sock, []string{w.old[0].Sock()}, []string{movesTo}))
	w.startAgain(p)
	w.connect(p.sock).Want("GET k", "new")
}

// Only one of three seeds answers, and belongs to another cluster, as when the proxy is the first to start after an outage.
func TestProxyDoesNotTrustAMinorityOfSeedsWithoutARecord(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...)}
	sock := filepath.Join(w.dir, "proxy")
	movesTo := fmt.Sprintf("moves_to: 127.0.0.1:%d 127.0.0.1:%d %s", peer.ReservePort(t), peer.ReservePort(t), addressOf(w.cluster.Masters[0]))
	p := w.startProxy(sock, w.write("0.yml", poolText(sock, []string{w.old[0].Sock()}, []string{movesTo})))
	w.awaitLog(p, "may belong to another cluster")
}

// The key is written after the search for strays: before the snapshot, or after it.
func TestWriteOnAServerThatTheKeyDoesNotHashToAbortsTheMigration(t *testing.T) {
	t.Parallel()
	for name, request := range map[string][]string{"snapshot": {"capa", "eof"}, "stream": {"ACK", "0"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, "")
			w.old = []*peer.Server{peer.StartOracle(t, oldArgs...), peer.StartKvorum(t, oldArgs...)}
			w.addPool(1)
			c := w.connect(w.proxies[0].sock)
			c.writeSamples()
			w.trap.set(request...)
			p := w.startImport("--yes")
			w.trap.await(t, p)
			w.elsewhere(c, "late").Want("SET late 1", "OK")
			w.trap.release()
			if p.end(t) != 1 || !strings.Contains(p.log.Text(), `has written the key "late"`) {
				t.Fatal("the import has not noticed the key")
			}
			w.imports("--yes --resume --strays take", 0, "The cluster has all keys")
			c.Want("GET late", "1")
		})
	}
}

// For WAIT the proxy writes one key on every old server.
func TestWaitDoesNotAbortTheMigration(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...), peer.StartKvorum(t, oldArgs...)}
	w.addPool(1)
	w.connect(w.proxies[0].sock).writeSamples()
	w.trap.set("ACK", "0")
	p := w.startImport("--yes")
	w.trap.await(t, p)
	if reply := w.connect(w.proxies[0].sock).Ask("WAIT 0 1"); reply[0] == '-' {
		t.Fatal(reply)
	}
	w.trap.release()
	if p.end(t) != 0 {
		t.Error("the import has failed")
	}
}
