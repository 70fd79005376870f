package dashboard

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/programs/dashboard/act"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

func TestMain(m *testing.M) { peer.Main(m) }

// server is a server or a Sentinel.
type server struct {
	*peer.Server
	t    testing.TB
	host string
	port string
}

const here = "127.0.0.1"

func (s *server) address() string { return s.host + ":" + s.port }

// startServer starts kvorum (ours) or Redis on an address of loopback.
func startServer(t testing.TB, host string, ours bool, args ...string) *server {
	t.Helper()
	return asServer(deploy.Spec{Ours: ours, Host: host}.Server(t, append([]string{"--replica-announce-ip", host}, args...)...))
}

func asServer(n deploy.Node) *server { return &server{n.Server, n.T, n.Host, strconv.Itoa(n.Port)} }

// ask returns the reply to a command as text, or "" if the server does not answer.
func (s *server) ask(words ...string) string {
	v, _ := deploy.Node{Server: s.Server}.Do(words...)
	switch {
	case v.Type == ':':
		return strconv.FormatInt(v.Int, 10)
	case v.Type == '*':
		var parts []string
		for _, e := range v.Elems {
			parts = append(parts, string(e.Str))
		}
		return strings.Join(parts, " ")
	}
	return string(v.Str)
}

func (s *server) want(want string, words ...string) {
	s.t.Helper()
	if have := s.ask(words...); have != want {
		s.t.Fatalf("%.200q at %s: have %.200q, want %.200q", words, s.address(), have, want)
	}
}

func (s *server) follows(master *server) bool {
	info := s.ask("INFO", "replication")
	return strings.Contains(info, "master_port:"+master.port+"\r") && strings.Contains(info, "master_link_status:up")
}

func (s *server) kill() {
	s.t.Helper()
	if err := s.Kill(); err != nil {
		s.t.Fatal(err)
	}
}

// page is a running dashboard, and a client of it that behaves as its own script does.
type page struct {
	t       testing.TB
	process *child.Process
	log     *child.Log
	url     string // address of the page, with a slash at the end
	origin  string
	token   string
	client  *http.Client
}

var listening = regexp.MustCompile(`listens on (\S+)\. `)

func startPage(t testing.TB, args ...string) *page {
	t.Helper()
	p := &page{t: t, log: &child.Log{}, client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	cmd := exec.Command(peer.Binary(t), append([]string{"dashboard", "--listen", here + ":0"}, args...)...)
	cmd.Env = []string{}
	process, err := child.Start(cmd, p.log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if process.End(time.Minute, false) || process.ExitCode() != 0 {
			t.Errorf("the dashboard has not ended in order:\n%s", p.log.Tail())
		}
	})
	wait.For(t, "the dashboard listens", func() bool { return listening.MatchString(p.log.Text()) || !process.Alive() })
	match := listening.FindStringSubmatch(p.log.Text())
	if match == nil {
		t.Fatal(p.log.Text())
	}
	p.process, p.origin = process, "http://"+match[1]
	p.url = p.origin + "/"
	return p
}

// request sends a request. headers are names and values in turn; they replace those that the page would send.
func (p *page) request(method, path string, body any, headers ...string) *http.Response {
	p.t.Helper()
	data, err := json.Marshal(body)
	if err != nil {
		p.t.Fatal(err)
	}
	if method == http.MethodGet {
		data = nil
	}
	r, err := http.NewRequest(method, p.url+path, bytes.NewReader(data))
	if err != nil {
		p.t.Fatal(err)
	}
	for headers = append([]string{"Origin", p.origin, "Kvorum-Session", p.token}, headers...); len(headers) > 1; headers = headers[2:] {
		r.Header.Set(headers[0], headers[1])
		if headers[1] == "" {
			r.Header.Del(headers[0])
		}
	}
	r.Host = r.Header.Get("Host")
	answer, err := p.client.Do(r)
	if err != nil {
		p.t.Fatal(err)
	}
	return answer
}

// status returns the status of a request.
func (p *page) status(method, path string, body any, headers ...string) int {
	p.t.Helper()
	answer := p.request(method, path, body, headers...)
	defer answer.Body.Close()
	return answer.StatusCode
}

type fields = map[string]any

// try sends a request of the page. It fills result, which may be nil, or returns the error as a phrase.
func (p *page) try(name string, body, result any) (refusal text.Phrase) {
	p.t.Helper()
	answer := p.request(http.MethodPost, "api/"+name, body)
	defer answer.Body.Close()
	data, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		result = &struct{ Error *text.Phrase }{&refusal}
	}
	if err == nil && result != nil {
		err = json.Unmarshal(data, result)
	}
	if err != nil {
		p.t.Fatalf("%s: %v: %s", name, err, data)
	}
	return refusal
}

