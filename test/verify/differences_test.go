package verify

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"kvorum/test/deploy"
)

const manyKeys = 100_000

// plant is a difference: commands for the master, then commands for its replica alone, and the beginning of the line that reports it.
// The commands are separated by |.
type plant struct{ both, replica, line string }

var plants = []plant{
	{"SET p:lost v", "DEL p:lost", `db 0 "p:lost": missing on REPLICA`},
	{"PING", "SET p:extra v", `db 0 "p:extra": missing on MASTER`},
	{"PING", "SELECT 9|SET p:extra v|SELECT 0", `db 9 "p:extra": missing on MASTER`},
	{"SELECT 5|SET p:moved v|SELECT 0", "SELECT 5|DEL p:moved|SELECT 0", `db 5 "p:moved": missing on REPLICA`},
	{"SADD p:type v", "DEL p:type|RPUSH p:type v", `db 0 "p:type": a set on MASTER, a list on REPLICA`},
	{"SET p:string " + secret + "1", "SET p:string " + secret + "2", `db 0 "p:string": the values differ (string)`},
	{"RPUSH p:list a b", "LMOVE p:list p:list LEFT RIGHT", `db 0 "p:list": the values differ (list)`},
	{"HSET p:hash a 1 b 2", "HSET p:hash a 2 b 1", `db 0 "p:hash": the values differ (hash)`},
	{"SADD p:set 1 2", "SREM p:set 2|SADD p:set 3", `db 0 "p:set": the values differ (set)`},
	{"ZADD p:zset 1 a", "ZADD p:zset 1.0000000000000002 a", `db 0 "p:zset": the values differ (zset)`},
	{"XADD p:stream 1-1 f a", "DEL p:stream|XADD p:stream 1-1 f b", `db 0 "p:stream": the values differ (stream)`},
	{"XADD p:group 1-1 f a|XGROUP CREATE p:group g 0", "XGROUP SETID p:group g 1-1", `db 0 "p:group": the consumer groups`},
	{"XADD p:pending 1-1 f a|XGROUP CREATE p:pending g 0|XREADGROUP GROUP g c STREAMS p:pending >", "XCLAIM p:pending g d 0 1-1",
		`db 0 "p:pending": the pending entries differ`},
	{"SET p:ttl v PXAT 4102444800000", "PEXPIREAT p:ttl 4102444805000", `db 0 "p:ttl": expires at 2100-01-01T00:00:00Z on MASTER, expires at 2100-01-01T00:00:05Z`},
	{"SET p:persist v EX 100000", "PERSIST p:persist", `db 0 "p:persist": expires at`},
	{"SET p:\x1b[2J\n\xff v", "DEL p:\x1b[2J\n\xff", `db 0 "p:\x1b[2J\n\xff": missing on REPLICA`},
}

var (
	fieldTTLPlant = plant{"HSET p:field a 1 b 2|HPEXPIREAT p:field 4102444800000 FIELDS 2 a b",
		"HPEXPIREAT p:field 4102444700000 FIELDS 1 a|HPEXPIREAT p:field 4102444900000 FIELDS 1 b", `db 0 "p:field": the TTLs of fields differ`}
	modulePlants = []plant{
		{`JSON.SET p:json $ {"a":[1,2]}`, "JSON.SET p:json $.a[1] 3", `db 0 "p:json": the values differ (ReJSON-RL)`},
		{"BF.ADD p:bloom a", "BF.ADD p:bloom b", `db 0 "p:bloom": the values differ (MBbloom--)`},
	}
)

func library(result int) string {
	return fmt.Sprintf("#!lua name=lib\nredis.register_function('f', function() return %d end)", result)
}

// sow plants differences, and returns the lines that report them.
func sow(t *testing.T, master, replica deploy.Node, plants ...plant) (lines []string) {
	t.Helper()
	for _, p := range plants {
		send(t, master, strings.Split(p.both, "|")...)
		awaitReplica(t, master, replica)
		tamper(t, replica, strings.Split(p.replica, "|")...)
		lines = append(lines, strings.NewReplacer("MASTER", address(master), "REPLICA", address(replica)).Replace(p.line))
	}
	return lines
}

//kvorum:also peers
func TestVerifyFindsExactlyThePlantedDifferences(t *testing.T) {
	t.Parallel()
	for _, kinds := range []string{"kk", "kr", "rk"} {
		t.Run(kinds, func(t *testing.T) {
			t.Parallel()
			nodes := deploy.Group(t, kinds)
			master, replica := nodes[0], nodes[1]
			fill(t, manyKeys, master)
			master.Must("FUNCTION", "LOAD", library(1))
			chosen := slices.Clone(plants)
			if (master.Ours || master.IsNewer()) && (replica.Ours || replica.IsNewer()) {
				chosen = append(chosen, fieldTTLPlant)
			}
			if master.Ours && replica.Ours {
				chosen = append(chosen, modulePlants...)
			}
			lines := append(sow(t, master, replica, chosen...), `library "lib": the code differs`)
			replica.Must("CONFIG", "SET", "replica-read-only", "no")
			replica.Must("FUNCTION", "LOAD", "REPLACE", library(2))
			startLoad(t, master, manyKeys)

			o := run(t, address(replica)).wantDifferences(lines...).wantEqualAtLeast(manyKeys * 99 / 100)
			o.want(1, "The master may be the copy that is wrong", "To resync a replica")
			if strings.Contains(o.text, secret) || strings.Contains(o.text, "\x1b") || !utf8.ValidString(o.text) {
				t.Errorf("a value or a control character was printed:\n%q", o.text)
			}
		})
	}
}

