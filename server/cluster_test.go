package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/base/logx"
	"kvorum/config"
)

// A node that starts has data, and its port is open, before it has heard of the other nodes. Until then it serves no
// key: somebody else may be the master of the slots that nodes.conf gives to this node. A replica is one from its start
// on, so clients cannot change anything in it either.
func TestNodesServeNothingBeforeTheyKnowTheCluster(t *testing.T) {
	self, other := strings.Repeat("a", 40), strings.Repeat("b", 40)
	for name, nodes := range map[string]string{
		"new":     "",
		"master":  self + " 127.0.0.1:1@2 myself,master - 0 0 1 connected 0-16383\n",
		"replica": self + " 127.0.0.1:1@2 myself,slave " + other + " 0 0 1 connected\n" + other + " 127.0.0.1:3@4 master - 0 0 1 connected 0-16383\n",
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "nodes.conf")
			if err := os.WriteFile(file, []byte(nodes), 0o644); err != nil {
				t.Fatal(err)
			}
			cfg := config.New(config.Options{Dir: t.TempDir()})
			if err := cfg.Load(fmt.Appendf(nil, "port 0\nmaxclients 100\nsave \"\"\ncluster-enabled yes\ncluster-config-file %s\n", file), config.Loader{}); err != nil {
				t.Fatal(err)
			}
			s, err := New(cfg, "", logx.New(logx.Options{Level: logx.LevelNothing}))
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			if _, err := cfg.RunHooks(); err != nil {
				t.Fatal(err)
			}
			if title := (&program{s: s}).Title("kvorum"); !strings.HasSuffix(title, " [cluster]") {
				t.Errorf("ps shows %q", title)
			}
			s.repl.Prepare()
			s.repl.RefreshRole()
			s.eng.SetLoading(false)
			w := s.eng.NewWorker()
			defer w.Close()
			client := s.eng.NewSession(nil)
			if got := string(w.Do(client, []byte("SET"), []byte("a"), []byte("b"))); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
				t.Errorf("SET: %q", got)
			}
			if got := string(w.Do(client, []byte("FLUSHALL"))); strings.HasPrefix(got, "-READONLY ") != (name == "replica") {
				t.Errorf("FLUSHALL: %q", got)
			}
			do := func(words ...string) string {
				var args [][]byte
				for _, word := range words {
					args = append(args, []byte(word))
				}
				return string(w.Do(client, args...))
			}
			// What clients change now counts, too.
			if set, nodes := do("CONFIG", "SET", "cluster-announce-hostname", "one.example"), do("CLUSTER", "NODES"); !strings.Contains(nodes, ",one.example") {
				t.Errorf("after CONFIG SET: %q, %q", set, nodes)
			}
		})
	}
}

// A restarted member takes commands before its group has begun to work. CLUSTER RESET must make it leave the group all the same.
func TestNodeKnowsOfItsGroupFromItsStart(t *testing.T) {
	dir := t.TempDir()
	state, err := os.ReadFile("../test/upgrade/testdata/0079528c/group/b/syncgroup.json")
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "syncgroup-6379.json"), state, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	cfg := config.New(config.Options{Dir: dir})
	lines := "maxclients 100\nmin-sync-replicas 1\ncluster-enabled yes\ncluster-config-file " + filepath.Join(dir, "nodes.conf")
	if err := cfg.Load([]byte(lines), config.Loader{}); err != nil {
		t.Fatal(err)
	}
	s, err := New(cfg, "", logx.New(logx.Options{Level: logx.LevelNothing})) // it never listens
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.applyConfig(); err != nil {
		t.Fatal(err)
	}
	s.repl.Prepare()
	s.group.Prepare()
	if !s.cluster.dataView().Group.InGroup {
		t.Error("the node believes that it has no group")
	}
}
