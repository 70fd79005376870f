package dashboard

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvorum/admin/survey"
	"kvorum/client"
	"kvorum/internal/wait"
)

// spread follows the advice after a failover that has left two of three masters on one host.
func (b *browser) spread() {
	b.t.Helper()
	b.firstLine("would not survive the loss of host")
	b.click("Spread…", "would not survive")
	b.sees("Fail over from")
	b.review("plan-of-a-spread")
	b.carryOut()
}

// Each action of a cluster is done on the page, and its effect is checked on the servers.
func TestBrowserChangesACluster(t *testing.T) {
	needBrowser(t)
	s, backups := startSite(t, true, true), t.TempDir()
	_, b := s.open("--backup-dir", backups)
	old := s.writer()
	replica := s.replicaOf(old)
	slotsOf := func(n *server) string {
		_, own, _ := strings.Cut(n.ask("CLUSTER", "NODES"), "myself,")
		own, _, _ = strings.Cut(own, "\n")
		return strings.Join(strings.Fields(own)[6:], " ")
	}

	b.click("Fail over: " + old.address())
	b.sees("then they swap roles")
	b.click("Cancel")
	old.want("OK", "SET", nightKey, "1")
	b.click("Fail over: " + old.address())
	b.carryOut()
	b.sees(replica.address() + " was promoted to master")
	wait.For(t, "the old master follows", func() bool { return old.follows(replica) })
	b.spread()
	b.firstLine("All nodes are healthy")
	replica = s.writer()

	added := s.newServer(4)
	b.click("Add node…")
	b.fill("Address", added.address())
	b.fill("Role", "master")
	b.carryOut()
	b.click("Migrate slots…")
	b.fill("From", replica.address())
	b.fill("To", added.address())
	b.fill("Number of slots", "100")
	b.click("Show plan")
	b.sees("slots 0–99 (100 in total)")
	b.review("plan-of-a-move")
	b.carryOut()
	b.sees("100 slots moved from " + replica.address())
	if have := slotsOf(added); have != "0-99" {
		t.Errorf("the new master has the slots %q", have)
	}
	b.click("Rebalance…")
	b.carryOut()
	b.until("four equal masters", "all('.group bdi').filter((e) => e.textContent === '4,096 slots').length === 4")

	b.click(added.address())
	b.click("Drain…")
	b.carryOut()
	if have := slotsOf(added); have != "" {
		t.Errorf("the master still has the slots %q", have)
	}
	b.until("the page knows it", "!named('Drain…')")
	b.click("Remove…")
	b.carryOut()
	b.sees("not part of the deployment")
	if known := client.ParseInfo(replica.ask("CLUSTER", "INFO"))["cluster_known_nodes"]; known != "6" {
		t.Errorf("the cluster has %s nodes", known)
	}

	b.click("Overview")
	b.click("Change setting…")
	b.fill("Setting", "maxmemory-policy")
	b.fill("Value", "allkeys-lru")
	b.carryOut()
	for _, n := range s.servers[:6] {
		n.want("maxmemory-policy allkeys-lru", "CONFIG", "GET", "maxmemory-policy")
	}
	b.click("Back up…")
	b.carryOut()
	if files, _ := filepath.Glob(backups + "/*/*"); len(files) != 4 {
		t.Errorf("the backup has the files %q", files)
	}
}

// A move that somebody has left half way is shown, and repaired.
func TestBrowserRepairsAMove(t *testing.T) {
	needBrowser(t)
	s := startSite(t, true, true)
	_, b := s.open()
	from := s.writer()
	to := s.servers[1]
	if from == to {
		to = s.servers[2]
	}
	slot := from.ask("CLUSTER", "KEYSLOT", nightKey)
	to.want("OK", "CLUSTER", "SETSLOT", slot, "IMPORTING", from.ask("CLUSTER", "MYID"))
	from.want("OK", "CLUSTER", "SETSLOT", slot, "MIGRATING", to.ask("CLUSTER", "MYID"))
	b.sees("Migrating slots " + slot + " from " + from.address())
	b.click("Repair slots…")
	b.carryOut()
	to.want("1", "GET", nightKey)
}

