package crash

import (
	"bufio"
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/internal/need"
	"kvorum/internal/seed"
	"kvorum/resp"
	"kvorum/server/servertest"
)

func TestMain(m *testing.M) { need.LongPackage(m) }

// binary returns the path of the server: a new build, or the program that KVORUM_SERVER names.
func binary(t *testing.T, dir string) string {
	if bin := os.Getenv("KVORUM_SERVER"); bin != "" {
		return bin
	}
	bin := filepath.Join(dir, "kvorum")
	out, err := exec.Command("go", "build", "-o", bin, "kvorum/cmd/kvorum").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return bin
}

// process is a server whose data are in a directory.
type process struct {
	cmd *exec.Cmd
	out bytes.Buffer
}

// launch starts a server with an AOF. args are the program and further directives.
func launch(t *testing.T, dir string, args ...string) *process {
	t.Helper()
	args = append(args, "--port", "0", "--unixsocket", filepath.Join(dir, "s"), "--dir", dir, "--save", "", "--appendonly", "yes")
	p := &process{cmd: exec.Command(args[0], args[1:]...)}
	p.cmd.Stdout, p.cmd.Stderr = &p.out, &p.out
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.kill() })
	for until := time.Now().Add(2 * time.Minute); ; {
		if conn, err := net.Dial("unix", filepath.Join(dir, "s")); err == nil {
			line := ""
			if _, err = conn.Write([]byte("EXISTS x\r\n")); err == nil {
				line, _ = bufio.NewReader(conn).ReadString('\n')
			}
			_ = conn.Close()
			if line == ":0\r\n" {
				return p
			}
		}
		if time.Now().After(until) {
			p.kill()
			t.Fatalf("the server does not start:\n%s", p.out.String())
		}
		time.Sleep(2 * time.Millisecond) // pause between two attempts to connect
	}
}

// kill ends the process by SIGKILL and waits until it has ended.
func (p *process) kill() {
	_ = p.cmd.Process.Kill() // fails if the process has ended
	_ = p.cmd.Wait()         // returns an error because the process was killed
}

// crashWritesMax is the most writes that are acknowledged before the server is killed.
const crashWritesMax = 4000

// writer is a client that appends numbers to a list of its own, several in one pipeline.
type writer struct {
	key         string
	sent, acked int
	crash       func() // called for each acknowledged write
}

// load writes until the server has ended.
func (w *writer) load(sock string, pipeline int) {
	conn, err := net.Dial("unix", sock)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	r := bufio.NewReader(conn)
	for {
		var b []byte
		for range pipeline {
			b = resp.AppendCommandStrings(b, "RPUSH", w.key, strconv.Itoa(w.sent))
			w.sent++
		}
		if _, err := conn.Write(b); err != nil {
			return
		}
		for range pipeline {
			line, err := r.ReadString('\n')
			if err != nil || line[0] != ':' {
				return
			}
			w.acked++
			w.crash()
		}
	}
}

// No acknowledged write is missing after the process was killed, whatever it was doing, and whatever appendfsync says.
func TestKilledServerKeepsWhatItAcknowledged(t *testing.T) {
	rounds, _ := strconv.Atoi(os.Getenv("KVORUM_KILLS"))
	if rounds == 0 {
		rounds = 4
	}
	dir, err := os.MkdirTemp("", "kv") // short: the path of a socket has 107 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	bin := binary(t, dir)
	rng := rand.New(rand.NewPCG(seed.Of(t), 1))
	total := 0
	for round := range rounds {
		policy := []string{"everysec", "always", "no"}[round%3]
		args := []string{bin, "server", "--appendfsync", policy, "--auto-aof-rewrite-min-size", "16kb", "--auto-aof-rewrite-percentage", "50"}
		p := launch(t, dir, args...)
		var writers []*writer
		var wait sync.WaitGroup
		// The server is killed after a random number of writes, while others are being sent.
		now, left := make(chan struct{}), &atomic.Int64{}
		left.Store(1 + rng.Int64N(crashWritesMax))
		crash := func() {
			if left.Add(-1) == 0 {
				close(now)
			}
		}
		for i := range 8 {
			w := &writer{key: fmt.Sprintf("round%d:%d", round, i), crash: crash}
			writers = append(writers, w)
			pipeline := 1 + rng.IntN(8)
			wait.Go(func() { w.load(filepath.Join(dir, "s"), pipeline) })
		}
		select {
		case <-now:
		case <-time.After(2 * time.Minute):
			t.Error("writes are not acknowledged")
		}
		p.kill()
		wait.Wait()
		p = launch(t, dir, args...)
		c := servertest.NewConn(t, mustDial(t, filepath.Join(dir, "s")))
		for _, w := range writers {
			check(t, c, w)
			total += w.acked
		}
		p.kill()
	}
	t.Logf("%d kills, %d writes acknowledged", rounds, total)
}

// check compares a list with what its writer has recorded.
func check(t *testing.T, c *servertest.Conn, w *writer) {
	t.Helper()
	c.Write(resp.AppendCommandStrings(nil, "LRANGE", w.key, "0", "-1"))
	list := c.Read()
	for i, v := range list.Elems {
		if string(v.Str) != strconv.Itoa(i) {
			t.Fatalf("%s: element %d is %q", w.key, i, v.Str)
		}
	}
	if n := len(list.Elems); n < w.acked || n > w.sent {
		t.Fatalf("%s: %d writes are there; %d were acknowledged, %d sent", w.key, n, w.acked, w.sent)
	}
}
