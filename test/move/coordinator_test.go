package move

import (
	"fmt"
	"net/url"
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
	remove  func(path string)
	// guard writes an entry that only the user jodis with the password word may read.
	guard     func(path, text string)
	addresses string // addresses of the store and of a server that is away
}

func zooKeeper(w *world) coordinator {
	address, dir := fmt.Sprint("127.0.0.1:", peer.ReservePort(w.t)), w.t.TempDir()
	file := w.write("zoo.cfg", fmt.Sprintf("tickTime=500\ndataDir=%s\nclientPortAddress=127.0.0.1\nclientPort=%s\nadmin.enableServer=false\n", dir, address[len("127.0.0.1:"):]))
	java := func(args ...string) *exec.Cmd {
		return exec.Command("java", append([]string{"-XX:TieredStopAtLevel=1", "-Xmx128m", "-cp", "/usr/share/java/zookeeper.jar"}, args...)...)
	}
	shell := func(lines string) string {
		client := java("org.apache.zookeeper.ZooKeeperMain", "-server", address)
		client.Stdin = strings.NewReader("addauth digest jodis:word\n" + lines + "\nquit\n")
		out, _ := client.CombinedOutput() // the text says what is wrong
		return string(out)
	}
	addresses := fmt.Sprintf("127.0.0.1:%d,%s", peer.ReservePort(w.t), address)
	return coordinator{
		command: func() *exec.Cmd { return java("org.apache.zookeeper.server.ZooKeeperServerMain", file) },
		read: func(path string) string {
			return strings.ReplaceAll(shell("get "+path), "Node does not exist", "no entry")
		},
		remove: func(path string) { shell("delete " + path) },
		lines:  "jodis_name = 'zookeeper'\njodis_addr = '" + addresses + "'\njodis_auth = 'jodis:word'\n",
		guard: func(path, text string) {
			shell(fmt.Sprintf("create /codis3\ncreate /codis3/%s\ncreate %s '%s' auth::cdrwa", product, path, text))
		},
		addresses: addresses,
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
		remove: func(path string) { w.must(rest("DELETE", address+"/v2/keys"+path, nil, nil)) },
		lines:  "jodis_name = 'etcd'\njodis_compatible = true\njodis_addr = '" + address + "'\n",
		guard: func(path, text string) {
			put := func(route string, body object) { // etcd answers 201 for what is new
				if err := rest("PUT", address+"/v2/"+route, body, nil); err != nil && !strings.Contains(err.Error(), "status 201") {
					w.t.Fatal(err)
				}
			}
			all := object{"kv": object{"read": []string{"/*"}}}
			put("auth/users/root", object{"user": "root", "password": "root"})
			put("auth/roles/guest", object{"role": "guest", "permissions": object{"kv": object{"write": []string{"/*"}}}})
			put("auth/roles/reader", object{"role": "reader", "permissions": all})
			put("auth/users/jodis", object{"user": "jodis", "password": "word", "roles": []string{"reader"}})
			put("auth/enable", nil)
			put("keys"+path+"?value="+url.QueryEscape(text), nil)
		},
		addresses: fmt.Sprintf("127.0.0.1:%d,http://%s", peer.ReservePort(w.t), address),
	}
}

// topomPath is the entry by which the dashboard is found.
const topomPath = "/codis3/" + product + "/topom"

func (c *codis) topomEntry() string {
	return fmt.Sprintf(`{"token":"t","admin_addr":%q,"product_name":%q}`, c.dashboard, product)
}

// A proxy that starts before the store and the dashboard's entry finds the dashboard when both are there, unless it has no right to the entry.
func TestProxyFindsTheDashboardInTheCoordinator(t *testing.T) {
	needsAll(t)
	for option, kind := range map[string]func(*world) coordinator{"--zookeeper": zooKeeper, "--etcd": etcd} {
		t.Run(option[2:], func(t *testing.T) {
			t.Parallel()
			c := newPlace(t).startCodis("sync", 1)
			c.assign()
			store := kind(c.world)
			stranger := c.launchMember("", option, store.addresses)
			c.awaitLog(stranger, "Connection refused")
			c.run(store.command())
			c.awaitLog(stranger, "There is no such entry")
			store.guard(topomPath, c.topomEntry())
			c.awaitLog(stranger, map[string]string{"--zookeeper": "user and password with permission", "--etcd": "401 Unauthorized"}[option])
			p := c.startMember("", option+"="+store.addresses, option+"-auth=jodis:word")
			c.connect(p.sock).Want("SET a 1", "OK")
		})
	}
}

// A proxy has an entry for Jodis while it serves, also after a deletion, a restart of the store or a hang, and none when it has ended or died.
func TestEntryForJodis(t *testing.T) {
	needsAll(t)
	for prefix, kind := range map[string]func(*world) coordinator{"/jodis/shop/proxy-": zooKeeper, "/zk/codis/db_shop/proxy/": etcd} {
		t.Run(strings.Split(prefix, "/")[1], func(t *testing.T) {
			t.Parallel()
			c := newPlace(t).startCodis("sync", 0)
			store := kind(c.world)
			server := c.run(store.command())
			p := c.startMember(store.lines+"jodis_timeout = '3s'", "--dashboard", c.dashboard)
			path, entry := prefix+c.tokenOf(p), `"addr": "`+p.sock+`"`
			await := func(text string) {
				t.Helper()
				got := ""
				wait.For(t, "the store says "+text, func() bool { got = store.read(path); return strings.Contains(got, text) }, func() { t.Log(got) })
			}
			await(entry)
			store.remove(path)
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
			c.awaitLog(p, "has the entry")
			await(entry)
			c.signal(p.program, syscall.SIGTERM)
			p.end(t)
			if !strings.Contains(store.read(path), "no entry") {
				t.Error("the entry is still there when the proxy has ended")
			}
		})
	}
}
