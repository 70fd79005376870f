package plan

import (
	"cmp"
	"slices"

	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
)

// Failover is a request to replace a master.
type Failover struct {
	Master   *Server   // examined before its replicas, so that writes in between do not count as lag
	Replicas []*Server // those of replicas, too
	Heir     *Server   // Sentinels make their own choice
	Former   []string  // masters that have been its replicas
	Proxies  []string  // those that send writes to the master whatever its role is
	TLS      bool      // the addresses are TLS ports

	Sentinels   bool
	Coordinated bool  // the Sentinel is asked to swap the roles, or else to abort
	DownMostMs  int64 // a Redis Sentinel promotes no replica whose link has been down for longer; 0 if unknown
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
	Revive                 // the same, and the master, which has come back empty, follows the heir
)

// FailoverPlan is the steps of a failover, and its risks.
type FailoverPlan struct {
	Failover
	Findings
	Way     Way
	Repoint []*Server // are told to follow the heir after its promotion
	Save    []*Server // then save their new roles
}

// Plan returns the plan, or a text.Phrase that says why the failover cannot succeed.
func (f Failover) Plan() (*FailoverPlan, error) {
	p := &FailoverPlan{Failover: f, Way: f.way()}
	heirs := []*Server{f.Heir}
	if f.Sentinels {
		heirs = p.sentinelHeirs()
	}
	if len(heirs) == 0 || heirs[0].Site.IsStandby() {
		return nil, text.Say("error.heir", f.Master.Address)
	}
	if err := p.checkHeirs(heirs); err != nil {
		return nil, err
	}
	if !f.Cluster {
		p.lastCopies()
	}
	if err := p.checkWay(heirs); err != nil {
		return nil, err
	}
	if !f.Cluster && !f.Sentinels {
		p.followHeir()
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
	case alive && HasLastCopy(f.Master, f.Heir):
		return Revive
	case alive:
		return Handover
	case f.Master.hasMember(f.Heir):
		return Elect
	}
	return Promote
}

// sentinelHeirs returns the replicas among which Sentinels choose, and makes the one that they prefer the Heir. They have their own
// login, so a replica that has refused ours counts, too.
func (p *FailoverPlan) sentinelHeirs() []*Server {
	heirs := where(p.Master.Followers, func(s *Server) bool { return !s.Silent && s.HasRole() && BySentinels.admits(s.Status) })
	known := where(heirs, func(s *Server) bool { return s.Answered && s.IsReplica() })
	status := func(s *Server) nodeinfo.Status { return s.Status }
	first, _ := ChooseReplica(BySentinels, known, status)
	if p.Master.alive() {
		first, _ = ChooseSuccessor(BySentinels, p.Master.Memory, known, status)
	}
	p.Heir = cmp.Or(first, p.Heir)
	return heirs
}

// checkHeirs finds what a failover can do in any kind of deployment. It returns an error if the heir would stop the writes of a master
// that is up.
func (p *FailoverPlan) checkHeirs(heirs []*Server) error {
	old := p.Master
	handsOver := old.alive() && p.Way != Revive
	for _, s := range where(heirs, func(s *Server) bool { return s.DiskFails }) {
		if handsOver && !p.Sentinels { // outside of a cluster the old master would wait for it as a replica, too
			return text.Say("error.disk", s.Address)
		}
		p.add("risk.disk", s.Address)
	}

	// A member of the master's min-sync-replicas group first gets every acknowledged write.
	switch outsiders := slices.DeleteFunc(slices.Clone(heirs), old.hasMember); {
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

	for _, s := range heirs {
		if handsOver || !old.hasMember(s) {
			p.olderData(s, !handsOver && s == p.Heir)
		}
		p.promotion(s)
	}
	p.missingUsers(old, heirs)
	for _, proxy := range p.Proxies {
		p.add("risk.proxy.failover", proxy, old.Address)
	}
	return nil
}

// checkWay finds what is particular to the way of the promotion.
func (p *FailoverPlan) checkWay(heirs []*Server) error {
	old, heir := p.Master, p.Heir
	switch p.Way {
	case AskSentinel:
		isRecent := func(s *Server) bool { return !s.Answered || s.Link.DownSec*1000 <= p.DownMostMs }
		if p.DownMostMs > 0 && !slices.ContainsFunc(heirs, isRecent) {
			p.add("risk.sentinel.refusal", old.Address)
		}
	case Takeover:
		p.add("risk.takeover")
		if old.alive() && !old.hasMember(heir) { // checkHeirs has named the loss for a master that is down
			p.add("risk.takeover.writes", old.Address)
			p.lostKeys(heir)
		}
	case Coordinate:
		return p.checkCatchUp()
	case Handover:
		// The old master asks for the promotion as a replica of heir. With min-sync-replicas it does not, and has further credentials.
		if !synchronous(old) && slices.Contains(old.RejectedBy, heir) {
			return text.Say("error.heir.auth", old.Address, heir.Address)
		}
		if p.TLS && old.Settings.TLSReplication == "no" && heir.Settings.TLSReplication == "yes" {
			return text.Say("error.heir.tls", old.Address, heir.Address)
		}
		return p.checkCatchUp()
	case Revive:
		if synchronous(old) || synchronous(heir) { // REPLICAOF NO ONE may begin an election, which another member wins
			return text.Say("error.heir.last", old.Address, heir.Address)
		}
	case Promote:
		p.add("risk.two", old.Address)
	}
	return nil
}

// checkCatchUp is for a master that pauses until the heir has its offset. It returns an error if the heir cannot catch up. Equal offsets
// do not prove equal data: a replica may be writable, or evict keys.
func (p *FailoverPlan) checkCatchUp() error {
	switch old, heir := p.Master, p.Heir; {
	case !heir.Answered || old.hasMember(heir): // the steps report the error; a member fetches what it lacks
	case !heir.Link.Up:
		return text.Say("error.heir.link", heir.Address, old.Address)
	case lacksKeys(heir, old):
		p.lostKeys(heir)
	}
	return nil
}

// followHeir plans what Sentinels or a cluster would do after the promotion.
func (p *FailoverPlan) followHeir() {
	for _, s := range without(p.Master.Followers, p.Heir) {
		if !s.Silent {
			p.Save = append(p.Save, s)
		}
		switch {
		case synchronous(s): // members of a group follow the winner by themselves
		case s.Silent:
			p.add("risk.stranded", s.Address, p.Master.Address, p.Heir.Address)
		default:
			p.Repoint = append(p.Repoint, s)
		}
	}
	if p.Master.alive() {
		p.Save = append(p.Save, p.Master)
	} else {
		p.add("risk.leftover", p.Master.Address)
	}
	p.add("risk.clients", p.Heir.Address)
}
