package plan

import (
	"cmp"
	"slices"

	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
)

// Failover is a request to replace a master.
type Failover struct {
	Master    *Server   // examined before its replicas, so that writes in between do not count as lag
	Replicas  []*Server // those of replicas, too
	Successor *Server   // Sentinels make their own choice
	Former    []string  // masters that have been its replicas
	Proxies   []string  // those that send writes to the master whatever its role is
	TLS       bool      // the addresses are TLS ports

	Sentinels   bool
	Coordinated bool  // the Sentinel stops the master's writes before the promotion, or else aborts
	DownMaxMs   int64 // a Redis Sentinel promotes no replica whose link has been down for longer; 0 if unknown
	Cluster     bool
	Majority    bool // most masters of the cluster work
}

// Way is the step that promotes a replica.
type Way uint8

// The ways.
const (
	AskSentinel Way = iota // SENTINEL FAILOVER
	Coordinate             // CLUSTER FAILOVER
	Force                  // CLUSTER FAILOVER FORCE
	Takeover               // CLUSTER FAILOVER TAKEOVER
	Handover               // FAILOVER
	Elect                  // REPLICAOF NO ONE, which begins an election in a min-sync-replicas group
	Promote                // REPLICAOF NO ONE
	Revive                 // the same, and the master, which has come back empty, follows the successor
)

// FailoverPlan is the steps of a failover, and its risks.
type FailoverPlan struct {
	Failover
	Findings
	Way     Way
	Repoint []*Server // are told to follow the successor after its promotion
	Save    []*Server // then save their new roles
}

// Plan returns the plan, or a text.Phrase that says why the failover cannot succeed.
func (f Failover) Plan() (*FailoverPlan, error) {
	p := &FailoverPlan{Failover: f, Way: f.way()}
	candidates := []*Server{f.Successor}
	if f.Sentinels {
		candidates = p.sentinelCandidates()
	}
	if len(candidates) == 0 || candidates[0].Site.IsStandby() {
		return nil, text.Say("error.heir", f.Master.Address)
	}
	if err := p.checkCandidates(candidates); err != nil {
		return nil, err
	}
	if !f.Cluster {
		p.lastCopies()
	}
	if err := p.checkWay(candidates); err != nil {
		return nil, err
	}
	if !f.Cluster && !f.Sentinels {
		p.followSuccessor()
	}
	return p, nil
}

func (f Failover) way() Way {
	switch alive := f.Master.alive(); {
	case f.Sentinels:
		return AskSentinel
	case f.Cluster && !f.Majority:
		return Takeover
	case f.Cluster && alive:
		return Coordinate
	case f.Cluster:
		return Force
	case alive && HasLastCopy(f.Master, f.Successor):
		return Revive
	case alive:
		return Handover
	case f.Master.hasMember(f.Successor):
		return Elect
	}
	return Promote
}

// sentinelCandidates returns the replicas among which Sentinels choose, and makes the one that they prefer the Successor. They have their
// own login, so a replica that has refused ours counts, too.
func (p *FailoverPlan) sentinelCandidates() []*Server {
	candidates := where(p.Master.Followers, func(s *Server) bool { return !s.Silent && s.HasRole() && BySentinels.admits(s.Status) })
	known := where(candidates, func(s *Server) bool { return s.Answered && s.IsReplica() })
	status := func(s *Server) nodeinfo.Status { return s.Status }
	first, _ := ChooseReplica(BySentinels, known, status)
	if p.Master.alive() {
		first, _ = ChooseSuccessor(BySentinels, p.Master.Memory, known, status)
	}
	p.Successor = cmp.Or(first, p.Successor)
	return candidates
}

