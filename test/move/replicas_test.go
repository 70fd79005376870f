package move

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// tcpServer is an old server that replicas can reach.
type tcpServer struct {
	*peer.Server
	client
	port string
}

func (w *world) startTCPServer() tcpServer {
	n := deploy.Spec{}.Server(w.t)
	return tcpServer{n.Server, w.connect(n.Sock()), fmt.Sprint(n.Port)}
}

func (w *world) startReplicaOf(master tcpServer) tcpServer {
	s := w.startTCPServer()
	s.Want("REPLICAOF 127.0.0.1 "+master.port, "OK")
	s.Await("INFO replication", "master_link_status:up")
	return s
}

// newReplicatedWorld returns a cluster of one node, and a pool of one master whose key "key" is "before".
func newReplicatedWorld(t *testing.T) (*world, tcpServer, client) {
	t.Parallel()
	w := newPlace(t)
	w.cluster = cluster.Start(t, "k", "", "--repl-diskless-sync-delay", "0")
	master := w.startTCPServer()
	w.old = []*peer.Server{master.Server}
	w.addPool(1)
	c := w.connect(w.proxies[0].sock)
	c.Want("SET key before", "OK")
	return w, master, c
}

// Proxies that read from the pool's replicas go to the cluster with the others. Those on the replica of another pool do not.
func TestProxiesOnReplicasFollowTheMigration(t *testing.T) {
	w, master, c := newReplicatedWorld(t)
	direct := w.startReplicaOf(master)
	chained, detached := w.startReplicaOf(direct), w.startReplicaOf(master)
	detached.Want("REPLICAOF NO ONE", "OK") // so it has another replication ID
	detached.Want(fmt.Sprint("REPLICAOF 127.0.0.1 ", peer.ReservePort(t)), "OK")
	stranger := w.startTCPServer()
	stranger.Want("SET key other", "OK")
	other, otherClient := w.startOtherPool("shop", w.startReplicaOf(stranger).Sock())
	var readers []*proxy
	for _, s := range []tcpServer{direct, chained, detached} {
		p, reader := w.startOtherPool("shop", s.Sock())
		reader.Want("GET key", "before")
		readers = append(readers, p)
	}
	w.awaitRunIDs(len(w.proxies))

	w.imports("", 0, readers[0].sock+" has counted", readers[1].sock+" has counted", other.sock+" with ", "The cluster has all keys")
	c.Want("SET key after", "OK")
	for _, p := range readers {
		w.connect(p.sock).AwaitIs("GET key", "after")
	}
	w.awaitLog(other, "another pool with this name")
	otherClient.Want("GET key", "other")
	direct.Want("REPLICAOF NO ONE", "OK")
	_, fresh := w.startOtherPool("shop", direct.Sock())
	fresh.Want("GET key", "after")
}

// A replica that comes during the copy has a replication ID that its master did not have before the import.
func TestProxyOnALateReplicaFollowsTheMigration(t *testing.T) {
	w, master, c := newReplicatedWorld(t)
	w.trap.set("DUMP", "key")
	p := w.startImport()
	w.trap.await(t, p)
	_, reader := w.startOtherPool("shop", w.startReplicaOf(master).Sock())
	w.trap.release()
	if p.end(t) != 0 {
		t.Fatal("the import has failed")
	}
	c.Want("SET key after", "OK")
	reader.AwaitIs("GET key", "after")
}

// After a failover among the old servers, the rollback also lifts the refusal of the former master.
func TestRollbackReopensAFormerMaster(t *testing.T) {
	w, former, _ := newReplicatedWorld(t)
	promoted := w.startReplicaOf(former)
	w.imports("", 0, "The cluster has all keys")
	w.signal(w.proxies[0].program, syscall.SIGKILL) // it has the former master in its file, and would reopen it
	w.proxies[0].end(t)
	promoted.Want("REPLICAOF NO ONE", "OK")
	former.Want("REPLICAOF 127.0.0.1 "+promoted.port, "OK")
	former.Await("INFO replication", "master_link_status:up")
	p, c := w.startOtherPool("shop", promoted.Sock())
	w.importsFor(p)
	w.imports("--back --yes", 0, "The old servers have all keys")
	c.Want("GET key", "before")
	former.Want("REPLICAOF NO ONE", "OK")
	former.Want("SET key later", "OK")
}

// awaitRunIDs waits until some proxies have reported the run_id of a server.
func (w *world) awaitRunIDs(proxies int) {
	w.t.Helper()
	node := w.connect(w.cluster.Masters[0].Sock())
	wait.For(w.t, "the proxies report their servers", func() bool {
		return strings.Count(node.Ask("HVALS "+record), `"run_id"`) == proxies
	})
}
