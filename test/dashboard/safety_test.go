package dashboard

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/internal/wait"
	"kvorum/programs/dashboard/act"
	"kvorum/programs/dashboard/inspect"
	"kvorum/programs/dashboard/keys"
	"kvorum/test/peer"
	"kvorum/test/talk"
)

// Another site in the same browser sends its own origin, or makes its own name lead to loopback.
func TestOtherSitesCanDoNothing(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, true)
	p := startPage(t, "--connect", s.address())
	p.awaitWell(group(s.address()))
	write := fields{"text": "SET a written"}
	for _, headers := range [][]string{
		{"Origin", "https://other.example"}, {"Origin", ""}, {"Origin", "null"}, {"Origin", "http://127.0.0.1:1"}, {"Sec-Fetch-Site", "same-site"},
		{"Host", "other.example", "Origin", "http://other.example"}, {"Host", "127.0.0.1.other.example", "Origin", "http://127.0.0.1.other.example"},
		{"Host", "other.example", "X-Forwarded-Host", "localhost", "Origin", "http://localhost"},
	} {
		if status := p.status(http.MethodPost, "api/console", write, headers...); status != http.StatusForbidden {
			t.Errorf("%q: status %d", headers, status)
		}
	}
	if status := p.status(http.MethodGet, "api/stream", nil, "Host", "other.example", "Origin", ""); status != http.StatusForbidden {
		t.Errorf("the stream under another name: status %d", status)
	}
	if status := p.status(http.MethodGet, "api/console?text=SET+a+written", nil); status != http.StatusNotFound {
		t.Errorf("a command by GET: status %d", status)
	}
	s.want("0", "EXISTS", "a")
	if status := p.status(http.MethodPost, "api/console", write, "Host", "localhost:9", "Origin", "http://localhost:9"); status != http.StatusOK {
		t.Errorf("through a tunnel: status %d", status)
	}
	s.want("written", "GET", "a")
	p.refuses("unknown field", "console", fields{"line": "PING"})
	answer := p.request(http.MethodGet, "", nil)
	defer answer.Body.Close()
	if policy := answer.Header.Get("Content-Security-Policy"); !strings.Contains(policy, "frame-ancestors 'none'") || !strings.Contains(policy, "script-src 'self';") {
		t.Errorf("the policy is %q", policy)
	}
}

// A web proxy sends all of a long request before it reads. The web proxy must get the refusal, or the page shows only "Bad Gateway".
func TestRefusalOfLongRequestArrives(t *testing.T) {
	t.Parallel()
	p := startPage(t, "--connect", startServer(t, here, true).address())
	for _, c := range []struct {
		path, origin string
		want         int
	}{
		{"api/change", "https://other.example", http.StatusForbidden},
		{"api/login", p.origin, http.StatusBadRequest},
	} {
		if status := talk.StatusOfLongRequest(t, http.MethodPost, p.url+c.path, c.origin); status != c.want {
			t.Errorf("%s from %s: have status %d, want %d", c.path, c.origin, status, c.want)
		}
	}
	if status := talk.StatusOfStalledRequest(t, http.MethodPost, p.url+"api/login", p.origin); status != http.StatusBadRequest {
		t.Errorf("a sender that stalls gets status %d", status)
	}
}

func TestWrongOptionsAreExplained(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, true)
	for line, want := range map[string]string{
		"--listen 0.0.0.0:0":                "needs logins and TLS",
		"--listen :0":                       "needs logins and TLS",
		"--url http://ops.example/":         "needs TLS",
		"--https-cert a.crt":                "need each other",
		"--https-cert a.crt --https-key a":  "no such file",
		"--connect nowhere":                 `"nowhere" is not HOST:PORT`,
		"--user night":                      "needs a password",
		"--insecure":                        "need --tls",
		"--colour":                          "Unrecognized option",
		"--listen " + s.address():           "address already in use",
		"--backup-dir " + os.DevNull + "/a": "--backup-dir",
	} {
		cmd := exec.CommandContext(t.Context(), peer.Binary(t), append([]string{"dashboard", "--connect", s.address()}, strings.Fields(line)...)...)
		cmd.Env = []string{}
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: %s", line, err, out)
		}
	}
}

// watcherPermissions returns the permissions that the manual gives to the dashboard's own account.
func watcherPermissions(t *testing.T) []string {
	t.Helper()
	manual, err := os.ReadFile("../../docs/ops/dashboard.md")
	match := regexp.MustCompile(`(?m)^user watcher on >\S+ (.*)$`).FindSubmatch(manual)
	if match == nil {
		t.Fatal("the manual has no user watcher: ", err)
	}
	// Redis does not know this right, and the page does without it.
	return strings.Fields(strings.Replace(string(match[1]), "+cluster|getslotmigrations", "", 1))
}