func TestTwentyRunsUnderLoadFindNothing(t *testing.T) {
	t.Parallel()
	master := deploy.Group(t, "kk")[0]
	fill(t, manyKeys, master)
	startLoad(t, master, manyKeys)
	var runs sync.WaitGroup
	for range 4 { // each run waits for the keys that never hold still
		runs.Go(func() {
			for range 5 {
				run(t, address(master)).wantDifferences().wantEqualAtLeast(manyKeys * 99 / 100)
			}
		})
	}
	runs.Wait()
}

// large returns the commands that make a value of each type which takes many pieces, and plants at their ends.
func large(elements int) (lines []string, ends []plant) {
	lines = []string{"SETRANGE big:string 3000000 a", "XGROUP CREATE big:pending g 0 MKSTREAM"}
	for i := 1; i <= elements; i++ {
		for _, form := range []string{"RPUSH big:list #", "HSET big:hash f# v", "SADD big:set m#", "ZADD big:zset # m#", "XADD big:stream #-1 f v", "XADD big:pending #-1 f v"} {
			lines = append(lines, strings.ReplaceAll(form, "#", strconv.Itoa(i)))
		}
	}
	lines = append(lines, "XREADGROUP GROUP g c STREAMS big:pending >")
	for name, form := range map[string]string{
		"string": "SETRANGE big:string 3000000 b", "list": "LSET big:list -1 x", "hash": "HSET big:hash f# w", "set": "SREM big:set m#",
		"zset": "ZINCRBY big:zset 1 m#", "stream": "XDEL big:stream #-1", "pending": "XACK big:pending g #-1",
	} {
		ends = append(ends, plant{"PING", strings.ReplaceAll(form, "#", strconv.Itoa(elements)), `db 0 "big:` + name + `"`})
	}
	return lines, ends
}

func TestLargeValuesAreReadInPiecesToTheirEnd(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kk")
	master, replica := nodes[0], nodes[1]
	lines, ends := large(5000)
	send(t, master, lines...)
	run(t, address(master)).wantDifferences().wantEqualAtLeast(len(ends))
	for _, command := range []string{"getrange", "lrange", "hscan", "sscan", "zrange", "xrange", "xpending"} {
		if calls := field(master, "cmdstat_"+command); calls < 8 {
			t.Errorf("%d calls of %s have read a large value", calls, command)
		}
	}

	lines = sow(t, master, replica, ends...)
	run(t, address(master)).wantDifferences(lines...)
}

//kvorum:also peers
func TestEncodingsMakeNoDifference(t *testing.T) {
	t.Parallel()
	ours := deploy.Spec{Ours: true}.Server(t)
	theirs := deploy.Spec{}.Server(t, "--hash-max-ziplist-entries", "0", "--set-max-intset-entries", "0", "--zset-max-ziplist-entries", "0",
		"--list-max-ziplist-size", "1", "--hll-sparse-max-bytes", "0", "--stream-node-max-entries", "1")
	same := []string{"RPUSH list 1 two 3", "XADD stream 1-1 f v", "XADD stream 2-1 f v", "XGROUP CREATE stream g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS stream >"}
	send(t, ours, append(same, "HSET hash a 1 b 2", "SADD set 1 2 3", "ZADD zset 0.1 a -0 b inf c 1e20 d", "SET string 12", "PFADD hll a b c", "SET ttl v EX 1000")...)
	send(t, theirs, append(same, "HSET hash b 2 a 1", "SADD set 3 2 1", "ZADD zset 1e20 d inf c 0 b 0.1 a", "APPEND string 1", "APPEND string 2",
		"PFADD hll c b a", "PFCOUNT hll", "SET ttl v PXAT "+strconv.FormatInt(ours.Must("PEXPIRETIME", "ttl").Int+700, 10))...)
	run(t, address(ours), "--against", address(theirs)).want(0, "8 equal, 0 different, 0 not compared")
}

func TestKeyInUseDiffersIfItsValueHoldsStill(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kk")
	master, replica := nodes[0], nodes[1]
	lines := sow(t, master, replica, plant{"SET session a EX 1000", "SET session b EX 1000", `db 0 "session": the values differ`},
		plant{"SET lost a EX 1000", "DEL lost", `db 0 "lost": missing on REPLICA`})
	seconds := 1000
	repeat(t, master, func() []string {
		seconds++
		return []string{"EXPIRE session " + strconv.Itoa(seconds), "EXPIRE lost " + strconv.Itoa(seconds)}
	})
	run(t, address(master)).wantDifferences(lines...)
}

func TestKeyThatNeverHoldsStillIsNotCompared(t *testing.T) {
	t.Parallel()
	first, second := deploy.Spec{Ours: true}.Server(t), deploy.Spec{Ours: true}.Server(t)
	send(t, first, "INCR counter")
	send(t, second, "SET counter 0")
	repeat(t, first, func() []string { return []string{"INCR counter"} })
	run(t, address(first), "--against", address(second), "--retry-time", "3").want(0, "0 equal, 0 different, 1 not compared", `such as db 0 "counter"`, "not all keys were compared")
}
