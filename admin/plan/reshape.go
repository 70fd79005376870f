package plan

// Hosts come and go, and the nodes that stay are to form shards of equal size, each on as many hosts. Masters keep their shards. Which
// shards get the other nodes of a host is a minimum-cost flow:
//
//	source ─► host ─────────────────────► shard in a domain ───────────────────► shard ─► sink
//	          at most one node; it costs  a second node costs more than all      up to the size
//	          1 unless it is there now    resyncs together                       of a shard
//
// Each step is planned anew from what the nodes say, and lowers that cost, so a caller may be interrupted at any time.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"kvorum/rules/placement"
)

// Reshape is a cluster whose nodes all answer, and what it is to become.
type Reshape struct {
	Nodes   placement.Cluster
	Slots   map[string]int // their number, by the ID of the master
	Leaving []string       // hosts
	Shards  int            // more stay if they have slots, and there are nodes for them
	Copies  int            // nodes in a shard

	// Exact is for pods, which come and go one by one and may all be on one machine. Each node counts as a host whose name is its ID,
	// and its real failure domain as its zone. Exactly Shards masters get slots, and all other nodes become their replicas.
	Exact  bool
	Uneven bool // with Exact: a step Share is unfinished
}

// ReshapeStep has one of its fields set; none at the end.
type ReshapeStep struct {
	Drain  []string // IDs of the masters that give up their slots
	Reset  string   // ID of a replica that becomes an empty master
	Share  []string // IDs of the masters that divide all slots evenly
	Move   *placement.Move
	Vacate string // a leaving host, whose masters fail over
	Delete string // ID of a leaving node, on which nothing depends
}

// Done reports whether nothing is left to do.
func (s ReshapeStep) Done() bool {
	return s.Drain == nil && s.Reset == "" && s.Share == nil && s.Move == nil && s.Vacate == "" && s.Delete == ""
}

// Next returns the next step. The caller lets the cluster settle before each. A node never joins a shard that has one on its host, and
// a leaving node stays until its shard is complete without it.
func (r Reshape) Next() (step ReshapeStep, err error) {
	r.Nodes = distinct(r.Nodes)
	slices.SortFunc(r.Nodes, func(a, b placement.Node) int { return cmp.Compare(a.Name, b.Name) })
	sites := slices.Clone(r.Nodes)
	if level := sites.Level(); r.Exact {
		for i, n := range sites {
			r.Nodes[i].Host, r.Nodes[i].Zone = n.ID, n.Domain(level)
		}
	}
	if r.Exact && (len(r.Slots) < r.Shards || len(r.Slots) == r.Shards && r.Uneven) {
		return r.grow(sites), nil
	}
	kept, surplus := r.chooseShards()
	if len(surplus) > 0 && len(kept) < r.Shards {
		return step, fmt.Errorf("only %d nodes stay, too few for %d shards", len(r.staying()), r.Shards)
	}
	if len(surplus) > 0 {
		return ReshapeStep{Drain: surplus}, nil
	}
	for _, n := range r.Nodes {
		isInUse := slices.Contains(kept, shardOf(n)) || len(r.members(n.ID)) > 1
		if r.leaves(n) && !isInUse && !r.Exact { // a pod must still have its place if the job fails early
			return ReshapeStep{Delete: n.ID}, nil
		}
	}
	incomplete := slices.IndexFunc(kept, r.isIncomplete)
	if incomplete >= 0 {
		step.Move = r.safest(r.moves(kept))
	}
	if step.Move == nil && r.Exact {
		step.Move = r.adopt(sites, kept)
	}
	if step.Move != nil {
		return step, nil
	}
	if incomplete >= 0 {
		return step, fmt.Errorf("there are no nodes to put the shard of %s on %d hosts", r.Nodes.ByID(kept[incomplete]).Name, r.Copies)
	}
	for _, n := range r.Nodes {
		switch {
		case !r.leaves(n):
		case r.Slots[n.ID] > 0:
			return ReshapeStep{Vacate: n.Host}, nil
		default:
			step.Delete = n.ID
		}
	}
	return step, nil
}

// grow gives empty nodes replicas, and then slots. If those are too few, a replica of the largest shard becomes empty. sites has the
// nodes with their real hosts.
func (r Reshape) grow(sites placement.Cluster) ReshapeStep {
	var empty []string
	var replicas placement.Cluster
	for _, n := range r.Nodes {
		switch {
		case slices.Contains(r.Leaving, n.ID):
		case n.MasterID != "":
			replicas = append(replicas, n)
		case r.Slots[n.ID] == 0:
			empty = append(empty, n.ID)
		}
	}
	if len(r.Slots)+len(empty) < r.Shards {
		bySize := func(a, b placement.Node) int { return len(r.members(a.MasterID)) - len(r.members(b.MasterID)) }
		return ReshapeStep{Reset: slices.MaxFunc(replicas, bySize).ID}
	}
	masters := slices.Sorted(maps.Keys(r.Slots))
	for len(masters) < r.Shards {
		size := func(id string) int { return len(slices.DeleteFunc(r.members(id), r.leaves)) }
		largest := size(slices.MaxFunc(empty, func(a, b string) int { return size(a) - size(b) })) // an earlier step has chosen these
		next := NextMaster(sites, slices.DeleteFunc(slices.Clone(empty), func(id string) bool { return size(id) < largest }))
		sites.ByID(next).HasSlots = true
		masters, empty = append(masters, next), slices.DeleteFunc(empty, func(id string) bool { return id == next })
	}
	if slices.ContainsFunc(masters[len(r.Slots):], r.isIncomplete) {
		if move := r.safest(r.moves(masters)); move != nil {
			return ReshapeStep{Move: move}
		}
	}
	return ReshapeStep{Share: masters}
}

