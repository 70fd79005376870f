package verify

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

func TestMain(m *testing.M) { peer.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func address(n deploy.Node) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(n.Port)) }

// outcome is what a run of kvorum verify has printed, and its exit status.
type outcome struct {
	t      *testing.T
	text   string
	status int
}

// start starts kvorum verify, and returns a function that waits for it.
func start(t *testing.T, args ...string) func() outcome {
	t.Helper()
	_, await := startProcess(t, args...)
	return await
}

func startProcess(t *testing.T, args ...string) (*os.Process, func() outcome) {
	t.Helper()
	var out strings.Builder
	cmd := exec.CommandContext(t.Context(), peer.Binary(t), append([]string{"verify"}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	must(t, cmd.Start())
	return cmd.Process, func() outcome {
		t.Helper()
		if err := cmd.Wait(); err != nil && !errors.As(err, new(*exec.ExitError)) {
			t.Error(err)
		}
		return outcome{t, out.String(), cmd.ProcessState.ExitCode()}
	}
}

func run(t *testing.T, args ...string) outcome {
	t.Helper()
	return start(t, args...)()
}

func (o outcome) want(status int, parts ...string) outcome {
	o.t.Helper()
	if o.status != status || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(o.text, part) }) {
		o.t.Errorf("exit status %d, want %d and %q:\n%s", o.status, status, parts, o.text)
	}
	return o
}

var (
	differenceLine = regexp.MustCompile(`(?m)^  (?:db \d+|library) ".*": .*$`)
	summaryLine    = regexp.MustCompile(`(\d+) equal, (\d+) different, (\d+) not compared`)
)

// sums returns the counters of all comparisons.
func (o outcome) sums() (equal, different, busy int) {
	for _, m := range summaryLine.FindAllStringSubmatch(o.text, -1) {
		for i, sum := range []*int{&equal, &different, &busy} {
			n, _ := strconv.Atoi(m[1+i]) // it is digits
			*sum += n
		}
	}
	return equal, different, busy
}

// wantDifferences checks that the run has found one difference for each of some beginnings of lines, and no other.
func (o outcome) wantDifferences(beginnings ...string) outcome {
	o.t.Helper()
	lines := differenceLine.FindAllString(o.text, -1)
	_, different, _ := o.sums()
	missing := slices.DeleteFunc(slices.Clone(beginnings), func(beginning string) bool {
		return slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, "  "+beginning) })
	})
	if len(missing) > 0 || different != len(beginnings) || o.status != min(len(beginnings), 1) {
		o.t.Errorf("exit status %d with %d differences, want %d. Not found: %q\n%s", o.status, different, len(beginnings), missing, o.text)
	}
	return o
}

func (o outcome) wantEqualAtLeast(keys int) outcome {
	o.t.Helper()
	if equal, _, _ := o.sums(); equal < keys {
		o.t.Errorf("%d keys were found equal, want at least %d:\n%s", equal, keys, o.text)
	}
	return o
}

// pipeline is a connection that sends many commands at once.
type pipeline struct {
	net.Conn
	replies *resp.ReplyReader
}

func dial(t *testing.T, n deploy.Node) pipeline {
	t.Helper()
	conn, err := net.Dial("unix", n.Sock())
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return pipeline{conn, resp.NewReplyReader(bufio.NewReader(conn))}
}

// do runs lines of words. It passes over MOVED, so each master of a cluster can be given all lines.
func (p pipeline) do(lines ...string) error {
	for batch := range slices.Chunk(lines, 500) {
		var requests []byte
		for _, line := range batch {
			requests = resp.AppendCommandStrings(requests, strings.Split(line, " ")...)
		}
		if _, err := p.Write(requests); err != nil {
			return err
		}
		for _, line := range batch {
			reply, err := p.replies.Read()
			if err != nil {
				return err
			}
			if reply.Type == '-' && !strings.HasPrefix(string(reply.Str), "MOVED") {
				return fmt.Errorf("%.100s: %s", line, reply.Str)
			}
		}
	}
	return nil
}

