package move

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"kvorum/internal/wait"
	"kvorum/netloop"
	"kvorum/test/cluster"
)

// No file names a Sentinel here. The tests send the servers what a Sentinel would, so that they do not wait for its timers.

func (s tcpServer) address() string { return "127.0.0.1:" + s.port }

// A rollback fills no server that a failover has replaced, and --close names the successor.
func TestRollbackRefusesAReplacedMaster(t *testing.T) {
	w, former, c := newReplicatedWorld(t)
	promoted := w.startReplicaOf(former)
	w.imports("", 0)
	c.Want("SET key after", "OK")
	promoted.Want("REPLICAOF NO ONE", "OK")
	for _, options := range []string{"--back --dry-run", "--back --yes", "--back"} {
		w.imports(options, 1, promoted.address(), "would undo the rollback", "Nothing was changed")
	}
	former.Want("GET key", "-MASTERDOWN")
	w.imports("--close --dry-run", 0, "accept clients again", promoted.address())

	own := w.from
	w.from = []string{"--from-pool", w.write("stopped.yml", strings.Replace(w.read(own[1]), "  servers:", "  sentinels: "+addressOf(w.cluster.Masters[0])+"\n  servers:", 1))}
	w.imports("--close --dry-run", 0, "cannot be found", promoted.address())

	w.from = own
	w.must(promoted.Kill())
	w.imports("--back --yes", 0, "do not answer", "The old servers have all keys")
	c.Want("GET key", "after")
}

func TestFailoverDuringARollbackAbortsIt(t *testing.T) {
	w, master, c := newReplicatedWorld(t)
	replica := w.startReplicaOf(master)
	w.imports("", 0)
	p := w.holdUp("--back --yes", "DUMP", "key")
	replica.AwaitIs("REPLICAOF NO ONE", "OK") // it may be loading
	w.finishes(p, 1, "has become a master")
	c.Want("GET key", "before")
}

// Either connection of a Sentinel shows it, and the record remembers it.
func TestRollbackWaitsForSentinelsThatNoFileNames(t *testing.T) {
	for _, request := range []string{"CLIENT SETNAME sentinel-0123abcd-cmd", "SUBSCRIBE __sentinel__:hello"} {
		t.Run(request, func(t *testing.T) {
			w, _, _ := newSmallWorld(t)
			sentinel := w.connect(w.old[0].Sock())
			sentinel.Ask(request)
			w.imports("", 0, "Stop the Sentinels now")
			sentinel.Close()
			p := w.startImport("--back", "--yes")
			wait.For(t, "the rollback waits", func() bool { return strings.Contains(p.text(), "Sentinels may still fail over") })
		})
	}
}

// The former master has not got the keys of the rollback, so nobody may promote or reopen it.
func TestFormerMasterStaysFencedAfterARollback(t *testing.T) {
	for _, monitored := range []bool{false, true} {
		t.Run(map[bool]string{false: "by hand", true: "by Sentinels"}[monitored], func(t *testing.T) {
			w, former, _ := newReplicatedWorld(t)
			promoted, outdated := w.startReplicaOf(former), w.proxies[0]
			w.imports("", 0)
			w.kill(outdated.program)
			w.connect(w.cluster.Masters[0].Sock()).Want("HDEL "+record+" "+w.reportOf(outdated), "1")
			promoted.Want("REPLICAOF NO ONE", "OK")
			p, _ := w.startOtherPool("shop", promoted.Sock())
			w.importsFor(p)
			if monitored {
				w.connect(promoted.Sock()).Ask("SUBSCRIBE __sentinel__:hello")
				w.imports("--back --yes", 1, "the Sentinels could promote them")
				return
			}
			back := w.startImport("--back", "--yes")
			if back.end(t) != 0 || !strings.Contains(back.text(), "keep their outdated keys") || strings.Contains(back.text(), "were replaced") {
				t.Fatal("the rollback does not name the former master, or takes its successor for a stranger")
			}
			w.startAgain(outdated)
			w.awaitLog(outdated, "its keys may be outdated")
			former.Want("GET key", "-MASTERDOWN")
		})
	}
}

// reportOf returns the field of the record that has the report of a proxy.
func (w *world) reportOf(p *proxy) string {
	for _, field := range w.cluster.Masters[0].Must("HKEYS", record).Elems {
		if strings.HasSuffix(string(field.Str), p.sock) {
			return string(field.Str)
		}
	}
	return ""
}