// guarded starts a server with the users watcher, reader, admin and, without a password, open.
func guarded(t *testing.T, ours bool) *server {
	t.Helper()
	s := startServer(t, here, ours, "--requirepass", "unused")
	s.want("OK", append([]string{"ACL", "SETUSER", "watcher", "on", ">watches"}, watcherPermissions(t)...)...)
	s.want("OK", "ACL", "SETUSER", "reader", "on", ">reads", "~shop:*", "+@read")
	s.want("OK", "ACL", "SETUSER", "admin", "on", ">rules", "~*", "&*", "+@all")
	s.want("OK", "ACL", "SETUSER", "open", "on", "nopass", "~*", "+@all")
	s.want("OK", "MSET", "shop:1", "apple", "private:1", "hidden")
	return s
}

// The page's own account may do everything here, and the people who use the page gain nothing by it.
func TestServersDecideWhatAPersonMayDo(t *testing.T) {
	t.Parallel()
	s := guarded(t, false)
	other := startServer(t, here, true)
	p := startPage(t, "--connect", s.address(), "--user", "admin", "--pass", "rules", "--backup-dir", t.TempDir())
	p.awaitWell(group(s.address()))
	for name, body := range map[string]fields{
		"console": {"text": "GET shop:1"}, "read": {"key": "shop:1"}, "search": {"mode": "list"}, "hot": {}, "change": {"key": "shop:1", "do": "delete"},
		"details": {"node": s.address(), "part": "config"}, "plan": {"action": "failover"}, "consumers": {"key": "shop:1"},
	} {
		p.refuses("Please log in", name, body)
	}
	p.refuses("Wrong user name or password", "login", fields{"user": "reader", "password": "guessed"})

	p.logIn("reader", "reads")
	var found keys.Slice
	p.must("search", fields{"mode": "list"}, &found)
	if len(found.Keys) != 1 || found.Keys[0].Name != "shop:1" {
		t.Errorf("the reader finds %v", found.Keys)
	}
	p.must("read", fields{"key": "shop:1"}, nil)
	p.refuses("NOPERM", "read", fields{"key": "private:1"})
	p.refuses("NOPERM", "change", fields{"key": "shop:1", "do": "delete"})
	p.refuses("NOPERM", "details", fields{"node": s.address(), "part": "config"})
	for _, r := range []act.Request{
		{Action: "setting", Name: "maxmemory", Value: "1"}, {Action: "backup"}, {Action: "kill", Node: s.address(), Client: "1"}, {Action: "remove", Node: s.address()},
		{Action: "add", Role: "replica", Group: s.address(), Address: other.address()},
	} {
		p.refuses("NOPERM", "plan", r)
	}
	if _, failure := p.attempt(act.Request{Action: "purge", Prefix: "shop:"}); !strings.Contains(failure, "NOPERM") {
		t.Errorf("the reader deletes: %q", failure)
	}
	p.refuses("not part of the deployment", "console", fields{"text": "PING", "node": other.address()})
	s.want("apple", "GET", "shop:1")

	reader := p.token
	p.logIn("admin", "rules")
	p.act(act.Request{Action: "setting", Name: "masterauth", Value: "secret-1"})
	p.act(act.Request{Action: "setting", Name: "masterauth ", Value: "secret-1"}) // a phone's keyboard adds such a space
	p.must("console", fields{"text": "ACL SETUSER new >secret-2", "confirmed": true}, nil)
	var tables []inspect.Table
	p.must("details", fields{"node": s.address(), "part": "config"}, &tables)
	for _, row := range tables[0].Rows {
		if row[1] == "secret-1" || row[1] == "unused" {
			t.Errorf("the page shows %q", row)
		}
	}
	var plan shownPlan
	p.must("plan", act.Request{Action: "purge", Prefix: "shop:"}, &plan)
	p.token = reader
	p.refuses("out of date", "run", fields{"id": plan.ID})
	p.refuses("Only the user", "job", fields{})
	p.must("logout", fields{}, nil)
	p.refuses("Please log in", "read", fields{"key": "shop:1"})

	p.awaitLog(`"msg":"action"`, `"user":"admin"`, `"name":"masterauth"`)
	p.awaitLog(`"msg":"console"`, `"user":"admin"`, `acl|setuser`)
	p.awaitLog(`"msg":"key not changed"`, `"user":"reader"`, `shop:1`)
	p.awaitLog(`"msg":"login refused"`, `"user":"reader"`)
	if secret := regexp.MustCompile(`secret-|guessed|rules|reads`).FindString(p.log.Text()); secret != "" {
		t.Errorf("the log has %q:\n%s", secret, p.log.Text())
	}
}

// Somebody without a login has the name default, too, but neither sees nor stops the action of a person who has logged in.
func TestActionOfTheDefaultUserNeedsItsLogin(t *testing.T) {
	t.Parallel()
	s := guarded(t, true)
	p := startPage(t, "--connect", s.address(), "--user", "watcher", "--pass", "watches")
	p.awaitWell(group(s.address()))
	p.logIn("default", "unused")
	p.act(act.Request{Action: "purge", Prefix: "private:"})
	p.token = ""
	p.refuses("Only the user", "job", fields{"stop": true})
}