// adopt finds a shard for a node that is left over; nil if there is none. The replicas of an empty master go before it.
func (r Reshape) adopt(sites placement.Cluster, kept []string) *placement.Move {
	for _, n := range r.staying() {
		hasReplicas := slices.ContainsFunc(r.staying(), func(other placement.Node) bool { return other.MasterID == n.ID })
		if !slices.Contains(kept, shardOf(n)) && !hasReplicas {
			return &placement.Move{Replica: n.ID, From: shardOf(n), To: Assign(sites, []string{n.ID}, kept, len(sites))[n.ID]}
		}
	}
	return nil
}

// distinct returns each node once. A survey has a node twice if one peer knows it by its name, and another only by its IP address.
func distinct(nodes placement.Cluster) (once placement.Cluster) {
	for _, n := range nodes {
		if once.ByID(n.ID) == nil {
			once = append(once, n)
		}
	}
	return once
}

// shardOf returns the ID of a node's master, or its own.
func shardOf(n placement.Node) string { return cmp.Or(n.MasterID, n.ID) }

func (r Reshape) leaves(n placement.Node) bool { return slices.Contains(r.Leaving, n.Host) }

func (r Reshape) staying() placement.Cluster {
	return slices.DeleteFunc(slices.Clone(r.Nodes), r.leaves)
}

func (r Reshape) members(shard string) placement.Cluster {
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(n placement.Node) bool { return shardOf(n) != shard })
}

func (r Reshape) isIncomplete(shard string) bool {
	return len(slices.DeleteFunc(r.members(shard), r.leaves).Domains(placement.Host)) < r.Copies
}

// chooseShards returns the shards that stay, and the others that have slots. A new node is a shard without slots. Those with the fewest
// slots go, so an interrupted drain continues.
func (r Reshape) chooseShards() (kept, surplus []string) {
	serving := 0
	for _, n := range r.Nodes {
		if r.Slots[n.ID] > 0 {
			serving++
		}
		if r.Slots[n.ID] > 0 || n.MasterID == "" && !r.leaves(n) {
			kept = append(kept, n.ID)
		}
	}
	slices.SortStableFunc(kept, func(a, b string) int { return cmp.Or(r.Slots[b]-r.Slots[a], len(r.members(b))-len(r.members(a))) })
	if r.Exact { // the shards that would need a resync go first, then those that would need a failover
		cost := func(id string) int {
			if !r.leaves(*r.Nodes.ByID(id)) {
				return 0
			}
			return 2 - min(1, len(slices.DeleteFunc(r.members(id), r.leaves)))
		}
		slices.SortStableFunc(kept[:serving], func(a, b string) int { return cost(a) - cost(b) })
		return kept[:r.Shards], kept[r.Shards:serving]
	}
	count := min(max(r.Shards, serving), len(r.staying())/r.Copies, len(kept))
	return kept[:count], kept[count:max(count, serving)]
}

// seat is the place of a replica.
type seat struct{ host, shard string }

// seats returns the cheapest places for some nodes in the kept shards.
func (r Reshape) seats(movable placement.Cluster, kept []string) []seat {
	var flow network
	level, domains := r.staying().Level(), map[string]string{}
	if r.Exact {
		level = placement.Zone
	}
	for _, n := range movable {
		flow.connect("source", "host "+n.Host, 1, 0)
		domains[n.Host] = n.Domain(level)
	}
	var seats []seat
	edges := map[seat]int{}
	for _, shard := range kept {
		master, free := *r.Nodes.ByID(shard), r.Copies-1
		if r.leaves(master) {
			free++
		}
		flow.connect(shard, "sink", free, 0)
		for _, domain := range movable.Domains(level) {
			if r.leaves(master) || domain != master.Domain(level) {
				flow.connect(shard+" in "+domain, shard, 1, 0)
			}
			flow.connect(shard+" in "+domain, shard, free, len(r.Nodes))
		}
		present := r.members(shard).Domains(placement.Host)
		for _, host := range movable.Domains(placement.Host) {
			resyncs := 1
			if slices.Contains(present, host) {
				resyncs = 0
			}
			if host != master.Host {
				seats = append(seats, seat{host, shard})
				edges[seat{host, shard}] = flow.connect("host "+host, shard+" in "+domains[host], 1, resyncs)
			}
		}
	}
	flow.fill("source", "sink")
	return slices.DeleteFunc(seats, func(s seat) bool { return !flow.isFull(edges[s]) })
}

// moves returns each way to put a node that has no seat on a vacant one.
func (r Reshape) moves(kept []string) (moves []placement.Move) {
	movable := slices.DeleteFunc(r.staying(), func(n placement.Node) bool { return slices.Contains(kept, n.ID) })
	vacant := r.seats(movable, kept)
	var unseated placement.Cluster
	for _, n := range movable {
		if at := slices.Index(vacant, seat{n.Host, n.MasterID}); at >= 0 {
			vacant = slices.Delete(vacant, at, at+1)
		} else {
			unseated = append(unseated, n)
		}
	}
	for _, n := range unseated {
		for _, s := range vacant {
			if s.host == n.Host {
				moves = append(moves, placement.Move{Replica: n.ID, From: shardOf(n), To: s.shard})
			}
		}
	}
	return moves
}

// safest returns a move of a node without keys, or else out of the largest shard; nil if no node can be spared.
func (r Reshape) safest(moves []placement.Move) (best *placement.Move) {
	largest := r.Copies - 1
	if r.Exact { // any node fits any shard, so none has to lend one
		largest++
	}
	for _, move := range moves {
		size := len(r.members(move.From))
		switch {
		case move.Replica == move.From && size > 1: // its replicas go first
		case r.Slots[move.From] == 0:
			return &move
		case size > largest:
			best, largest = &move, size
		}
	}
	return best
}
