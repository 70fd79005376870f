//go:build portable

package lab

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/certs"
	"kvorum/internal/need"
)

// Changes of a running deployment by another kvorum init: of its hosts, of --sync and of its certificates.

// deployForChanges installs a deployment with keys and a shared entry.
func (l *Lab) deployForChanges(args string, directives ...string) *dataset {
	l.Deploy(args, directives...)
	l.mustTool("shared set %s config repl-diskless-sync-delay 0", l.seeds()[0])
	data := &dataset{lab: l}
	data.grow()
	return data
}

// change repeats init for the listed hosts, without one unless that is nil.
func (l *Lab) change(gone *Host, args string) {
	for _, h := range l.listed() {
		if h == gone {
			args += " --remove " + h.Name
		} else {
			args += " --hosts " + h.Name
		}
	}
	l.Init(l.described().Kind + " " + args)
}

// wantChanged checks that the deployment is healthy, has its keys, and is what its description says.
func (l *Lab) wantChanged(data *dataset) {
	l.T.Helper()
	l.dataHosts()[0].awaitStatus(0, "[OK]")
	data.grow()
	l.Await(func() error { _, err := l.Tool("shared status %s", l.seeds()[0]); return err })

	want := l.described()
	for _, gone := range want.Removed {
		l.wantForgotten(l.Host(gone.Name))
	}
	shards := map[*Service][]string{}
	for _, s := range servicesOf(l.listed(), Server) {
		info, master := s.Info(), s.leader()
		if info.Group.On != want.Sync || slices.Contains(shards[master], s.Host.Name) {
			l.Errorf("%s is in %v, beside %v", s, info.Group, shards[master])
		}
		shards[master] = append(shards[master], s.Host.Name)
	}
	for master, hosts := range shards {
		if group := master.Info().Group; want.Sync && group.Size != len(hosts) {
			l.Errorf("%s leads %v, and its shard is on %v", master, group, hosts)
		}
	}
	if len(shards) != max(1, want.Shards) {
		l.T.Fatalf("the shards are %v", shards)
	}
}

func (l *Lab) wantForgotten(gone *Host) {
	questions := map[Kind][]string{
		Server:   {"SHARED STATUS"},
		Sentinel: {"SENTINEL MASTERS", "SENTINEL REPLICAS " + Name, "SENTINEL SENTINELS " + Name},
	}
	if l.isClustered() {
		questions[Server] = append(questions[Server], "CLUSTER NODES")
	}
	for _, s := range servicesOf(l.listed()) {
		for _, question := range questions[s.Kind] {
			reply := flatten(s.Must(strings.Fields(question)...))
			if strings.Contains(reply, gone.Name) || strings.Contains(reply, gone.IP().String()) {
				l.Errorf("%s of %s still lists %s: %s", question, s, gone.Name, reply)
			}
		}
	}
}

func TestSyncIsTurnedOnAndADeadHostReplaced(t *testing.T) {
	need.Long(t)
	runEach(t, asynchronous, func(l *Lab, args string) {
		data := l.deployForChanges(args)
		a, b, c := l.Hosts[0], l.Hosts[1], l.Hosts[2]
		l.change(nil, "--sync")
		if l.isClustered() {
			l.Must(errors.Join(os.Mkdir(a.Path("proc"), 0o700), os.WriteFile(a.Path("proc/meminfo"), []byte("MemAvailable:   1 kB\n"), 0o600)))
			a.refuses("of memory", "install", a.Source())
			l.Must(os.RemoveAll(a.Path("proc")))
		}
		l.Must(errors.Join(a.Install(), b.Install()))
		l.Must(b.Run("restart"))
		for _, s := range l.Services(Server) {
			if s.Info().Group.On || s.Host == a && strings.Contains(l.readFile(s.File), "\nmin-sync-replicas ") {
				l.T.Fatalf("%s has the setting before all hosts are installed", s)
			}
		}
		l.Must(c.Install())
		l.wantChanged(data)

		dead := l.masterHost()
		PowerOff(dead)
		l.change(dead, "--hosts d.test")
		data.grow()
		l.installInTurn()
		l.wantChanged(data)
	})
}

