package plan

import (
	"slices"
	"strconv"
	"strings"

	"kvorum/base/lineage"
	"kvorum/base/num"
)

// A promoted replica's data and settings become those of its shard. These checks find what it lacks.

// lagFar is the lag in bytes that a plan names while a replica's link is up. Under load every replica is a little behind.
const lagFar = 1 << 20

// lacksKeys reports whether a replica has fewer keys than replication at work explains.
func lacksKeys(replica, master *Server) bool { return replica.Keys() < master.Keys()-master.Keys()/10 }

// lostKeys compares the master with the replicas that may replace it without catching up first.
func (p *FailoverPlan) lostKeys(candidates ...*Server) {
	old := p.Master
	for _, candidate := range candidates {
		f := Finding{Kind: "risk.keys", Args: []any{old.Address, old.Keys(), candidate.Address, candidate.Keys()}}
		had, has := Count{Owner: old.Address, Keys: old.Keys()}, Count{Owner: candidate.Address, Keys: candidate.Keys()}
		switch {
		case !old.HasRole():
			f.Kind, f.Args = "risk.keys.unknown", []any{old.Address, candidate.Address, candidate.Keys()}
			has.Remain = true
		case lacksKeys(candidate, old):
			had.Lost, has.Remain = true, true
		}
		f.Counts = []Count{had, has}
		p.Findings = append(p.Findings, f)
		p.otherData(candidate)
	}
}

func (p *FailoverPlan) otherData(successor *Server) {
	old, at := p.Master, p.Master.Position
	switch lag := at.Offset - successor.Link.Offset; {
	case !successor.Answered: // see olderData
	case at.Known() && !successor.Position.Continues(at.ID): // a common former ID is not enough: the master may have been restored
		p.add("risk.heir.history", successor.Address, old.Address)
	case !at.Known() && successor.Link.DownSec < 0:
		p.add("risk.heir.unsynced", successor.Address, old.Address)
	case lag >= lagFar || (lag > 0 && !successor.Link.Up):
		p.add("risk.heir.lag", successor.Address, old.Address, num.HumanBytes(lag))
	case !successor.Link.Up && old.alive():
		p.add("risk.heir.link", successor.Address, old.Address)
	}
}

// olderData finds the replicas that have more data than successor, and lose it when they follow successor. Without byOffset it names only
// replicas with data of another replication ID, such as the one that their master had before it came back empty.
func (p *FailoverPlan) olderData(successor *Server, byOffset bool) {
	if !successor.Answered {
		p.add("risk.heir.unread", successor.Address)
		return
	}
	for _, other := range without(where(p.Replicas, reachable), successor) {
		// With the same replication ID the offset tells all: fewer keys at a higher offset are deletions.
		moreKeys := other.Position.OtherStream(successor.Position) && other.Keys() > successor.Keys()
		unrelated := lineage.Compare(other.Position, successor.Position) == lineage.Unrelated // where that is unknown, offsets count
		ahead := other.Link.Offset > successor.Link.Offset && (other.Keys() > 0 || !unrelated)
		if !other.Answered {
			p.add("risk.heir.unknown", other.Address, successor.Address)
		} else if (byOffset && ahead) || moreKeys {
			p.add("risk.heir.behind", other.Address, other.Keys(), successor.Address, successor.Keys())
		}
	}
}

// promotion finds the settings that do no harm while successor is a replica, and will when it is the master.
func (p *FailoverPlan) promotion(successor *Server) {
	old := p.Master
	followers := where(append([]*Server{old}, without(old.Followers, successor)...), reachable)
	for _, s := range followers {
		if slices.Contains(s.RejectedBy, successor) {
			p.add("risk.heir.auth", s.Address, successor.Address)
		}
	}
	hasGroup := synchronous(old) || (!old.HasRole() && slices.ContainsFunc(p.Replicas, synchronous))
	if hasGroup && !synchronous(successor) {
		p.add("risk.heir.outsider", successor.Address, old.Address)
	}

	// The last INFO of a master that is down tells of an AOF, but not of save points. Its other replicas show what is meant.
	switch own := successor.Settings.Durability; {
	case !old.Silent:
		p.weakerPersistence(successor, old)
	case old.Persistence.AOF && (own == NoPersistence || own == Snapshots):
		p.add("risk.persistence.weaker", successor.Address, old.Address)
	case len(followers) == 0 && own == NoPersistence:
		p.add("risk.persistence.none", successor.Address, old.Address)
	default:
		p.weakerPersistence(successor, followers...)
	}
	if successor.TooOld {
		p.add("risk.heir.old", successor.Address, old.Address)
	}

	keptUpTo := old.Memory.Max
	if old.Memory.Policy == "noeviction" && successor.Memory.Policy != "noeviction" {
		keptUpTo = 0 // the master keeps its keys at any size
	}
	if successor.Memory.TooSmall(keptUpTo) {
		p.add("risk.maxmemory.replica", successor.Address, num.HumanBytes(successor.Memory.Used), num.HumanBytes(successor.Memory.Max))
	}
	p.fewReplicas(successor, where(followers, counts))
}

// HasLastCopy reports whether a replica keeps its data, and does not replicate, because its master has come back empty.
// The link may still seem to be up. A master that was flushed has kept its replication ID.
func HasLastCopy(master, replica *Server) bool {
	if !master.Answered || !replica.Answered || master.hasMember(replica) {
		return false
	}
	staysEmpty := master.Keys() == 0 && !master.Persistence.Loading && !master.Recovering
	return staysEmpty && replica.Keys() > 0 && lineage.Compare(replica.Position, master.Position) == lineage.Unrelated
}

// lastCopies finds what is lost and what comes back when a replica replaces a master that is empty, or was when it was last seen,
// or whose replicas have unrelated data.
func (p *FailoverPlan) lastCopies() {
	old := p.Master
	holders := where(p.Replicas, func(s *Server) bool { return !s.Silent && s.Keys() > 0 })
	revives := slices.ContainsFunc(holders, func(s *Server) bool {
		wasEmpty := (old.HasRole() && old.Keys() == 0) || s.Waited
		return HasLastCopy(old, s) || (old.Silent && wasEmpty)
	})
	unrelated := old.Silent && slices.ContainsFunc(holders, func(s *Server) bool {
		return lineage.Compare(holders[0].Position, s.Position) == lineage.Unrelated
	})
	if !revives && !unrelated {
		return
	}

	var copies []string
	for _, s := range p.Replicas {
		keys := "?"
		if s.Answered {
			keys = strconv.FormatInt(s.Keys(), 10)
		}
		copies = append(copies, s.Address+": "+keys)
	}
	if revives {
		p.add("risk.revived", old.Address)
	}
	p.add("risk.copies", old.Address, strings.Join(copies, ", "))
	if p.Sentinels {
		p.add("risk.copies.choice")
	}
	for _, address := range p.Former {
		p.add("risk.former", address, old.Address)
	}
}