// checkCandidates finds what a failover can do in any kind of deployment. It returns an error if the successor would stop the writes of a
// master that is up.
func (p *FailoverPlan) checkCandidates(candidates []*Server) error {
	old := p.Master
	handsOver := old.alive() && p.Way != Revive
	for _, s := range where(candidates, func(s *Server) bool { return s.DiskFails }) {
		if handsOver && !p.Sentinels { // outside of a cluster the old master would wait for it as a replica, too
			return text.Say("error.disk", s.Address)
		}
		p.add("risk.disk", s.Address)
	}

	// A member of the master's min-sync-replicas group first gets every acknowledged write.
	switch outsiders := slices.DeleteFunc(slices.Clone(candidates), old.hasMember); {
	case len(outsiders) == 0:
	case !handsOver:
		p.add("risk.writes", old.Address)
		p.lostKeys(outsiders...)
	case p.Coordinated:
		p.lostKeys(where(outsiders, func(s *Server) bool { return s.Answered && lacksKeys(s, old) })...)
	case p.Sentinels: // whether the master will swap roles cannot be known, and a Sentinel promotes the replica in any case
		p.add("risk.sentinel.writes", old.Address)
		p.lostKeys(outsiders...)
	}

	for _, s := range candidates {
		if handsOver || !old.hasMember(s) {
			p.olderData(s, !handsOver && s == p.Successor)
		}
		p.promotion(s)
	}
	p.missingUsers(old, candidates)
	for _, proxy := range p.Proxies {
		p.add("risk.proxy.failover", proxy, old.Address)
	}
	return nil
}

// checkWay finds what is particular to the way of the promotion.
func (p *FailoverPlan) checkWay(candidates []*Server) error {
	old, successor := p.Master, p.Successor
	switch p.Way {
	case AskSentinel:
		isRecent := func(s *Server) bool { return !s.Answered || s.Link.DownSec*1000 <= p.DownMaxMs }
		if p.DownMaxMs > 0 && !slices.ContainsFunc(candidates, isRecent) {
			p.add("risk.sentinel.refusal", old.Address)
		}
	case Takeover:
		p.add("risk.takeover")
		if old.alive() && !old.hasMember(successor) { // checkCandidates has named the loss for a master that is down
			p.add("risk.takeover.writes", old.Address)
			p.lostKeys(successor)
		}
	case Coordinate:
		return p.checkCatchUp()
	case Handover:
		// The old master asks for the promotion as a replica of the successor. With min-sync-replicas it does not, and has further credentials.
		if !synchronous(old) && slices.Contains(old.RejectedBy, successor) {
			return text.Say("error.heir.auth", old.Address, successor.Address)
		}
		if p.TLS && old.Settings.TLSReplication == "no" && successor.Settings.TLSReplication == "yes" {
			return text.Say("error.heir.tls", old.Address, successor.Address)
		}
		return p.checkCatchUp()
	case Revive:
		if synchronous(old) || synchronous(successor) { // REPLICAOF NO ONE may begin an election, which another member wins
			return text.Say("error.heir.last", old.Address, successor.Address)
		}
	case Promote:
		p.add("risk.two", old.Address)
	}
	return nil
}

// checkCatchUp is for a master that pauses until the successor has its offset. It returns an error if the successor cannot catch up.
// Equal offsets do not prove equal data: a replica may be writable, or evict keys.
func (p *FailoverPlan) checkCatchUp() error {
	switch old, successor := p.Master, p.Successor; {
	case !successor.Answered || old.hasMember(successor): // the steps report the error; a member fetches what it lacks
	case !successor.Link.Up:
		return text.Say("error.heir.link", successor.Address, old.Address)
	case lacksKeys(successor, old):
		p.lostKeys(successor)
	}
	return nil
}

// followSuccessor plans what Sentinels or a cluster would do after the promotion.
func (p *FailoverPlan) followSuccessor() {
	for _, s := range without(p.Master.Followers, p.Successor) {
		if !s.Silent {
			p.Save = append(p.Save, s)
		}
		switch {
		case synchronous(s): // members of a group follow the winner by themselves
		case s.Silent:
			p.add("risk.stranded", s.Address, p.Master.Address, p.Successor.Address)
		default:
			p.Repoint = append(p.Repoint, s)
		}
	}
	if p.Master.alive() {
		p.Save = append(p.Save, p.Master)
	} else {
		p.add("risk.leftover", p.Master.Address)
	}
	p.add("risk.clients", p.Successor.Address)
}
