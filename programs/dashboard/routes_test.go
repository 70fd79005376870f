package dashboard

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/client"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/kvorumtest"
	"kvorum/programs/dashboard/keys"
)

// The tests of the routes run a dashboard and its servers in this process. Those in test/dashboard use the binary, Redis and a browser.

func TestMain(m *testing.M) {
	keys.Line{Text: "PING"}.ForLog() // builds the console's command table, which writes to rows that running servers read
	os.Exit(m.Run())
}

type fields = map[string]any

// site is a deployment with its dashboard.
type site struct {
	*kvorumtest.Deployment
	t     *testing.T
	d     *Dashboard
	log   *child.Log
	token string
}

// watch starts a dashboard, and waits until so many masters and replicas answer it.
func watch(t *testing.T, deployment *kvorumtest.Deployment, servers int) *site {
	t.Helper()
	s := &site{Deployment: deployment, t: t, log: &child.Log{}}
	var err error
	s.d, err = Start(Options{Survey: survey.Options{Seeds: deployment.Addrs()}, Listen: "127.0.0.1:0", BackupDir: t.TempDir() + "/backups", Log: s.log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.d.Close)
	s.await("all servers answer", func(p *survey.Overview) bool {
		return len(p.Where(func(n *survey.Node) bool { return n.HasData() && n.Works() })) == servers
	})
	return s
}

func watchServer(t *testing.T, directives ...string) *site {
	t.Helper()
	t.Parallel()
	return watch(t, kvorumtest.Server(t, directives...), 1)
}

func (s *site) await(what string, fits func(*survey.Overview) bool) {
	s.t.Helper()
	wait.For(s.t, what, func() bool {
		s.d.survey.ExpectChange()
		p, _ := s.d.survey.Overview()
		return p.Ready && fits(p)
	})
}

// at sends a command to a server, and returns its reply as words.
func (s *site) at(address string, words ...string) string {
	s.t.Helper()
	v, err := reach.Once(s.t.Context(), address, client.Dialer{}, words...)
	if err != nil {
		s.t.Fatalf("%.100q: %v", words, err)
	}
	if v.Type == ':' {
		return strconv.FormatInt(v.Int, 10)
	}
	parts := []string{string(v.Str)}
	for _, e := range v.Elems {
		parts = append(parts, string(e.Str))
	}
	return strings.TrimSpace(strings.Join(parts, " "))
}

func (s *site) do(words ...string) string {
	s.t.Helper()
	return s.at(s.Addr(), words...)
}

func (s *site) want(want string, words ...string) {
	s.t.Helper()
	if have := s.do(words...); have != want {
		s.t.Fatalf("%.100q: have %.100q, want %.100q", words, have, want)
	}
}

// repeat runs a Lua statement for i from 1 to count.
func (s *site) repeat(count int, statement string) {
	s.t.Helper()
	s.do("EVAL", "for i = 1, ARGV[1] do "+statement+" end", "0", strconv.Itoa(count))
}

func (s *site) post(ctx context.Context, route string, body any) *httptest.ResponseRecorder {
	data, _ := json.Marshal(body)
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/api/"+route, bytes.NewReader(data))
	r.Header.Set(sessionHeader, s.token)
	w := httptest.NewRecorder()
	s.d.routes().ServeHTTP(w, r)
	return w
}

// try sends a request. It fills result, which may be nil, or returns the error.
func (s *site) try(route string, body, result any) (refusal text.Phrase) {
	s.t.Helper()
	w := s.post(s.t.Context(), route, body)
	if w.Code != http.StatusOK {
		result = &struct{ Error *text.Phrase }{&refusal}
	}
	if result != nil {
		if err := json.Unmarshal(w.Body.Bytes(), result); err != nil {
			s.t.Fatalf("%s: %v: %s", route, err, w.Body)
		}
	}
	return refusal
}

func (s *site) must(route string, body, result any) {
	s.t.Helper()
	if refusal := s.try(route, body, result); refusal.Key != "" {
		s.t.Fatalf("%s %.300v: %v", route, body, refusal)
	}
}

func (s *site) refuses(key, route string, body any) {
	s.t.Helper()
	if refusal := s.try(route, body, nil); refusal.Key != key {
		s.t.Fatalf("%s %.300v: have %s (%v), want %s", route, body, refusal.Key, refusal, key)
	}
}

func (s *site) logIn(user, password string) {
	s.t.Helper()
	var session struct{ Token string }
	s.must("login", fields{"user": user, "password": password}, &session)
	s.token = session.Token
}

func (s *site) wantLogged(what string) {
	s.t.Helper()
	if !strings.Contains(s.log.Text(), `"msg":"`+what+`"`) {
		s.t.Errorf("the log lacks %q:\n%s", what, s.log.Text())
	}
}

// awaitBlocked waits until a client of the dashboard's user is blocked or paused, and returns its ID.
func (s *site) awaitBlocked() (id string) {
	s.t.Helper()
	wait.For(s.t, "a request is held", func() bool {
		id = s.blocked()
		return id != ""
	})
	return id
}

func (s *site) blocked() string {
	for line := range strings.Lines(s.do("CLIENT", "LIST")) {
		if f := client.ClientFields(line); f["name"] == userConnName && strings.Contains(f["flags"], "b") {
			return f["id"]
		}
	}
	return ""
}

// find returns the first of some phrases with a key; its Key is "" if there is none.
func find(phrases []text.Phrase, key string) text.Phrase {
	if at := slices.IndexFunc(phrases, func(p text.Phrase) bool { return p.Key == key }); at >= 0 {
		return phrases[at]
	}
	return text.Phrase{}
}
