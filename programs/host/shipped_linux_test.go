package host

// The deployments of kvorum init as they ship, with their users, TLS and timeouts, through the events of their lives.

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/internal/child"
	"kvorum/internal/need"
)

func TestShippedSynchronousSentinels(t *testing.T) {
	need.Long(t)
	liveThrough(t, "sentinel --sync")
}

func TestShippedCluster(t *testing.T) {
	need.Long(t)
	liveThrough(t, "cluster --async")
}

func liveThrough(t *testing.T, args string) {
	if testing.Short() {
		t.Skip("waits for a whole deployment")
	}
	f := newFleet(t)
	f.unedited = true
	must(t, installAtOnce(f.init(args)))
	a := f.hosts[0]
	repository := a.startBackup()
	f.write()
	f.useProxyPort()
	must(t, a.tool("shared set %s config maxmemory-samples 7", a.seeds()[0]))

	f.reboot(f.masterHost())
	f.write()
	if a.Kind == clustered {
		f.awaitSpreading()
	}

	crashed := f.masterHost()
	crashed.endAll(crashed.own(), syscall.SIGKILL)
	f.write()
	crashed.boot()
	if a.Kind == clustered {
		must(t, a.tool("cluster spread %s --yes", a.address()))
		f.reshard()
	}

	must(t, f.masterHost().run("restart"))
	f.write()
	// A node that has started before its neighbor reports the refused connection until its next exchange.
	must(t, eventually(func() error { return a.tool("shared status %s", a.seeds()[0]) }))
	f.restore(repository)
	a.awaitStatus(0, "[OK]")
}

// admin returns a session of the administrator, which ends with the test.
func (h *fakeHost) admin() *session {
	s := &session{manifest: h.manifest}
	must(h.t, s.authenticate(directory{path: h.source}))
	s.dialer.Timeout = time.Minute
	h.t.Cleanup(s.disconnect)
	return s
}

// checkDenials fails the test if a running service has denied anything to a user, unless the test has provoked that.
func (h *fakeHost) checkDenials(own service) {
	if own.program == proxy {
		return
	}
	s := h.admin()
	defer s.disconnect()
	err := eventually(func() error { // Sentinels close the connections of clients in a failover
		log, err := s.at(own.address())("ACL", "LOG", "128")
		for _, entry := range log.Elems {
			if denial := client.Fields(entry); denial["username"] != h.provoked {
				h.t.Errorf("%s has denied the user %s: %s %s", own.address(), denial["username"], denial["reason"], denial["object"])
			}
		}
		return err
	})
	if err != nil {
		h.t.Errorf("ACL LOG of %s: %v", own.address(), err)
	}
}

// tool runs a command line of kvorum with the host's connection file.
func (h *fakeHost) tool(format string, args ...any) error {
	cmd := kvorum(strings.Fields(fmt.Sprintf(format, args...))...)
	cmd.Env = append(cmd.Env, "KVORUM_CONNECTION="+h.etc(connectionFile), "XDG_CACHE_HOME="+h.path("cache"))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", cmd.Args, err, out)
	}
	return nil
}

// startBackup does what kvorum-backup.service does, and returns the repository.
func (h *fakeHost) startBackup() string {
	repository := h.t.TempDir()
	env, err := directory{path: h.etc("")}.read(backupFile)
	must(h.t, err)
	options := strings.Fields(strings.TrimPrefix(linesOf(env, "OPTIONS"), "OPTIONS="))
	cmd := kvorum(append([]string{"backup", "run", repository, "--upload-every", "1s"}, options...)...)
	cmd.Env = append(cmd.Env, strings.TrimSpace(linesOf(env, "KVORUM_CONNECTION")))
	var log child.Log
	p, err := child.Start(cmd, &log)
	must(h.t, err)
	h.t.Cleanup(func() {
		if !p.Alive() || h.t.Failed() {
			h.t.Errorf("kvorum backup run:\n%s", log.Tail())
		}
		_ = p.Kill() // fails if the process has exited
	})
	return repository
}

// boot starts the services without kvorum host, as systemd does.
func (h *fakeHost) boot() {
	_, err := h.exec(append([]string{"systemctl"}, unitsOf("start", h.own())...)...)
	must(h.t, err)
	must(h.t, eventually(h.admin().settled))
}

func (h *fakeHost) masters() []answer {
	s := h.admin()
	defer s.disconnect()
	servers := slices.DeleteFunc(h.own(), func(own service) bool { return own.program != dataServer })
	return slices.DeleteFunc(s.survey(servers), func(a answer) bool { return !a.IsMaster() })
}

