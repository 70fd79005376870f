//go:build portable

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvorum/client/topology"
	"kvorum/internal/need"
)

// One replica of each orphaned shard wins its group's election after the restart wait, but gets no votes. The operator may name either.
func TestTakeoverWorksAtEitherMember(t *testing.T) {
	need.Long(t)
	for _, leads := range []bool{false, true} {
		t.Run(fmt.Sprint("leads=", leads), func(t *testing.T) {
			Run(t, func(l *Lab) {
				l.Deploy("cluster --sync")
				time.Sleep(5 * time.Second) // all members become intact
				l.Hosts[2].SetSilent(true)
				time.Sleep(7 * time.Second)
				survivors := filter(l.Hosts, func(h *Host) bool { return len(h.Masters()) < 2 })
				PowerOff(l.Hosts...)
				each(survivors, (*Host).Boot)
				time.Sleep(45 * time.Second)

				if report, _ := l.Tool("status"); !strings.Contains(report, "CLUSTER FAILOVER TAKEOVER") {
					l.Errorf("status prints no takeover")
				}
				for _, s := range filter(servicesOf(survivors), func(s *Service) bool { return isOrphan(l, s) && s.IsMaster() == leads }) {
					s.Must("CLUSTER", "FAILOVER", "TAKEOVER")
				}
				l.Await(l.Settled)
			})
		})
	}
}

// isOrphan reports whether a node is the replica of a master that does not run.
func isOrphan(l *Lab, s *Service) bool {
	table, err := topology.AskNodes(s.Call)
	l.Must(err)
	master := table.ByID(table.ByID(s.Info().NodeID).MasterID)
	return master != nil && !l.Host(master.Hostname).Services()[0].Running()
}
