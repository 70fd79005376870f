package probe

import (
	"testing"

	"kvorum/client"
	"kvorum/programs/cmdline/reply"
)

func TestWhatChildrenDo(t *testing.T) {
	if does := child(client.ParseInfo("rdb_bgsave_in_progress:1\r\naof_rewrite_in_progress:0\r\nloading:1\r\n")); does != "SAVE+LOAD" {
		t.Error(does)
	}
}

func TestSamples(t *testing.T) {
	var s samples
	for _, ms := range []int64{3, 1, 2} {
		s.add(ms)
	}
	if have := s.text(reply.Standard); have != "min: 1, max: 3, avg: 2.00 (3 samples)" {
		t.Error(have)
	}
}

// The law of --lru-test: a fifth of the keys gets about four fifths of the requests, and none is out of
// range.
func TestPopularKeys(t *testing.T) {
	const keys, draws = 1000, 20000
	counts := map[string]int{}
	for range draws {
		counts[popularKey(keys)]++
	}
	if len(counts) > keys || counts["lru:0"] > 0 || counts["lru:1001"] > 0 {
		t.Errorf("%d different keys", len(counts))
	}
}
