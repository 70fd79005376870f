//go:build portable

package lab

import (
	"testing"
	"time"

	"kvorum/internal/need"
)

// Sentinels choose a replica, and its synchronous group does not elect it.

func (l *Lab) awaitRefusal() {
	l.until("a promotion is refused", func() bool {
		return len(filter(l.Services(Server), func(s *Service) bool { return s.logged("does not become the master") > 0 })) > 0
	})
}

func TestRefusedPromotionDoesNotDelayTheNextFailover(t *testing.T) {
	need.Long(t)
	runEach(t, synchronous, func(l *Lab, args string) {
		writes, a, b, c := l.deployUnderWrites(args)
		a.SetCut(b.Machine, true)
		if args != syncWitness { // with a witness the replica is refused because it is behind
			c.server().Stop()
		}
		time.Sleep(3 * time.Second)
		a.SetCut(c.Machine, true)
		l.awaitRefusal()
		time.Sleep(5 * time.Second)

		a.SetCut(b.Machine, false)
		a.SetCut(c.Machine, false)
		if args != syncWitness {
			c.server().Start()
		}
		time.Sleep(15 * time.Second) // Settled would outwait the Sentinels
		if !a.server().IsMaster() {
			l.T.Fatal("the master was replaced after its return")
		}
		PowerOff(a)
		l.wantWritesWithin(3500 * ms)
		writes.close()
	})
}

func TestRefusedPromotionIsRepeatedWhenAVoterReturns(t *testing.T) {
	runEach(t, synchronous, func(l *Lab, args string) {
		writes, a, _, c := l.deployUnderWrites(args)
		voter := c.Services(Server, Witness)[0]
		voter.SetPaused(true)
		time.Sleep(6 * time.Second)
		PowerOff(a)
		l.awaitRefusal()
		voter.SetPaused(false)
		l.wantWritesWithin(6 * time.Second)
		writes.close()
	})
}
