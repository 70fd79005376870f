package move

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// codisProxy starts kvorum by a link with the name codis-proxy.
func (w *world) codisProxy(args ...string) program {
	link := filepath.Join(w.t.TempDir(), "codis-proxy")
	w.must(os.Symlink(peer.Binary(w.t), link))
	return w.run(exec.Command(link, args...))
}

// The command line of codis-proxy works as it is, with the file that --default-config prints.
func TestCommandLineOfCodisProxy(t *testing.T) {
	t.Parallel()
	c := newPlace(t).startCodis("sync", 1)
	c.assign()
	printer := c.codisProxy("--default-config")
	printer.end(t)
	p := &proxy{sock: filepath.Join(c.dir, "proxy")}
	c.admins[p] = fmt.Sprint("127.0.0.1:", peer.ReservePort(t))
	file := c.write("proxy.conf", strings.NewReplacer("0.0.0.0:11080", c.admins[p], "0.0.0.0:19000", p.sock, `"tcp4"`, `"unix"`).Replace(printer.log.Text()))
	if text, _ := os.ReadFile(file); strings.Count(string(text), c.admins[p])+strings.Count(string(text), p.sock) != 2 {
		t.Fatalf("the default file lacks an address:\n%s", text)
	}
	store, pidFile, log := filepath.Join(c.dir, "files"), filepath.Join(c.dir, "pid"), filepath.Join(c.dir, "log", "proxy.log")
	p.program = c.codisProxy("--config="+file, "--filesystem", store, "--log="+log, "--log-level=debug", "--ncpu=1", "--max-ncpu=1", "--ulimit=64",
		"--pidfile="+pidFile, "--product_name="+product, "--product_auth", productAuth, "--session_auth=open")
	awaitLog := func(text string) {
		t.Helper()
		wait.For(t, "the log of the day has "+text, func() bool {
			days, _ := filepath.Glob(log + ".????-??-??")
			for _, day := range days {
				if lines, _ := os.ReadFile(day); strings.Contains(string(lines), text) {
					return true
				}
			}
			return false
		})
	}
	awaitLog(topomPath + " cannot be read")
	c.must(os.MkdirAll(filepath.Dir(filepath.Join(store, "data", topomPath)), 0o700))
	c.write(filepath.Join("files", "data", topomPath), c.topomEntry())
	c.awaitOnline(p)
	awaitLog("Slot 1023")
	c.signal(p.program, syscall.SIGUSR1)
	awaitLog("has been read again")
	a := c.connect(p.sock)
	a.Want("SET a 1", "-NOAUTH")
	a.Want("AUTH open", "OK")
	a.Want("SET a 1", "OK")
	var stats struct {
		Runtime struct {
			Procs int `json:"num_procs"`
		}
	}
	c.must(rest("GET", c.admins[p]+"/proxy/stats", nil, &stats))
	if stats.Runtime.Procs != 1 {
		t.Errorf("the proxy uses %d processors", stats.Runtime.Procs)
	}
	if pid, _ := os.ReadFile(pidFile); strings.TrimSpace(string(pid)) != fmt.Sprint(p.Pid()) {
		t.Errorf("the pid file has %q", pid)
	}

	var slots json.RawMessage
	c.must(rest("GET", c.admins[p]+"/proxy/slots", nil, &slots))
	c.signal(p.program, syscall.SIGINT)
	if status := p.end(t); status != 0 {
		t.Errorf("the proxy ends with status %d", status)
	}
	alone := c.startMember("", "--fillslots", c.write("slots.json", string(slots)))
	c.connect(alone.sock).Want("GET a", "1")
}

// A wrong command line of codis-proxy gets an error that names the option.
func TestWrongCommandLinesOfCodisProxy(t *testing.T) {
	t.Parallel()
	w := newPlace(t)
	for line, want := range map[string]string{
		"--version":                        "version: kvorum",
		"-t":                               "syntax is ok",
		"-t --etcd=a:1 --dashboard=a:1":    "--etcd and --dashboard exclude each other",
		"-t --etcd=a --zookeeper-auth=a:b": "--zookeeper-auth needs --zookeeper",
		"-t --etcd=a --etcd-auth=word":     "USER:PASSWORD",
		"-t --log-level=LOUD":              "none of ERROR",
		"-t --ncpu=0":                      "less than 1",
		"-t --ulimit=2147483647":           "may have only",
		"-t --product_name=a/b":            "product_name must",
		"-t --session_auth=":               "--session_auth",
		"-t --fillslots=" + w.write("object.json", "{}"):             "list of slots",
		"-t --fillslots=" + w.write("beyond.json", `[{"id": 1024}]`): "invalid slot id",
	} {
		p := w.codisProxy(strings.Fields(line)...)
		if status := p.end(t); (status == 0) != !strings.Contains(line, "=") || !strings.Contains(p.log.Text(), want) {
			t.Errorf("%s: status %d, %s", line, status, p.log.Text())
		}
	}
	if p := w.start("proxy", "-t", "pools.yml", "--ncpu=2"); p.end(t) != 1 || !strings.Contains(p.log.Text(), "--ncpu is for Codis") {
		t.Errorf("with a file of twemproxy: %s", p.log.Text())
	}
}