func (p *page) must(name string, body, result any) {
	p.t.Helper()
	if refusal := p.try(name, body, result); refusal.Key != "" {
		p.t.Fatalf("%s %.300v: %s: %v", name, body, refusal.Key, refusal)
	}
}

// refuses checks that a request fails with a sentence that has some words in English.
func (p *page) refuses(words, name string, body any) {
	p.t.Helper()
	if refusal := p.try(name, body, nil); !strings.Contains(refusal.Error(), words) {
		p.t.Errorf("%s %.300v: have %q, want an error with %q", name, body, refusal.Error(), words)
	}
}

func (p *page) logIn(user, password string) {
	p.t.Helper()
	var session struct{ Token string }
	p.must("login", fields{"user": user, "password": password}, &session)
	p.token = session.Token
}

// await reads the stream until an overview fits.
func (p *page) await(what string, fits func(*survey.Overview) bool) (overview *survey.Overview) {
	p.t.Helper()
	answer := p.request(http.MethodGet, "api/stream", nil)
	defer answer.Body.Close()
	events, line := bufio.NewReader(answer.Body), ""
	wait.For(p.t, what, func() bool {
		var err error
		if line, err = events.ReadString('\n'); err == nil {
			_, err = events.ReadString('\n')
		}
		if overview = new(survey.Overview); err != nil || json.Unmarshal([]byte(strings.TrimPrefix(line, "data: ")), overview) != nil {
			p.t.Fatalf("%v: %s", err, line)
		}
		return overview.Ready && fits(overview)
	}, func() { p.t.Log(line) })
	return overview
}

// layout returns the groups as "MASTER < REPLICA...", and the other nodes by their roles, sorted.
func layout(p *survey.Overview) string {
	var lines []string
	for _, g := range p.Groups {
		lines = append(lines, group(g.Master, g.Replicas...))
	}
	for _, n := range p.Nodes {
		if !n.HasData() {
			lines = append(lines, n.Role+" "+n.Address)
		}
	}
	return strings.Join(slices.Sorted(slices.Values(lines)), "\n")
}

func group(master string, replicas ...string) string {
	return fmt.Sprint(master, " < ", slices.Sorted(slices.Values(replicas)))
}

// awaitWell waits until nothing is wrong and the layout has exactly these lines.
func (p *page) awaitWell(lines ...string) *survey.Overview {
	p.t.Helper()
	want := strings.Join(slices.Sorted(slices.Values(lines)), "\n")
	return p.await("all is well with\n"+want, func(now *survey.Overview) bool {
		return len(now.Problems) == 0 && !now.Changing && layout(now) == want
	})
}

// awaitProblem waits until the first problem has some words in English.
func (p *page) awaitProblem(words string) survey.Problem {
	p.t.Helper()
	return p.await("the first problem is: "+words, func(now *survey.Overview) bool {
		return len(now.Problems) > 0 && strings.Contains(now.Problems[0].Says.Error(), words)
	}).Problems[0]
}

type shownPlan struct {
	act.Plan
	ID string
}

// attempt plans an action and runs it to its end. It returns the plan, and why the action has failed.
func (p *page) attempt(r act.Request) (plan shownPlan, failure string) {
	p.t.Helper()
	wait.For(p.t, "a plan that is not out of date", func() bool {
		p.must("plan", r, &plan)
		return p.try("run", fields{"id": plan.ID}, nil).Key == ""
	})
	var job struct {
		Runs   bool
		Output string
		Failed *text.Phrase
	}
	wait.For(p.t, "the end of the action", func() bool {
		p.must("job", fields{}, &job)
		return !job.Runs
	})
	if job.Failed != nil {
		failure = job.Failed.Error() + "\n" + job.Output
	}
	return plan, failure
}

func (p *page) act(r act.Request) shownPlan {
	p.t.Helper()
	plan, failure := p.attempt(r)
	if failure != "" {
		p.t.Fatalf("%+v: %s", r, failure)
	}
	return plan
}

// awaitLog waits until the dashboard has written a line with some parts.
func (p *page) awaitLog(parts ...string) {
	p.t.Helper()
	wait.For(p.t, fmt.Sprint("the log has ", parts), func() bool {
		return slices.ContainsFunc(strings.Split(p.log.Text(), "\n"), func(line string) bool {
			return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) })
		})
	}, func() { p.t.Log(p.log.Text()) })
}
