//go:build portable

package lab

import (
	"slices"
	"testing"

	"kvorum/internal/need"
)

// Deployments as they ship, through the events of their lives. programs/host takes the other two kinds through the same with real
// processes, and through backups.

func TestShippedSentinels(t *testing.T) {
	Run(t, func(l *Lab) { l.liveThrough("sentinel --async") })
}

func TestShippedSynchronousCluster(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) { l.liveThrough("cluster --sync") })
}

func (l *Lab) liveThrough(args string) {
	l.Deploy(args)
	data, seed := dataset{lab: l}, l.seeds()[0]
	data.grow()
	l.useProxyPort()
	l.mustTool("shared set %s config maxmemory-samples 7", seed)

	l.masterHost().rebootWithHandover()
	data.grow()
	if l.isClustered() {
		l.until("each host has a master", l.isSpread)
	}

	lost := l.masterHost()
	PowerOff(lost)
	data.grow()
	lost.Boot()
	l.Await(l.Settled)
	if l.isClustered() {
		l.mustTool("cluster spread %s --yes", seed)
		l.Await(l.Settled)
		masters := filter(l.Services(), (*Service).IsMaster)
		l.mustTool("cluster reshard %s --from %s --to %s --slots 5000 --yes", seed, masters[0].id(), masters[1].id())
		data.check()
	}

	l.Must(l.masterHost().Run("restart"))
	data.grow()
	l.mustTool("shared status %s", seed)
	seed.Host.awaitStatus(0, "[OK]")
}

// isSpread reports whether each of the first three hosts has one master.
func (l *Lab) isSpread() bool {
	return !slices.ContainsFunc(l.Hosts[:3], func(h *Host) bool { return len(h.Masters()) != 1 })
}

// rebootWithHandover expects that the host's masters fail over before they exit.
func (h *Host) rebootWithHandover() {
	const handover = "Another server is the master now"
	before := map[*Service]int{}
	for _, master := range h.Masters() {
		before[master] = master.logged(handover)
	}
	h.Shutdown()
	for master, count := range before {
		if master.logged(handover) == count {
			h.lab.T.Fatalf("the master %s has exited without a failover", master)
		}
	}
	h.Boot()
	h.lab.Await(h.lab.Settled)
}

// useProxyPort sends the kinds of commands for which a proxy makes requests of its own.
func (l *Lab) useProxyPort() {
	for _, command := range []string{
		"MSET a 1 b 2 c 3", "DEL a b c", "SCAN 0", "DBSIZE", "INFO", "BLPOP a 0.1", "BLPOP b 0.1", "XREAD BLOCK 100 STREAMS c $",
		"SUBSCRIBE news", "PUBLISH news x", "SSUBSCRIBE a", "SCRIPT LOAD return(1)", "EVAL return(1) 1 a", "FUNCTION LIST", "WATCH a",
	} {
		l.Hosts[0].expect(ProxyPort, command, "<nil>")
	}
}
