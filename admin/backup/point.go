package backup

import (
	"fmt"
	"maps"
	"slices"

	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// gapMs is the longest time between two recovery points of one window.
const gapMs = 5000

// point is a recovery point: a position for each shard. All were read in the TookMs before Time.
type point struct {
	Time   int64   `json:"time"`
	TookMs int64   `json:"took_ms"`
	Shards []shard `json:"shards"`
	Shared string  `json:"shared,omitempty"` // name of the object with the shared entries, or sharedUnknown
}

// keys returns the sum of shard.Keys, or nil if it is not known.
func (p point) keys() *int64 {
	var sum int64
	for _, s := range p.Shards {
		if s.Keys == nil {
			return nil
		}
		sum += *s.Keys
	}
	return &sum
}

// shard says which keys a point takes from the data at a position.
type shard struct {
	Master string `json:"master"`         // its address, for messages
	Node   string `json:"node,omitempty"` // its ID in a cluster
	position
	Slots ranges `json:"slots,omitempty"` // all slots for a server outside of a cluster
	// Imports are slots of another shard that migrate here key by key. Of a key that both have, the other shard's counts.
	Imports ranges `json:"imports,omitempty"`
	// Keys is about how many the master had, by which a loss is noticed. Older points lack it.
	Keys *int64 `json:"keys,omitempty"`
	// Filters has the directives of RedisBloom, by name.
	Filters map[string]string `json:"filters,omitempty"`
}

// ranges are slots, each a first and a last one.
type ranges [][2]int

var allSlots = ranges{{0, slot.Count - 1}}

func rangesOf(set *slot.Set) (list ranges) {
	for _, r := range set.Ranges() {
		list = append(list, [2]int{r.First, r.Last})
	}
	return list
}

func (list ranges) set() (set slot.Set) {
	for _, r := range list {
		for s := max(r[0], 0); s <= min(r[1], slot.Count-1); s++ {
			set.Add(s)
		}
	}
	return set
}

// batch is the content of an object with recovery points.
type batch struct {
	Previous string  `json:"previous,omitempty"` // name of an older batch, by which the loss of that one is noticed
	Points   []point `json:"points"`
	EveryMs  int64   `json:"every_ms,omitempty"` // the writer's Options.UploadEvery
}

// reading is what a master has said in one pass of a round. A pass begins when the one before has ended.
type reading struct {
	address string
	pass    int
	position
	keys     int64
	replicas []string // addresses of those that are online
	filters  map[string]string

	// In a cluster:
	table     nodetable.Table
	node      string         // its ID
	epoch     uint64         // its config epoch
	slots     slot.Set       // those that it had both before and after the position was read
	migrating map[int]string // ID of the target, by slot
}

// assemble makes the shards of a point from the readings of a cluster's masters, which are in the order of their passes. If these do not
// suffice, problem says why, and again has the nodes to read in another pass.
//
// Slots move while the masters are read, one after the other. Any reading of a node that had a slot has a true state of its keys, with
// two exceptions: the node may have been replaced under a higher epoch, and it may have sent a part of the keys to another one by MIGRATE.
// That one has them all if it is read later.
func assemble(readings []*reading) (shards []shard, again []*nodetable.Node, problem error) {
	listed := listedOwners(readings)
	owned, imported := map[*reading]*slot.Set{}, map[*reading]*slot.Set{}
	need := map[string]*nodetable.Node{}
	for s := range slot.Count {
		owner := newestClaim(readings, s)
		hearsay := listed[s]
		switch {
		case hearsay == nil && owner == nil: // the slot is not assigned
			continue
		case owner == nil || hearsay != nil && hearsay.Epoch > owner.epoch && !wasRead(readings, hearsay.ID):
			if problem == nil {
				problem = fmt.Errorf("the master of slot %d, %s, has not confirmed that it serves the slot", s, hearsay.Address())
			}
			need[hearsay.ID] = hearsay
			continue
		}
		exporter, importer, target := withImporter(readings, owner, s)
		if exporter == nil {
			if problem == nil {
				problem = fmt.Errorf("slot %d migrates to %s, which has not answered as a master", s, target.Address())
			}
			need[target.ID] = target
			continue
		}
		addSlot(owned, exporter, s)
		if importer != nil {
			addSlot(imported, importer, s)
		}
	}
	if problem != nil {
		return nil, slices.Collect(maps.Values(need)), problem
	}
	for _, r := range readings {
		sh := shard{Master: r.address, Node: r.node, position: r.position, Keys: new(r.keys), Filters: r.filters}
		if owned[r] != nil {
			sh.Slots = rangesOf(owned[r])
		}
		if imported[r] != nil {
			sh.Imports = rangesOf(imported[r])
		}
		if sh.Slots != nil || sh.Imports != nil {
			shards = append(shards, sh)
		}
	}
	return shards, nil, nil
}

func addSlot(sets map[*reading]*slot.Set, r *reading, s int) {
	if sets[r] == nil {
		sets[r] = new(slot.Set)
	}
	sets[r].Add(s)
}

func wasRead(readings []*reading, node string) bool {
	return slices.ContainsFunc(readings, func(r *reading) bool { return r.node == node })
}

// listedOwners returns for each slot the master with the highest epoch among those to which any table gives it.
func listedOwners(readings []*reading) []*nodetable.Node {
	owners := make([]*nodetable.Node, slot.Count)
	last := map[string]*nodetable.Node{} // most tables say the same
	for _, r := range readings {
		for i := range r.table {
			n := &r.table[i]
			if same := last[n.ID]; n.IsReplica() || same != nil && same.Epoch == n.Epoch && same.Slots == n.Slots {
				continue
			}
			last[n.ID] = n
			for s := n.Slots.Next(0); s < slot.Count; s = n.Slots.Next(s + 1) {
				if owners[s] == nil || n.Epoch >= owners[s].Epoch {
					owners[s] = n
				}
			}
		}
	}
	return owners
}

// newestClaim returns the last reading of those that have a slot under the highest epoch, or nil.
func newestClaim(readings []*reading, s int) (newest *reading) {
	for _, r := range readings {
		if r.slots.Has(s) && (newest == nil || r.epoch >= newest.epoch) {
			newest = r
		}
	}
	return newest
}

// withImporter returns a reading of a slot's owner, and if the slot migrates key by key, a later one of the target. Without such a
// pair it returns only the target.
func withImporter(readings []*reading, owner *reading, s int) (exporter, importer *reading, target *nodetable.Node) {
	for _, r := range slices.Backward(readings) {
		if r.node != owner.node || !r.slots.Has(s) {
			continue
		}
		if r.migrating[s] == "" {
			return r, nil, nil
		}
		target = r.table.ByID(r.migrating[s])
		if target != nil && target.IsReplica() { // it has been replaced
			target = r.table.ByID(target.MasterID)
		}
		if target == nil || target.ID == r.node { // it was forgotten, and with it the keys that had moved
			return r, nil, nil
		}
		for _, later := range slices.Backward(readings) {
			if later.node == target.ID && later.pass > r.pass && later.migrating[s] == "" {
				return r, later, nil
			}
		}
	}
	return nil, nil, target
}
