package sentineltest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSentinelsOfEachKindReplaceAMasterWithAStalledDisk(t *testing.T) {
	t.Parallel()
	for _, kinds := range []string{"kkk", "rrr"} {
		t.Run(kinds, func(t *testing.T) {
			t.Parallel()
			r := Start(t, Plan{Sentinels: kinds, Leader: 1, Masters: []string{"kk"}, NodeLines: []string{"appendonly yes", "enable-debug-command yes"}})
			old := r.Nodes[0][0]
			defer old.Kill() // it could not stop in order
			w := r.Write(r.Sentinels[0], nil)
			w.AwaitMore(old.Server)
			old.Must("DEBUG", "AOF-FLUSH-SLEEP", "1000000000")
			now := r.AwaitSwitch(0, old)
			w.AwaitMore(now.Server)
			w.End()
			if lost := w.Lost(now.Server); len(lost) > 0 {
				t.Errorf("%d acknowledged writes are lost", len(lost))
			}
		})
	}
}

func TestSIGTERMEndsAServerThatCannotSaveOnlyIfItsDataAreCopied(t *testing.T) {
	t.Parallel()
	r := Start(t, Plan{Sentinels: "k", Masters: []string{"kk"}, Save: true})
	master, replica := r.Nodes[0][0], r.Nodes[0][1]
	master.Must("SET", "k", "v")
	dump := filepath.Join(replica.List("CONFIG", "GET", "dir")[1], "dump.rdb")
	r.Until("that a directory blocks the snapshot", func() bool { return os.RemoveAll(dump) == nil && os.Mkdir(dump, 0o700) == nil })
	refuses := func(why string) {
		before := strings.Count(replica.Log(), "can't exit")
		if err := replica.Terminate(); err != nil {
			t.Fatal(err)
		}
		r.Until("that the replica refuses to exit "+why, func() bool {
			return strings.Count(replica.Log(), "can't exit") > before && replica.Info("master_link_status") == "up"
		})
	}

	refuses("without the directive")
	replica.Must("CONFIG", "SET", "repl-fast-failover", "yes")
	master.Must("CONFIG", "SET", "save", "", "appendonly", "no")
	refuses("while its master has no persistence")
	master.Must("CONFIG", "SET", "save", "3600 1")
	if reply, err := replica.Do("SHUTDOWN"); err != nil || !reply.IsError() {
		t.Fatalf("SHUTDOWN: %v, %v", reply, err)
	}
	r.shutDown(replica)
}
