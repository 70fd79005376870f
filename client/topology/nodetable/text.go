package nodetable

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvorum/base/slot"
)

// SlotText returns slots in the form [0-5460],[10923].
func SlotText(set *slot.Set) string {
	var parts []string
	for _, r := range set.Ranges() {
		if r.First == r.Last {
			parts = append(parts, fmt.Sprintf("[%d]", r.First))
		} else {
			parts = append(parts, fmt.Sprintf("[%d-%d]", r.First, r.Last))
		}
	}
	return strings.Join(parts, ",")
}

// FlagText returns the flags of a node without "myself".
func (n *Node) FlagText() string {
	flags := slices.DeleteFunc(slices.Clone(n.Flags), func(f string) bool { return f == "myself" })
	return strings.Join(flags, ",")
}

// Signature says who serves which slots according to a reply of CLUSTER NODES. Nodes that agree have the
// same signature.
func Signature(nodes []Node) string {
	owners := make([]*Node, 0, len(nodes))
	for i := range nodes {
		if nodes[i].Slots.Len() > 0 {
			owners = append(owners, &nodes[i])
		}
	}
	slices.SortFunc(owners, func(a, b *Node) int { return cmp.Compare(a.ID, b.ID) })
	var b strings.Builder
	for _, n := range owners {
		fmt.Fprintf(&b, "%s:%s|", n.ID, SlotText(&n.Slots))
	}
	return b.String()
}
