package kvorumtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// MasterName is the name under which the Sentinels monitor their master.
const MasterName = "mymaster"

const (
	sentinelCount  = 3
	sentinelQuorum = 2
)

// sentinelDefaults come before the test's directives. With a shorter timeout, a busy machine would cause failovers.
var sentinelDefaults = []string{
	"sentinel down-after-milliseconds " + MasterName + " 2000",
	"sentinel failover-timeout " + MasterName + " 5000",
}

// sentinelPeriods shortens the periods for which there is no directive. Otherwise Sentinels would need ten seconds to notice that a
// node is back, and thirty to recover from a stall of the machine.
var sentinelPeriods = strings.Fields("SENTINEL DEBUG INFO-PERIOD 200 PING-PERIOD 200 ASK-PERIOD 200 PUBLISH-PERIOD 200 TILT-PERIOD 1000")

// Sentinel starts a master with the given number of replicas and three Sentinels with a quorum of two, and returns when they have
// settled. Directives that begin with "sentinel" apply to the Sentinels, and the others to the data servers.
func Sentinel(t testing.TB, replicas int, directives ...string) *Deployment {
	t.Helper()
	if replicas < 0 {
		t.Fatalf("kvorumtest: a master cannot have %d replicas", replicas)
	}
	d := newDeployment(t, directives)
	d.servers = d.newNodes(1 + replicas)
	d.sentinels = d.newNodes(sentinelCount)
	var forServers, forSentinels []string
	for line := range strings.Lines(strings.Join(directives, "\n")) {
		if line = strings.TrimSpace(line); valuesOf([]string{line}, "sentinel") != nil {
			forSentinels = append(forSentinels, line)
		} else {
			forServers = append(forServers, line)
		}
	}
	for i, n := range d.servers {
		var role []string
		if i > 0 {
			role = []string{fmt.Sprintf("replicaof %s %d", host, d.servers[0].port)}
		}
		d.check(n.configure(defaults, passwordFor("masterauth", directives), forServers, role))
	}
	for _, n := range d.sentinels {
		n.sentinel = true
		d.check(n.configure(d.knownTo(n), sentinelDefaults, sentinelLogin(directives), forSentinels))
	}
	d.check(startAll(d.servers[:1])) // a replica that finds no master waits before it tries again
	d.check(startAll(d.servers[1:]))
	d.AwaitSettled() // so that the Sentinels' first poll finds the links up
	d.check(startAll(d.sentinels))
	d.AwaitSettled()
	return d
}

// sentinelLogin returns the directives by which Sentinels authenticate as replicas do.
func sentinelLogin(directives []string) []string {
	users, passwords := valuesOf(directives, "masteruser"), valuesOf(directives, "masterauth")
	if users == nil || passwords == nil {
		return passwordFor("sentinel auth-pass "+MasterName, directives)
	}
	return []string{"sentinel auth-user " + MasterName + " " + users[len(users)-1], "sentinel auth-pass " + MasterName + " " + passwords[len(passwords)-1]}
}

// knownTo returns the directives that tell a Sentinel all other nodes, so that it need not discover them.
func (d *Deployment) knownTo(self *node) []string {
	lines := []string{
		"sentinel myid " + self.id,
		fmt.Sprintf("sentinel monitor %s %s %d %d", MasterName, host, d.servers[0].port, sentinelQuorum),
	}
	for _, n := range d.servers[1:] {
		lines = append(lines, fmt.Sprintf("sentinel known-replica %s %s %d", MasterName, host, n.port))
	}
	for _, n := range slices.DeleteFunc(slices.Clone(d.sentinels), func(n *node) bool { return n == self }) {
		lines = append(lines, fmt.Sprintf("sentinel known-sentinel %s %s %d %s", MasterName, host, n.port, n.id))
	}
	return lines
}
