package admin

import (
	"slices"
	"sync"
	"time"

	"kvorum/client"
	"kvorum/client/topology"
)

// gossipWaitMax is the longest wait for nodes to hear of a change. With the default node timeout nodes ping each other at least
// every 7.5 seconds.
const gossipWaitMax = 10 * time.Second

// awaitGossip waits until heard returns true, for gossipWaitMax at most. A dry run does not wait.
func (s *session) awaitGossip(heard func() bool) {
	s.poll(gossipWaitMax, func() bool { return s.DryRun || heard() })
}

// awaitAgreement gives the nodes time to agree about the slots, before a command that would refuse to work otherwise. Right after
// a move or a failover some of them have not heard of it.
func (s *session) awaitAgreement() error {
	if s.DryRun || s.agree() {
		return nil
	}
	s.awaitGossip(s.agree)
	return s.open(s.nodes[0])
}

// shareEpoch waits, once in a session, until all masters know the newest epoch. A repair has masters claim slots under the next
// epoch that they know of. If a failed node has had the slots under a newer one, the other nodes give them back to that node,
// and a master of Redis deletes their keys. Masters that do not hear from each other are repaired all the same.
func (s *session) shareEpoch() {
	if !s.epochShared {
		s.epochShared = true
		s.awaitGossip(s.mastersKnowEpoch)
	}
}

// mastersKnowEpoch reports whether no node knows a newer epoch than any master does. Nodes that do not answer are left out:
// the repair tells of their errors.
func (s *session) mastersKnowEpoch() bool {
	var mu sync.Mutex
	var newest uint64
	var ofMasters []uint64
	topology.AskAll(s.nodes, func(n *node) error {
		epoch, err := n.currentEpoch()
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		newest = max(newest, epoch)
		if !n.IsReplica() {
			ofMasters = append(ofMasters, epoch)
		}
		return nil
	})
	return len(ofMasters) == 0 || slices.Min(ofMasters) == newest
}

// currentEpoch returns the newest epoch that the node has heard of.
func (n *node) currentEpoch() (uint64, error) {
	info, err := client.AskClusterStatus(n.do)
	return uint64(info.CurrentEpoch), err
}