func send(t *testing.T, n deploy.Node, lines ...string) {
	t.Helper()
	must(t, dial(t, n).do(lines...))
}

// secret is in all values, and must never be printed.
const secret = "s3cr3t"

// write returns a command that makes or changes the key with a number, whose type follows from that number.
func write(number, version int) string {
	forms := []string{"SET key:%d %s", "SET key:%d %s PXAT 4102444800000", "HSET key:%d f %s", "SADD key:%d %s", "ZADD key:%d 0.1 %s", "RPUSH key:%d %s"}
	return fmt.Sprintf(forms[number%len(forms)], number, secret+strconv.Itoa(version))
}

func fill(t *testing.T, keys int, masters ...deploy.Node) {
	t.Helper()
	lines := make([]string, keys)
	for i := range lines {
		lines[i] = write(i, 0)
	}
	for _, n := range masters {
		send(t, n, lines...)
	}
}

// awaitReplica returns when a replica has all that was written to its master before.
func awaitReplica(t *testing.T, master, replica deploy.Node) {
	t.Helper()
	goal := field(master, "master_repl_offset")
	wait.For(t, "that the replica catches up", func() bool { return field(replica, "master_repl_offset") >= goal })
}

// field returns a number of INFO, or the calls of a command; 0 if there is none.
func field(n deploy.Node, name string) int {
	m := regexp.MustCompile(`(?m)^` + name + `:(?:calls=)?(\d+)`).FindStringSubmatch(n.Ask("INFO", "everything"))
	if m == nil {
		return 0
	}
	number, _ := strconv.Atoi(m[1]) // it is digits
	return number
}

// tamper runs commands on a replica alone.
func tamper(t *testing.T, replica deploy.Node, lines ...string) {
	t.Helper()
	send(t, replica, slices.Concat([]string{"CONFIG SET replica-read-only no"}, lines, []string{"CONFIG SET replica-read-only yes"})...)
}

// repeat sends the lines of a function one by one, and calls it again, until the test ends.
func repeat(t *testing.T, n deploy.Node, lines func() []string) {
	t.Helper()
	p := dial(t, n)
	var ended atomic.Bool
	var running sync.WaitGroup
	t.Cleanup(func() {
		ended.Store(true)
		running.Wait()
	})
	running.Go(func() {
		for !ended.Load() {
			for _, line := range lines() {
				if err := p.do(line); err != nil {
					t.Errorf("the load: %v", err)
					return
				}
			}
		}
	})
}

// startLoad writes to a master until the test ends, in the ways that make two copies look different for a moment. It changes the keys
// of fill, but deletes none.
func startLoad(t *testing.T, master deploy.Node, keys int) {
	t.Helper()
	random, round := rand.New(rand.NewPCG(uint64(seed.Of(t)), 0)), 0
	send(t, master, "XGROUP CREATE load:stream g 0 MKSTREAM", "SET load:here x")
	repeat(t, master, func() []string {
		round++
		other := strconv.Itoa(random.IntN(2000))
		return []string{
			"INCR load:counter", "SET load:lock x", write(random.IntN(keys), round), "DEL load:lock", "SET load:flag " + strconv.Itoa(round%2),
			"SET load:expires:" + other + " x PX " + strconv.Itoa(1+random.IntN(300)), "EXPIRE load:counter " + strconv.Itoa(100+round%100),
			"RENAME load:here load:there", "HINCRBY load:hash " + other + " 1", "RENAME load:there load:here",
			"SET load:type x", "DEL load:type", "RPUSH load:type x", "PFADD load:hll " + other,
			"XADD load:stream MAXLEN 100 * f v", "XREADGROUP GROUP g c NOACK STREAMS load:stream >",
		}
	})
}

// runProgram runs another program of kvorum, which must succeed.
func runProgram(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(peer.Binary(t), args...).CombinedOutput(); err != nil {
		t.Fatalf("kvorum %q: %v\n%s", args, err, out)
	}
}
