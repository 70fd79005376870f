package upgrade

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/child"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/peer"
	"kvorum/test/talk"
)

// The sample migration has the fields of the migration record of the pool users, whose only server is called one, as the released import and
// proxy have left them at some steps. journal belongs to the step given-up: the import of pool.yml had copied the keys kept and deleted.

// recordedServer is the address of that server, in the records that have one.
const recordedServer = "127.0.0.1:23122"

// migration is a cluster of one node, an old server, and a proxy of this version. The key "kept" says on which side it is; only the cluster
// has the key "deleted".
type migration struct {
	t          *testing.T
	dir        string
	sample     string // directory of the released record
	node       *cluster.Node
	address    string // of the node
	old        *client
	oldAddress string
	proxy      talk.Client
}

// startSides starts the cluster and the old server, and makes the test parallel.
func startSides(t *testing.T) *migration {
	m := &migration{t: t, dir: t.TempDir(), node: cluster.StartNode(t, true, "--repl-diskless-sync-delay", "0")}
	t.Parallel() // a new master serves only after two seconds, which pass while the test waits for its turn
	deploy.Form([][]deploy.Node{{m.node.Node}})
	m.address = fmt.Sprintf("%s:%d", m.node.Host, m.node.Port)
	m.node.Must("SET", "kept", "cluster")
	m.node.Must("SET", "deleted", "cluster")

	port := strconv.Itoa(peer.ReservePort(t))
	m.old = dial(t, peer.StartKvorum(t, "--bind", "127.0.0.1", "--port", port, "--repl-diskless-sync-delay", "0"))
	m.oldAddress = "127.0.0.1:" + port
	m.old.Must("SET", "kept", "old")
	return m
}

// eachMigration runs a test with the record that each release has left at a step. serverName is the old server's name in the pool's file.
func eachMigration(t *testing.T, step, serverName string, test func(m *migration)) {
	t.Parallel()
	eachSample(t, filepath.Join("migration", step+".json"), func(t *testing.T, path string) {
		m := startSides(t)
		m.sample = filepath.Dir(path)
		m.installRecord(step, serverName == "one")
		m.startProxy(serverName)
		test(m)
	})
}

// installRecord gives the cluster a released record. With sameServer, it names the address and the run_id of this test's old server.
func (m *migration) installRecord(step string, sameServer bool) {
	var fields map[string]string
	must(m.t, json.Unmarshal([]byte(readText(m.t, m.sample, step+".json")), &fields))
	_, server := reservePorts(m.t, strings.TrimPrefix(recordedServer, "127.0.0.1:"))
	if sameServer && fields["origin"] != "" {
		var origin struct {
			RunIDs []string `json:"run_ids"`
		}
		must(m.t, json.Unmarshal([]byte(fields["origin"]), &origin))
		server = strings.NewReplacer(recordedServer, m.oldAddress, origin.RunIDs[0], m.old.info("run_id"))
		m.fence(fields["entry"])
	}
	for field, value := range fields {
		if strings.HasPrefix(field, "proxy:") { // the report is old on every clock
			value = "0" + value[strings.IndexByte(value, ' '):]
		}
		m.node.Must("HSET", "__kvorum_move__:users", field, server.Replace(value))
	}
}

// fence makes the old server refuse clients if the cluster has the keys, as the released import has left it. Otherwise the server would
// count as reopened by hand.
func (m *migration) fence(text string) {
	var entry struct {
		InCluster bool                         `json:"in_cluster"`
		Servers   map[string]map[string]string `json:"servers"`
	}
	must(m.t, json.Unmarshal([]byte(text), &entry))
	if entry.InCluster {
		m.old.Must("REPLICAOF", "127.0.0.1", "0")
		m.old.Must("CONFIG", "SET", "min-slaves-max-lag", entry.Servers["one"]["fence-mark"], "min-slaves-to-write", "1000000", "slave-serve-stale-data", "no")
	}
}

