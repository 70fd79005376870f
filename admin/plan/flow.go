package plan

import (
	"math"
	"slices"
)

// network finds a maximum flow of minimum cost by successive shortest paths. Each unit of flow costs one run of Bellman-Ford.
type network struct {
	vertices map[string]int
	edges    []edge // that at i^1 is the reverse of that at i
}

type edge struct{ from, to, capacity, cost int }

func (n *network) vertex(name string) int {
	if n.vertices == nil {
		n.vertices = map[string]int{}
	}
	if _, known := n.vertices[name]; !known {
		n.vertices[name] = len(n.vertices)
	}
	return n.vertices[name]
}

// connect adds an edge, and returns its index.
func (n *network) connect(from, to string, capacity, cost int) int {
	a, b := n.vertex(from), n.vertex(to)
	n.edges = append(n.edges, edge{a, b, capacity, cost}, edge{b, a, 0, -cost})
	return len(n.edges) - 2
}

func (n *network) isFull(edge int) bool { return n.edges[edge].capacity == 0 }

func (n *network) fill(source, sink string) {
	for n.augment(n.vertex(source), n.vertex(sink)) {
	}
}

// augment sends one unit along the cheapest path, and reports whether there was one.
func (n *network) augment(source, sink int) bool {
	const unreached = math.MaxInt
	cost, via := slices.Repeat([]int{unreached}, len(n.vertices)), make([]int, len(n.vertices))
	cost[source] = 0
	for improved := true; improved; {
		improved = false
		for i, e := range n.edges {
			if e.capacity > 0 && cost[e.from] != unreached && cost[e.from]+e.cost < cost[e.to] {
				cost[e.to], via[e.to] = cost[e.from]+e.cost, i
				improved = true
			}
		}
	}
	if cost[sink] == unreached {
		return false
	}
	for at := sink; at != source; at = n.edges[via[at]].from {
		n.edges[via[at]].capacity--
		n.edges[via[at]^1].capacity++
	}
	return true
}
