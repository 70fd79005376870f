package nodetable

import (
	"slices"
	"strconv"
	"strings"
)

// The address of a seed may belong to another cluster by now. Whoever has to choose counts the seeds of each cluster.

// Related reports whether two tables describe the same cluster: they have a node in common that has slots in one of them. A node
// keeps its ID in a reset, so the node that was asked counts only with a slot that it has in both.
func Related(a, b Table) bool {
	return slices.ContainsFunc(a, func(n Node) bool {
		same := b.ByID(n.ID)
		if same == nil {
			return false
		}
		both := n.Slots
		both.AddAll(&same.Slots)
		alone := n.Is("myself") && !knowsAnother(a, b) || same.Is("myself") && !knowsAnother(b, a)
		return both.Len() > 0 && (!alone || both.Len() < n.Slots.Len()+same.Slots.Len())
	})
}

// knowsAnother reports whether the node that was asked for a table lists another node of a second table.
func knowsAnother(t, second Table) bool {
	return slices.ContainsFunc(t, func(n Node) bool { return !n.Is("myself") && second.ByID(n.ID) != nil })
}

// Votes returns how many seeds are nodes of a table's cluster: by their own tables, or by their addresses if these are nil.
func Votes(t Table, seeds []string, bySeed []Table) (votes int) {
	for i, seed := range seeds {
		listed := func(n Node) bool {
			host, isAtPort := strings.CutSuffix(seed, ":"+strconv.Itoa(n.Port))
			host = strings.Trim(host, "[]")
			return isAtPort && (host == strings.Trim(n.Host, "[]") || host == n.Hostname)
		}
		if Related(t, bySeed[i]) || bySeed[i] == nil && slices.ContainsFunc(t, listed) {
			votes++
		}
	}
	return votes
}