func TestChangesOfHosts(t *testing.T) {
	need.Long(t)
	runEach(t, []string{"cluster --async", "cluster --sync", "sentinel --async", "sentinel --sync"}, func(l *Lab, args string) {
		data := l.deployForChanges(args)
		old := l.masterHost()
		l.change(old, "--hosts d.test")
		old.refuses("nothing was stopped", "install", old.Source())
		l.installInTurn()
		for range 3 {
			_ = old.Run("install", old.Source(), "--timeout", "0.01") // it gives up at its first wait
		}
		l.Must(errors.Join(old.Install(), old.Install()))
		if old.isRunning() {
			l.T.Fatal("the removed host runs")
		}
		l.wantChanged(data)

		for i, alive := range []bool{true, false} {
			l.change(nil, fmt.Sprintf("--hosts new%d.test", i))
			l.Must(Install(l.listed()...))
			if l.isClustered() {
				l.mustTool("cluster rebalance %s --use-empty-masters", l.seeds()[0])
			}
			old = l.masterHost()
			l.change(old, "")
			if !alive {
				PowerOff(old)
			}
			l.Must(Install(l.listed()...))
			if alive {
				l.Must(old.Install())
			}
			l.wantChanged(data)
		}
	})
}

func TestChangesKeepTheLastCopy(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		data := l.deployForChanges("cluster --async")
		a, b := l.Hosts[0], l.Hosts[1]
		PowerOff(a, b)
		l.change(a, "--hosts d.test")
		l.change(b, "--hosts e.test")
		c, d, e := l.Hosts[2], l.Hosts[3], l.Hosts[4]
		l.Must(errors.Join(c.Install(), d.Install()))
		e.refuses("last copy", "install", e.Source(), "--timeout", "2")
		a.Boot()
		b.Boot()
		l.Must(errors.Join(a.Install(), b.Install()))
		l.wantChanged(data)
	})
}

// The operator first only adds a host, and then removes the dead one.
func TestChangesAfterAPowerLossNameTheSalvage(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		data := l.deployForChanges("cluster --sync", "min-sync-restart-wait 0") // intact members would need no salvage
		a := l.Hosts[0]
		PowerOff(l.Hosts...)
		for _, h := range l.Hosts[1:] {
			h.Boot()
		}
		l.change(nil, "--hosts d.test")
		d := l.Hosts[3]
		refusal := fmt.Sprint(d.Install())
		_, nodes, _ := strings.Cut(refusal, "SYNCGROUP SALVAGE ACCEPT-LOSS on ")
		nodes, _, _ = strings.Cut(nodes, ". ")
		if len(strings.Split(nodes, ", ")) != 3 {
			l.T.Fatal(refusal)
		}
		for _, node := range strings.Split(nodes, ", ") {
			l.ServiceAt(node).Must("SYNCGROUP", "SALVAGE", "ACCEPT-LOSS")
		}
		l.Must(d.Install())
		l.change(a, "")
		l.installInTurn()
		l.wantChanged(data)
	})
}

func TestChangesOfCertificates(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		data := l.deployForChanges("cluster --async")
		a, authority, authorityKey := l.Hosts[0], l.readFile(l.Path("ca.crt")), l.readFile(l.Path("ca.key"))
		for _, h := range l.Hosts {
			cert, key, err := certs.Issue([]byte(authority), []byte(authorityKey), time.Now().Add(10*time.Second), h.Name)
			l.Must(errors.Join(err, os.WriteFile(h.Path("etc/kvorum/host.crt"), cert, 0), os.WriteFile(h.Path("etc/kvorum/host.key"), key, 0)))
		}
		l.Await(func() error {
			c, err := l.AppDialer().Dial(l.T.Context(), l.Hosts[2].Address())
			if err == nil {
				c.Close()
			}
			return mismatch(fmt.Sprint(err), "certificate has expired")
		})
		for _, args := range []string{"--renew", "--rotate-ca trust", "--rotate-ca issue", "--rotate-ca finish"} {
			l.change(nil, args)
			l.installInTurn()
			l.wantChanged(data)
		}

		for _, step := range []string{"trust", "issue", "finish"} {
			l.change(nil, "--rotate-ca "+step)
		}
		a.refuses("missed a step", "install", a.Source())
		for _, h := range l.listed() {
			_ = h.Run("install", h.Source(), "--force", "--timeout", "1") // the others are strangers until the last one
		}
		l.wantChanged(data)
	})
}
