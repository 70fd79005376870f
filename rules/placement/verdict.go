package placement

import (
	"cmp"
	"fmt"
	"slices"
)

// Cause is a condition of survival that does not hold.
type Cause uint8

// The causes.
const (
	NoMajority Cause = iota // of the masters
	NoCopy                  // of a shard
	NoQuorum                // of a synchronous group
)

// Risk is one reason why the cluster would not survive the loss of a domain.
type Risk struct {
	Level  Level
	Domain string
	Cause  Cause
	Master string // the Name of the shard's master, except with NoMajority

	// Masters with NoMajority, and members with NoQuorum: those in the domain, those that would be left, and all.
	Inside, Left, All int
}

// String returns a sentence for operators.
func (r Risk) String() string {
	loss := fmt.Sprintf("Losing %s %s would stop", r.Level, r.Domain)
	down := ""
	if count := r.All - r.Inside - r.Left; count > 0 {
		down = fmt.Sprintf(", with %d down already", count)
	}
	switch r.Cause {
	case NoMajority:
		return fmt.Sprintf("%s the cluster: it has %d of %d masters%s.", loss, r.Inside, r.All, down)
	case NoCopy:
		return fmt.Sprintf("%s the shard of %s: no replica elsewhere could be promoted.", loss, r.Master)
	default:
		return fmt.Sprintf("%s the shard of %s: it has %d of the %d members of its synchronous group%s.", loss, r.Master, r.Inside, r.All, down)
	}
}

// Verdict says whether a cluster survives the loss of each domain of a level.
type Verdict struct {
	Level   Level
	Applies bool   // false without slots, with only one domain, and if an eligible node lacks the label
	Risks   []Risk // sorted by domain
}

// Survives reports whether the verdict applies, and has found no risk.
func (v Verdict) Survives() bool { return v.Applies && len(v.Risks) == 0 }

// Verdict checks the loss of each domain of a level.
func (c Cluster) Verdict(level Level) Verdict {
	hasSlots := slices.ContainsFunc(c, func(n Node) bool { return n.HasSlots })
	if !hasSlots || !c.labelled(level) || len(c.Domains(level)) < 2 {
		return Verdict{Level: level}
	}
	return Verdict{Level: level, Applies: true, Risks: c.risks(level)}
}

// Without returns the risks of losing one domain, also if it is the only one.
func (c Cluster) Without(level Level, domain string) []Risk {
	return slices.DeleteFunc(c.risks(level), func(r Risk) bool { return r.Domain != domain })
}

func (c Cluster) risks(level Level) (risks []Risk) {
	shards := c.shards()
	masters := countMasters(shards, level)
	for _, domain := range c.Domains(level) {
		if inside := masters.in[domain]; inside > max(masters.spare(), 0) {
			risks = append(risks, Risk{Level: level, Domain: domain, Cause: NoMajority, Inside: inside, Left: masters.up - inside, All: masters.all})
		}
	}
	for _, s := range shards {
		risks = append(risks, s.risks(level)...)
	}
	slices.SortStableFunc(risks, func(a, b Risk) int { return cmp.Compare(a.Domain, b.Domain) })
	return risks
}

// risks returns at most one risk for each domain in which the shard has a running node.
func (s shard) risks(level Level) (risks []Risk) {
	var seen []string
	for _, n := range s {
		domain := n.Domain(level)
		if n.Down || domain == "" || slices.Contains(seen, domain) {
			continue
		}
		seen = append(seen, domain)
		group := s.master().Group
		risk := Risk{Level: level, Domain: domain, Master: s.master().Name, All: group.Size}
		risk.Inside, risk.Left = s.members(level, domain)
		switch {
		case !slices.ContainsFunc(s, func(n *Node) bool { return n.canServe() && n.Domain(level) != domain }):
			risk.Cause = NoCopy
		case risk.Inside > 0 && risk.Left < group.quorum():
			risk.Cause = NoQuorum
		default:
			continue
		}
		risks = append(risks, risk)
	}
	return risks
}

// members counts the running members of the shard's group.
func (s shard) members(level Level, domain string) (inside, outside int) {
	for _, n := range s {
		switch {
		case n.Down || !n.Member:
			// Only running members count.
		case n.Domain(level) == domain:
			inside++
		default:
			outside++
		}
	}
	return inside, outside
}
