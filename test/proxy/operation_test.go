package proxy

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/certs"
	kvclient "kvorum/client"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// running is a proxy whose file a test can change.
type running struct {
	deployment
	t    *testing.T
	file string
	pid  int
}

// poolText returns a pool with servers, which have the names server0 and so on.
func poolText(name, listen string, all []*peer.Server, lines ...string) string {
	text := fmt.Sprintf("%s:\n  listen: %s\n  redis: true\n  %s\n  servers:\n", name, listen, strings.Join(append(lines, longTimeout), "\n  "))
	for i, s := range all {
		text += fmt.Sprintf("   - %s:1 server%d\n", s.Sock(), i)
	}
	return text
}

func write(t *testing.T, file, text string) string {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// threeLoops is the environment in which a proxy has three event loops, whatever the machine.
var threeLoops = []string{"GOMAXPROCS=6"}

// startChangeable starts a proxy with three event loops and one pool, called main.
func startChangeable(t *testing.T, all []*peer.Server, lines ...string) *running {
	r := &running{t: t}
	pidFile := filepath.Join(t.TempDir(), "pid")
	r.sock, r.log = startIn(t, threeLoops, pool{all, append(lines, longTimeout)}, "-p", pidFile)
	wait.For(t, "the pid file", func() bool {
		text, _ := os.ReadFile(pidFile)
		r.pid, _ = strconv.Atoi(strings.TrimSuffix(string(text), "\n"))
		return bytes.HasSuffix(text, []byte("\n"))
	})
	arguments, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", r.pid))
	if err != nil {
		t.Skip("the name of the proxy's file is read from /proc")
	}
	words := strings.Split(strings.TrimRight(string(arguments), "\x00"), "\x00")
	r.file = words[len(words)-1]
	return r
}

// reload gives the proxy another file, and waits until its log has a text once more.
func (r *running) reload(text, logged string) {
	r.t.Helper()
	before := strings.Count(r.log.Text(), logged)
	write(r.t, r.file, text)
	if err := syscall.Kill(r.pid, syscall.SIGUSR1); err != nil {
		r.t.Fatal(err)
	}
	wait.For(r.t, logged, func() bool { return strings.Count(r.log.Text(), logged) > before })
}

const reloaded = "has been read again"

// SIGUSR1 brings in servers and pools, and takes them out, while clients go on. A file with a mistake changes nothing.
func TestReload(t *testing.T) {
	t.Parallel()
	all := servers(t, 3)
	r := startChangeable(t, all[:2])
	c, subscriber, waiter := r.client(t), r.client(t), r.client(t)
	subscriber.Want("SUBSCRIBE news", "[subscribe news 1]")
	second := filepath.Join(shortDir(t), "second")
	three, two := poolText("main", r.sock, all), poolText("second", second, all[:1], "redis_db: 5")

	next := write(t, filepath.Join(t.TempDir(), "next.yml"), three+two)
	out, err := exec.Command(peer.Binary(t), "proxy", "--instead-of", r.file, next).CombinedOutput()
	if !regexp.MustCompile(`^pool main: server server2 is new, about [234]\d % of the keys hash to another server\npool second is new\n$`).Match(out) {
		t.Errorf("--instead-of says %q, error %v", out, err)
	}
	r.reload(three+"  timeout: soon\n", "The pools stay as they are: configuration file")
	c.Await("INFO proxy", "shards:2\r\n")
	r.reload(three+two, reloaded)
	c.Await("INFO proxy", "shards:3\r\n")
	direct := clientOn(t, connect(t, all[2].Sock()))
	direct.AwaitIs("PUBLISH news hello", "1")
	subscriber.WantNext("[message news hello]")

	newcomer := clientOn(t, connect(t, second))
	newcomer.Want("SET k 5", "OK")
	c.Want("SET k 0", "OK")
	newcomer.Want("SELECT 1", "-ERR DB index is out of range")
	newcomer.Want("FLUSHALL", "OK")
	c.Want("GET k", "0")
	waiter.Say("BLPOP l 0")
	c.awaitWaiting(1)
	r.reload(three, reloaded)
	if _, err := newcomer.Reply(); err == nil {
		t.Error("the client of a pool that has ended is still connected")
	}
	c.Want("RPUSH l a", "1")
	waiter.WantNext("[l a]")
}

// The users of an ACL file have their permissions and limits, and lose them when the file is read again.
func TestUsersOfAFile(t *testing.T) {
	t.Parallel()
	all, file := servers(t, 2), filepath.Join(t.TempDir(), "users.acl")
	const users = "user default off\nuser admin on >a ~* &* +@all\nuser slow on >s ~* +@all\n"
	write(t, file, users+"user shop on >secret ~shop:* &news +@read +@write +@transaction +subscribe +acl|whoami\n")
	lines := []string{"aclfile: " + file, "user_limits:", " - shop clients=2 request_bytes=200", " - slow requests_per_second=100"}
	r := startChangeable(t, all, lines...)
	login := func(line string) client { c := r.client(t); c.Want(line, "OK"); return c }
	stranger := r.client(t)
	stranger.Want("GET shop:1", "-NOAUTH")
	stranger.Want("AUTH shop wrong", "-WRONGPASS")
	shop := login("AUTH shop secret")
	shop.Want("ACL WHOAMI", "shop")
	shop.Want("MSET shop:1 a shop:2 b", "OK")
	shop.Want("MGET shop:1 bank:1", "-NOPERM No permissions to access a key")
	shop.Want("CLIENT LIST", "-NOPERM User shop has no permissions to run the 'client|list' command")
	shop.Want("PROXY HOTKEYS", "-NOPERM")
	shop.Want("SUBSCRIBE other", "-NOPERM No permissions to access a channel")
	shop.Want("SET shop:1 "+strings.Repeat("x", 200), "-ERR the request has 233 bytes, and user shop may send 200 at most")
	shop.Want("MULTI", "OK")
	shop.Want("DEL bank:1", "-NOPERM")
	shop.Want("EXEC", "-EXECABORT")
	login("AUTH shop secret").Want("GET shop:1", "a")
	login("AUTH shop secret").Want("GET shop:1", "-ERR max number of clients reached for user shop")

	slow, begun := login("AUTH slow s"), time.Now()
	for range 40 {
		slow.Say("PING")
	}
	for range 40 {
		slow.WantNext("PONG")
	}
	if took := time.Since(begun); took < 250*time.Millisecond {
		t.Errorf("40 requests of a user with 100 per second took %v", took)
	}

	admin := login("AUTH admin a")
	admin.Want("ACL USERS", "[admin default shop slow]")
	write(t, file, users)
	r.reload(poolText("main", r.sock, all, lines...), reloaded)
	if _, err := shop.Reply(); err == nil {
		t.Error("the client of a user that is gone is still connected")
	}
	admin.Want("GET shop:2", "b")
}

// No client keeps or gains a permission that a reload takes away.
func TestReloadRevokesPermissions(t *testing.T) {
	t.Parallel()
	all, file := servers(t, 1), filepath.Join(t.TempDir(), "users.acl")
	write(t, file, "user default on nopass ~* +@all\n")
	r := startChangeable(t, all, "aclfile: "+file)
	c := r.client(t)
	c.Want("MULTI", "OK")
	c.Want("SET revoked 1", "QUEUED")
	write(t, file, "user default on nopass ~* +@all -set\n")
	r.reload(poolText("main", r.sock, all, "aclfile: "+file), reloaded)
	c.Want("EXEC", "-EXECABORT Transaction discarded because of: NOPERM ACLs rules changed")
	c.Want("EXISTS revoked", "0")

	r.reload(poolText("main", r.sock, all, "redis_auth: secret"), reloaded)
	if _, err := c.Reply(); err == nil {
		t.Error("a client that has never sent the password is still connected")
	}
}

// With client_auth: servers, the servers decide what a client may do, also in scripts and in what the proxy answers.
func TestUsersOfTheServers(t *testing.T) {
	t.Parallel()
	all := servers(t, 2)
	for _, s := range all {
		direct := clientOn(t, connect(t, s.Sock()))
		direct.Want("ACL SETUSER proxy on >p ~* &* +@all", "OK")
		direct.Want("ACL SETUSER shop on >secret ~shop:* &news +@all -@admin", "OK")
		direct.Want("ACL SETUSER default resetpass >d", "OK")
		t.Cleanup(func() { direct.Do("ACL", "SETUSER", "default", "nopass") })
	}
	sock, _ := start(t, pool{all, []string{"client_auth: servers", "redis_user: proxy", "redis_auth: p", longTimeout}})
	c, other := clientOn(t, connect(t, sock)), clientOn(t, connect(t, sock))
	c.Want("PING", "-NOAUTH")
	c.Want("AUTH p", "-WRONGPASS")
	c.Want("AUTH shop wrong", "-WRONGPASS")
	c.Want("SUBSCRIBE news", "-NOAUTH")
	c.Want("AUTH shop secret", "OK")
	other.Want("AUTH d", "OK")
	other.Want("MSET shop:1 a bank:1 b", "OK")
	c.Want("GET shop:1", "a")
	c.Want("GET bank:1", "-NOPERM")
	c.Want("EVAL return(redis.call('GET','bank:1')) 0", "-ERR The user executing the script can't access")
	c.Want("CLIENT KILL TYPE normal", "-NOPERM")
	c.Want("SLOWLOG GET", "-NOPERM")
	c.Want("SUBSCRIBE secrets", "-NOPERM")
	c.Want("SUBSCRIBE news", "[subscribe news 1]")
	c.Want("RESET", "RESET")
	c.Want("GET shop:1", "-NOAUTH")
	other.Want("GET bank:1", "b")
}

// Connections are encrypted on both sides, and each side checks the other's certificate.
func TestTLS(t *testing.T) {
	t.Parallel()
	dir, strangers := t.TempDir(), t.TempDir()
	if err := errors.Join(certs.Create(dir), certs.Create(strangers)); err != nil {
		t.Fatal(err)
	}
	files := func(prefix, dir string) []string {
		return []string{prefix + "_cert_file: " + dir + "/" + certs.CreatedCert, prefix + "_key_file: " + dir + "/" + certs.CreatedKey, prefix + "_ca_cert_file: " + dir + "/" + certs.CreatedCA}
	}
	serverPort, port := peer.ReservePort(t), peer.ReservePort(t)
	peer.StartOracle(t, "--save", "", "--bind", "127.0.0.1", "--tls-port", fmt.Sprint(serverPort),
		"--tls-cert-file", dir+"/"+certs.CreatedCert, "--tls-key-file", dir+"/"+certs.CreatedKey, "--tls-ca-cert-file", dir+"/"+certs.CreatedCA)
	r := startChangeable(t, servers(t, 1))
	configure := func(clients, servers string) {
		lines := append(append(files("tls", clients), files("server_tls", servers)...), "server_tls: true")
		r.reload(poolText("secure", fmt.Sprint("127.0.0.1:", port), nil, lines...)+fmt.Sprintf("   - 127.0.0.1:%d:1\n", serverPort), reloaded)
	}
	dial := func(dir string) (*kvclient.Conn, error) {
		config, err := (&certs.Tool{CAFile: dir + "/" + certs.CreatedCA, CertFile: dir + "/" + certs.CreatedCert, KeyFile: dir + "/" + certs.CreatedKey}).Config()
		if err != nil {
			t.Fatal(err)
		}
		raw, err := tls.Dial("tcp", fmt.Sprint("127.0.0.1:", port), config)
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { raw.Close() })
		return kvclient.New(raw, waitTimeout), nil
	}
	configure(dir, dir)
	c, err := dial(dir)
	if err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("x", 1<<20)
	for _, step := range [][]string{{"SET", "k", long, "OK"}, {"GET", "k", long}} {
		if v, err := c.Do(step[:len(step)-1]...); err != nil || string(v.Str) != step[len(step)-1] {
			t.Fatalf("%s: %.100s, error %v", step[0], v.Str, err)
		}
	}
	if _, err := dial(strangers); err == nil {
		t.Error("a client trusts the proxy although another authority has signed its certificate")
	}
	configure(strangers, strangers)
	if _, err := dial(strangers); err != nil {
		t.Errorf("the proxy does not use its new certificate: %v", err)
	}
	wait.For(t, "the proxy does not trust the server", func() bool {
		v, err := c.Do("STRLEN", "k")
		return err == nil && strings.Contains(string(v.Str), "certificate")
	})
}

