//go:build portable

package lab

import (
	"fmt"
	"testing"
	"time"

	"kvorum/internal/need"
)

// fill writes megabytes to each shard.
func (l *Lab) fill(megabytes int) {
	for _, tag := range shardTags {
		for range megabytes * 4 {
			l.Hosts[0].expect(ProxyPort, fmt.Sprintf("SETRANGE %s%d 250000 x", tag, l.Rand.Int64()), "<nil>")
		}
	}
	l.Await(l.Settled)
}

// setMaxMemory changes the limit of the running servers, and not their files.
func (h *Host) setMaxMemory(limit string) {
	for _, s := range h.Services(Server) {
		s.Must("CONFIG", "SET", "maxmemory", limit)
	}
	time.Sleep(time.Second) // the other nodes hear of it
}

func (h *Host) wantNoMasters(after string) {
	if masters := h.Masters(); len(masters) > 0 {
		h.lab.T.Fatalf("%v were promoted by %s", masters, after)
	}
}

func TestPlannedFailoversPreferRoom(t *testing.T) {
	need.Long(t)
	runEach(t, []string{"cluster --sync", "sentinel --async"}, func(l *Lab, args string) {
		l.deployForChanges(args)
		a, b, small := l.Hosts[0], l.Hosts[1], l.Hosts[2]
		l.Must(small.Run("stop"))
		for _, s := range small.Services(Server) {
			s.Configure("maxmemory 1")
		}
		l.Must(small.Run("restart"))
		time.Sleep(20 * time.Second)
		small.wantNoMasters("spreading")
		a.awaitStatus(1, "is too small for the data")

		l.Must(a.Run("restart"))
		small.wantNoMasters("a restart")
		b.Shutdown()
		small.wantNoMasters("SIGTERM")
		b.Boot()
		l.Await(l.Settled)

		b.setMaxMemory("1")
		a.refuses("Raise its limit first.*Nothing was stopped", "restart")
		l.Must(a.Run("restart", "--force"))
	})
}

func TestMaxMemoryOfAFullCacheChangesHostByHost(t *testing.T) {
	need.Long(t)
	runEach(t, asynchronous, func(l *Lab, args string) {
		l.deployForChanges(args+" --maxmemory 4mb", "maxmemory-policy allkeys-lru", "repl-backlog-size 64kb")
		l.fill(4)
		for _, limit := range []string{"8mb", "4mb"} {
			l.change(nil, "--maxmemory "+limit)
			l.installInTurn()
			for _, h := range l.Hosts {
				l.Must(h.Run("restart"))
				l.fill(3)
			}
			l.Hosts[0].awaitStatus(0, "[OK]")
		}
	})
}
