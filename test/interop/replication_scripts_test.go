package interop

import (
	"bufio"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/peer"
)

// Masters before Redis 7 may send scripts in place of what they change, and write them to their AOFs. No
// such server is at hand, so the stream stands here.

const pushAll = "return redis.call('rpush', KEYS[1], unpack(ARGV))"

// streamWithScripts is what such a master sends: scripts alone, by name and in transactions, scripts that
// only read, and commands behind them that need the right database. failing adds a script that fails amid
// its work.
func streamWithScripts(failing bool) (stream []byte) {
	if failing {
		stream = resp.AppendCommandStrings(stream, "EVAL", "redis.call('set', 'half', '1') redis.call('incr', 'half', '2')", "0")
	}
	sum := sha1.Sum([]byte(pushAll))
	name := hex.EncodeToString(sum[:])
	for _, words := range [][]string{
		{"SELECT", "0"}, {"SET", "a", "1"},
		{"EVAL", "return redis.call('incrby', KEYS[1], ARGV[1])", "1", "a", "5"},
		{"SCRIPT", "LOAD", pushAll}, {"EVALSHA", name, "1", "list", "x", "y", "z"}, {"evalsha", strings.ToUpper(name), "1", "list", "u"},
		{"EVAL", "for i = 1, 200 do redis.call('zadd', 'z', i, 'm' .. i) end redis.call('select', '2') redis.call('set', 'other', '1')", "0"},
		{"EVAL", "return redis.call('get', 'a')", "0"},
		{"INCR", "a"},
		{"MULTI"}, {"INCR", "a"}, {"EVAL", "return redis.call('incr', KEYS[1])", "1", "a"}, {"SELECT", "3"}, {"EVALSHA", name, "1", "list", "t"}, {"INCR", "b"}, {"EXEC"},
		{"INCR", "behind"},
		{"EVAL", "redis.call('set', 'due', '1', 'pxat', '4102444800000') redis.call('hset', 'h', 'f', ARGV[1])", "0", "a\r\nb"},
		{"SCRIPT", "FLUSH"}, {"EVAL", pushAll, "1", "list", "s"}, {"EVALSHA", name, "1", "list", "r"},
		{"SET", "end", "1"},
	} {
		stream = resp.AppendCommandStrings(stream, words...)
	}
	return stream
}

// A replica runs the scripts of an old master. Its data, those of its own replicas, and those that its AOF
// gives are the ones that a real replica has.
func TestScriptsOfOldMasters(t *testing.T) {
	t.Parallel()
	stream := streamWithScripts(true)
	port := oldMaster(t, stream, len(stream))
	ours, theirs := startNode(t, peer.StartKvorum, aofOptions()...), startNode(t, peer.StartOracle)
	ours.follow(t, port)
	next := startNode(t, peer.StartKvorum)
	next.follow(t, ours.port)
	theirs.follow(t, port)
	inStep(t, theirs, ours, next)
	digest := theirs.do(t, "DEBUG", "DIGEST")
	later := startNode(t, peer.StartKvorum)
	later.follow(t, ours.port)
	inStep(t, ours, later)
	if reply := ours.do(t, "DEBUG", "LOADAOF"); reply != "OK" || ours.do(t, "DEBUG", "DIGEST") != digest {
		t.Errorf("DEBUG LOADAOF replies %s and gives other data\n%s", reply, ours.Log())
	}
}

// The AOF of an old master, with its scripts, gives the data that a real server makes of it. Redis 7.0
// crashes if a script in an AOF fails.
func TestScriptsInOldLogs(t *testing.T) {
	t.Parallel()
	digests := map[string]string{}
	for name, run := range map[string]starter{"ours": peer.StartKvorum, "theirs": peer.StartOracle} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "appendonly.aof"), streamWithScripts(false), 0o600); err != nil {
			t.Fatal(err)
		}
		n := startNode(t, run, aofOptions("--dir", dir)...)
		n.await(t, "loading", "0")
		digests[name] = n.do(t, "DEBUG", "DIGEST")
		if have := n.do(t, "GET", "a"); have != "9" {
			t.Errorf("%s: a is %q\n%s", n, have, n.Log())
		}
	}
	if digests["ours"] != digests["theirs"] {
		t.Errorf("digests differ: %v", digests)
	}
}