// Failovers and changes of replicas are done on the page, under Sentinels and without them.
func TestBrowserChangesReplicas(t *testing.T) {
	needBrowser(t)
	s := startSite(t, false, true)
	_, b := s.open()
	old, added := s.writer(), s.newServer(4)
	b.click("Fail over: " + old.address())
	b.carryOut()
	master := s.writer()
	wait.For(t, "the old master follows", func() bool { return old.follows(master) })
	b.sees(master.address() + " was promoted to master")
	b.firstLine("All nodes are healthy")
	b.click("Add node…")
	b.fill("Address", added.address())
	b.carryOut()
	wait.For(t, "the new replica follows", func() bool { return added.follows(master) })
	b.click(s.sentinels[0].address())
	b.sees("would become master")
	b.review("sentinel")
	b.click("Overview")
	b.click(old.address())
	b.click("Remove…")
	b.carryOut()
	wait.For(t, "the Sentinels know two replicas", func() bool { return strings.Contains(s.sentinels[2].ask("INFO", "sentinel"), "slaves=2,sentinels=3") })
	b.sees("not part of the deployment")
	old.want("OK", "SET", "own", "1")

	second := startServer(t, here, true, "--replicaof", old.host, old.port)
	b.call("Page.navigate", fields{"url": startPage(t, "--connect", old.address()).url}, nil)
	b.sees("in sync")
	b.click("Fail over: " + old.address())
	b.carryOut()
	wait.For(t, "the roles are swapped", func() bool { return old.follows(second) })
}

func packed(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write([]byte(text))
	_ = w.Close()
	return out.String()
}

func TestBrowserKeys(t *testing.T) {
	needBrowser(t)
	s := startServer(t, here, true)
	s.want("OK", "DEBUG", "POPULATE", "3000", "session")
	s.want("OK", "DEBUG", "POPULATE", "40", "shop:cart")
	s.want("OK", "SET", "shop:order:7", packed(`{"id":7,"items":[{"name":"茶","count":2}],"paid":true}`), "EX", "5000")
	s.want("3", "HSET", "shop:user:1", "name", "Ada", "settings", `{"theme":"dark"}`, "packed", "\x82\xa1a\x01\xa1b\x92\xc3\xc0")
	b := openBrowser(t, startPage(t, "--connect", s.address()))
	b.click("Keys")
	b.sees("Keys so far")
	b.click("Tree")
	b.click("shop:")
	b.click("order:")
	b.click("7")
	b.sees(`"name": "茶"`)
	b.review("keys-tree")
	b.click("Set TTL")
	b.fill("Seconds", "")
	b.click("Save")
	b.sees("no TTL")
	s.want("-1", "TTL", "shop:order:7")

	b.click("List")
	b.fill("Pattern", "shop:")
	b.click("Search")
	b.click("shop:user:1")
	b.sees("MessagePack")
	b.emulate(wide, "light")
	b.review("keys-list")
	b.click("Edit: name")
	b.fill("Value", "Grace")
	b.review("keys-edit")
	b.click("Save")
	b.click("Delete: packed")
	b.click("Delete")
	b.click("Add element")
	b.fill("Field", "city")
	b.fill("Value", "上海")
	b.click("Save")
	b.click("Rename")
	b.fill("Name", "shop:user:2")
	b.click("Save")
	b.until("the key is renamed", "all('.value h2')[0].textContent === 'shop:user:2'")
	s.want("Grace  上海", "HMGET", "shop:user:2", "name", "packed", "city")
	b.click("Delete key")
	b.click("Delete")
	b.click("New key")
	b.fill("Name", "shop:note")
	b.fill("Value", "first")
	b.click("Save")
	b.click("Edit")
	b.fill("Value", "second")
	b.click("Save")
	b.until("the value is shown", "all('.string')[0].textContent === 'second'")
	s.want(" second", "MGET", "shop:user:2", "shop:note")
	s.want("OK", "JSON.SET", "shop:doc", "$", `{"tags":["new"]}`)
	s.want("1", "BF.ADD", "shop:seen", "7")
	b.click("Search")
	b.click("shop:doc")
	b.sees(`"tags": [`)
	b.review("keys-json")
	b.click("shop:seen")
	b.sees("Capacity")
	b.review("keys-bloom")
	s.want("2", "DEL", "shop:doc", "shop:seen")
	b.click("Largest")
	b.until("the largest key is first", "all('.found li')[0].textContent.includes('shop:order:7')")
	b.click("Delete by prefix…")
	b.click("Show plan")
	b.sees("permanently deleted: 42")
	b.carryOut()
	s.want("3000", "DBSIZE")
	repeat(t, func() { s.ask("GET", "session:5") })
	b.click("Hot")
	b.until("the hot key is shown", "all('.found li').length === 1 && !!named('session:5')")
}

