package tools

import (
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"unicode/utf16"

	"kvorum/base/quote"
	"kvorum/test/peer"
)

// Each line is the arguments of one call. The calls run one after the other on the same server.
const clientCalls = `
PING
SET k v
GET k
GET missing
RPUSH l a b c d e f g h i j k
LRANGE l 0 -1
LRANGE missing 0 -1
HSET h f1 v1 f2 v2
HGETALL h
-3 HGETALL h
-3 --no-raw HGETALL h
-3 HGETALL missing
SADD s 1
-3 SMEMBERS s
-3 SMEMBERS missing
--csv LRANGE l 0 -1
--json LRANGE l 0 -1
--quoted-json LRANGE l 0 -1
--json -2 HGETALL h
--json HGETALL h
--csv -3 HGETALL h
BADCOMMAND x
-e BADCOMMAND x
-e GET k
--csv BADCOMMAND x
--json BADCOMMAND x
-3 DEBUG PROTOCOL double
-3 DEBUG PROTOCOL verbatim
-3 DEBUG PROTOCOL map
-3 DEBUG PROTOCOL set
-3 DEBUG PROTOCOL true
-3 DEBUG PROTOCOL null
--csv -3 DEBUG PROTOCOL true
--json DEBUG PROTOCOL map
-3 DEBUG PROTOCOL push
EVAL "return {1,{2,3,{4}},'x'}" 0
--csv EVAL "return {1,{2,3,{4}},'x'}" 0
--raw EVAL "return {1,{2,3,{4}},'x'}" 0
--no-raw EVAL "return {1,{2,3,{4}},'x'}" 0
-r 3 INCR n
-r 2 -i 0.01 INCR n
-a wrong PING
-a wrong --no-auth-warning PING
--user default --pass x PING
-n 3 SET x y
-n 99 PING
-x SET in
GET in
-X TAG SET in TAG
-X TAG SET in
--quoted-input SET "\"a\\x00\\xf0b\"" "'1 2'"
--json KEYS a*
--quoted-json KEYS a*
--quoted-input GET "\"un"
-d , LRANGE l 0 2
-d , --raw LRANGE l 0 2
-D "" --raw GET k
-D ; -r 2 --raw GET k
-2 -3 PING
-x -X t PING
--bogus
-p
-c PING
COMMAND DOCS GET
-3 COMMAND DOCS GET
MEMORY DOCTOR
LATENCY DOCTOR
MULTI
HELP GET
HELP @hyperloglog
`

// A script that greps the output of redis-cli must not notice which program it called: the same
// bytes go to standard output and standard error, and the status is the same. FAKETTY makes both
// print what they print on a terminal.
func TestClientPrintsWhatRedisCliPrints(t *testing.T) {
	for _, env := range [][]string{nil, {"FAKETTY=1"}} {
		t.Run(fmt.Sprint(env), func(t *testing.T) {
			t.Parallel()
			a, b := peer.StartOracle(t), peer.StartOracle(t)
			for line := range strings.Lines(strings.TrimSpace(clientCalls)) {
				args, ok := quote.Words(strings.TrimSpace(line))
				if !ok {
					t.Fatalf("unbalanced quotes: %s", line)
				}
				c := call{name: "redis-cli", stdin: "from\x00stdin\n", env: env, args: append([]string{"-s", a.Sock()}, args...)}
				want := c.run(t)
				c.ours, c.args[1] = true, b.Sock()
				if have := c.run(t); have != want {
					t.Errorf("redis-cli %s\nprints %q %q, status %d\nwant   %q %q, status %d", strings.TrimSpace(line),
						have.out, have.err, have.status, want.out, want.err, want.status)
				}
			}
		})
	}
}

const typedLines = `
SET a 1
GET a
SELECT 3
GET a
MULTI
SET b 2
SELECT 5
EXEC
GET b
MULTI
DISCARD
SELECT 0
3 INCR n
0 INCR n
GET "x
:set hints
:set foo
:bar
restart

HELP get
help config set
ECHO "a \x41 b"
HSET h f v
HELLO 3
HGETALL h
BADCOMMAND
CLIENT TRACKING on
GET a
SET a 2
GET a
RESET
INFO server
quit
GET a
`

var changing = regexp.MustCompile(`(?m)^(run_id|process_id|uptime_in_.*|server_time_usec|lru_clock|tcp_port):.*$|"id" => .*|^id .*$`)

// Commands typed one a line give what redis-cli gives.
func TestClientReadsLinesAsRedisCliDoes(t *testing.T) {
	for _, env := range [][]string{nil, {"FAKETTY=1"}} {
		var shown [2]result
		for i := range shown {
			c := call{name: "redis-cli", stdin: typedLines, env: env, ours: i == 1, args: []string{"-s", peer.StartOracle(t).Sock()}}
			shown[i] = c.run(t)
			shown[i].out = changing.ReplaceAllString(shown[i].out, "$1")
		}
		if shown[0] != shown[1] {
			t.Errorf("%v: it prints\n%s%s\nwant\n%s%s", env, shown[1].out, shown[1].err, shown[0].out, shown[0].err)
		}
	}
}

// A file of commands gives the same output however an editor has saved it.
func TestClientReadsFilesOfEditors(t *testing.T) {
	sock := peer.StartOracle(t).Sock()
	const lines = "SET name Zoë\r\nGET name\r\n"
	wide := func(order binary.AppendByteOrder, text string) (saved string) {
		for _, unit := range utf16.Encode([]rune(text)) {
			saved = string(order.AppendUint16([]byte(saved), unit))
		}
		return saved
	}
	for name, stdin := range map[string]string{
		"UTF-8": lines, "UTF-8 with a byte-order mark": "\uFEFF" + lines, "UTF-16LE": wide(binary.LittleEndian, "\uFEFF"+lines),
		"UTF-16BE": wide(binary.BigEndian, "\uFEFF"+lines), "CR in quotes": "SET a \"\r\"\nECHO Zoë\n",
	} {
		c := call{name: "redis-cli", ours: true, stdin: stdin, args: []string{"-s", sock}}
		if have := c.run(t); have.out != "OK\nZoë\n" || have.err != "" {
			t.Errorf("%s: it prints %q %q", name, have.out, have.err)
		}
	}
	for stdin, cause := range map[string]string{wide(binary.LittleEndian, lines): "zero byte", "DEL a\rGET name\r": "carriage return"} {
		c := call{name: "redis-cli", ours: true, stdin: stdin, args: []string{"-s", sock}}
		if have := c.run(t); have.out != "" || have.status != 1 || !strings.Contains(have.err, "line 1: The line has a "+cause) {
			t.Errorf("%q: %+v", stdin, have)
		}
	}
}

// Without a server the message and the status are those that scripts wait for.
func TestClientSaysThatThereIsNoServer(t *testing.T) {
	for _, args := range [][]string{{"-s", t.TempDir() + "/none", "PING"}, {"-h", "127.0.0.1", "-p", fmt.Sprint(peer.ReservePort(t)), "PING"}} {
		c := call{name: "redis-cli", args: args}
		want := c.run(t)
		c.ours = true
		if have := c.run(t); have != want {
			t.Errorf("%q: %+v, want %+v", args, have, want)
		}
	}
}