// checkLogins checks a page that is served under a public address.
func checkLogins(t *testing.T, p *page, s *server) {
	t.Helper()
	for path, want := range map[string]int{"": http.StatusOK, "app.js": http.StatusOK, "healthz": http.StatusOK, "api/stream": http.StatusUnauthorized} {
		if status := p.status(http.MethodGet, path, nil); status != want {
			t.Errorf("%q without a login: status %d", path, status)
		}
	}
	p.refuses("Please log in", "history", fields{"seconds": 60})
	p.refuses("has no password", "login", fields{"user": "open", "password": "any"})
	if status := p.status(http.MethodPost, "api/login", fields{"user": "admin", "password": "rules"}, "Origin", strings.Replace(p.origin, "https", "http", 1)); status != http.StatusForbidden {
		t.Errorf("a login from a page without TLS: status %d", status)
	}
	p.logIn("reader", "reads")
	p.awaitWell(group(s.address()))
	p.must("read", fields{"key": "shop:1"}, nil)
}

func TestOwnTLS(t *testing.T) {
	t.Parallel()
	s, authority := guarded(t, true), certstest.New(t)
	pair := authority.Server("page")
	listen := here + ":" + strconv.Itoa(peer.ReservePort(t))
	p := startPage(t, "--connect", s.address(), "--user", "watcher", "--pass", "watches", "--listen", listen, "--url", "https://"+listen,
		"--https-cert", pair.Cert, "--https-key", pair.Key)
	p.origin, p.url = "https://"+listen, "https://"+listen+"/"
	p.client.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: authority.Pool}, DisableKeepAlives: true, ForceAttemptHTTP2: true}
	checkLogins(t, p, s)
}

// behindProxy starts a dashboard below the path /kv/ of a proxy that speaks TLS, and returns a client of the proxy.
func behindProxy(t *testing.T, strips bool, args ...string) *page {
	t.Helper()
	front := httptest.NewUnstartedServer(nil)
	public := "https://" + front.Listener.Addr().String()
	p := startPage(t, append(args, "--url", public+"/kv/")...)
	inner, err := url.Parse(p.origin)
	if err != nil {
		t.Fatal(err)
	}
	front.Config.Handler = &httputil.ReverseProxy{ErrorLog: log.New(io.Discard, "", 0), Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(inner)
		r.SetXForwarded()
	}}
	if strips {
		front.Config.Handler = http.StripPrefix("/kv", front.Config.Handler)
	}
	front.StartTLS()
	t.Cleanup(func() {
		front.CloseClientConnections()
		front.Close()
	})
	p.origin, p.url, p.client = public, public+"/kv/", front.Client()
	return p
}

func TestBelowThePathOfAProxy(t *testing.T) {
	t.Parallel()
	s := guarded(t, true)
	for _, strips := range []bool{false, true} {
		checkLogins(t, behindProxy(t, strips, "--connect", s.address(), "--user", "watcher", "--pass", "watches"), s)
	}
}

func TestWrongAccountIsNamed(t *testing.T) {
	t.Parallel()
	s := guarded(t, true)
	p := startPage(t, "--connect", s.address(), "--user", "watcher", "--pass", "old")
	if problem := p.awaitProblem("rejects the monitoring credentials"); !strings.HasPrefix(problem.Reason, "WRONGPASS") {
		t.Errorf("the reason is %q", problem.Reason)
	}
	s.want("OK", "ACL", "SETUSER", "watcher", ">old")
	p.awaitWell(group(s.address()))
}

// The new replica has no masterauth, so the action waits for it until it is stopped. No second one begins meanwhile.
func TestOneActionAtATime(t *testing.T) {
	t.Parallel()
	s, added, file := guarded(t, true), guarded(t, false), t.TempDir()+"/log"
	p := startPage(t, "--connect", s.address(), "--user", "watcher", "--pass", "watches", "--log", file)
	p.awaitWell(group(s.address()))
	p.logIn("admin", "rules")
	var add, other shownPlan
	wait.For(t, "a plan that is not out of date", func() bool {
		p.must("plan", act.Request{Action: "save", Node: s.address()}, &other)
		p.must("plan", act.Request{Action: "add", Role: "replica", Group: s.address(), Address: added.address()}, &add)
		return p.try("run", fields{"id": add.ID}, nil).Key == ""
	})
	p.refuses("started by admin is still in progress", "run", fields{"id": other.ID})
	p.must("job", fields{"stop": true}, nil)
	wait.For(t, "the log says that the action was stopped", func() bool {
		log, _ := os.ReadFile(file)
		return regexp.MustCompile(`"msg":"action failed","user":"admin".*was stopped`).Match(log)
	})
}