// masterHost waits until the deployment has settled, and returns a host with a master.
func (f *fleet) masterHost() *fakeHost {
	must(f.t, eventually(f.hosts[0].admin().settled))
	at := slices.IndexFunc(f.hosts, func(h *fakeHost) bool { return len(h.masters()) > 0 })
	if at < 0 {
		f.t.Fatal("no host has a master")
	}
	return f.hosts[at]
}

// reboot sends all services of a host SIGTERM at once, and starts them again. Its masters must fail over before they exit.
func (f *fleet) reboot(h *fakeHost) {
	handovers := func(master answer) int {
		log, err := os.ReadFile(h.log(master.instance + ".log"))
		must(f.t, err)
		return strings.Count(string(log), "Another server is the master now")
	}
	masters, before := h.masters(), map[string]int{}
	for _, master := range masters {
		before[master.instance] = handovers(master)
	}
	h.endAll(h.own(), syscall.SIGTERM)
	for _, master := range masters {
		if handovers(master) == before[master.instance] {
			f.t.Fatalf("the master %s has exited without a failover", master.address())
		}
	}
	h.boot()
}

// tags are in each third of the slots.
var tags = []string{"{a}", "{b}", "{c}"}

// write adds a key to each shard through the proxy port of a running host, and waits until the running replicas have it.
func (f *fleet) write() {
	h := f.hosts[slices.IndexFunc(f.hosts, func(h *fakeHost) bool { return len(h.running) > 0 })]
	for _, tag := range tags {
		key := fmt.Sprint(tag, len(f.keys))
		h.expect(proxyOffset, "SET "+key+" value-"+key, "OK")
		f.keys = append(f.keys, key)
	}
	must(f.t, eventually(h.admin().settled))
	f.read(h)
}

func (f *fleet) read(h *fakeHost) {
	for _, key := range f.keys {
		h.expect(proxyOffset, "GET "+key, "value-"+key+"<nil>")
	}
}

// useProxyPort sends the kinds of commands for which a proxy makes requests of its own.
func (f *fleet) useProxyPort() {
	for _, command := range []string{
		"MSET a 1 b 2 c 3", "DEL a b c", "SCAN 0", "DBSIZE", "INFO", "BLPOP a 0.1", "BLPOP b 0.1", "XREAD BLOCK 100 STREAMS c $",
		"SUBSCRIBE news", "PUBLISH news x", "SSUBSCRIBE a", "SCRIPT LOAD return(1)", "EVAL return(1) 1 a", "FUNCTION LIST", "WATCH a",
	} {
		f.hosts[0].expect(proxyOffset, command, "<nil>")
	}
}

// awaitSpreading lets the nodes give each host a master by themselves, without the five minutes of delay.
func (f *fleet) awaitSpreading() {
	a := f.hosts[0]
	must(f.t, a.tool("cluster call %s CONFIG SET cluster-spread-delay 1", a.address()))
	must(f.t, eventually(func() error {
		if slices.ContainsFunc(f.hosts, func(h *fakeHost) bool { return len(h.masters()) != 1 }) {
			return errors.New("the masters are not spread over the hosts")
		}
		return nil
	}))
	must(f.t, a.tool("cluster call %s CONFIG SET cluster-spread-delay 300", a.address()))
}

// reshard moves most slots of a shard, with its keys, to another one.
func (f *fleet) reshard() {
	h := f.masterHost()
	table, err := topology.AskNodes(h.admin().at(h.address()))
	must(f.t, err)
	var masters []string
	for _, n := range table {
		if !n.IsReplica() {
			masters = append(masters, n.ID)
		}
	}
	must(f.t, h.tool("cluster reshard %s --from %s --to %s --slots 5000 --yes", h.address(), masters[0], masters[1]))
	f.read(h)
}

// restore empties the deployment twice, and gets its keys back from the continuous backup and from a single one.
func (f *fleet) restore(repository string) {
	h, scratch := f.hosts[0], f.t.TempDir()
	saved, point, seed := filepath.Join(scratch, "saved"), filepath.Join(scratch, "point.rdb"), h.seeds()[0]
	must(f.t, h.tool("backup save %s --from %s", saved, seed))
	must(f.t, eventually(func() error {
		defer os.Remove(point)
		if err := h.tool("backup restore %s --rdb %s", repository, point); err != nil {
			return err
		}
		content, err := os.ReadFile(point)
		if slices.ContainsFunc(f.keys, func(key string) bool { return !strings.Contains(string(content), "value-"+key) }) {
			return errors.Join(err, errors.New("the newest recovery point lacks keys"))
		}
		return os.Rename(point, point+".whole")
	}))
	for _, backup := range []string{point + ".whole", saved} {
		h.expect(proxyOffset, "DEL "+strings.Join(f.keys, " "), "<nil>")
		must(f.t, h.tool("backup restore %s --to %s", backup, seed))
		f.read(h)
	}
}
