package move

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
	"kvorum/test/talk"
)

// codis is a deployment of Codis, played or real. Each of its servers begins as the only one of a group, from number 1 on.
type codis struct {
	*world
	dashboard string
	servers   []string
	admins    map[*proxy]string
}

func (w *world) startCodis(method string, groups int) *codis {
	c := &codis{world: w, admins: map[*proxy]string{}}
	if bin := os.Getenv("CODIS_BIN"); bin == "" {
		c.dashboard = w.playDashboard(method)
	} else {
		c.dashboard = fmt.Sprint("127.0.0.1:", peer.ReservePort(w.t))
		w.run(exec.Command(filepath.Join(bin, "codis-dashboard"), "--config", w.write("dashboard.toml", fmt.Sprintf(
			"coordinator_name = 'filesystem'\ncoordinator_addr = '%s/store'\nproduct_name = '%s'\nproduct_auth = '%s'\nadmin_addr = '%s'\nmigration_method = '%s'\n",
			w.dir, product, productAuth, c.dashboard, method))))
		wait.For(w.t, "the dashboard answers", func() bool { return rest("GET", c.dashboard+"/topom", nil, nil) == nil })
	}
	for group := 1; group <= groups; group++ {
		c.servers = append(c.servers, c.startServer())
		c.admin("group/create", group)
		c.admin("group/add", group, c.servers[group-1])
	}
	w.from = []string{"--from-codis", c.dashboard, "--from-pass", productAuth}
	return c
}

func (c *codis) startServer() (address string) {
	bin := os.Getenv("CODIS_BIN")
	if bin == "" {
		return c.playServer(peer.StartOracle(c.t, append(oldArgs, "--requirepass", productAuth, "--masterauth", productAuth)...))
	}
	port := strconv.Itoa(peer.ReservePort(c.t))
	c.run(exec.Command(filepath.Join(bin, "codis-server"), c.write(port+".conf", fmt.Sprintf(
		"bind 127.0.0.1\nport %s\ndir %s\nrequirepass %s\nmasterauth %[3]s\nsave \"\"\nrepl-diskless-sync-delay 0\n", port, c.t.TempDir(), productAuth))))
	wait.For(c.t, "the server answers", func() bool { _, err := ask("127.0.0.1:"+port, "PING"); return err == nil })
	return "127.0.0.1:" + port
}

// admin does what codis-admin does.
func (c *codis) admin(route string, args ...any) {
	c.t.Helper()
	url := c.dashboard + "/api/topom/" + route + "/" + xauth("["+product+"]")
	for _, a := range args {
		url += fmt.Sprint("/", a)
	}
	c.must(rest("PUT", url, nil, nil))
}

// assign gives the slots to the groups in turn.
func (c *codis) assign() {
	var all []object
	for slot := range slotCount {
		all = append(all, object{"id": slot, "group_id": 1 + slot%len(c.servers)})
	}
	c.must(rest("PUT", c.dashboard+"/api/topom/slots/assign/"+xauth("["+product+"]"), all, nil))
}

// startMember starts kvorum proxy with further lines in its proxy.toml. With options it returns when the proxy is online.
func (c *codis) startMember(lines string, args ...string) *proxy {
	p := c.launchMember(lines, args...)
	if len(args) > 0 {
		c.awaitOnline(p)
	}
	return p
}

// launchMember does what startMember does, and returns when the admin port answers.
func (c *codis) launchMember(lines string, args ...string) *proxy {
	sock, admin := filepath.Join(c.dir, fmt.Sprint("proxy", len(c.proxies))), fmt.Sprint("127.0.0.1:", peer.ReservePort(c.t))
	file := c.write(filepath.Base(sock)+".toml", fmt.Sprintf(
		"product_name = '%s'\nproduct_auth = '%s'\nadmin_addr = '%s'\nproto_type = 'unix'\nproxy_addr = '%s'\nbackend_recv_timeout = '2m'\n%s\n",
		product, productAuth, admin, sock, lines))
	p := c.startProxy(sock, append([]string{file}, args...)...)
	c.admins[p] = admin
	wait.For(c.t, "the admin port answers", func() bool { return rest("GET", admin+"/proxy/model", nil, nil) == nil })
	return p
}

func (c *codis) awaitOnline(p *proxy) {
	c.t.Helper()
	wait.For(c.t, "the proxy is online", func() bool {
		var stats struct{ Online bool }
		return rest("GET", c.admins[p]+"/proxy/stats", nil, &stats) == nil && stats.Online
	})
}