// A client gets the certificate for the host name that it asks for.
func TestCertificateByHostName(t *testing.T) {
	t.Parallel()
	dirs, port := map[string]string{"shop.example": t.TempDir(), "bank.example": t.TempDir()}, peer.ReservePort(t)
	for host, dir := range dirs {
		if err := certs.Create(dir, host); err != nil {
			t.Fatal(err)
		}
	}
	shop, bank, all := dirs["shop.example"]+"/", dirs["bank.example"]+"/", servers(t, 1)
	startChangeable(t, all).reload(poolText("secure", fmt.Sprint("127.0.0.1:", port), all, "tls_cert_file: "+shop+certs.CreatedCert,
		"tls_key_file: "+shop+certs.CreatedKey, "tls_more_certs: "+bank+certs.CreatedCert+" "+bank+certs.CreatedKey), reloaded)
	for asked, shown := range map[string]string{"shop.example": "shop.example", "bank.example": "bank.example", "other.example": "shop.example"} {
		c, err := tls.Dial("tcp", fmt.Sprint("127.0.0.1:", port), &tls.Config{ServerName: asked, InsecureSkipVerify: true}) // the next lines check the name
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(c.ConnectionState().PeerCertificates[0].VerifyHostname(shown), c.Close()); err != nil {
			t.Errorf("a client that asks for %s: %v", asked, err)
		}
	}
}

