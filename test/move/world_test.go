package move

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/internal/child"
	"kvorum/internal/relay"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/talk"
)

func TestMain(m *testing.M) { peer.Main(m) }

// waitTimeout is the longest wait for a process.
const waitTimeout = 3 * time.Minute

// world is a pool with its proxies, and a cluster.
type world struct {
	t       *testing.T
	dir     string
	old     []*peer.Server
	cluster *cluster.Cluster
	proxies []*proxy
	from    []string // the options of the import that name the pool
	trap    trap

	movesBack bool // the import under test moves the keys back
}

// newWorld returns a world that has only its cluster.
func newWorld(t *testing.T, replicas string, nodeArgs ...string) *world {
	w := newPlace(t)
	w.cluster = cluster.Start(t, "kkk", replicas, nodeArgs...)
	return w
}

// newPlace returns a world that has no process yet.
func newPlace(t *testing.T) *world {
	dir, err := os.MkdirTemp("", "kv") // short enough for the path of a Unix socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return &world{t: t, dir: dir}
}

// oldArgs are the arguments of all old servers.
var oldArgs = []string{"--save", "", "--repl-diskless-sync-delay", "0"}

// addPool starts proxies for the old servers, with further directives, in which {n} stands for the number of the proxy.
func (w *world) addPool(proxies int, lines ...string) {
	var direct, relayed []string
	for i, s := range w.old {
		direct, relayed = append(direct, s.Sock()), append(relayed, w.relay(fmt.Sprint("relay", i), s.Sock()))
	}
	lines = append(lines, "moves_to: "+w.nodes())
	for i := range proxies {
		sock := filepath.Join(w.dir, fmt.Sprint("proxy", i))
		w.startProxy(sock, w.write(fmt.Sprint(i, ".yml"), strings.ReplaceAll(poolText(sock, direct, lines), "{n}", fmt.Sprint(i))))
	}
	w.from = []string{"--from-pool", w.write("import.yml", strings.ReplaceAll(poolText("127.0.0.1:1", relayed, lines), "{n}", "0"))}
}

// nodes returns the addresses of the masters of the cluster, with blanks between them.
func (w *world) nodes() string {
	var all []string
	for _, n := range w.cluster.Masters {
		all = append(all, addressOf(n))
	}
	return strings.Join(all, " ")
}

func addressOf(n *cluster.Node) string { return fmt.Sprintf("%s:%d", n.Host, n.Port) }

func poolText(listen string, servers, lines []string) string {
	text := "shop:\n  listen: " + listen + "\n  redis: true\n  hash: murmur\n  hash_tag: \"{}\"\n  timeout: 120000\n"
	for _, line := range lines {
		text += "  " + line + "\n"
	}
	text += "  servers:\n"
	for i, s := range servers {
		text += fmt.Sprintf("   - %s:1 server%d\n", s, i)
	}
	return text
}

func (w *world) write(name, text string) (path string) {
	path = filepath.Join(w.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
	return path
}

func (w *world) read(path string) string {
	text, err := os.ReadFile(path)
	w.must(err)
	return string(text)
}

// program is a process, which ends with the test.
type program struct {
	*child.Process
	log *child.Log
}

func (w *world) start(args ...string) program {
	w.t.Helper()
	cmd := exec.Command(peer.Binary(w.t), args...)
	cmd.Env = append(os.Environ(), "XDG_CACHE_HOME="+w.dir, "TERM=dumb")
	return w.run(cmd)
}

func (w *world) run(cmd *exec.Cmd) program {
	w.t.Helper()
	p := program{log: &child.Log{}}
	var err error
	if p.Process, err = child.Start(cmd, p.log); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		if _ = p.Kill(); w.t.Failed() { // the process may have ended
			w.t.Logf("%v:\n%s", cmd.Args, p.text())
		}
	})
	return p
}

// text returns what the program has printed, without the lines for single keys.
func (p program) text() (text string) {
	for line := range strings.Lines(p.log.Text()) {
		if !strings.HasPrefix(line, "Migrating ") {
			text += line
		}
	}
	return text
}

// end waits until the program has ended, and returns its exit status.
func (p program) end(t *testing.T) int {
	t.Helper()
	select {
	case <-p.Done():
	case <-time.After(waitTimeout):
		t.Fatal("the program does not end")
	}
	return p.ExitCode()
}