func (c *codis) tokenOf(p *proxy) string {
	var model struct{ Token string }
	c.must(rest("GET", c.admins[p]+"/proxy/model", nil, &model))
	return model.Token
}

// put calls a route of a proxy's admin port.
func (c *codis) put(p *proxy, route string, body any) error {
	return rest("PUT", fmt.Sprintf("%s/api/proxy/%s/%s", c.admins[p], route, xauth(fmt.Sprintf("[%s]-[%s]-[%s]", product, productAuth, c.tokenOf(p)))), body, nil)
}

// has fails the test unless a server has a key.
func (c *codis) has(server, key string) {
	c.t.Helper()
	if v, err := ask(server, "EXISTS", key); err != nil || v.Int != 1 {
		c.t.Fatalf("%s does not have the key %s: %v", server, key, err)
	}
}

// Clients meet the rules of Codis, and keys are where Codis looks for them.
func TestProxyKeepsTheRulesOfCodis(t *testing.T) {
	t.Parallel()
	c := newPlace(t).startCodis("sync", 3)
	p := c.startMember("session_auth = 'open'\nbackend_number_databases = 4\nproxy_heap_placeholder = '256mb'")
	if got := c.connect(p.sock).Next(); got != "-ERR router is not online" {
		t.Fatalf("before the dashboard has added the proxy: %s", got)
	}
	c.admin("proxy/create", c.admins[p])
	a := c.connect(p.sock)
	a.Want("GET a", "-NOAUTH Authentication required")
	a.Want("AUTH default open", "-ERR wrong number of arguments for 'AUTH' command")
	a.Want("AUTH shut", "-ERR invalid password")
	a.Want("AUTH open", "OK")
	a.Want("GET a", "-ERR handle request, slot is not ready, may be offline")
	c.assign()
	a.Want("MSET a 1 b 2 c 3 {}x 4 x{a} 5 d 6 e 7", "OK")
	for key, slot := range map[string]int{"a": 579, "b": 1017, "c": 879, "{}x": 0, "x{a}": 579, "d": slotOf("d"), "e": slotOf("e")} {
		c.has(c.servers[slot%3], key)
	}
	a.Want("EVAL return(redis.call('SET','unnamed',1)) 0", "OK")
	c.has(c.servers[0], "unnamed")
	a.Want("ZADD scores 1 one", "1")
	a.Want("ZUNIONSTORE sum 1 scores", "1")
	c.has(c.servers[slotOf("scores")%3], "sum")
	for _, step := range [][2]string{
		{"MGET a none b c d e", "[1 nil 2 3 6 7]"}, {"EXISTS a b none d e", "4"}, {"DEL a b none", "2"}, {"PING", "PONG"}, {"PING " + c.servers[1], "PONG"},
		{"PING nowhere", "-ERR backend server 'nowhere' not found"}, {"SLOTSMAPPING 4", "[4 " + c.servers[1] + "  nil]"},
		{"SLOTSMAPPING 1024", "-ERR parse slotnum '1024' failed, out of range"},
		{"KEYS *", "-ERR handle request, command 'KEYS' is not allowed"}, {"multi", "-ERR handle request, command 'MULTI' is not allowed"},
		{"CLIENT LIST", "-ERR handle request, command 'CLIENT' is not allowed"}, {"BLPOP a 0", "-ERR handle request, command 'BLPOP' is not allowed"},
		{"SLOTSMGRT-EXEC-WRAPPER c GET c", "-ERR handle request, command 'SLOTSMGRT-EXEC-WRAPPER' is not allowed"},
		{"CLIENT", "-ERR handle request, command 'CLIENT' is not allowed"}, {"AUTH", "-ERR wrong number of arguments for 'AUTH' command"},
		{"SELECT", "-ERR wrong number of arguments for 'SELECT' command"}, {"SELECT 01", "OK"},
		{"SLOTSINFO", "-ERR wrong number of arguments for 'SLOTSINFO' command"}, {"SLOTSSCAN 1", "-ERR wrong number of arguments for 'SLOTSSCAN' command"},
		{"SELECT x", "-ERR invalid DB index"}, {"SELECT 4", "-ERR invalid DB index, only accept DB [0,4)"}, {"SELECT 3", "OK"}, {"GET c", "nil"},
	} {
		a.Want(step[0], step[1])
	}

	var stats struct {
		Ops struct {
			Cmd []struct {
				Opstr string
				Calls int
			}
		}
	}
	c.must(c.put(p, "stats/reset", nil))
	a.Want("STRLEN c", "0")
	c.must(rest("GET", c.admins[p]+"/proxy/stats", nil, &stats))
	if fmt.Sprint(stats.Ops.Cmd) != "[{STRLEN 1}]" {
		t.Errorf("the statistics have %v", stats.Ops.Cmd)
	}
	for problem, err := range map[string]error{
		"invalid xauth":   rest("PUT", c.admins[p]+"/api/proxy/shutdown/guess", nil, nil),
		"invalid slot id": c.put(p, "fillslots", []object{{"id": slotCount}}),
		"cannot be read":  c.put(p, "fillslots", "slots"),
	} {
		if err == nil || !strings.Contains(err.Error(), "status 800") || !strings.Contains(err.Error(), problem) {
			t.Errorf("have %v, want %s", err, problem)
		}
	}
	wait.For(t, "the log names the key that has no effect", func() bool { return strings.Contains(p.log.Text(), "no effect: proxy_heap_placeholder") })
	text, _ := os.ReadFile(p.args[1])
	c.reload(p, string(text)+"proxy_max_clients = 1\n", "has been read again")
	wait.For(t, "a second client is turned away", func() bool {
		second := c.connect(p.sock)
		_ = second.Send([]byte("PING\r\n")) // the connection may have ended
		raw, _ := second.Reply()
		second.Close()
		return string(raw) == "-ERR max number of clients reached\r\n"
	})
	c.reload(p, string(text)+"proxy_datacenter = 'moon'\n", "a change needs a restart")
	c.admin("proxy/remove", c.tokenOf(p), 0)
	if status := p.end(t); status != 0 {
		t.Errorf("the proxy ends with status %d", status)
	}
}

