package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// Flow is a number of slots whose keys go from one master to another.
type Flow struct {
	From, To *Server // From is nil for slots that had no owner
	Slots    int
	KeyShare float64 // the part of From's keys that is in these slots; 0 if they were not counted
	Counted  bool    // KeyShare is about all of From's keys, so the number of slots adds nothing to the estimate
	Strays   bool    // To owns the slots already
}

// A target keeps keys less safely than their source.
const (
	WeakerPersistence  Kind = "risk.persistence.weaker"
	AsynchronousTarget Kind = "risk.target.async"
)

// TargetCannotCommit is found of a target that lacks the replicas for its own min-sync-replicas.
const TargetCannotCommit Kind = "risk.target.replicas"

// votersMin is the least number of masters with slots of which a majority survives the failure of one.
const votersMin = 3

// Migration returns the risks of some flows. masters has all those of the cluster; of the uninvolved ones only Slots is read.
// Grave are keys that are not expected to fit, slots that lose persistence or synchronous replication, and a target that cannot commit.
func Migration(masters []*Server, flows []Flow) (fs Findings) {
	change, receivers := map[*Server]int{}, map[*Server][]*Server{}
	for _, f := range flows {
		if !f.Strays {
			change[f.From] -= f.Slots
			change[f.To] += f.Slots
			receivers[f.From] = append(receivers[f.From], f.To)
		}
	}

	voters, emptied := 0, false
	for _, m := range masters {
		if m.Slots+change[m] > 0 {
			voters++
		} else if m.Slots > 0 {
			fs.add(LeftWithoutSlots, m.Address)
			emptied = true
		}
		fs.inflows(m, flows)
	}
	if emptied && voters < votersMin {
		fs.add("risk.few.masters", voters)
	}

	for _, source := range masters {
		fs.missingUsers(source, receivers[source])
		for _, target := range receivers[source] {
			if target.Slots == 0 { // a new shard gets the libraries first
				continue
			}
			missing := slices.DeleteFunc(slices.Clone(source.Functions), func(name string) bool { return slices.Contains(target.Functions, name) })
			if unread := target.Libraries > 0 && target.Functions == nil; len(missing) > 0 && !unread {
				fs.add("risk.functions", source.Address, target.Address, strings.Join(missing, ", "))
			}
		}
	}
	return fs
}

// inflows finds that a target keeps the keys that it gets less safely than their sources, or cannot take them.
func (fs *Findings) inflows(target *Server, flows []Flow) {
	var in Inflow
	var sources []*Server
	getsSlots := false
	for _, f := range flows {
		if f.To != target || f.From == nil {
			continue
		}
		size := f.From.Memory.At(target.Memory)
		share := f.KeyShare
		if !f.Counted {
			share = max(share, float64(f.Slots)/float64(max(f.From.Slots, f.Slots, 1)))
		}
		in.Likely += int64(float64(size) * share)
		getsSlots = getsSlots || !f.Strays
		if !slices.Contains(sources, f.From) {
			sources = append(sources, f.From)
			in.Max += size // one slot can hold all keys of its master
		}
	}
	if sources == nil {
		return
	}

	var weaker Findings
	weaker.weakerPersistence(target, sources...)
	isAsynchronous := target.Answered && !synchronous(target) && target.Settings.MinSyncReplicas == 0
	if isAsynchronous && slices.ContainsFunc(sources, synchronous) {
		weaker.add(AsynchronousTarget, target.Address)
	}
	for _, f := range weaker {
		f.Grave = getsSlots // misplaced keys are of no use anywhere but at the owner
		*fs = append(*fs, f)
	}
	if len(target.linked()) == 0 && slices.ContainsFunc(sources, func(s *Server) bool { return len(s.Followers) > 0 }) {
		fs.add("risk.target.alone", target.Address)
	}
	// Followers include those that are down: the migration waits for them.
	if getsSlots && target.Group.Broken() && len(target.Followers) < target.Settings.MinSyncReplicas {
		fs.addGrave(TargetCannotCommit, target.Address, target.Settings.MinSyncReplicas, len(target.Followers))
	} else {
		fs.fewReplicas(target, target.linked())
	}
	if target.DiskFails {
		fs.add("risk.disk", target.Address)
	}
	for _, f := range Fit(target.Address, target.Memory, in) {
		f.Grave = !f.WorstCase
		*fs = append(*fs, f)
	}
}

// CheckNewShard returns what a master lacks before its first slots: a number of replicas in sync, which count for its min-sync-replicas.
func CheckNewShard(address string, master nodeinfo.Status, replicas int) error {
	group := master.Group
	switch online := len(master.OnlineReplicas()); {
	case online < replicas:
		return fmt.Errorf("the new shard of %s has %d of its %d replicas in sync", address, online, replicas)
	case group.Broken():
		return fmt.Errorf("the new shard of %s acknowledges no writes: %s", address, group.Reason)
	case group.Changing:
		return fmt.Errorf("the new shard of %s is changing the members of its group", address)
	}
	return nil
}

// OpenSlots finds that a cluster node is the source or the target of a key-by-key migration, which its successor does not know of: Redis 7
// does not replicate this state. successorID is "" if the node is removed. own has the lines of the masters and of the successor about
// themselves.
func OpenSlots(address, id, successorID string, own []nodetable.Node) (fs Findings) {
	var involved, known slot.Set
	for _, n := range own {
		for _, s := range slices.Concat(n.Migrating, n.Importing) {
			if n.ID == successorID {
				known.Add(s.Slot)
			} else if n.ID == id || s.Peer == id {
				involved.Add(s.Slot)
			}
		}
	}
	for i := range involved {
		involved[i] &^= known[i]
	}
	if involved.Len() > 0 {
		fs.add("risk.slots.open", address, RangesText(&involved))
	}
	return fs
}

// RangesText returns the first ranges of a set of slots, as in "0–99, 512, …".
func RangesText(set *slot.Set) string {
	const shown = 6
	var parts []string
	for i, r := range set.Ranges() {
		if i == shown {
			parts = append(parts, "…")
			break
		}
		part := strconv.Itoa(r.First)
		if r.Last > r.First {
			part += "–" + strconv.Itoa(r.Last)
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ", ")
}