// The keyboard alone leads from the top of the page to the console, sends a command, repeats it, and declines a question.
func TestBrowserConsole(t *testing.T) {
	needBrowser(t)
	s := startServer(t, here, true)
	b := openBrowser(t, startPage(t, "--connect", s.address()))
	b.firstLine("All nodes are healthy")
	b.eval("named('Overview').focus()")
	for _, key := range []string{"Tab", "Tab", "Enter"} {
		b.press(key)
	}
	b.until("the line has the focus", "document.activeElement === control('Command')")
	b.call("Input.insertText", fields{"text": "INCR visits"}, nil)
	b.press("Enter")
	b.sees("(integer) 1")
	b.press("ArrowUp")
	b.press("Enter")
	b.sees("(integer) 2")
	b.call("Input.insertText", fields{"text": "FLUSHALL"}, nil)
	b.press("Enter")
	b.sees("can lose data")
	b.press("Escape")
	b.until("the line has the focus again", "scope === document.body && document.activeElement === control('Command')")
	s.want("2", "GET", "visits")
	b.fill("Command", "FLUSHALL")
	b.click("Send")
	b.sees("can lose data")
	b.click("Send")
	b.sees("OK")
	s.want("0", "DBSIZE")
	b.review("console")
}

// A page whose dashboard hangs does not go on saying that all is well.
func TestBrowserMissesTheDashboard(t *testing.T) {
	needBrowser(t)
	p := startPage(t, "--connect", startServer(t, here, true).address())
	b := openBrowser(t, p)
	for _, step := range []struct {
		signal syscall.Signal
		line   string
	}{{syscall.SIGCONT, "All nodes are healthy"}, {syscall.SIGSTOP, "No connection to the dashboard"}, {syscall.SIGCONT, "All nodes are healthy"}} {
		if err := p.process.Signal(step.signal); err != nil {
			t.Fatal(err)
		}
		b.firstLine(step.line)
	}
}

// Names, values and settings with markup, control characters and right-to-left text are shown as text.
func TestBrowserShowsAnythingAsText(t *testing.T) {
	needBrowser(t)
	const markup = `<img/src=x/onerror=alert(1)><script>alert(2)</script>"'&amp;`
	const odd, shown = markup + "\x1b[31m\x00\u202eשלום", markup + `\x1b[31m\x00\xe2\x80\xaeשלום`
	s := startServer(t, here, false, "--slowlog-log-slower-than", "0")
	s.want("1", "HSET", odd, odd, odd)
	s.want("OK", "CONFIG", "SET", "masteruser", markup+"\u202e")
	named, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer named.Close()
	if _, err := named.DoChecked("CLIENT", "SETNAME", markup); err != nil {
		t.Fatal(err)
	}
	b := openBrowser(t, startPage(t, "--connect", s.address()))
	harmless := func(text string) {
		t.Helper()
		b.sees(text)
		if b.eval(`document.querySelectorAll('img, body script').length === 0 && !/[\x00-\x08\x1b\u202e]/.test(document.body.textContent)`) != "true" {
			t.Errorf("the page has markup or control characters:\n%s", b.eval("scope.innerHTML"))
		}
	}
	b.click(s.address())
	b.click("Slow log")
	harmless(`<script>alert(2)</script>`)
	b.click("Clients")
	harmless(markup)
	b.click("Configuration")
	harmless(markup + `\xe2\x80\xae`)
	b.click("Keys")
	b.click(shown)
	b.sees("Elements: 1")
	harmless(shown)
	b.review("odd-text")
	b.click("Edit: " + shown[:60])
	b.fill("Value", `\x00`+markup)
	b.click("Save")
	b.click("Console")
	s.want("\x00"+markup, "HGET", odd, odd)
	b.fill("Command", "RANDOMKEY")
	b.click("Send")
	harmless(`<script>alert(2)</script>`)
	b.eval("location.hash = '#node/%' + args[0]", markup)
	harmless("not part of the deployment")
}