// SIGUSR2 does not apply a file that a reload refuses.
func TestSuccessorDoesNotReturnToTheOldServers(t *testing.T) {
	if !netloop.Carries {
		t.Skip("no process can take over on this system")
	}
	w, _, c := newSmallWorld(t)
	w.imports("", 0)
	c.Want("SET key after", "OK")
	p := w.proxies[0]
	text := w.read(p.args[1])
	renamed := strings.Replace(text, "shop:", "renamed:", 1)
	for i, file := range []string{strings.Replace(text, "moves_to", "# moves_to", 1), renamed, strings.Replace(renamed, p.sock, p.sock+"2", 1)} {
		w.reload(p, file, "Reload failed")
		w.signal(p.program, syscall.SIGUSR2)
		wait.For(t, "the new process gives up", func() bool { return strings.Count(p.log.Text(), "the new process has not started") > i })
	}
	c.Want("GET key", "after")
	w.connect(p.sock).Want("GET key", "after")
}

// The new process remembers the cutover, although neither the cluster of its moves_to nor the old server tells of it.
func TestSuccessorRefusesAnotherCluster(t *testing.T) {
	if !netloop.Carries {
		t.Skip("no process can take over on this system")
	}
	w, node, c := newSmallWorld(t)
	other := cluster.Start(t, "k", "").Masters[0]
	c.Want("SET key moved", "OK")
	w.imports("", 0)
	c.Await("INFO proxy", "keys=cluster")
	w.crash(w.old[0])
	p := w.proxies[0]
	text := w.read(p.args[1])
	w.must(os.WriteFile(p.args[1], []byte(strings.Replace(text, addressOf(node), addressOf(other), 1)), 0o600))
	w.signal(p.program, syscall.SIGUSR2)
	w.awaitLog(p, "serves no clients any more") // from now on the first process passes signals on
	c.Await("INFO proxy", "If moves_to was changed, change it back")
	w.reload(p, text, "has been read again")
	c.AwaitIs("GET key", "moved")
}

// A cluster pool does not return to an old server that has restarted: not by the file from before the migration, nor for a moment by that
// with moves_to.
func TestClusterPoolDoesNotReturnToTheOldServers(t *testing.T) {
	w, node, c := newSmallWorld(t)
	w.imports("", 0)
	c.Want("SET key after", "OK")
	w.crash(w.old[0])
	p := w.proxies[0]
	text := w.read(p.args[1])
	w.reload(p, "shop:\n  listen: "+p.sock+"\n  cluster: true\n  timeout: 120000\n  servers: "+addressOf(node)+"\n", "has been read again")
	w.reload(p, strings.Replace(text, "moves_to", "# moves_to", 1), "Reload failed")
	w.must(node.Pause())
	w.reload(p, text, "has been read again")
	w.reload(p, strings.Replace(text, "moves_to", "# moves_to", 1), "Reload failed")
	c.Say("GET key")
	w.must(node.Resume())
	c.WantNext("after")
}

// A migrated pool does not follow the record that a rehearsal has left in another cluster.
func TestMigratedPoolRefusesTheClusterOfARehearsal(t *testing.T) {
	rehearsal, staging, _ := newSmallWorld(t)
	rehearsal.imports("", 0)
	rehearsal.stopPool()
	w, node, c := startSmallWorld(t)
	w.imports("", 0)
	c.Want("SET key after", "OK")
	p := w.proxies[0]
	text := w.read(p.args[1])
	w.reload(p, strings.Replace(text, addressOf(node), addressOf(staging), 1), "has been read again")
	c.Await("INFO proxy", "If moves_to was changed, change it back")
	w.reload(p, text, "has been read again")
	c.AwaitIs("GET key", "after")
}

// A former replica may serve another application now. And --close does not pass over one that runs and cannot be asked.
func TestFormerReplicasAreNamedWithTheirState(t *testing.T) {
	w, master, _ := newReplicatedWorld(t)
	replica, unrelated := w.startReplicaOf(master), w.startTCPServer()
	unrelated.Want("SET theirs 1", "OK")
	w.imports("", 0)
	replica.AwaitIs("REPLICAOF 127.0.0.1 "+unrelated.port, "OK") // it may be loading
	named := unrelated.address() + ", the master of the former replica " + replica.address()
	w.imports("--back --yes", 1, named, "stop the former replica")
	w.imports("--close --dry-run", 0, named)
	replica.AwaitIs("CONFIG SET requirepass secret", "OK")
	w.imports("--close --dry-run", 0, "cannot be checked", replica.address()+": ")
}
