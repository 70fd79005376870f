package pod

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvorum/base/logx"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/programs/kube/health"
	"kvorum/server/servertest"
)

// startGroup starts a master and two replicas, the master first.
func startGroup(t *testing.T) []*servertest.Instance {
	port, release, err := child.ReservePort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = release() }) // nothing depends on the port any more
	group := []*servertest.Instance{
		servertest.Start(t, "bind 127.0.0.1", fmt.Sprint("port ", port), "repl-diskless-sync-delay 0", "shutdown-on-sigterm failover"),
	}
	for range 2 {
		replica := servertest.Start(t, fmt.Sprint("replicaof 127.0.0.1 ", port))
		c := replica.Dial()
		wait.For(t, "the replica's link", func() bool { return c.Info("master_link_status") == "up" })
		group = append(group, replica)
	}
	return group
}

// runHook runs the preStop hook of a server, and returns a channel for its result.
func runHook(s *servertest.Instance, skewMax time.Duration) <-chan bool {
	together := make(chan bool, 1)
	go func() {
		together <- endTogether(health.Note{Host: s.Socket}, logx.New(logx.Options{Stdout: s.Log}), true, skewMax)
	}()
	return together
}

func failsOverAtShutdown(s *servertest.Instance) bool {
	return strings.Contains(s.Dial().Do("CONFIG", "GET", "shutdown-on-sigterm"), "failover")
}

func TestReplicasOutliveTheirMasterIfAllPodsEnd(t *testing.T) {
	group := startGroup(t)
	master, replicas := group[0], group[1:]
	hooks := []<-chan bool{runHook(replicas[0], time.Hour), runHook(replicas[1], time.Hour)}
	if !<-runHook(master, time.Hour) || failsOverAtShutdown(master) {
		t.Fatal("the master would hand over to a replica that ends")
	}
	for i, replica := range replicas {
		wait.For(t, "a replica that waits", func() bool { return strings.Contains(replica.Log.String(), "waiting for the master to exit") })
		if len(hooks[i]) > 0 {
			t.Fatal("a replica would stop while its master takes writes")
		}
	}
	master.Dial().Send("SHUTDOWN", "NOSAVE")
	master.AwaitEnd()
	for _, hook := range hooks {
		if !<-hook {
			t.Error("a replica has not noticed that all pods end")
		}
	}
}

func TestNobodyWaitsForTheMasterIfOnePodStays(t *testing.T) {
	for name, ending := range map[string][2]int{"a replica stays": {0, 1}, "the master stays": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			group := startGroup(t)
			first, second := runHook(group[ending[0]], 3*pollInterval), runHook(group[ending[1]], 3*pollInterval)
			if a, b := <-first, <-second; a || b || !failsOverAtShutdown(group[0]) {
				t.Errorf("the hooks say %v and %v, or the master no longer hands over", a, b)
			}
		})
	}
}
