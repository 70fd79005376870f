package all_test

import (
	"strings"
	"testing"

	"kvorum/command/all"
	"kvorum/engine/enginetest"
)

// Removed keys are fed as UNLINK or as DEL, as two directives say: lazyfree-lazy-expire decides for
// expiry times that have passed, lazyfree-lazy-server-del for keys that a command has left without
// elements.
func TestRemovalIsFedAsTheDirectivesSay(t *testing.T) {
	const past = "1"
	for _, tc := range []struct {
		command string
		expire  bool // lazyfree-lazy-expire decides, not lazyfree-lazy-server-del
	}{
		{"EXPIREAT k " + past, true}, {"PEXPIRE k -1", true}, {"GETEX k EXAT " + past, true},
		{"SPOP set 5", false}, {"RESTORE k " + past + " PAYLOAD REPLACE ABSTTL", false},
	} {
		for _, lazy := range []bool{false, true} {
			s := enginetest.New(t, all.Families()...)
			next := *s.Engine.Settings()
			next.LazyExpire, next.LazyRemove = lazy == tc.expire, lazy != tc.expire
			s.Engine.Apply(next)
			s.Do("SET", "k", "v")
			s.Do("SADD", "set", "a", "b")
			_, payload, _ := strings.Cut(s.Do("DUMP", "k"), "\r\n")
			words := strings.Fields(tc.command)
			for i, word := range words {
				if word == "PAYLOAD" {
					words[i] = strings.TrimSuffix(payload, "\r\n")
				}
			}
			s.Effects()
			reply, want := s.Do(words...), "0 DEL "
			if lazy {
				want = "0 UNLINK "
			}
			if have := s.Effects(); len(have) != 1 || have[0] != want+words[1] {
				t.Errorf("%s, lazy %v: %q, fed as %q", tc.command, lazy, reply, have)
			}
		}
	}
}
