package quorum

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// copyDirectory returns a directory with the server's snapshot and the files that say who it is.
func (m *member) copyDirectory() string {
	m.want("SAVE", "OK")
	dir := m.t.TempDir()
	files, err := filepath.Glob(filepath.Join(m.dir, "*.json"))
	m.must(err)
	for _, file := range append(files, filepath.Join(m.dir, "dump.rdb"), filepath.Join(m.dir, "nodes.conf")) {
		text, err := os.ReadFile(file)
		m.must(err)
		m.must(os.WriteFile(filepath.Join(dir, filepath.Base(file)), text, 0o644))
	}
	return dir
}

func TestCopyOfAClusterNodeJoinsOnlyAfterAReset(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"asynchronous": nil, "synchronous": longTimeout} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			start := func(more ...string) *member {
				quick := []string{"--cluster-ping-interval", "200", "--repl-diskless-sync-delay", "0", "--min-sync-file", "group.json"}
				return startMember(t, nil, "127.0.0.1", true, slices.Concat(args, asNode(t, never), quick, more)...)
			}
			g := group{start(), start()}
			formCluster(g)
			master := g[0]
			master.await("SET x copied", "OK")

			// Even a soft reset must not leave the original's ID.
			for i, reset := range [][]string{{"FLUSHALL", "CLUSTER RESET HARD"}, {"CLUSTER RESET SOFT"}} {
				original := g[i]
				clone := start("--dir", original.copyDirectory())
				clone.wantIsolated(original, g)
				group{clone}.stop()
				clone.must(clone.StartAgainWith())
				clone.wantIsolated(original, g)

				for _, request := range reset {
					clone.want(request, "OK")
				}
				if clone.id() == original.id() {
					t.Fatal("the node has kept its ID")
				}
				master.meet(clone)
				clone.await("CLUSTER REPLICATE "+master.id(), "OK")
				clone.awaitInfo("master_link_status", "up")
				clone.await("DBSIZE", "1")
				g = append(g, clone)
				g.awaitAgreement()
				if args != nil && g.awaitWhole() != master {
					t.Fatal("the master has changed")
				}
				master.want("GET x", "copied")
			}
		})
	}
}

// wantIsolated checks that a copy says what it is, and that the nodes of g do not know it.
func (m *member) wantIsolated(original *member, g group) {
	m.t.Helper()
	m.await("PING", "PONG")
	m.awaitLog("CLUSTER RESET HARD here")
	for _, request := range []string{"SET x other", "CLUSTER MEET 127.0.0.1 " + strings.TrimPrefix(original.address(), "127.0.0.1:")} {
		if reply := m.ask(request); !strings.Contains(reply, "copy of the directory of "+original.address()) {
			m.t.Fatalf("%s: %s\n%s", request, reply, m.Log())
		}
	}
	for _, n := range g {
		if strings.Contains(n.ask("CLUSTER NODES"), m.address()+"@") {
			m.t.Fatalf("%s knows the copy\n%s", n.address(), m.Log())
		}
	}
	if !strings.Contains(m.ask("INFO clients"), "cluster_connections:0") || m.info()["master_link_status"] == "up" {
		m.t.Fatalf("the copy has connections\n%s", m.Log())
	}
}