// A replica that is killed amid the scripts of an old master, and comes back with its AOF, runs each of them
// once: it goes on at its offset, or begins anew.
func TestReplicaIsKilledAmidScripts(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seed.Of(t), 0))
	const scripts = 5000
	stream := resp.AppendCommandStrings(nil, "SELECT", "1")
	half := 0
	for i := range scripts {
		if i%10 == 0 {
			stream = resp.AppendCommandStrings(stream, "INCR", "plain")
		}
		stream = resp.AppendCommandStrings(stream, "EVAL", "redis.call('incr', 'n') redis.call('incr', KEYS[1])", "1", "m")
		if i == scripts/2 {
			half = len(stream)
		}
	}
	port := oldMaster(t, stream, half)
	dir := t.TempDir()
	n := startNode(t, peer.StartKvorum, aofOptions("--dir", dir, "--replicaof", "127.0.0.1 "+strconv.Itoa(port))...)
	again := func() {
		t.Helper()
		n.kill(t)
		if err := n.Restart(); err != nil {
			t.Fatal(err)
		}
		n.dial(t)
	}
	for range 3 {
		some := rng.IntN(half)
		wait.For(t, "that a part of the stream is executed", func() bool {
			offset, err := strconv.Atoi(n.info(t, "slave_repl_offset"))
			return err == nil && offset >= some
		})
		again()
	}
	n.await(t, "slave_repl_offset", strconv.Itoa(half))
	wait.For(t, "that the log knows its place in the stream", func() bool {
		files, err := filepath.Glob(filepath.Join(dir, "appendonlydir", "*.history"))
		return err == nil && len(files) == 1
	})
	again()
	n.await(t, "slave_repl_offset", strconv.Itoa(len(stream)))
	n.do(t, "SELECT", "1")
	for key, want := range map[string]int{"n": scripts, "m": scripts, "plain": scripts / 10} {
		if have := n.do(t, "GET", key); have != strconv.Itoa(want) {
			t.Errorf("%s is %s, not %d\n%s", key, have, want, n.Log())
		}
	}
	wait.For(t, "the replica goes on from its place in the stream", func() bool {
		return strings.Contains(n.Log(), "Successful partial resynchronization with master.")
	}, func() { t.Log(n.Log()) })
}

// oldMaster returns the port of a master without data that sends a stream to each of its replicas: up to
// half at first, and everything to those that come back and go on.
func oldMaster(t *testing.T, stream []byte, half int) (port int) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go serveReplica(conn, stream, half)
		}
	}()
	return ln.Addr().(*net.TCPAddr).Port
}

// serveReplica answers a replica until it closes the connection.
func serveReplica(conn net.Conn, stream []byte, half int) {
	defer conn.Close()
	in := bufio.NewReader(conn)
	number := func() int {
		text, err := in.ReadString('\n')
		for err == nil && text == "\n" {
			text, err = in.ReadString('\n')
		}
		n, numErr := strconv.Atoi(strings.TrimRight(text, "\r\n")[min(1, len(text)):])
		if err != nil || numErr != nil {
			return -1
		}
		return n
	}
	for {
		words := make([]string, max(number(), 0))
		if len(words) == 0 {
			return
		}
		for i := range words {
			b := make([]byte, max(number(), 0)+2)
			if _, err := io.ReadFull(in, b); err != nil {
				return
			}
			words[i] = string(b[:len(b)-2])
		}
		switch strings.ToUpper(words[0]) {
		case "PING":
			fmt.Fprint(conn, "+PONG\r\n")
		case "PSYNC":
			if from, err := strconv.Atoi(words[2]); err == nil && from > 0 && from <= len(stream)+1 {
				fmt.Fprintf(conn, "+CONTINUE\r\n%s", stream[from-1:])
				continue
			}
			payload := "REDIS0009\xff" + strings.Repeat("\x00", 8)
			fmt.Fprintf(conn, "+FULLRESYNC %s 0\r\n$%d\r\n%s%s", strings.Repeat("a", 40), len(payload), payload, stream[:half])
		default:
			if len(words) < 2 || !strings.EqualFold(words[1], "ACK") {
				fmt.Fprint(conn, "+OK\r\n")
			}
		}
	}
}