func TestBrowserLogsInBelowAPath(t *testing.T) {
	needBrowser(t)
	s := guarded(t, true)
	b := openBrowser(t, behindProxy(t, false, "--connect", s.address(), "--user", "watcher", "--pass", "watches"), "--ignore-certificate-errors")
	b.fill("User", "reader")
	b.fill("Password", "wrong")
	b.press("Enter")
	b.sees("Wrong user name or password")
	b.review("login")
	b.fill("Password", "reads")
	b.press("Enter")
	b.firstLine("All nodes are healthy")
	b.click("Keys")
	b.click("shop:1")
	b.sees("apple")
	b.click("Delete key")
	b.click("Delete")
	b.sees("NOPERM")
	b.click("Cancel")
	b.click("Log out reader")
	b.until("nothing is left but the login", "!!control('Password') && !scope.innerText.includes('apple')")
}

// The main views in both languages, wide and narrow, light and dark.
func TestBrowserViews(t *testing.T) {
	needBrowser(t)
	s := startSite(t, true, true)
	_, b := s.open()
	master := s.writer()
	master.want("OK", "CONFIG", "SET", "maxmemory", "64mb", "slowlog-log-slower-than", "1")
	repeat(t, func() {
		master.ask("HSET", "{"+nightKey+"}:"+strconv.Itoa(rand.IntN(1000)), "name", strings.Repeat("x", rand.IntN(2000)))
	})
	b.until("the charts have a course", "all('.tile canvas').length === 12")
	b.review("well-en-wide-dark")
	b.click(master.address())
	for part, text := range map[string]string{"INFO": "used_memory", "Latency by command": "hset", "Slow log": "HSET", "Configuration": "differ on other nodes"} {
		b.click(part)
		b.sees(text)
		b.review("node-" + strings.ToLower(strings.Fields(part)[0]))
	}
	b.click("Overview")
	s.replicaOf(master).kill()
	master.want("OK", "CONFIG", "SET", "maxmemory", "1mb")
	for _, language := range [][2]string{{"en", "is out of memory"}, {"zh", "内存已满"}} {
		if language[0] == "zh" {
			b.click("中文")
		}
		b.firstLine(language[1])
		for name, width := range map[string]int{"wide": wide, "narrow": narrow} {
			for _, colours := range []string{"light", "dark"} {
				b.emulate(width, colours)
				b.until("the colours", "document.documentElement.dataset.theme === args[0]", colours)
				b.review(fmt.Sprintf("first-%s-%s-%s", language[0], name, colours))
			}
		}
	}
	b.emulate(narrow, "dark")
	b.click("键")
	b.click("树")
	b.sees("{b}:")
	b.review("keys-zh-narrow-dark")
}

// All that a browser without a cache loads for the first view of 200 nodes is less than 100 KB. The time is only logged.
func TestBrowserFirstViewOf200Nodes(t *testing.T) {
	needBrowser(t)
	var seeds []string
	for range 100 {
		master := startServer(t, here, false)
		startServer(t, here, false, "--replicaof", master.host, master.port)
		seeds = append(seeds, master.address())
	}
	p := startPage(t, "--connect", strings.Join(seeds, ","))
	overview, _ := json.Marshal(p.await("all nodes are well", func(now *survey.Overview) bool { return len(now.Nodes) == 200 && len(now.Problems) == 0 }))
	b := openBrowser(t, p)
	b.until("all nodes are shown", "all('.servers .address').length === 200")
	took := b.eval("new Promise((drawn) => requestAnimationFrame(() => setTimeout(() => drawn(Math.round(performance.now())))))")
	b.mu.Lock()
	files := b.wireBytes
	b.mu.Unlock()
	loaded := files + len(packed(string(overview))) // the first event of the stream
	t.Logf("the first view took %s ms and %d bytes", took, loaded)
	if loaded > 100_000 || files == 0 {
		t.Errorf("the first view took %d bytes", loaded)
	}
	b.review("first-200-nodes")
}