// Behind a load balancer the proxy knows its clients by the header of the PROXY protocol, however the header is cut.
func TestProxyProtocol(t *testing.T) {
	t.Parallel()
	sock, _ := start(t, pool{servers(t, 1), []string{"proxy_protocol: true"}})
	const signature = "\r\n\r\n\x00\r\nQUIT\n"
	for header, want := range map[string]string{
		"PROXY TCP4 192.0.2.1 192.0.2.2 56324 6379\r\n":    "addr=192.0.2.1:56324 ",
		"PROXY TCP6 2001:db8::1 2001:db8::2 4000 6379\r\n": "addr=[2001:db8::1]:4000 ",
		"PROXY UNKNOWN\r\n": "addr=" + sock,
		signature + "\x21\x11\x00\x0f\xc0\x00\x02\x07\xc0\x00\x02\x02\x04\xd2\x18\xeb\x04\x00\x00": "addr=192.0.2.7:1234 ",
		signature + "\x20\x00\x00\x00":   "addr=" + sock,
		signature + "\x21\x11\x00\x02ab": "does not begin with a PROXY protocol header",
		"PROXY TCP4 here there 1 2\r\n":  "does not begin with a PROXY protocol header",
		"":                               "does not begin with a PROXY protocol header",
	} {
		for _, cut := range []int{0, min(3, len(header)), len(header) / 2} {
			c := clientOn(t, connect(t, sock))
			c.Send([]byte(header[:cut]))
			c.Send(append([]byte(header[cut:]), request("CLIENT", "INFO")...))
			if got := c.Next(); !strings.Contains(got, want) {
				t.Errorf("%q: have %q, want %q", header, got, want)
			}
		}
	}
}

