package all_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/base/clock"
	"kvorum/base/quote"
	"kvorum/command/all"
	"kvorum/engine/enginetest"
)

// Replicas and AOFs of an older Redis understand what newer commands feed, and get the same data.
func TestNewerCommandsAreFedAsOlderOnes(t *testing.T) {
	for _, c := range []struct{ family, newest, requests string }{
		{"hashcmd", "8", `
			HSETEX h FIELDS 2 a 1 b 2
			HSETEX h EX 100 FIELDS 2 a 1 b 2
			HSETEX h KEEPTTL FIELDS 2 a 3 c 4
			HSETEX h FNX PX 5000 FIELDS 2 d 5 e 6
			HSETEX h FXX FIELDS 1 a 7
			HSETEX h FNX FIELDS 1 a 8
			HSETEX h PXAT 1 FIELDS 2 a 9 new 1
			HSETEX new PXAT 1 FIELDS 1 a 1
			HSETEX h XX FIELDS 1 a 1
			HSETEX other NX EX 100 FIELDS 1 a 1
			HEXPIRE h 500 FIELDS 1 a NX
			HGETEX h EX 100 FIELDS 3 b c nosuch
			HGETEX h PERSIST FIELDS 2 b d
			HGETEX h PXAT 1 FIELDS 2 b nosuch
			HGETDEL h FIELDS 2 c nosuch
			HGETDEL h FIELDS 2 d e
		`},
		{"strcmd", "7.4", `
			SET k a
			SET k b IFEQ a
			SET k c IFNE a EX 100
			SET k d IFEQ c KEEPTTL
			SET k e IFEQ d GET
			SET k f IFEQ e PXAT 33177117420123 GET
			SET k f IFEQ x GET
			MSETEX 2 a 1 b 2
			MSETEX 3 a 1 b 2 a 3 EX 100
			MSETEX 2 a 4 c 5 KEEPTTL
			MSETEX 1 c 5 NX
			INCREX n
			INCREX n EX 100
			INCREX n BYINT 5 SATURATE UBOUND 3
			INCREX n BYFLOAT 0.1
			INCREX n BYFLOAT 0.1 PERSIST
			INCREX n EXAT 1
			DELEX k IFEQ x
			DELEX k IFEQ f
			DELEX a
			DELIFEQ b 1
			DELIFEQ b 2
		`},
		{"streamcmd", "7.4", `
			XADD s 1-0 a 1
			XADD s 2-0 a 1
			XADD s 3-0 a 1
			XADD s 4-0 a 1
			XADD s 5-0 a 1
			XGROUP CREATE s g 0
			XGROUP CREATE s h 0
			XREADGROUP GROUP g c STREAMS s >
			XREADGROUP GROUP h c STREAMS s >
			XDELEX s IDS 2 1-0 9-0
			XDELEX s DELREF IDS 2 1-0 2
			XDELEX s ACKED IDS 1 3-0
			XACKDEL s g ACKED IDS 2 3-0 9-0
			XACKDEL s h ACKED IDS 1 3-0
			XACKDEL s g DELREF IDS 1 4-0
			XACKDEL s g IDS 1 5-0
			XADD s KEEPREF 6-0 a 1
			XADD s ACKED MAXLEN 0 7-* a 1
			XADD s 8-0 a 1
			XADD s 9-0 a 1
			XADD s 10-0 a 1
			XREADGROUP GROUP g c STREAMS s >
			XREADGROUP GROUP h c NOACK STREAMS s >
			XACK s g 6-0 8-0
			XTRIM s MAXLEN 0 ACKED
			XTRIM s DELREF MINID 9
			XADD s KEEPREF MAXLEN 2 * a 1
			XADD s DELREF MAXLEN ~ 0 * a 1
		`},
	} {
		t.Run(c.family, func(t *testing.T) { enginetest.Replay(t, c.newest, c.requests, all.Families()...) })
	}
}

// Where an old command has a newer option, replicas and AOFs get its result, and never the command.
func TestResultsOfNewerOptionsAreFed(t *testing.T) {
	now := clock.NewManual(enginetest.StartMs).Clock()
	first, second := enginetest.NewAt(t, now, all.Families()...), enginetest.NewAt(t, now, all.Families()...)
	many := "ZADD many"
	for i := range 1200 {
		many += fmt.Sprintf(" %d m%d", i, i)
	}
	for _, line := range []string{
		"SET a abc", "SET b abd9", "SET d old EX 100", "ZADD x 1 a 2 b", "SADD y b c", many, "GEOADD g 1 1 in 1.5 1.2 too 9 9 out",
		"BITOP DIFF d a b", "BITOP DIFF1 a a b", "BITOP ANDOR d a b", "BITOP ONE d a b d", "BITOP ONE d nosuch",
		"ZUNIONSTORE b 3 x y many WEIGHTS 0.1 -inf 1e17 AGGREGATE COUNT", "ZINTERSTORE x 2 x y AGGREGATE COUNT AGGREGATE MIN",
		"ZINTERSTORE x 2 x nosuch AGGREGATE COUNT",
		"GEOSEARCHSTORE d g BYPOLYGON 3 0 0 4 0 0 4 STOREDIST", "GEOSEARCHSTORE d nosuch BYPOLYGON 3 0 0 4 0 0 4",
	} {
		if reply := first.Do(strings.Fields(line)...); strings.HasPrefix(reply, "-") {
			t.Fatalf("%.80s: %s", line, reply)
		}
		for _, effect := range first.Effects() {
			words, _ := quote.Words(effect)
			fed := words[1:]
			if !slices.Contains([]string{"SET", "DEL", "UNLINK", "ZADD", "SADD"}, strings.ToUpper(fed[0])) {
				t.Errorf("%.80s feeds %.80q", line, effect)
			}
			second.Do(fed...)
		}
		if second.Do("DEBUG", "DIGEST") != first.Do("DEBUG", "DIGEST") {
			t.Fatalf("%.80s: the data differ", line)
		}
	}
}
