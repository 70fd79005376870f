package move

import (
	"fmt"
	"strings"

	"kvorum/base/slot"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
)

// The address of a seed may belong to another cluster by now, whose record, or lack of one, would send clients to the wrong side. So
// a Store uses the cluster of most seeds, as the proxy's layout does.

// chooseCluster asks all seeds, and sets members and unsure. It leaves a cluster only for one that has at least half of the seeds.
func (s *Store) chooseCluster() error {
	s.stranger = false
	tables := topology.AskAll(s.seeds, func(seed string) nodetable.Table {
		c, err := s.dial(seed)
		if err != nil {
			return nil
		}
		defer c.Close()
		table, _ := topology.AskNodes(c.Do) // use reports the error
		return table
	})
	var best nodetable.Table
	votesMax, tied := 0, false
	for _, table := range tables {
		if table != nil && table.Covered() == (slot.Set{}) { // a node that was removed from its cluster
			continue
		}
		if votes := nodetable.Votes(table, s.seeds, tables); votes > votesMax {
			best, votesMax, tied = table, votes, false
		} else if votes == votesMax && votes > 0 && !nodetable.Related(best, table) {
			tied = true
		}
	}
	switch few := 2*votesMax < len(s.seeds); {
	case s.members != nil && (few || tied || nodetable.Related(s.members, best)):
	case tied:
		return fmt.Errorf("%s belong to different clusters, and none has most of them: remove the wrong addresses", strings.Join(s.seeds, ", "))
	default:
		s.members, s.unsure, s.nodes = best, few, nil
	}
	return nil
}