// A caller that sends all of a long request before it reads is told why the admin port refuses the request.
func TestAdminPortExplainsRefusalOfLongRequest(t *testing.T) {
	t.Parallel()
	c := newPlace(t).startCodis("sync", 0)
	admin := "http://" + c.admins[c.startMember("")]
	for route, want := range map[string]int{"/api/proxy/fillslots/guess": 800, "/api/proxy/unknown": http.StatusNotFound} {
		if status := talk.StatusOfLongRequest(t, http.MethodPut, admin+route, ""); status != want {
			t.Errorf("%s: have status %d, want %d", route, status, want)
		}
	}
	if status := talk.StatusOfStalledRequest(t, http.MethodPut, admin+"/api/proxy/fillslots/guess", ""); status != 800 {
		t.Errorf("a caller that stalls gets status %d", status)
	}
}

// A request for a locked slot waits, and the lock is not confirmed while an earlier request is under way. Replicas answer reads.
func TestLockedSlotHasNoRequestUnderWay(t *testing.T) {
	t.Parallel()
	c := newPlace(t).startCodis("sync", 2)
	c.assign()
	p := c.startMember("", "--dashboard", c.dashboard)
	slow, err := net.Listen("tcp", "127.0.0.1:0")
	c.must(err)
	defer slow.Close()
	fill := func(s object) error { s["id"] = slotOf("a"); return c.put(p, "fillslots", []object{s}) }
	c.must(fill(object{"backend_addr": slow.Addr().String()}))
	first, second := c.connect(p.sock), c.connect(p.sock)
	first.Say("INCR a")
	server, err := slow.Accept()
	c.must(err)
	defer server.Close()
	_, _ = server.Write([]byte("+OK\r\n")) // for AUTH
	for seen, b := "", make([]byte, 1); !strings.Contains(seen, "INCR"); seen += string(b) {
		_, err := server.Read(b)
		c.must(err)
	}
	locked := make(chan error, 1)
	go func() { locked <- fill(object{"backend_addr": slow.Addr().String(), "locked": true}) }()
	wait.For(t, "the slot is locked", func() bool {
		var slots []struct{ Locked bool }
		return rest("GET", c.admins[p]+"/proxy/slots", nil, &slots) == nil && slots[slotOf("a")].Locked
	})
	c.connect(p.sock).Want("GET d", "nil")
	second.Say("INCR a")
	c.connect(p.sock).Want("GET d", "nil")
	if len(locked) > 0 || second.Arrived() {
		t.Fatal("the lock is confirmed too early, or does not hold")
	}
	_, _ = server.Write([]byte(":7\r\n"))
	c.must(<-locked)
	c.must(fill(object{"backend_addr": c.servers[0], "replica_groups": [][]string{{c.servers[1]}}}))
	if got := first.Next() + " " + second.Next(); got != "7 1" {
		t.Errorf("the replies are %s", got)
	}
	_, err = ask(c.servers[1], "SET", "a", "replica")
	c.must(err)
	second.Want("GET a", "replica")
}

