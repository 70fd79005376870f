package proxy

import (
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/internal/seed"
)

// A messageLog behaves like a list from which match removes the first equal message.
func TestMessageLogIsAList(t *testing.T) {
	seed := seed.Of(t)
	r := rand.New(rand.NewPCG(seed, 0))
	var log messageLog
	var list []loggedMessage
	for now := range int64(20_000) {
		hash := r.Uint64N(6)
		switch choice := r.IntN(20); {
		case choice < 10:
			log.add(loggedMessage{at: now, hash: hash})
			list = append(list, loggedMessage{at: now, hash: hash})
		case choice < 19:
			at := slices.IndexFunc(list, func(m loggedMessage) bool { return m.hash == hash })
			if log.match(hash) != (at >= 0) {
				t.Fatalf("seed %d, step %d: the list has the message at %d, and match disagrees", seed, now, at)
			}
			if at >= 0 {
				list = slices.Delete(list, at, at+1)
			}
		default:
			log.forgetBefore(now - 30)
			list = slices.DeleteFunc(list, func(m loggedMessage) bool { return m.at < now-30 })
		}
		if log.empty() != (len(list) == 0) || len(list) > 0 && log.entries[0].at != list[0].at || log.empty() && len(log.counts) > 0 {
			t.Fatalf("seed %d, step %d: have %v, want %v", seed, now, log, list)
		}
	}
}
