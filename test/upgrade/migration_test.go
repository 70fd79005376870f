package upgrade

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/base/checksum"
	"kvorum/internal/child"
	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/talk"
)

// migrationFiles has the fields of the migration record of the pool users, whose only server is called one, as the released import and
// proxy have left them at four steps. journal belongs to the step given-up: the import of pool.yml had copied the keys kept and deleted.
const migrationFiles = "testdata/4044435a/migration"

// migration is a cluster of one node that has a released record, an old server, and a proxy of this version. The key "kept" says on which
// side it is; only the cluster has the key "deleted".
type migration struct {
	t       *testing.T
	dir     string
	node    *cluster.Node
	address string // of the node
	proxy   talk.Client
}

func (m *migration) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func startMigration(t *testing.T, step, serverName string) *migration {
	t.Parallel()
	m := &migration{t: t, dir: t.TempDir(), node: cluster.Start(t, "k", "", "--repl-diskless-sync-delay", "0").Masters[0]}
	m.address = fmt.Sprintf("%s:%d", m.node.Host, m.node.Port)
	text, err := os.ReadFile(filepath.Join(migrationFiles, step+".json"))
	m.must(err)
	var fields map[string]string
	m.must(json.Unmarshal(text, &fields))
	for field, value := range fields {
		if strings.HasPrefix(field, "proxy:") { // the report is old on every clock
			value = "0" + value[strings.IndexByte(value, ' '):]
		}
		m.node.Must("HSET", "__kvorum_move__:users", field, value)
	}
	m.node.Must("SET", "kept", "cluster")
	m.node.Must("SET", "deleted", "cluster")
	old := peer.StartOracle(t, "--save", "", "--repl-diskless-sync-delay", "0")
	dial(t, old).Must("SET", "kept", "old")

	sock := filepath.Join(filepath.Dir(old.Sock()), "proxy")
	pool := fmt.Sprintf("users:\n  listen: %s\n  redis: true\n  timeout: 120000\n  moves_to: %s\n  servers:\n   - %s:1 %s\n", sock, m.address, old.Sock(), serverName)
	m.must(os.WriteFile(filepath.Join(m.dir, "pool.yml"), []byte(pool), 0o600))
	p, err := child.Start(m.command("proxy", "pool.yml"), &child.Log{})
	m.must(err)
	t.Cleanup(func() { _ = p.Kill() })
	m.proxy.T = t
	m.must(p.Await(t.Context(), waitForEnd, func() (err error) { m.proxy.Conn, err = peer.Connect(sock); return err }))
	t.Cleanup(m.proxy.Close)
	return m
}

func (m *migration) command(args ...string) *exec.Cmd {
	cmd := exec.Command(peer.Binary(m.t), args...)
	cmd.Dir, cmd.Env = m.dir, append(os.Environ(), "XDG_CACHE_HOME="+m.dir, "TERM=dumb")
	return cmd
}

// imports runs the import, and fails the test unless it ends with a status and prints a text.
func (m *migration) imports(options string, status int, text string) {
	m.t.Helper()
	cmd := m.command(strings.Fields("cluster import " + m.address + " --from-pool pool.yml --hold 100000 " + options)...)
	out, _ := cmd.CombinedOutput() // the status is checked
	if cmd.ProcessState.ExitCode() != status || !strings.Contains(string(out), text) {
		m.t.Fatalf("import %s: want status %d and %q, have %s:\n%s", options, status, text, cmd.ProcessState, out)
	}
}

func TestReleasedMigrationCanBeRolledBack(t *testing.T) {
	m := startMigration(t, "moved", "one")
	m.proxy.Want("GET kept", "cluster")
	m.imports("", 0, "moved to the cluster already")
	m.imports("--back --yes", 0, "The old servers have all keys")
	m.proxy.Await("INFO proxy", "keys=old-servers")
	m.proxy.Want("MGET kept deleted", "[cluster cluster]")
}

func TestReleasedMigrationStaysClosed(t *testing.T) {
	m := startMigration(t, "closed", "one")
	m.proxy.Want("GET kept", "cluster")
	m.imports("--back --yes", 1, "is closed")
}

func TestReleasedRecordIsNotThatOfOtherServers(t *testing.T) {
	m := startMigration(t, "moved", "other")
	m.proxy.Want("GET kept", "old")
	m.imports("--back --yes", 1, "another pool called users")
}

func TestReleasedMigrationResumesWithItsJournal(t *testing.T) {
	m := startMigration(t, "given-up", "one")
	m.proxy.Want("MGET kept deleted", "[old nil]")
	m.imports("--resume", 1, "has no journal")

	text, err := os.ReadFile(filepath.Join(migrationFiles, "journal"))
	m.must(err)
	lines := strings.SplitN(string(text), "\n", 4)
	lines[2] = m.node.ID
	path := filepath.Join(m.dir, "kvorum", fmt.Sprintf("import-%x", checksum.CRC64(0, []byte("pool.yml\n"+m.address))))
	m.must(os.MkdirAll(filepath.Dir(path), 0o700))
	m.must(os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600))
	m.imports("--resume", 0, "The cluster has all keys")
	m.proxy.Await("INFO proxy", "keys=cluster")
	m.proxy.Want("MGET kept deleted", "[old nil]")
}

func TestReleasedRollbackLeavesNoKeyToTheNextMigration(t *testing.T) {
	m := startMigration(t, "rolled-back", "one")
	m.proxy.Want("MGET kept deleted", "[old nil]")
	m.imports("--replace", 1, "after the rollback")
	m.imports("--leftovers delete", 0, "The cluster has all keys")
	m.proxy.Await("INFO proxy", "keys=cluster")
	m.proxy.Want("MGET kept deleted", "[old nil]")
}
