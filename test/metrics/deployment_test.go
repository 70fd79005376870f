package metrics

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

func TestMain(m *testing.M) { peer.Main(m) }

// waitTimeout only ends tests that hang.
const waitTimeout = 2 * time.Minute

// program is a running program of kvorum with a port for metrics.
type program struct {
	*peer.Server        // the server process; nil for a proxy
	sock         string // Unix socket for clients
	metrics      string // address of metrics-port
}

// deployment has one program of each kind.
type deployment struct{ master, replica, sentinel, node *program }

func (d *deployment) servers() map[string]*program {
	return map[string]*program{"master": d.master, "replica": d.replica, "sentinel": d.sentinel, "node": d.node}
}

func freePort(t *testing.T) string { return strconv.Itoa(peer.ReservePort(t)) }

func startServer(t *testing.T, port string, args ...string) *program {
	metrics := freePort(t)
	s := peer.StartKvorum(t, append([]string{"--bind", "127.0.0.1", "--port", port, "--metrics-port", metrics, "--save", ""}, args...)...)
	return &program{s, s.Sock(), "127.0.0.1:" + metrics}
}

// startDeployment returns when each server has something to tell in every section of INFO.
func startDeployment(t *testing.T) *deployment {
	port, metrics := freePort(t), freePort(t)
	d := &deployment{master: startServer(t, port, "--appendonly", "yes", "--maxmemory", "500mb", "--repl-diskless-sync-delay", "0",
		"--latency-monitor-threshold", "1", "--enable-debug-command", "yes")}
	d.replica = startServer(t, freePort(t), "--replicaof", "127.0.0.1", port)
	d.node = startServer(t, freePort(t), deploy.InCluster(t, 15000)...)
	d.node.ask(t, "CLUSTER ADDSLOTSRANGE 0 16383")
	deploy.AwaitSettled(t, d.master, d.replica)
	s := deploy.Spec{Ours: true}.Sentinel(t, "metrics-port "+metrics,
		"sentinel monitor shop 127.0.0.1 "+port+" 1", "sentinel down-after-milliseconds shop 600000")
	d.sentinel = &program{s.Server, s.Sock(), "127.0.0.1:" + metrics}
	d.work(t)
	d.master.ask(t, "DEBUG SLEEP 0.02")
	deploy.AwaitSentinels(t, "shop", []*program{d.sentinel}, d.master, d.replica)
	return d
}

// startGroup returns a master and its replicas when all are members of a group with min-sync-replicas 1.
func startGroup(t *testing.T, size int) []*program {
	port, args := freePort(t), []string{"--min-sync-replicas", "1", "--min-sync-timeout", "600000", "--repl-diskless-sync-delay", "0"}
	group := []*program{startServer(t, port, args...)}
	for len(group) < size {
		group = append(group, startServer(t, freePort(t), append(args, "--replicaof", "127.0.0.1", port)...))
	}
	for _, member := range group {
		member.await(t, "INFO replication", "sync_members:"+strconv.Itoa(size))
		member.await(t, "INFO replication", "sync_promise:holds")
		if size > 2 {
			member.await(t, "INFO replication", "sync_failover_possible:1")
		}
	}
	return group
}

// work sends the master some commands, among them a miss and an error.
func (d *deployment) work(t *testing.T) {
	for _, line := range []string{"SET a 1", "SET b 2 EX 100000", "GET a", "GET none", "LPUSH a x"} {
		d.master.ask(t, line)
	}
}

// startProxy starts a proxy with one pool, shop, in front of a server.
func startProxy(t *testing.T, server *program, options ...string) (*program, *child.Process) {
	dir, err := os.MkdirTemp("", "kv") // short enough for the path of a Unix socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	port, file := freePort(t), filepath.Join(dir, "nutcracker.yml")
	p := &program{sock: filepath.Join(dir, "proxy"), metrics: "127.0.0.1:" + port}
	write(t, file, fmt.Sprintf("shop:\n  listen: %s\n  redis: true\n  cache_prefixes: hot\n  servers:\n   - %s:1\n", p.sock, server.sock))
	return p, run(t, "http://"+p.metrics+"/metrics", peer.Binary(t), append([]string{"proxy", "--metrics-port", port, "--metrics-bind", "127.0.0.1", file}, options...)...)
}

// startBackup starts the backup of a server.
func startBackup(t *testing.T, server *program) *program {
	p := &program{metrics: "127.0.0.1:" + freePort(t)}
	run(t, "http://"+p.metrics+"/metrics", peer.Binary(t), "backup", "run", t.TempDir(), "--from", server.sock, "--upload-every", "1s", "--metrics", p.metrics)
	until(t, func() string {
		if text, _ := fetch("http://" + p.metrics + "/metrics"); strings.Contains(text, "\nkvorum_backup_newest_point_timestamp_seconds 0\n") {
			return "the backup has no recovery point"
		}
		return ""
	})
	return p
}

func write(t *testing.T, path, text string) {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// run starts a program that ends with the test, and returns when it serves a URL.
func run(t *testing.T, url, name string, args ...string) *child.Process {
	log := &child.Log{}
	p, err := child.Start(exec.Command(name, args...), log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.End(waitTimeout, false)
		if t.Failed() {
			t.Logf("log of %s:\n%s", name, log.Tail())
		}
	})
	if err := p.Await(t.Context(), waitTimeout, func() error { _, err := fetch(url); return err }); err != nil {
		t.Fatal(err)
	}
	return p
}

// ask returns the reply to a command as text.
func (p *program) ask(t *testing.T, line string) string {
	t.Helper()
	c, err := peer.Connect(p.sock)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	v, err := c.Do(strings.Fields(line)...)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return v.Text()
}

// await repeats a command until its reply has a text.
func (p *program) await(t *testing.T, line, want string) {
	t.Helper()
	until(t, func() string {
		if have := p.ask(t, line); !strings.Contains(have, want) {
			return fmt.Sprintf("%s lacks %q: %s", line, want, have)
		}
		return ""
	})
}

// until calls problem until it returns "". The test ends with the last problem if that takes too long.
func until(t *testing.T, problem func() string) {
	t.Helper()
	var last string
	wait.For(t, "the problem above ends", func() bool { last = problem(); return last == "" }, func() { t.Log(last) })
}

func fetch(url string) (string, error) {
	client := http.Client{Timeout: waitTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := client.Get(url)
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err == nil && r.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, r.Status, body)
	}
	return string(body), err
}

// page is what a port for metrics has sent.
type page struct {
	text   string
	kinds  map[string]string  // type of each metric, by its name
	values map[string]float64 // value of each series, by its name and labels as the page writes them
}

func (p *program) page(t *testing.T) page { return readPage(t, "http://"+p.metrics+"/metrics") }

func readPage(t *testing.T, url string) page {
	t.Helper()
	text, err := fetch(url)
	if err != nil {
		t.Fatal(err)
	}
	p := page{text, map[string]string{}, map[string]float64{}}
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); words[0] != "#" {
			at := strings.LastIndexByte(line, ' ')
			if p.values[line[:at]], err = strconv.ParseFloat(words[len(words)-1], 64); err != nil {
				t.Fatalf("%q: %v", line, err)
			}
		} else if words[1] == "TYPE" {
			p.kinds[words[2]] = words[3]
		}
	}
	return p
}

// want checks the value of a series.
func (p page) want(t *testing.T, series string, want float64) {
	t.Helper()
	if have, ok := p.values[series]; !ok || have != want {
		t.Errorf("%s is %v (on the page: %v), want %v", series, have, ok, want)
	}
}