// The slow log tells where the time went, and hot keys and histograms tell who causes the load.
func TestWhatOperatorsSee(t *testing.T) {
	t.Parallel()
	sock, _ := start(t, pool{servers(t, 2), []string{"slowlog_log_slower_than: 200000", "slowlog_max_len: 2", longTimeout}})
	c := clientOn(t, connect(t, sock))
	const script = "local t=redis.call('TIME') repeat local n=redis.call('TIME') until (n[1]-t[1])*1e6+n[2]-t[2]>250000"
	if _, err := c.DoChecked("EVAL", script, "1", "k"); err != nil {
		t.Fatal(err)
	}
	if got := c.Ask("SLOWLOG GET 1"); !strings.Contains(got, "[EVAL local t=") {
		t.Errorf("SLOWLOG GET: %s", got)
	}
	entry, err := c.DoChecked("PROXY", "SLOWLOG", "-1")
	if err != nil {
		t.Fatal(err)
	}
	f := map[string]int64{}
	for fields := entry.Elems[len(entry.Elems)-1].Elems; len(fields) > 0; fields = fields[2:] {
		f[string(fields[0].Str)] = fields[1].Int
	}
	if rest := f["total_usec"] - f["queue_usec"] - f["server_usec"] - f["network_usec"]; f["server_usec"] < 250_000 || rest < 0 || rest > 3 {
		t.Errorf("PROXY SLOWLOG: %v", f)
	}

	const requests = 30_000
	var out bytes.Buffer
	for i := range requests / 2 {
		out.Write(request("GET", "hot"))
		out.Write(request("GET", fmt.Sprint("cold", i)))
	}
	go c.Send(out.Bytes())
	for range requests {
		c.WantNext("nil")
	}
	if got := c.Ask("PROXY HOTKEYS 1"); !strings.HasPrefix(got, "[[key hot requests ") {
		t.Errorf("PROXY HOTKEYS: %s", got)
	}
	if got := c.Ask("LATENCY HISTOGRAM get"); !strings.HasPrefix(got, fmt.Sprint("[get [calls ", requests, " histogram_usec [")) {
		t.Errorf("LATENCY HISTOGRAM: %s", got)
	}
	if got := c.Ask("PROXY LATENCY"); strings.Count(got, "command get calls") != 2 {
		t.Errorf("PROXY LATENCY: %s", got)
	}
	if got := c.Ask("PROXY LATENCY"); !regexp.MustCompile(` min_usec \d+ avg_usec \d+ p95_usec \d+]`).MatchString(got) {
		t.Errorf("PROXY LATENCY: %s", got)
	}
	if got := c.Ask("INFO latencystats"); !strings.Contains(got, "_usec_eval:p50=") || strings.Contains(got, "_usec_time:") { // only the script has used TIME
		t.Errorf("INFO latencystats tells of other commands than those of the proxy's clients: %s", got)
	}
	c.Want("SET written "+strings.Repeat("x", 100_000), "OK")
	c.Want("SETRANGE read 199999 x", "200000")
	c.Ask("GET read")
	c.Want("PROXY BIGKEYS", "[[key read bytes 200011 command get] [key written bytes 100037 command set]]")
}

