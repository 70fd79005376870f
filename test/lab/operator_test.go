//go:build portable

package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/client"
	"kvorum/resp"
)

// What the tests outside of the sweep of faults do with a deployment, as its operator and its application.

// runEach runs a test in a new lab for each variant, which usually has arguments of kvorum init.
func runEach(t *testing.T, variants []string, test func(l *Lab, variant string)) {
	for _, variant := range variants {
		t.Run(variant, func(t *testing.T) { Run(t, func(l *Lab) { test(l, variant) }) })
	}
}

var asynchronous = []string{"cluster --async", "sentinel --async"}

const threeHosts = " --hosts a.test,b.test,c.test"

// description is a part of deployment.json.
type description struct {
	ID, Kind       string
	Sync           bool
	Shards         int
	Hosts, Removed []struct{ Name string }
}

func (l *Lab) described() (d description) {
	l.Must(json.Unmarshal([]byte(l.readFile(l.Path("deployment.json"))), &d))
	return d
}

func (l *Lab) isClustered() bool { return l.described().Kind == "cluster" }

// listed returns the hosts that kvorum init has not removed, the oldest first.
func (l *Lab) listed() []*Host {
	names := l.described().Hosts
	return filter(l.Hosts, func(h *Host) bool { return slices.Contains(names, struct{ Name string }{h.Name}) })
}

// dataHosts returns the listed hosts that have a data server installed.
func (l *Lab) dataHosts() []*Host {
	return filter(l.listed(), func(h *Host) bool { return len(h.Services(Server)) > 0 })
}

// seeds returns the services that tell clients of the masters.
func (l *Lab) seeds() []*Service {
	if l.isClustered() {
		return servicesOf(l.listed(), Server)
	}
	return servicesOf(l.listed(), Sentinel)
}

func (l *Lab) readFile(path string) string {
	l.T.Helper()
	content, err := os.ReadFile(path)
	l.Must(err)
	return string(content)
}

func (l *Lab) installInTurn() {
	l.T.Helper()
	for _, h := range l.listed() {
		l.Must(h.Install())
	}
}

// masterHost waits until the deployment has settled, and returns a host with a master.
func (l *Lab) masterHost() *Host {
	l.T.Helper()
	l.Await(l.Settled)
	return filter(l.Services(), (*Service).IsMaster)[0].Host
}

// until is Await for a condition.
func (l *Lab) until(what string, holds func() bool) {
	l.T.Helper()
	l.Await(func() error {
		if !holds() {
			return errors.New("still waiting until " + what)
		}
		return nil
	})
}

// mismatch returns an error unless a text has a match of a pattern, in which a dot also matches a newline.
func mismatch(text, pattern string) error {
	if !regexp.MustCompile("(?s)" + pattern).MatchString(text) {
		return fmt.Errorf("want %q, have:\n%s", pattern, text)
	}
	return nil
}

// tryTool returns the output of a tool, and an error unless it has an exit status and matches a pattern.
func (l *Lab) tryTool(exit int, pattern, format string, args ...any) (string, error) {
	out, err := l.Tool(format, args...)
	if exit != 0 {
		err = mismatch(fmt.Sprint(err, "\n", out), fmt.Sprintf("exit status %d\n", exit))
	}
	if err != nil {
		return out, err
	}
	return out, mismatch(out, pattern)
}

func (l *Lab) wantTool(exit int, pattern, format string, args ...any) string {
	l.T.Helper()
	out, err := l.tryTool(exit, pattern, format, args...)
	l.Must(err)
	return out
}

func (l *Lab) mustTool(format string, args ...any) {
	l.T.Helper()
	l.wantTool(0, "", format, args...)
}

func (h *Host) awaitStatus(exit int, text string) {
	h.lab.T.Helper()
	h.lab.Await(func() error {
		_, err := h.lab.tryTool(exit, regexp.QuoteMeta(text), "status %s --connection %s", h.Address(), h.Path("etc/kvorum/admin.connection"))
		if err != nil {
			time.Sleep(time.Second) // each run connects to everything
		}
		return err
	})
}

// refuses expects that kvorum host fails with a reason.
func (h *Host) refuses(pattern string, args ...string) {
	h.lab.T.Helper()
	h.lab.Must(mismatch(fmt.Sprint(h.Run(args...)), pattern))
}

func (h *Host) isRunning() bool { return slices.ContainsFunc(h.services, (*Service).Running) }

// expect repeats a command of the application until its reply, followed by its error or <nil>, has a text.
func (h *Host) expect(port int, command, want string) {
	h.lab.T.Helper()
	c := connection{address: client.Address(h.Name, port), dialer: h.lab.AppDialer}
	h.lab.Await(func() error {
		v, err := c.call(strings.Fields(command)...)
		return mismatch(fmt.Sprint(command, ": ", flatten(v), err), ": .*"+regexp.QuoteMeta(want))
	})
	if c.conn != nil {
		c.conn.Close()
	}
}

// flatten joins the strings of a reply by spaces.
func flatten(v resp.Value) string {
	text := string(v.Str)
	for _, elem := range v.Elems {
		text += " " + flatten(elem)
	}
	return text
}

// ask returns the reply to a command, or the error.
func (s *Service) ask(command string) string {
	v, err := s.Call(strings.Fields(command)...)
	if err != nil {
		return err.Error()
	}
	return flatten(v)
}

func (s *Service) id() string { return string(s.Must("CLUSTER", "MYID").Str) }

// leader returns the server's master, or the server itself if it is one.
func (s *Service) leader() *Service {
	if info := s.Info(); info.IsReplica() {
		return s.Host.lab.ServiceAt(client.Address(info.Link.Host, info.Link.Port))
	}
	return s
}

// logged returns how many lines with a text the service has ever logged.
func (s *Service) logged(text string) (count int) {
	for line := range strings.Lines(s.Host.lab.timeline.String()) {
		if strings.Contains(line, text) && strings.Fields(line)[1] == s.String() {
			count++
		}
	}
	return count
}

// shardTags are hash tags in the first, second and last third of the slots.
var shardTags = []string{"{b}", "{c}", "{a}"}

// dataset has keys that must survive. Each is its own value.
type dataset struct {
	lab  *Lab
	keys []string
}

// grow adds a key to each shard through a proxy port, waits until the running replicas have it, and checks all keys.
func (d *dataset) grow() {
	d.lab.T.Helper()
	for _, tag := range shardTags {
		key := fmt.Sprint(tag, len(d.keys))
		d.entrance().expect(ProxyPort, "SET "+key+" "+key, "OK")
		d.keys = append(d.keys, key)
	}
	d.lab.Await(d.lab.Settled)
	d.check()
}

func (d *dataset) check() {
	d.lab.T.Helper()
	all := strings.Join(d.keys, " ")
	d.entrance().expect(ProxyPort, "MGET "+all, all+"<nil>")
}

func (d *dataset) entrance() *Host { return filter(d.lab.dataHosts(), (*Host).isRunning)[0] }
