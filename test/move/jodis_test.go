package move

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// coordinator is a real ZooKeeper or etcd.
type coordinator struct {
	command func() *exec.Cmd
	read    func(path string) string // what its own client, or its own protocol, shows of an entry
	lines   string                   // for proxy.toml
}

func zooKeeper(w *world) coordinator {
	address, dir := fmt.Sprint("127.0.0.1:", peer.ReservePort(w.t)), w.t.TempDir()
	file := w.write("zoo.cfg", fmt.Sprintf("tickTime=500\ndataDir=%s\nclientPortAddress=127.0.0.1\nclientPort=%s\nadmin.enableServer=false\n", dir, address[len("127.0.0.1:"):]))
	java := func(args ...string) *exec.Cmd {
		return exec.Command("java", append([]string{"-XX:TieredStopAtLevel=1", "-Xmx128m", "-cp", "/usr/share/java/zookeeper.jar"}, args...)...)
	}
	return coordinator{
		command: func() *exec.Cmd { return java("org.apache.zookeeper.server.ZooKeeperServerMain", file) },
		read: func(path string) string {
			client := java("org.apache.zookeeper.ZooKeeperMain", "-server", address)
			client.Stdin = strings.NewReader("addauth digest jodis:word\nget " + path + "\nquit\n")
			out, _ := client.CombinedOutput() // the text says what is wrong
			return strings.ReplaceAll(string(out), "Node does not exist", "no entry")
		},
		lines: fmt.Sprintf("jodis_name = 'zookeeper'\njodis_addr = '127.0.0.1:%d,%s'\njodis_auth = 'jodis:word'\n", peer.ReservePort(w.t), address),
	}
}

func etcd(w *world) coordinator {
	address, peers, dir := fmt.Sprint("127.0.0.1:", peer.ReservePort(w.t)), fmt.Sprint("http://127.0.0.1:", peer.ReservePort(w.t)), w.t.TempDir()
	return coordinator{
		command: func() *exec.Cmd {
			return exec.Command("etcd", "--enable-v2", "--data-dir", dir, "--listen-client-urls", "http://"+address, "--advertise-client-urls", "http://"+address,
				"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers)
		},
		read: func(path string) string {
			var reply struct{ Node struct{ Value string } }
			if err := rest("GET", address+"/v2/keys"+path, nil, &reply); err != nil {
				return strings.ReplaceAll(err.Error(), "Key not found", "no entry")
			}
			return reply.Node.Value
		},
		lines: "jodis_name = 'etcd'\njodis_compatible = true\njodis_addr = '" + address + "'\n",
	}
}

// A proxy has an entry for Jodis while it serves, also after a restart of the store and after it has hung, and none when it has ended or died.
func TestEntryForJodis(t *testing.T) {
	needsAll(t)
	for folder, kind := range map[string]func(*world) coordinator{"/jodis/shop/proxy-": zooKeeper, "/zk/codis/db_shop/proxy/": etcd} {
		t.Run(strings.Split(folder, "/")[1], func(t *testing.T) {
			t.Parallel()
			c := newPlace(t).startCodis("sync", 0)
			store := kind(c.world)
			server := c.run(store.command())
			p := c.startMember(store.lines+"jodis_timeout = '3s'", "--dashboard", c.dashboard)
			path, entry := folder+c.tokenOf(p), `"addr": "`+p.sock+`"`
			await := func(text string) {
				t.Helper()
				got := ""
				wait.For(t, "the store says "+text, func() bool { got = store.read(path); return strings.Contains(got, text) }, func() { t.Log(got) })
			}
			await(entry)
			c.must(server.Kill())
			c.run(store.command())
			await(entry)
			c.must(child.Pause(p.Pid()))
			await("no entry")
			c.signal(p.program, syscall.SIGCONT)
			await(entry)
			c.signal(p.program, syscall.SIGKILL)
			p.end(t)
			c.startAgain(p)
			c.awaitOnline(p)
			wait.For(t, "the new process has made the entry", func() bool { return strings.Contains(p.log.Text(), "has the entry") })
			await(entry)
			c.signal(p.program, syscall.SIGTERM)
			if p.end(t); !strings.Contains(store.read(path), "no entry") {
				t.Error("the entry is still there when the proxy has ended")
			}
		})
	}
}