// proxy is a process of kvorum proxy.
type proxy struct {
	program
	sock string
	args []string
}

func (w *world) startProxy(sock string, args ...string) *proxy {
	p := &proxy{sock: sock, args: append([]string{"proxy"}, args...)}
	w.proxies = append(w.proxies, p)
	w.startAgain(p)
	return p
}

func (w *world) startAgain(p *proxy) {
	w.t.Helper()
	p.program = w.start(p.args...)
	if err := p.Await(w.t.Context(), waitTimeout, func() error {
		c, err := peer.Connect(p.sock)
		if err == nil {
			c.Close()
		}
		return err
	}); err != nil {
		w.t.Fatal(err)
	}
}

// awaitLog waits until a proxy has logged a text.
func (w *world) awaitLog(p *proxy, text string) {
	w.t.Helper()
	wait.For(w.t, "the proxy logs "+text, func() bool { return strings.Contains(p.log.Text(), text) })
}

// startImport starts the import. Unless the options say otherwise, no proxy gives the move up because the machine is busy.
func (w *world) startImport(options ...string) program {
	w.t.Helper()
	at := ""
	for _, n := range w.cluster.Nodes() {
		if at == "" && n.Alive() {
			at = addressOf(n)
		}
	}
	return w.start(append(append([]string{"cluster", "import", at, "--hold", "100000"}, w.from...), options...)...)
}

// imports runs the import, and fails the test unless it ends with a status and prints some texts.
func (w *world) imports(options string, status int, texts ...string) {
	w.t.Helper()
	p := w.startImport(strings.Fields(options)...)
	if got := p.end(w.t); got != status {
		w.t.Fatalf("import %s: status %d, want %d", options, got, status)
	}
	for _, text := range texts {
		if !strings.Contains(p.log.Text(), text) {
			w.t.Fatalf("import %s does not print %q", options, text)
		}
	}
}

// client is a connection whose replies are read as text.
type client struct{ talk.Client }

func (w *world) connect(sock string) client {
	w.t.Helper()
	c, err := peer.Connect(sock)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(c.Close)
	return client{talk.Client{Conn: c, T: w.t}}
}

// trap holds the import up when it has sent a certain request to an old server: no reply reaches it until the trap is released.
type trap struct {
	mu       sync.Mutex
	request  []byte      // nil if the trap is not set
	when     func() bool // not nil: only a request counts for which this holds
	sprung   chan struct{}
	released chan struct{} // not nil while replies are held
}

// set sets the trap for the next request that has some words in a row.
func (tr *trap) set(words ...string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.request, tr.sprung = nil, make(chan struct{})
	for _, word := range words {
		tr.request = resp.AppendBulk(tr.request, []byte(word))
	}
}

// await waits until the import has run into the trap.
func (tr *trap) await(t *testing.T, p program) {
	t.Helper()
	select {
	case <-tr.sprung:
	case <-p.Done():
		t.Fatal("the import has ended before the step")
	case <-time.After(waitTimeout):
		t.Fatal("the import does not come to the step")
	}
}

func (tr *trap) release() {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.released != nil {
		close(tr.released)
		tr.released = nil
	}
}

// Write gets the requests of the import before their server does.
func (tr *trap) Write(b []byte) (int, error) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.request != nil && bytes.Contains(b, tr.request) && (tr.when == nil || tr.when()) {
		tr.request, tr.released = nil, make(chan struct{})
		close(tr.sprung)
	}
	return len(b), nil
}

// heldWriter passes replies on unless a trap holds them.
type heldWriter struct {
	trap *trap
	to   io.Writer
}

func (h heldWriter) Write(b []byte) (int, error) {
	h.trap.mu.Lock()
	released := h.trap.released
	h.trap.mu.Unlock()
	if released != nil {
		<-released
	}
	return h.to.Write(b)
}

// relay returns a Unix socket whose connections go to a server by way of the trap.
func (w *world) relay(name, server string) (sock string) {
	sock = filepath.Join(w.dir, name)
	relay.Start(w.t, server, relay.Options{Socket: sock, Copiers: func() (requests, replies relay.Copier) {
		requests = func(to, from net.Conn) { io.Copy(io.MultiWriter(&w.trap, to), from) }
		replies = func(to, from net.Conn) { io.Copy(heldWriter{&w.trap, to}, from) }
		return requests, replies
	}})
	w.t.Cleanup(w.trap.release)
	return sock
}
