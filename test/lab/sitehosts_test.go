//go:build portable

package lab

import (
	"errors"
	"strings"
	"testing"

	"kvorum/internal/need"
)

// kvorum host in a cluster with a standby site.

const secondSite = " --sites east,west --standby-hosts d.test,e.test,f.test"

func TestHostsFollowASwitchover(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		l.Deploy("cluster --sync --no-tls" + secondSite)
		east, west := l.Hosts[:3], l.Hosts[3:]
		east[0].expect(ProxyPort, "SET k v", "OK")
		west[0].awaitStatus(0, "Site west: standby, 9 of 9 nodes reachable")

		l.mustTool("cluster site switchover %s --yes", west[0].Address())
		for _, h := range []*Host{east[0], west[1]} {
			h.Wipe()
			l.Must(h.Install())
		}
		l.Must(east[1].Run("restart"))
		east[0].awaitStatus(0, "Site east: standby, 9 of 9 nodes reachable")

		Kill(servicesOf(east)...)
		l.Must(west[2].Run("restart"))
		l.Must(west[2].Install())
		west[2].expect(ProxyPort, "GET k", "v<nil>")
		west[0].awaitStatus(1, "any host: yes\n\n[WARNING] The standby site east is unreachable")
	})
}

func TestHostsAddASiteAndFollowItsPromotion(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		l.Deploy("cluster --async")
		l.Init("cluster" + threeHosts + secondSite)
		east, west := l.Hosts[:3], l.Hosts[3:]
		east[0].expect(ProxyPort, "MSET a 1 b 2 c 3", "OK")
		for _, i := range []int{3, 0, 1, 2, 4, 5} {
			l.Must(l.Hosts[i].Install())
		}
		east[0].awaitStatus(0, "promotable now")

		Kill(servicesOf(east)...)
		east[0].Wipe()
		east[0].refuses("kvorum cluster site promote", "install", east[0].Source())
		west[0].awaitStatus(1, "The active site east is unreachable")
		l.mustTool("cluster site promote %s --accept-loss --yes", west[0].Address())

		l.Must(errors.Join(east[1].Run("restart"), east[2].Install(), east[0].Install(), east[1].Run("restart")))
		east[1].awaitStatus(1, "which a promotion has left out: 4")
		l.mustTool("cluster site rejoin %s %s --yes", west[0].Address(), east[1].Address())
		east[0].awaitStatus(0, "Site east: standby, 6 of 6 nodes reachable")
		west[0].expect(ProxyPort, "GET b", "2<nil>")

		// Empty hosts cannot know that the site which does not answer has the cluster.
		Kill(servicesOf(west)...)
		for _, h := range east {
			h.Wipe()
		}
		l.Must(Install(east...))
		east[0].expect(ServerPort, "CLUSTER INFO", "cluster_slots_assigned:0")
		l.Must(east[0].Run("install", east[0].Source(), "--force"))
		east[0].expect(ServerPort, "CLUSTER INFO", "cluster_state:ok")
	})
}

func TestLostShardIsNotEmptiedWhileAStandbyHasIt(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		l.Init("cluster --async --no-tls" + threeHosts + secondSite)
		l.installInTurn()
		hosts := l.Hosts
		hosts[0].expect(ProxyPort, "MSET a 1 b 2 c 3", "OK")
		hosts[0].awaitStatus(0, "promotable now")
		hosts[0].Wipe()
		hosts[1].Wipe()
		if err := Install(hosts[:2]...); err == nil || !strings.Contains(err.Error(), "only the standby site") {
			l.T.Fatalf("a shard is lost at the active site, and the result is %v", err)
		}
		hosts[2].awaitStatus(1, "only the standby site is known to have their keys")
		Kill(servicesOf(hosts[:3])...) // the other shards may still serve, and then the promotion is refused
		l.mustTool("cluster site promote %s --accept-loss --yes", hosts[3].Address())
		hosts[3].expect(ProxyPort, "GET a", "1<nil>")
		hosts[3].expect(ProxyPort, "GET b", "2<nil>")
		hosts[3].expect(ProxyPort, "GET c", "3<nil>")
	})
}
