//go:build portable

package lab

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/internal/need"
	"kvorum/internal/seed"
)

// Where the masters and replicas of a cluster are, and whether it survives the loss of a host.

var layouts = flag.Int("layouts", 1, "how many random layouts have their verdict compared with reality")

// copiesOf returns the directive for a layout: shards of three are synchronous.
func copiesOf(layout string) string {
	return fmt.Sprint("min-sync-replicas ", len(strings.Fields(layout)[0])-2)
}

// takesAllWrites reports whether each shard acknowledges a write.
func (l *Lab) takesAllWrites() bool {
	for _, key := range shardTags {
		if !slices.ContainsFunc(l.Services(), func(s *Service) bool { return s.ask("SET "+key+" x") == "OK" }) {
			return false
		}
	}
	return true
}

// manage runs kvorum cluster on the node, and checks its exit status and parts of its output.
func (s *Service) manage(command string, exit int, parts ...string) {
	l := s.Host.lab
	l.T.Helper()
	verb, options, _ := strings.Cut(command, " ")
	out := l.wantTool(exit, "", "cluster %s %s %s", verb, s.address(), options)
	for _, part := range parts {
		l.Must(mismatch(out, regexp.QuoteMeta(part)))
	}
}

func TestMaintenanceOfZones(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		masters, _ := l.form("ABC BCA CAB", "min-sync-replicas 1", "cluster-spread-delay 1", "appendonly yes")
		first := masters[0]
		label := func(letter rune) {
			for _, s := range l.lettered(letter).Services() {
				s.Must("CONFIG", "SET", "availability-zone", string(letter), "cluster-physical-host", "host-"+string(letter))
			}
		}
		label('A')
		first.manage("check --without A", 1, "has no availability-zone")
		label('B')
		label('C')
		l.awaitClusterInfo("cluster_survives_zone_loss:1", l.Services()...)
		first.manage("check", 0, "3 hosts by cluster-physical-host", "survives the loss of any zone")
		first.manage("check --without 192.0.2.99", 1, "The cluster has: host-A, host-B, host-C, A, B, C.")
		first.manage("fix --without A", 1, "option of check")
		first.manage("check --avoid A", 1, "option of spread")

		first.manage("spread --avoid A", 0)
		l.awaitClusterInfo("cluster_survives_zone_loss:0", l.Services()...)
		for _, name := range []string{"A", "host-A", first.Host.IP().String(), first.id()} {
			first.manage("check --without "+name, 0)
		}
		first.manage("spread", 0, "No planned failover", "--include-avoided")
		first.manage("spread --avoid B", 1, "synchronous group", "await maintenance", "Nothing was changed")
		first.manage("spread --avoid B --include-avoided", 0)
		first.manage("check --without B", 0)
		Kill(l.lettered('B').Services()...)
		l.until("writes continue", l.takesAllWrites)
		first.manage("check --without C", 1, "down already")
		l.lettered('B').Boot()
		l.until("a master returns after the restart", l.isSpread)
	})
}

func TestSpreadMovesReplicas(t *testing.T) {
	need.Long(t)
	runEach(t, []string{"AA BC CB", "AAB BCC CAB"}, func(l *Lab, layout string) {
		masters, _ := l.form(layout, copiesOf(layout))
		first := masters[0]
		l.awaitClusterInfo("cluster_survives_host_loss:0", first)
		l.until("writes are taken", l.takesAllWrites)
		first.manage("spread", 0, "No planned failover", "would stop the shard", "--move-replicas")
		first.manage("spread --avoid a.test", 1, "Nothing was changed", "--partial")
		first.manage("spread --avoid a.test --partial --dry-run", 0)
		first.manage("spread --move-replicas", 0, "one copy fewer", "Move these replicas?", "[OK] The cluster survives")
		l.awaitClusterInfo("cluster_survives_host_loss:1", masters...)
		PowerOff(first.Host)
		l.until("writes resume", l.takesAllWrites)
	})
}

func TestWritesResumeAfterRebootsAndAHostLoss(t *testing.T) {
	need.Long(t)
	runEach(t, []string{"AB BC CA", "ABC BCA CAB"}, func(l *Lab, layout string) {
		l.form(layout, copiesOf(layout), "cluster-spread-delay 1", "cluster-node-timeout 1500", "appendonly yes")
		l.until("writes are taken", l.takesAllWrites)
		for _, letter := range "ABCA" {
			l.until("each host has a master", l.isSpread)
			l.Await(l.Settled)
			l.awaitClusterInfo("cluster_survives_host_loss:1", l.Services()...)
			PowerOff(l.lettered(letter))
			l.until("writes resume", l.takesAllWrites)
			l.lettered(letter).Boot()
			l.Await(l.Settled)
		}
	})
}

func TestVerdictPredictsWhetherWritesResume(t *testing.T) {
	need.Long(t)
	random := rand.New(rand.NewPCG(seed.Of(t), 0))
	for range *layouts {
		copies := 2 + random.IntN(2)
		hosts := []byte(strings.Repeat("ABC", copies))
		random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
		layout := string(bytes.Join(slices.Collect(slices.Chunk(hosts, copies)), []byte(" ")))
		runEach(t, []string{"a.test", "b.test", "c.test"}, func(l *Lab, lost string) {
			l.Note("the layout is %s", layout)
			masters, _ := l.form(layout, copiesOf(layout), "min-sync-timeout 1000")
			l.until("writes are taken", l.takesAllWrites)
			l.Await(l.Settled)
			verdict, _ := l.Tool("cluster check %s", masters[0])
			PowerOff(l.Host(lost))
			if !strings.Contains(verdict, "Losing host "+lost) {
				l.until("writes resume", l.takesAllWrites)
				return
			}
			time.Sleep(15 * time.Second) // three node timeouts
			if l.takesAllWrites() {
				l.Errorf("writes have resumed after:\n%s", verdict)
			}
		})
	}
}