// Commands that only the servers know go to the server of their keys, as COMMAND says.
func TestCommandsThatKvorumLacks(t *testing.T) {
	t.Parallel()
	var all []*peer.Server
	for range 3 {
		all = append(all, peer.StartOracle(t, "--save", "", "--rename-command", "append", "x.add", "--rename-command", "zunion", "x.union",
			"--rename-command", "brpop", "x.wait", "--rename-command", "bgsave", "x.save"))
	}
	sock, _ := start(t, pool{all, []string{"keys_apart: refuse", "hash: murmur", longTimeout}})
	c, waiter := clientOn(t, connect(t, sock)), clientOn(t, connect(t, sock))
	one, other := c.crossPlaceKeys("k")
	for _, key := range []string{one, other} {
		c.Want("X.Add "+key+" abc", "3")
		c.Want("GETDEL "+key, "abc")
		c.Want("ZADD "+key+" 1 m", "1")
		c.Want("X.UNION 1 "+key, "[m]")
	}
	c.Want("X.UNION 2 "+one+" "+other, "-CROSSSLOT")
	waiter.Say("X.WAIT l 0")
	c.awaitWaiting(1)
	c.Want("RPUSH l a", "1")
	waiter.WantNext("[l a]")
	c.Want("X.SAVE", "-ERR X.SAVE is not supported by the proxy")
	c.Want("X.NONE k", "-ERR unknown command 'X.NONE'")
	c.Want("PING", "PONG")
}

// Replies that a client does not read wait in a file, and arrive whole and in order, also if the client has ended its stream.
func TestRepliesWaitInAFile(t *testing.T) {
	t.Parallel()
	r := startChangeable(t, servers(t, 2))
	c := r.client(t)
	const size = 40 << 20
	c.Want(fmt.Sprint("SETRANGE long ", size-3, " end"), fmt.Sprint(size))
	slow, err := net.Dial("unix", r.sock)
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()
	slow.Write(append(request("GET", "long"), "PING\r\nSTRLEN long\r\n"...))
	slow.(*net.UnixConn).CloseWrite()
	files := func() (sizes int64) {
		links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", r.pid))
		for _, link := range links {
			target, _ := os.Readlink(link)
			if info, err := os.Stat(link); err == nil && strings.Contains(target, "kvorum-proxy-") {
				sizes += info.Size()
			}
		}
		return sizes
	}
	wait.For(t, "most of the reply is in a file", func() bool { return files() > size-8<<20 })
	c.Want("PING", "PONG")
	var got bytes.Buffer
	slow.SetDeadline(time.Now().Add(waitTimeout))
	if _, err := got.ReadFrom(slow); err != nil {
		t.Fatal(err)
	}
	if want := fmt.Sprintf("$%d\r\n%send\r\n+PONG\r\n:%d\r\n", size, make([]byte, size-3), size); got.String() != want {
		t.Errorf("%d bytes have come instead of %d; the last ones are %q", got.Len(), len(want), got.Bytes()[max(got.Len()-40, 0):])
	}
	wait.For(t, "the file is gone", func() bool { return files() == 0 })
}