func (m *migration) startProxy(serverName string) {
	t := m.t
	sock := filepath.Join(filepath.Dir(m.old.Server.Sock()), "proxy")
	pool := fmt.Sprintf("users:\n  listen: %s\n  redis: true\n  timeout: 120000\n  moves_to: %s\n  servers:\n   - %s:1 %s\n", sock, m.address, m.oldAddress, serverName)
	must(t, os.WriteFile(filepath.Join(m.dir, "pool.yml"), []byte(pool), 0o600))
	p, err := child.Start(m.command("proxy", "pool.yml"), &child.Log{})
	must(t, err)
	t.Cleanup(func() { _ = p.Kill() })
	m.proxy.T = t
	must(t, p.Await(t.Context(), waitForEnd, func() (err error) { m.proxy.Conn, err = peer.Connect(sock); return err }))
	t.Cleanup(m.proxy.Close)
}

func (m *migration) command(args ...string) *exec.Cmd {
	cmd := exec.Command(peer.Binary(m.t), args...)
	cmd.Dir, cmd.Env = m.dir, append(os.Environ(), "XDG_CACHE_HOME="+m.dir, "TERM=dumb")
	return cmd
}

// imports is runImport for the pool.
func (m *migration) imports(options string, status int, text string) {
	m.t.Helper()
	m.runImport("--from-pool pool.yml --hold 100000 "+options, status, text)
}

// runImport runs the import, and fails the test unless it exits with a status and prints a text.
func (m *migration) runImport(options string, status int, text string) {
	m.t.Helper()
	cmd := m.command(strings.Fields("cluster import " + m.address + " " + options)...)
	out, _ := cmd.CombinedOutput() // the status is checked
	if cmd.ProcessState.ExitCode() != status || !strings.Contains(string(out), text) {
		m.t.Fatalf("import %s: want status %d and %q, have %s:\n%s", options, status, text, cmd.ProcessState, out)
	}
}

func TestReleasedMigrationCanBeRolledBack(t *testing.T) {
	eachMigration(t, "moved", "one", func(m *migration) {
		m.proxy.Want("GET kept", "cluster")
		m.imports("", 0, "moved to the cluster already")
		m.imports("--back --yes", 0, "The old servers have all keys")
		m.proxy.Await("INFO proxy", "keys=old-servers")
		m.proxy.Want("MGET kept deleted", "[cluster cluster]")
	})
}

func TestReleasedMigrationStaysClosed(t *testing.T) {
	eachMigration(t, "closed", "one", func(m *migration) {
		m.proxy.Want("GET kept", "cluster")
		m.imports("--back --yes", 1, "is closed")
	})
}

func TestReleasedRecordIsNotThatOfOtherServers(t *testing.T) {
	eachMigration(t, "moved", "other", func(m *migration) {
		m.proxy.Want("GET kept", "old")
		m.imports("--back --yes", 1, "another pool called users")
	})
}

func TestReleasedMigrationResumesWithItsJournal(t *testing.T) {
	eachMigration(t, "given-up", "one", func(m *migration) {
		m.proxy.Want("MGET kept deleted", "[old nil]")
		m.imports("--resume", 1, "has no journal")

		m.installJournal(filepath.Join(m.sample, "journal"), "pool.yml")
		m.imports("--resume", 0, "The cluster has all keys")
		m.proxy.Await("INFO proxy", "keys=cluster")
		m.proxy.Want("MGET kept deleted", "[old nil]")
	})
}

func TestReleasedRollbackLeavesNoKeyToTheNextMigration(t *testing.T) {
	eachMigration(t, "rolled-back", "one", func(m *migration) {
		m.proxy.Want("MGET kept deleted", "[old nil]")
		m.imports("--replace", 1, "after the rollback")
		m.imports("--leftovers delete", 0, "The cluster has all keys")
		m.proxy.Await("INFO proxy", "keys=cluster")
		m.proxy.Want("MGET kept deleted", "[old nil]")
	})
}
