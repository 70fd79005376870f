package admin

import (
	"fmt"
	"strings"

	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// describe returns the lines about a node, each after indent blanks.
func (n *node) describe(indent int) string {
	space := strings.Repeat(" ", indent)
	role := "M"
	if n.IsReplica() {
		role = "S"
	}
	text := fmt.Sprintf("%s%s: %s %s\n%s   slots:%s (%d slots) %s", space, role, n.ID, n.address(), space,
		nodetable.SlotText(&n.Slots), n.Slots.Len(), n.FlagText())
	if n.MasterID != "" {
		text += fmt.Sprintf("\n%s   replicates %s", space, n.MasterID)
	} else if n.replicas > 0 {
		text += fmt.Sprintf("\n%s   %d additional replica(s)", space, n.replicas)
	}
	return text
}

// info is the command of this name: keys, slots and replicas of each master.
func (op Info) run(s *session) error {
	if err := s.openFrom(op.Node); err != nil {
		return err
	}
	return s.showKeys()
}

func (s *session) showKeys() error {
	var keys int64
	masters := s.masters()
	for _, m := range masters {
		size, err := m.size()
		if err != nil {
			return err
		}
		s.printf("%s (%s...) -> %d keys | %d slots | %d slaves.\n", m.address(), m.ID[:8], size, m.Slots.Len(), m.replicas)
		keys += size
	}
	s.good("[OK] %d keys in %d masters.\n", keys, len(masters))
	s.printf("%.2f keys per slot on average.\n", float64(keys)/slot.Count)
	return nil
}
