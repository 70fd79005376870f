package all_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/engine/enginetest"
	"kvorum/engine/upkeep"
	"kvorum/resp"
)

// agingWindow is the number of elements or keys that a load keeps.
const agingWindow = 50

// agingLoads are what applications do all day. The commands of one repetition are separated by semicolons, and a repetition takes two
// milliseconds.
//
//	once ...    a command that runs only at the start
//	wait ...    a command of a second client, which blocks until a later command serves it
//	fails ...   a command that must reply an error
//	<new>       the number of the repetition
//	<old>       that of agingWindow repetitions before
//	<deadline>  one fixed time in the far future
//	<members>   so many members that a set of them is freed lazily
//	<long>      a text of some hundred bytes
//	_           a blank inside of an argument
var agingLoads = map[string]string{
	"queue":            "RPUSH k <new>; LTRIM k -50 -1; LPUSH j <new>; LREM j 1 <old>",
	"waiting consumer": "wait BLMOVE jobs<new> taken LEFT RIGHT 0; RPUSH jobs<new> job; LPOP taken; wait BZPOPMIN z 100; ZADD z 1 <new>",
	"set":              "SADD k m<new>; SREM k m<old>; SADD ints <new>; SREM ints <old>",
	"leaderboard":      "ZADD k <new> m<new>; ZINCRBY k 0.5 m<new>; ZREMRANGEBYSCORE k -inf <old>",
	"hash":             "HSET k f<new> <new>; HDEL k f<old>",
	"JSON":             `JSON.MERGE k $ {"m<new>":[1,"<long>"],"m<old>":null}`,
	"stream": "XGROUP CREATE k g<new> $ MKSTREAM; wait XREADGROUP GROUP g<new> c BLOCK 0 STREAMS k >; XADD k MAXLEN 50 <new>-1 f v; " +
		"XGROUP DESTROY k g<new>",
	"consumers": "once XGROUP CREATE k g $ MKSTREAM; XADD k MAXLEN 50 <new>-1 f v; XREADGROUP GROUP g c<new> STREAMS k >; " +
		"XCLAIM k g other 0 <new>-1; XACK k g <old>-1; XGROUP DELCONSUMER k g c<old>",
	"idempotent producer": "XADD k IDMP producer r<new> MAXLEN 50 * f v",

	"sessions that expire":     "SET s<new> v PX 100",
	"sessions that end":        "SET s<new> v EX 90000; DEL s<old>",
	"refreshed TTLs":           "SET k v EX 90000; PERSIST k; EXPIRE k 80000; HSETEX h EX 90000 FIELDS 1 f v",
	"one deadline":             "DEL k; SADD k a; PEXPIREAT k <deadline>",
	"one deadline of fields":   "DEL k; HSETEX k PXAT <deadline> FIELDS 1 f v",
	"fields that expire":       "HSETEX k PX 100 FIELDS 1 f<new> v",
	"fields that are deleted":  "HSETEX k EX 90000 FIELDS 1 f<new> v; HDEL k f<old>",
	"large values that expire": "SADD k <members>; PEXPIRE k 1",

	"renames":     "SADD next <members>; PEXPIREAT next <deadline>; RENAME next k",
	"databases":   "SADD k <members>; PEXPIREAT k <deadline>; MOVE k 1; SWAPDB 0 1; UNLINK k",
	"transaction": "WATCH w<new>; MULTI; SADD k <members>; SUNIONSTORE copy k; DEL k; EXEC",
	"script": "EVAL redis.call('SADD',KEYS[1],unpack(ARGV))_redis.call('SUNIONSTORE',KEYS[2],KEYS[1])_redis.call('DEL',KEYS[1]) " +
		"2 k copy <members>",
	"failing script": "fails EVAL redis.call('SET',KEYS[1],ARGV[1])_error(ARGV[1]) 1 k <new>",
}

// TestAgingUnderLoads repeats commands that together keep the size of the data, while elements and keys come and go. So it sees what
// a value leaks inside. Timers are left to the server's own background work, which the test lets run to its end before each reading.
func TestAgingUnderLoads(t *testing.T) {
	for name, commands := range agingLoads {
		t.Run(name, func(t *testing.T) {
			p, process, data := newAgingPair(t), newProcessGauges(2<<10), newPairGauges(4<<10)
			load := newAgingLoad(t, p, commands)
			checkAging(t, fewerIfChecked(2*agingWindow, agingWindow), append(process.list(), data.list()...), func(times int) {
				for range times {
					load.repeat(t)
				}
				p.read(data, p.finishBackground)
				process.read(p.feedBytes())
			})
		})
	}
}

// finishBackground lets a server do all background work that is due within a second. A slice runs to its end, as the clock stands still.
func (p *agingPair) finishBackground(s *enginetest.Server) {
	clock := p.Hand.Clock()
	for range int(time.Second / upkeep.IdleNs) {
		p.Hand.Advance(upkeep.IdleNs / 1e6)
		s.Worker.Hasten()
		s.Worker.Tick(clock.MonoNs())
	}
}

// agingLoad is a row of agingLoads under way.
type agingLoad struct {
	p        *agingPair
	commands [][]string
	number   int // of the repetition
}

// firstNumber has as many digits as all that follow, so that the elements keep their size.
const firstNumber = 10_000_000

func newAgingLoad(t *testing.T, p *agingPair, commands string) *agingLoad {
	var members string
	for i := range largeCount {
		members += " member" + strconv.Itoa(i)
	}
	constants := strings.NewReplacer("<members>", members, "<deadline>", strconv.Itoa(enginetest.StartMs+1e9), "<long>", strings.Repeat("v", 300))
	l := &agingLoad{p: p, number: firstNumber}
	for line := range strings.SplitSeq(constants.Replace(commands), ";") {
		words := strings.Fields(line)
		for i := range words {
			words[i] = strings.ReplaceAll(words[i], "_", " ")
		}
		if words[0] == "once" {
			succeed(t, p.Master, words[1:]...)
		} else {
			l.commands = append(l.commands, words)
		}
	}
	return l
}

// fill returns the words of a command for this repetition.
func (l *agingLoad) fill(command []string) []string {
	words := make([]string, len(command))
	for i, word := range command {
		if strings.Contains(word, "<") {
			word = strings.ReplaceAll(word, "<new>", strconv.Itoa(l.number))
			word = strings.ReplaceAll(word, "<old>", strconv.Itoa(l.number-agingWindow))
		}
		words[i] = word
	}
	return words
}

func (l *agingLoad) repeat(t *testing.T) {
	master := l.p.Master
	waiter := master.Session("waiter", 2)
	for _, command := range l.commands {
		served := l.p.Served
		switch words := l.fill(command); words[0] {
		case "wait":
			if reply := master.Serve(waiter, resp.AppendCommandStrings(nil, words[1:]...)); waiter.Wait == nil {
				t.Fatalf("%q does not block: %q", words, reply)
			}
		case "fails":
			if reply := master.Do(words[1:]...); reply[0] != '-' {
				t.Fatalf("%q does not fail: %q", words, reply)
			}
		default:
			succeed(t, master, words...)
		}
		if l.p.Served > served {
			master.Worker.Released(waiter)
		}
	}
	if waiter.Wait != nil {
		t.Fatal("the client that waits was not served")
	}
	l.p.Replicate()
	l.p.Hand.Advance(2)
	l.number++
}