// With forward_client_names, a server's slow log tells which client has sent a request.
func TestServersSeeTheNamesOfClients(t *testing.T) {
	t.Parallel()
	all := []*peer.Server{peer.StartOracle(t, "--save", "", "--slowlog-log-slower-than", "0")}
	r, direct := startChangeable(t, all, "forward_client_names: true"), clientOn(t, connect(t, all[0].Sock()))
	count := 0
	nameOf := func(c client) string {
		count++
		c.Want(fmt.Sprint("GET key", count), "nil")
		return regexp.MustCompile(fmt.Sprintf(`\[GET key%d\] \S+ (\w*)\]`, count)).FindStringSubmatch(direct.Ask("SLOWLOG GET 20"))[1]
	}
	shop, bank, nameless := r.client(t), r.client(t), r.client(t)
	shop.Want("CLIENT SETNAME shop", "OK")
	bank.Ask("HELLO 3 SETNAME bank")
	if have := []string{nameOf(shop), nameOf(bank), nameOf(nameless)}; !slices.Equal(have, []string{"shop", "bank", ""}) {
		t.Errorf("the server sees the names %q", have)
	}
	shop.Want("WATCH k", "OK")
	shop.Want("CLIENT SETNAME mall", "OK")
	shop.Want("MULTI", "OK")
	shop.Want("INCR k", "QUEUED")
	shop.Want("EXEC", "[1]")
	if have := nameOf(shop); have != "mall" {
		t.Errorf("the server sees the name %q after a new one was set", have)
	}
	r.reload(poolText("main", r.sock, all), reloaded)
	wait.For(t, "the server sees no name", func() bool { return nameOf(shop) == "" })
}

// memoryKB returns a field of the proxy's status in /proc.
func (r *running) memoryKB(field string) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.pid))
	if err != nil {
		r.t.Fatal(err)
	}
	n, _ := strconv.Atoi(string(regexp.MustCompile(field + `:\s*(\d+)`).FindSubmatch(status)[1]))
	return n
}

// The commands that the proxy serves itself cut a transaction into short runs. A buffer of 16 KB for each would make 160 MB.
func TestTransactionOfShortRunsNeedsLittleMemory(t *testing.T) {
	t.Parallel()
	r := startChangeable(t, servers(t, 1))
	c, value := r.client(t), strings.Repeat("v", 600)
	c.Want("SET k v", "OK")
	before := r.memoryKB("VmData")
	const rounds, limitKB = 10_000, 100 << 10
	c.Want("MULTI", "OK")
	for range rounds {
		lines := []string{"SET k " + value, "ECHO a", "INCR n", "ECHO b"}
		for _, line := range lines {
			c.Say(line)
		}
		for range lines {
			c.Next() // EXEC tells whether all were queued
		}
	}
	if v, err := c.DoChecked("EXEC"); err != nil || len(v.Elems) != 4*rounds {
		t.Fatalf("%d replies: %v", len(v.Elems), err)
	}
	if grown := r.memoryKB("VmData") - before; grown > limitKB {
		t.Errorf("the proxy has needed %d KB more", grown)
	}
}

// A long reply to KEYS waits in a file and not in the proxy's memory, and has every key once.
func TestKeysWaitInAFile(t *testing.T) {
	t.Parallel()
	all := servers(t, 2)
	const keysEach, keySize = 25_000, 1000
	for i, s := range all {
		const fill = "for n = 1, ARGV[2] do redis.call('SET', ARGV[1] .. n, '') end"
		if _, err := connect(t, s.Sock()).DoChecked("EVAL", fill, "0", fmt.Sprint(i, strings.Repeat("k", keySize)), fmt.Sprint(keysEach)); err != nil {
			t.Fatal(err)
		}
	}
	r := startChangeable(t, all)
	c, leaver := r.client(t), r.client(t)
	c.Want("KEYS none", "[]")
	before := r.memoryKB("VmHWM")
	leaver.Say("KEYS *")
	leaver.Close()
	v, err := c.DoChecked("KEYS", "*")
	if err != nil {
		t.Fatal(err)
	}
	keys := map[string]bool{}
	for _, key := range v.Elems {
		keys[string(key.Str[:1])+string(key.Str[keySize:])] = true
	}
	if len(v.Elems) != 2*keysEach || len(keys) != 2*keysEach {
		t.Errorf("%d keys have come, of which %d differ", len(v.Elems), len(keys))
	}
	c.Want("PING", "PONG")
	if grown, size := r.memoryKB("VmHWM")-before, 2*keysEach*keySize>>10; grown > size/2 {
		t.Errorf("the proxy has needed %d KB more for a reply of %d KB", grown, size)
	}
}
