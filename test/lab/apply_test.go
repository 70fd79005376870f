//go:build portable

package lab

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/internal/need"
	"kvorum/programs/apply"
	"kvorum/programs/host"
	"kvorum/server"
)

// converge applies the directory, and checks that a second run has nothing to do. It returns the output of the first.
func (l *Lab) converge(off ...*Host) string {
	l.T.Helper()
	first, err := l.Apply(off...)
	l.Must(err)
	second, err := l.Apply(off...)
	l.Must(err)
	l.Must(mismatch(second, "Nothing to change"))
	return first
}

func TestApplyTakesADeploymentThroughItsLife(t *testing.T) {
	need.Long(t)
	runEach(t, asynchronous, func(l *Lab, kind string) {
		l.Init(kind + " --hosts a.test,b.test,c.test")
		l.converge()
		data := &dataset{lab: l}
		data.grow()

		l.change(nil, "--renew")
		l.Must(mismatch(l.converge(), "No server restarts"))
		l.change(nil, "--maxmemory 1gb")
		l.Must(mismatch(l.converge(), "maxmemory changes from the default to 1gb"))
		for _, s := range l.Services(Server) {
			l.Must(mismatch(flatten(s.Must("CONFIG", "GET", "maxmemory")), "1073741824"))
		}

		l.change(nil, "--hosts d.test")
		if strings.Contains(l.converge(), "move slots") != l.isClustered() {
			l.T.Fatal("a cluster, and only that, is rebalanced")
		}
		l.wantChanged(data)
		l.change(l.masterHost(), "--sync")
		l.converge()
		l.wantChanged(data)

		dead := l.masterHost()
		PowerOff(dead)
		l.change(dead, "--hosts e.test")
		l.converge(dead)
		l.wantChanged(data)
	})
}

// The hosts have the new package, and still run the servers of an old one.
func TestApplyWaitsForAStopOfAllOldServers(t *testing.T) {
	need.Long(t)
	runEach(t, []string{"cluster --async", "sentinel --sync"}, func(l *Lab, kind string) {
		data := l.deployForChanges(kind + " --no-tls")
		current := server.Version
		l.T.Cleanup(func() { server.Version = current })
		server.Version = "0.4.0"
		l.change(nil, "--maxmemory 1gb")
		_, err := l.Apply()
		l.Must(mismatch(fmt.Sprint(err), "runs kvorum 0.4.0.\n"+host.UpgradeAdvice))

		each(l.Hosts, (*Host).Shutdown)
		server.Version = current
		each(l.Hosts, (*Host).Boot)
		l.converge()
		l.wantChanged(data)
	})
}

// The nodes of a new host have started while another host was away, so each is a master without a replica.
func TestApplyGivesNoSlotsToMastersWithoutReplicas(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		data := l.deployForChanges("cluster --async --no-tls")
		down := l.Hosts[2]
		l.change(nil, "--hosts d.test")
		PowerOff(down)
		connect := func(_ *host.Inventory, name string) (apply.Host, error) { return login{l.Host(name)}, nil }
		err := apply.Run(apply.Options{Dir: l.Path(""), Yes: true, Skip: []string{down.Name}}, connect, nil, l.logOf("operator"))
		l.Must(mismatch(fmt.Sprint(err), "(?s)new shard of d.test.* has 0 of its 1 replicas.*--force a.test"))

		down.Boot()
		l.converge()
		l.wantChanged(data)
	})
}

func TestApplyContinuesWhenTheLeavingHostLosesPower(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		data := l.deployForChanges("cluster --async --no-tls")
		old := l.Hosts[2]
		l.change(old, "--hosts d.test")
		l.installInTurn()

		var once sync.Once
		l.BeforeCommand(func(command []string) {
			if strings.HasPrefix(strings.Join(command, " "), "CLUSTER MEET") {
				once.Do(func() {
					time.Sleep(time.Second) // its claim has reached the other hosts
					PowerOff(old)
				})
			}
		})
		old.refuses("", "install", old.Source(), "--timeout", "1")
		l.Hosts[0].awaitStatus(1, "still lists nodes of removed hosts: c.test")

		began := time.Now()
		l.converge(old)
		if took := time.Since(began); took > 3*time.Minute {
			l.Errorf("the claim of the dead host has delayed the change by %v", took)
		}
		l.wantChanged(data)
	})
}

func TestApplyRefusesAnEditedPortOrTLS(t *testing.T) {
	need.Long(t)
	runEach(t, asynchronous, func(l *Lab, kind string) {
		data := l.deployForChanges(kind)
		path := l.Path("deployment.json")
		for _, c := range []struct{ key, installed, edited string }{{`"port"`, "6379", "7000"}, {`"tls"`, "true", "false"}} {
			original := l.readFile(path)
			l.Must(os.WriteFile(path, []byte(strings.Replace(original, c.key+": "+c.installed, c.key+": "+c.edited, 1)), 0))
			l.Init(kind)
			_, err := l.Apply()
			l.Must(mismatch(fmt.Sprint(err), "Set "+c.key+" in deployment.json back to "+c.installed+".*Nothing was changed"))

			l.Must(os.WriteFile(path, []byte(original), 0))
			l.Init(kind)
			if out := l.converge(); !strings.Contains(out, "No server restarts") || strings.Contains(out, "Warning") {
				l.Errorf("the undone edit of %s has left something:\n%s", c.key, out)
			}
		}
		l.wantChanged(data)
	})
}

func TestApplyStopsAtAPasswordThatTheServersLack(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		data := l.deployForChanges("cluster --async")
		path := l.Path("deployment.json")
		edited := regexp.MustCompile(`"replication": "\w+"`).ReplaceAllString(l.readFile(path), `"replication": "rotated"`)
		l.Must(os.WriteFile(path, []byte(edited), 0))
		l.change(nil, "")
		_, err := l.Apply()
		l.Must(mismatch(fmt.Sprint(err), "reject the masterauth"))
		l.Must(l.Settled())

		for _, s := range l.Services(Server) {
			s.Must("ACL", "LOG", "RESET")
		}
		l.mustTool("shared set %s user replication >rotated", l.seeds()[0])
		l.converge()
		l.wantChanged(data)
	})
}
