package quorum

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/wait"
)

// stateFile returns the path of the file in which a member keeps what it has promised.
func (m *member) stateFile() string {
	return filepath.Join(m.dir, fmt.Sprintf("syncgroup-%d.json", m.port))
}

func (m *member) awaitLog(words string) {
	m.t.Helper()
	wait.For(m.t, "the log says "+words, func() bool { return strings.Contains(m.Log(), words) }, m.explain)
}

// A damaged file stops the start of a member, and is a warning for a server without the setting. Without the file the server joins anew.
func TestDamagedStateFile(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	m := g[2]
	g[0].want("SET x 1", "OK")
	m.must(m.Kill())
	m.must(os.Truncate(m.stateFile(), 40))
	if m.StartAgain() == nil {
		t.Fatal("the server has started with a damaged file")
	}
	m.awaitLog("If you remove it, the server joins as a new member")

	m.must(m.StartAgainWith("--min-sync-replicas", "0"))
	m.awaitLog("Without min-sync-replicas the server does not need it")

	m.must(m.Kill())
	m.must(os.Remove(m.stateFile()))
	m.must(m.StartAgainWith("--min-sync-replicas", "1"))
	g.awaitWhole()
	m.await("GET x", "1")
}

// A master that cannot write its file confirms nothing and says why. It goes on by itself when the disk works again.
func TestStateFileThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	m := startMember(t, nil, "127.0.0.1", true, "--min-sync-timeout", "200")
	m.want("SET x 1", "OK")
	obstacle := m.stateFile() + ".new" // a directory in the place of the new file fails each write, also for root
	m.must(os.Mkdir(obstacle, 0o755))
	m.want("CONFIG SET min-sync-replicas 1", "OK")
	replica := startMember(t, nil, "127.0.0.1", true, append(m.asMaster(), longTimeout...)...)
	m.awaitLog("The state of the group cannot be saved")
	m.await("SET x 2", "-NOREPLICAS")
	wait.For(t, "INFO names the disk", func() bool { return strings.Contains(m.info()["sync_promise_reason"], "cannot save") }, m.explain)
	if strings.Contains(m.Log(), "holds an election") {
		t.Errorf("the log repeats each attempt:\n%s", m.Log())
	}

	m.must(os.Remove(obstacle))
	m.want("CONFIG SET min-sync-timeout 600000", "OK")
	group{m, replica}.awaitWhole()
	m.await("GET x", "1")
	m.await("SET x 3", "OK")
}
