package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvorum/admin/backup/store"
)

// flushedCluster returns the index of the shards a, b and c, with an upload every five minutes. Each letter of the story is a FLUSHALL
// of that shard after an upload, and a dot is none.
func flushedCluster(t *testing.T, story string) *index {
	const everyMs = 300_000
	r := Repository{store.Directory(t.TempDir())}
	put := func(name string, content any) {
		if err := r.Store.Put(t.Context(), name, sealJSON(name, content)); err != nil {
			t.Fatal(err)
		}
	}
	for i, flushed := range story + "." {
		n := int64(i + 1)
		p := point{Time: n * everyMs}
		for number, name := range "abc" {
			s := shard{Node: string(name), position: position{strings.Repeat(string(name), idLength), n}}
			s.Slots = append(s.Slots, [2]int{number, number})
			p.Shards = append(p.Shards, s)
			if name == flushed {
				put(segment{id: s.ID, span: span{n, n + 1}, time: p.Time + 1, flush: "flushall"}.name(), nil)
			}
		}
		put(batchID{p.Time, p.Time, "g", "w"}.name(), batch{Points: []point{p}, EveryMs: everyMs})
	}
	x, err := r.open(t.Context(), noProgress)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func TestSlowFlushesAreMergedByShard(t *testing.T) {
	for story, want := range map[string]string{"ab.c": "[3]", "ab": "[1 1]", "aba": "[1 1 1]", "a..bca": "[1 3]", "abc..a": "[3 1]", "abc.cba": "[3 3]"} {
		var shards []int
		for _, f := range flushedCluster(t, story).flushes(t.Context()) {
			shards = append(shards, f.Shards)
		}
		if fmt.Sprint(shards) != want {
			t.Errorf("%s: have %v, want %s", story, shards, want)
		}
	}
}

func TestWaitAfterAFlushFollowsTheUploads(t *testing.T) {
	if have := flushedCluster(t, "a").uploadTimeout(t.Context()); have <= 5*time.Minute {
		t.Errorf("the restore waits for only %v", have)
	}
}