// The dashboard moves slots in both of its ways, and promotes a replica, while clients count.
func TestDashboardMovesSlotsAndPromotes(t *testing.T) {
	t.Parallel()
	for number, method := range []string{"sync", "semi-async"} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			c := newPlace(t).startCodis(method, 2)
			c.assign()
			p := c.startMember("", "--dashboard", c.dashboard)
			c.startMember("", "--dashboard", c.dashboard)
			a := c.connect(p.sock)
			a.writeSamples()
			cs := c.startClients()
			for k := range len(cs.counters) {
				if slot := slotOf(counter(k)); slot%2 == 0 {
					c.admin("slots/action/create", slot, 2)
				}
			}
			for k := range len(cs.counters) {
				a.AwaitIs(fmt.Sprint("SLOTSMAPPING ", slotOf(counter(k))), fmt.Sprintf("[%d %s  nil]", slotOf(counter(k)), c.servers[1]))
				c.has(c.servers[1], counter(k))
			}
			cs.awaitProgress()

			// All keys of a moving slot are found, on whichever side they are.
			slot := slotOf("{a}")
			from, to := c.servers[slot%2], c.servers[1-slot%2]
			a.Want("MSET {a}1 1 {a}2 2 {a}3 3", "OK")
			c.must(c.put(p, "fillslots", []object{{"id": slot, "backend_addr": to, "migrate_from": from, "forward_method": number}}))
			a.Want("SET {a}4 4", "OK")
			c.has(to, "{a}4")
			a.Want("INCR {a}1", "2")
			a.Want("LPUSH {a}2 x", "-WRONGTYPE")
			a.Want("MGET {a}1 {a}4 text {a}2 {a}3", "[2 4 hello 2 3]")
			a.Want("DEL {a}1 {a}2 {a}3 {a}4", "4")

			replica := c.startServer()
			host, port, _ := net.SplitHostPort(c.servers[0])
			_, err := ask(replica, "SLAVEOF", host, port)
			c.must(err)
			c.admin("group/add", 1, replica)
			wait.For(t, "the replica follows", func() bool {
				v, _ := ask(replica, "INFO", "replication")
				return strings.Contains(string(v.Str), "master_link_status:up")
			})
			wait.For(t, "the dashboard promotes", func() bool { // the dashboard refuses while it moves slots
				return rest("PUT", c.dashboard+"/api/topom/group/promote/"+xauth("["+product+"]")+"/1/"+replica, nil, nil) == nil
			})
			a.Want("SET {}promoted 1", "OK")
			c.has(replica, "{}promoted")
			a.wantSamples()
			cs.awaitProgress()
		})
	}
}

// A proxy follows the Sentinels that the dashboard names.
func TestProxyOfCodisFollowsSentinels(t *testing.T) {
	needsAll(t)
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "r", Masters: []string{"r"}})
	c := newPlace(t).startCodis("sync", 2)
	c.assign()
	p, sentinel := c.startMember("", "--dashboard", c.dashboard), r.Sentinels[0]
	host, port, _ := net.SplitHostPort(c.servers[1])
	sentinel.Ask("SENTINEL", "MONITOR", product+"-1", host, port, "1")
	sentinel.Ask("SENTINEL", "SET", product+"-1", "auth-pass", productAuth)
	c.must(c.put(p, "sentinels", object{"servers": []string{fmt.Sprintf("%s:%d", sentinel.Host, sentinel.Port)}}))
	c.connect(p.sock).AwaitIs("SLOTSMAPPING 0", "[0 "+c.servers[1]+"  nil]")
	var stats struct{ Sentinels object }
	c.must(rest("GET", c.admins[p]+"/proxy/stats", nil, &stats))
	if stats.Sentinels["switched"] != true {
		t.Errorf("the statistics have %v", stats.Sentinels)
	}
}

