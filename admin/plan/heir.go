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
func (p *FailoverPlan) lostKeys(heirs ...*Server) {
	old := p.Master
	for _, heir := range heirs {
		f := Finding{Kind: "risk.keys", Args: []any{old.Address, old.Keys(), heir.Address, heir.Keys()}}
		had, has := Count{Owner: old.Address, Keys: old.Keys()}, Count{Owner: heir.Address, Keys: heir.Keys()}
		switch {
		case !old.HasRole():
			f.Kind, f.Args = "risk.keys.unknown", []any{old.Address, heir.Address, heir.Keys()}
			has.Remain = true
		case lacksKeys(heir, old):
			had.Lost, has.Remain = true, true
		}
		f.Counts = []Count{had, has}
		p.Findings = append(p.Findings, f)
		p.otherData(heir)
	}
}

func (p *FailoverPlan) otherData(heir *Server) {
	old, at := p.Master, p.Master.Position
	switch lag := at.Offset - heir.Link.Offset; {
	case !heir.Answered: // see olderData
	case at.Known() && !heir.Position.Continues(at.ID): // a common former ID is not enough: the master may have been restored
		p.add("risk.heir.history", heir.Address, old.Address)
	case !at.Known() && heir.Link.DownSec < 0:
		p.add("risk.heir.unsynced", heir.Address, old.Address)
	case lag >= lagFar || (lag > 0 && !heir.Link.Up):
		p.add("risk.heir.lag", heir.Address, old.Address, num.HumanBytes(lag))
	case !heir.Link.Up && old.alive():
		p.add("risk.heir.link", heir.Address, old.Address)
	}
}

// olderData finds the replicas that have more data than heir, and lose it when they follow heir. Without byOffset it names only replicas
// with data from another history, such as the one that their master had before it came back empty.
func (p *FailoverPlan) olderData(heir *Server, byOffset bool) {
	if !heir.Answered {
		p.add("risk.heir.unread", heir.Address)
		return
	}
	for _, other := range without(where(p.Replicas, reachable), heir) {
		// With the same replication ID the offset tells all: fewer keys at a higher offset are deletions.
		moreKeys := other.Position.OtherStream(heir.Position) && other.Keys() > heir.Keys()
		unrelated := lineage.Compare(other.Position, heir.Position) == lineage.Unrelated // where that is unknown, offsets count
		ahead := other.Link.Offset > heir.Link.Offset && (other.Keys() > 0 || !unrelated)
		if !other.Answered {
			p.add("risk.heir.unknown", other.Address, heir.Address)
		} else if (byOffset && ahead) || moreKeys {
			p.add("risk.heir.behind", other.Address, other.Keys(), heir.Address, heir.Keys())
		}
	}
}

// promotion finds the settings that do no harm while heir is a replica, and will when it is the master.
func (p *FailoverPlan) promotion(heir *Server) {
	old := p.Master
	followers := where(append([]*Server{old}, without(old.Followers, heir)...), reachable)
	for _, s := range followers {
		if slices.Contains(s.RejectedBy, heir) {
			p.add("risk.heir.auth", s.Address, heir.Address)
		}
	}
	hasGroup := synchronous(old) || (!old.HasRole() && slices.ContainsFunc(p.Replicas, synchronous))
	if hasGroup && !synchronous(heir) {
		p.add("risk.heir.outsider", heir.Address, old.Address)
	}

	// The last INFO of a master that is down tells of an AOF, but not of save points. Its other replicas show what is meant.
	switch own := heir.Settings.Durability; {
	case !old.Silent:
		p.weakerPersistence(heir, old)
	case old.Persistence.AOF && (own == NoPersistence || own == Snapshots):
		p.add("risk.persistence.weaker", heir.Address, old.Address)
	case len(followers) == 0 && own == NoPersistence:
		p.add("risk.persistence.none", heir.Address, old.Address)
	default:
		p.weakerPersistence(heir, followers...)
	}
	if heir.TooOld {
		p.add("risk.heir.old", heir.Address, old.Address)
	}

	keptUpTo := old.Memory.Max
	if old.Memory.Policy == "noeviction" && heir.Memory.Policy != "noeviction" {
		keptUpTo = 0 // the master keeps its keys at any size
	}
	if heir.Memory.TooSmall(keptUpTo) {
		p.add("risk.maxmemory.replica", heir.Address, num.HumanBytes(heir.Memory.Used), num.HumanBytes(heir.Memory.Max))
	}
	p.fewReplicas(heir, where(followers, counts))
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
