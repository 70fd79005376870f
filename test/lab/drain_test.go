//go:build portable

package lab

import (
	"strconv"
	"testing"
	"time"
)

// A write is executed just before a planned failover, and its reply waits for a disk.
func TestPlannedFailoverAnswersAWriteThatWaitsForADisk(t *testing.T) {
	const delay = 600 * ms
	for _, disks := range []struct {
		name, fsync string
		slowDown    func(master *Service, replicas []*Service)
	}{
		{"master", "everysec", func(master *Service, _ []*Service) {
			master.Host.SetDiskStalled(true)
			time.AfterFunc(delay, func() { master.Host.SetDiskStalled(false) })
		}},
		{"replicas", "always", func(_ *Service, replicas []*Service) {
			replicas[0].DelayFsyncs(delay) // the successor has the write long before it acknowledges it
			replicas[1].SetPaused(true)
			time.AfterFunc(3*delay, func() { replicas[1].SetPaused(false) })
		}},
	} {
		t.Run(disks.name, func(t *testing.T) {
			runEach(t, []string{"cluster", "sentinel"}, func(l *Lab, kind string) {
				l.Deploy(kind+" --sync --no-tls", "appendfsync "+disks.fsync, "cluster-spread-delay 0", "cluster-spread-first-delay 0")
				l.Await(l.Settled)
				master := l.masterHost().Masters()[0]
				if kind == "cluster" {
					master = l.masterOf("key")
				}
				replicas := filter(l.Services(Server), func(s *Service) bool { return s != master && s.leader() == master })

				disks.slowDown(master, replicas)
				awaitReply := master.timeRequests("SET key value")
				if kind == "cluster" {
					replicas[0].Must("CLUSTER", "FAILOVER")
				} else {
					master.Must("FAILOVER", "TO", replicas[0].Host.Name, strconv.Itoa(replicas[0].Port))
				}
				awaitReply()
				awaitPromotion(replicas[:1])
				time.Sleep(3 * delay) // the fault ends
			})
		})
	}
}