// The proxy sends its statistics where its file says, and disconnects idle clients.
func TestProxyOfCodisReports(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	heard := ""
	hear := func(text string) { mu.Lock(); heard += text + "\n"; mu.Unlock() }
	web := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		hear(r.URL.String() + " " + string(body))
	}))
	defer web.Close()
	statsd, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer statsd.Close()
	go func() {
		for b := make([]byte, 2000); ; {
			n, _, err := statsd.ReadFrom(b)
			if err != nil {
				return
			}
			hear(string(b[:n]))
		}
	}()
	c := newPlace(t).startCodis("sync", 0)
	p := c.startMember(fmt.Sprintf("metrics_report_server = '%s/all'\nmetrics_report_influxdb_server = '%[1]s'\nmetrics_report_influxdb_database = 'db'\n"+
		"metrics_report_statsd_server = '%s'\nmetrics_report_statsd_prefix = 'pre'\nsession_recv_timeout = '100ms'", web.URL, statsd.LocalAddr()), "--dashboard", c.dashboard)
	if raw, err := c.connect(p.sock).Reply(); err != io.EOF {
		t.Errorf("an idle client gets %q, %v", raw, err)
	}
	for _, text := range []string{`"backend_recv_timeout":"120s"`, "/write?db=db&precision=ns codis_usage,admin_addr=", ",sessions_alive=0i,", "pre.shop.127_0_0_1_", ".ops_qps:0|g"} {
		wait.For(t, "a report has "+text, func() bool { mu.Lock(); defer mu.Unlock(); return strings.Contains(heard, text) })
	}
	mu.Lock()
	if strings.Contains(heard, productAuth) {
		t.Error("a report has the password")
	}
	mu.Unlock()
}

// All groups move to a cluster and back while clients count, but not while a proxy is registered that cannot follow.
func TestCodisMovesToTheClusterAndBack(t *testing.T) {
	t.Parallel()
	c := newWorld(t, "").startCodis("semi-async", 2)
	c.assign()
	foreign := httptest.NewUnstartedServer(nil)
	foreign.Config.Handler = http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body) // an unread body closes the connection while the dashboard still sends the slots
		if strings.HasSuffix(r.URL.Path, "/model") {
			fmt.Fprintf(out, `{"token": "old", "admin_addr": %q, "product_name": %q, "sys": "Linux"}`, foreign.Listener.Addr(), product)
		} else if !strings.Contains(r.URL.Path, "/stats/") {
			fmt.Fprint(out, `"OK"`)
		}
	})
	foreign.Start()
	defer foreign.Close()
	c.admin("proxy/create", foreign.Listener.Addr())
	movesTo := "moves_to = '" + c.nodes() + "'\n"
	first, late := c.startMember(movesTo, "--dashboard", c.dashboard), c.startMember("", "--dashboard", c.dashboard)
	a := c.connect(first.sock)
	a.writeSamples()
	cs := c.startClients()
	c.imports("", 1, "is not kvorum's")
	c.admin("proxy/remove", "old", 1)
	c.awaitReport(product, c.admins[first])
	c.imports("", 1, c.admins[late]+" does not report")
	text, _ := os.ReadFile(late.args[1])
	c.reload(late, string(text)+movesTo, "has been read again")
	c.awaitReport(product, c.admins[late])

	c.imports("", 0, "The cluster has all keys")
	var overview struct {
		Stats struct {
			Action struct{ Disabled bool } `json:"slot_action"`
		}
	}
	c.must(rest("GET", c.dashboard+"/topom", nil, &overview))
	if !overview.Stats.Action.Disabled {
		t.Error("the dashboard may still move slots")
	}
	cs.awaitProgress()
	a.wantSamples()
	a.Want("KEYS *", "-ERR handle request, command 'KEYS' is not allowed")
	a.Want("SET fresh 1", "OK")
	c.imports("--back --yes", 0, "The old servers have all keys")
	cs.awaitProgress()
	a.wantSamples()
	c.has(c.servers[slotOf("fresh")%2], "fresh")

	for _, n := range c.cluster.Masters {
		n.Must("FLUSHALL")
	}
	c.awaitReport(product, c.admins[first])
	c.awaitReport(product, c.admins[late])
	c.imports("", 0, "The cluster has all keys")
	c.imports("--close", 0, "closed")
	cs.awaitProgress()
	cs.mayFail.Store(true)
	c.signal(late.program, syscall.SIGKILL)
	late.end(t)
	late.args = late.args[:2] // there is no dashboard any more
	c.startAgain(late)
	cs.awaitProgress()
}

// Deployments of Codis often have the same product name. The second one stays on its groups when the first one has moved.
func TestProductsOfTheSameNameAreToldApart(t *testing.T) {
	t.Parallel()
	if os.Getenv("CODIS_BIN") != "" {
		t.Skip("two real dashboards would share their directory")
	}
	w := newWorld(t, "")
	var deployments [2]*codis
	var members [2]*proxy
	movesTo := "moves_to = '" + w.nodes() + "'\n"
	start := func(i int, lines string) client {
		deployments[i] = w.startCodis("sync", 1)
		deployments[i].assign()
		members[i] = deployments[i].startMember(lines, "--fillslots", deployments[i].slotsFile())
		return w.connect(members[i].sock)
	}
	first := start(0, movesTo)
	deployments[0].admin("proxy/create", deployments[0].admins[members[0]])
	first.Want("SET key first", "OK")
	w.awaitReport(product, deployments[0].servers[0])
	w.imports("", 0, "The cluster has all keys")
	second := start(1, "")
	second.Want("GET key", "nil")
	second.Want("SET key second", "OK")
	w.reload(members[1], w.read(members[1].args[1])+movesTo, "has been read again")
	w.awaitLog(members[1], "another pool with this name")
	w.awaitReport(product, `"apart"`)
	second.Want("GET key", "second")
	w.imports("--back --yes", 1, "another pool called "+product)
	first.Want("GET key", "first")
	deployments[1].has(deployments[1].servers[0], "key")
}

// A proxy that restarts has no slots at first. It still goes by what it has found out before, however late the slots come.
func TestProxyWithoutSlotsKeepsItsFinding(t *testing.T) {
	t.Parallel()
	if os.Getenv("CODIS_BIN") != "" {
		t.Skip("two real dashboards would share their directory")
	}
	w := newPlace(t)
	w.cluster = cluster.Start(t, "k", "", "--repl-diskless-sync-delay", "0")
	movesTo := "moves_to = '" + w.nodes() + "'\n"
	start := func(value string) (*codis, *proxy) {
		c := w.startCodis("sync", 1)
		c.assign()
		p := c.startMember(movesTo, "--dashboard", c.dashboard)
		w.connect(p.sock).Want("SET key "+value, "OK")
		return c, p
	}
	staying, p := start("stays")
	start("moves")
	w.imports("", 0, "The cluster has all keys")
	w.awaitReport(product, `-true"`)

	p.args = p.args[:2] // the operator adds the proxy to the dashboard
	w.restart(p)
	w.awaitLog(p, "waits for its slots")
	var slots json.RawMessage
	w.must(rest("GET", staying.dashboard+"/topom/slots", nil, &slots))
	wait.For(t, "the admin port answers", func() bool { return rest("GET", staying.admins[p]+"/proxy/model", nil, nil) == nil })
	w.must(staying.put(p, "fillslots", slots))
	w.must(staying.put(p, "start", nil))
	w.connect(p.sock).Want("GET key", "stays")
}

// slotsFile returns a file for --fillslots with the slots of the dashboard.
func (c *codis) slotsFile() string {
	var slots json.RawMessage
	c.must(rest("GET", c.dashboard+"/topom/slots", nil, &slots))
	return c.write(fmt.Sprint("slots", len(c.proxies), ".json"), string(slots))
}

// A wrong proxy.toml gets an error that names the key.
func TestWrongFilesOfCodis(t *testing.T) {
	t.Parallel()
	w := newPlace(t)
	for text, problem := range map[string]string{
		"product_name = 'a b'":          "product_name must",
		"product_name = shop":           "line 1",
		"proxy_max_clients = 'many'":    "proxy_max_clients",
		"backend_recv_timeout = 'soon'": "is no time",
		"proto_type = 'udp'":            "proto_type must",
		"jodis_addr = '127.0.0.1:1'":    "zookeeper or etcd",
		"moves_to_tls = true":           "moves_to_tls needs moves_to",
		"server_tls_ca_cert_file = 'a'": "need moves_to_tls",
		"moves_to = 'a:1'\nmoves_to_tls = true\nserver_tls_ca_cert_file = 'none.pem'": "CA certificates cannot be read",
		"moves_to = 'nowhere'": "moves_to: ",
		"\ufeffproduct_name = \"a\"\r\nsession_recv_timeout = \"1d\"\r\njodis_timeout = 5\r\n": "syntax is ok",
	} {
		p := w.start("proxy", "-t", w.write("proxy.toml", text))
		if status := p.end(t); (status == 0) != (problem == "syntax is ok") || !strings.Contains(p.log.Text(), problem) {
			t.Errorf("%s: status %d, %s", text, status, p.log.Text())
		}
	}
}
