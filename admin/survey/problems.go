package survey

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/base/num"
	"kvorum/base/quote"
	"kvorum/base/slot"
)

// The levels of problems and events.
const (
	Bad     = "bad"  // clients get errors, or nothing would replace a master
	Warning = "warn" // clients are served
	Good    = "good"
	Note    = "note"
)

const (
	behindDoubtMs  = 500 // less lag is no sign of a replica that is stuck
	behindWarnMs   = 10_000
	nearlyPercent  = 90               // from this part of maxmemory or maxclients on, the page warns
	recently       = 10 * time.Second // a counter of errors that has grown within this time is a problem
	syncsWithin    = 10 * time.Minute // repeated synchronizations are counted for so long
	syncsCalmAfter = 30 * time.Second // a replica that has followed for so long has stopped repeating them
	openMax        = 30 * time.Second // a slot that is open for longer is not being moved any more
	circleAfter    = 2 * time.Second  // while two servers swap roles, each is seen as the other's replica for a moment
)

// Problem is something that is wrong. The dictionaries have its advice under the key of Says with ".do" behind it.
type Problem struct {
	Level  string      `json:"level"`
	Says   text.Phrase `json:"says"`
	Node   string      `json:"node,omitempty"`
	Reason string      `json:"reason,omitempty"` // reason in the words of a server
	Fixes  []Fix       `json:"fixes,omitempty"`
	// Commands are the shell commands that the advice ends with, in their order.
	Commands []string `json:"commands,omitempty"`
	// Consequence says that the last problem before this one that is no consequence explains it.
	Consequence bool `json:"consequence,omitempty"`

	about []string // addresses of the nodes that it concerns
}

// Fix is an action that may end a problem: the fields of its form on the page.
type Fix map[string]string

// problemOrder puts causes before their effects, and the loss of service before the loss of a reserve.
var problemOrder = []string{
	"problem.cert.expired", "problem.cert.untrusted", "problem.cert.usage", "problem.moved", "problem.isolated", "problem.protected",
	"problem.dns.own", "problem.nobody", "problem.unformed", "problem.site.outdated", "problem.site.waits", "problem.site.shard",
	"problem.election", "problem.election.waits", "problem.minority", "problem.machine", "problem.slots.lost", "problem.slots.unserved", "problem.majority",
	"problem.master.alone", "problem.master.manual", "problem.master.down", "problem.master.failed", "problem.master.replacing", "problem.master.follows",
	"problem.split", "problem.circle", "problem.empty", "problem.empty.watched", "problem.empty.refused",
	"problem.stalled", "problem.stopping", "problem.host.removed",
	"problem.busy", "problem.disk", "problem.disk.lone", "problem.witness.disk", "problem.witness.emptied",
	"problem.memory.full", "problem.promise", "problem.few", "problem.clients.shut", "problem.clients.full",
	"problem.syncs", "problem.cluster", "problem.clone", "problem.password.replica", "problem.cut", "problem.sync.setting",
	"problem.sentinel.refused", "problem.sentinel.copied", "problem.dns", "problem.unexamined", "problem.unheard",
	"problem.refuses", "problem.proxy.down", "problem.proxy.login",
	"problem.proxy", "problem.proxy.replica", "problem.astray", "problem.misled", "problem.unseen",
	"problem.loading", "problem.master.replaced", "problem.replica.down", "problem.sentinel.down", "problem.witness.down", "problem.down",
	"problem.link", "problem.replica.master", "problem.replica.other", "problem.behind.preferred", "problem.behind",
	"problem.change.revisions", "problem.change.sync", "problem.change.missing", "problem.change.removal",
	"problem.site.fenced", "problem.site.roles", "problem.site.down", "problem.standby.down", "problem.site.outside", "problem.standby.none",
	"problem.standby.behind", "problem.site.incomplete",
	"problem.cert.kept", "problem.cert.ca", "problem.cert.expiring", "problem.password.open", "problem.password.users", "problem.password.failover",
	"problem.clocks", "problem.libraries", "problem.libraries.fewer",
	"problem.slots.open", "problem.replica.small", "problem.memory.nearly", "problem.clients.nearly", "problem.tilt",
	"problem.shared.unsaved", "problem.shared.differs", "problem.shared.drift", "problem.backup.down", "problem.backup.stale", "problem.backup.stopped",
	"problem.backup.unrestored", "problem.backup.overdue",
	"problem.sync.failover", "problem.sync.warning", "problem.unprotected", "problem.syncing", "problem.placement.host", "problem.placement.zone",
	"problem.lone.sync", "problem.lone",
}

// diagnosis collects the problems of an overview.
type diagnosis struct {
	*Overview
	found []Problem
}

func problemsOf(p *Overview) []Problem {
	d := &diagnosis{Overview: p}
	d.rejectedCertificates()
	d.ownDNS(Bad)
	if silent := p.Where((*Node).silent); len(silent) == len(p.Nodes) && len(silent) > 0 {
		if d.found == nil {
			d.add(Bad, silent[0], text.Say("problem.nobody", silent[0].Address), silent[0].Reason)
		}
		return d.found
	}
	p.noSiteServes = d.siteOutage()
	if p.noSiteServes {
		return d.found
	}
	if d.standbyWaits() {
		return d.found
	}
	if p.unformed() {
		d.add(Bad, nil, text.Say("problem.unformed"), "")
		return d.found
	}
	d.addresses()
	d.cuts()
	d.nodesDNS(Warning)
	d.elections()
	d.restartWaits()
	d.lostMajority()
	d.machines()
	d.slots()
	if proxy, backend := p.Unseen(); proxy != nil && p.Resolve(backend) == nil {
		d.add(Warning, proxy, text.Say("problem.unseen", proxy.Address, backend), "")
	}
	if proxy := p.Astray(); proxy != nil {
		d.add(Warning, proxy, text.Say("problem.astray", proxy.Address), "")
	}
	if n := p.Misled(); n != nil {
		d.add(Bad, n, text.Say("problem.misled", n.Address, n.Master), "")
	}
	for _, g := range p.Groups {
		d.master(g)
		d.sentinels(g)
		d.syncWarning(g)
	}
	for _, g := range p.DistinctGroups() {
		d.splitBrain(p.Node(g.Master))
		d.replicaPasswords(g)
		if p.failsOverItself(g) {
			d.failoverPasswords(g, Warning)
		}
	}
	for _, n := range p.Nodes {
		d.node(n)
	}
	d.sentinelFaults()
	d.siteFaults()
	d.placement()
	d.shared()
	d.libraries()
	d.clocks(Warning)
	d.backup()
	d.certificates(urgent, Warning)
	d.clientUsage(Warning)
	d.installations()
	d.holdPassing()
	slices.SortStableFunc(d.found, func(a, b Problem) int {
		// "bad" comes before "warn" in the alphabet, too.
		return cmp.Or(cmp.Compare(a.Level, b.Level), cmp.Compare(slices.Index(problemOrder, a.Says.Key), slices.Index(problemOrder, b.Says.Key)))
	})
	return d.arrange()
}

// node finds the problems of one node.
func (d *diagnosis) node(n *Node) {
	if n.State != Answers {
		d.absent(n)
		return
	}
	if n.Role == Clone {
		d.clone(n)
	}
	d.unheardSentinels(n)
	d.storage(n)
	d.memory(n)
	d.smallReplica(n)
	d.replica(n)
	d.circle(n)
	d.pinnedReplica(n)
	d.others(n)
}

// unformed reports whether the servers that answer are empty and wait for the rest of a new deployment: cluster nodes that know
// nobody, or the replicas of a server that is configured as its own replica.
func (p *Overview) unformed() (waits bool) {
	for _, n := range p.Where(func(n *Node) bool { return n.State == Answers && n.HasData() }) {
		info := n.member.info
		alone := n.member.cluster.KnownNodes == 1 && n.member.own.id != "" && n.member.own.covered.Len() == 0
		unlinked := info.IsReplica() && !info.Link.Up && info.Link.DownSec < 0
		hasData := n.Keys > 0 || info.Persistence.Loading
		if hasData || (!alone && !unlinked) {
			return false
		}
		waits = waits || alone || n.follows == n.Address
	}
	return waits
}

// add notes a problem, which the caller may complete until the next call. n may be nil, and so may each fix.
func (d *diagnosis) add(level string, n *Node, says text.Phrase, reason string, fixes ...Fix) *Problem {
	p := Problem{Level: level, Says: d.namedPhrase(says), Reason: d.Named(text.Line(text.Head(reason, 500)))}
	p.Fixes = slices.DeleteFunc(fixes, func(f Fix) bool { return f == nil })
	if n != nil {
		p.Node, p.about = n.Address, []string{n.Address}
	}
	d.found = append(d.found, p)
	return &d.found[len(d.found)-1]
}

// failover returns the fix that replaces a master, or nil if n is no master or has no replica that works.
func (d *diagnosis) failover(n *Node) Fix {
	if g := d.GroupOf(n.Address); g != nil && g.Master == n.Address && d.Successor(g) != nil {
		return Fix{"action": "failover", "group": g.Name}
	}
	return nil
}

// manage returns a command of kvorum cluster, or none if no node works.
func (d *diagnosis) manage(operation string) []string {
	entries := d.Where(func(n *Node) bool { return n.ID != "" && n.Works() })
	if len(entries) == 0 {
		return nil
	}
	return []string{"kvorum cluster " + operation + " " + quote.Shell(entries[0].Name())}
}

func setting(name string, value any) Fix {
	return Fix{"action": "setting", "name": name, "value": text.Say("verbatim", value).Args[0]}
}

// machines finds hosts on which several servers are watched, and none answers.
func (d *diagnosis) machines() {
	nodesAt := map[string][]*Node{}
	var hosts []string
	for _, n := range d.Where(func(n *Node) bool { return !n.IsStandby() && !n.isOutsider() }) {
		host, _ := reach.Split(n.Address)
		if nodesAt[host] == nil {
			hosts = append(hosts, host)
		}
		nodesAt[host] = append(nodesAt[host], n)
	}
	for _, host := range hosts {
		if nodes := nodesAt[host]; len(nodes) > 1 && len(only(nodes, (*Node).silent)) == len(nodes) {
			d.add(Bad, nil, text.Say("problem.machine", hostsOf(nodes), len(nodes)), nodes[0].Reason).concerns(nodes)
		}
	}
}

func (d *diagnosis) slots() {
	if !d.Cluster {
		return
	}
	unserved, masterDown := slot.Count, false
	stuckAfter := openMax
	if d.once {
		stuckAfter = onceOpenMax
	}
	var sayDown []*Node
	for _, n := range d.Nodes {
		unserved -= n.SlotCount
		masterDown = masterDown || (n.SlotCount > 0 && (n.down() || n.awaitsStandby()))
		if n.State != Answers || n.IsStandby() || n.isOutsider() || n.Role == Clone {
			continue
		}
		if state := n.member.cluster; state.KnownNodes > 0 && !state.OK {
			sayDown = append(sayDown, n)
		}
		if open := n.member.own.open; len(open) > 0 && d.confirmed(n.member.at.Sub(n.member.openedAt), stuckAfter) {
			d.add(Warning, n, text.Say("problem.slots.open", n.Address, open[0].Slot), "", Fix{"action": "repair"}).Commands = d.manage("fix")
		}
	}
	if unserved > 0 {
		d.add(Bad, nil, text.Say("problem.slots.unserved", unserved), "", Fix{"action": "repair"}).Commands = d.manage("fix")
	} else if len(sayDown) > 0 && !masterDown {
		n := append(only(sayDown, (*Node).hasClients), sayDown...)[0]
		d.add(levelOf(n), n, text.Say("problem.cluster", n.Address, len(sayDown)), "")
	}
}

func (d *diagnosis) master(g *Group) {
	if d.onlyStandbyHasData(g) {
		return
	}
	n := d.Node(g.Master)
	switch successor := d.Successor(g); {
	case !n.down():
		d.replication(g, n)
	case n.supersededBy != nil:
		p := d.add(Warning, n, text.Say("problem.master.replaced", n.Address, n.supersededBy.Address), n.Reason)
		if len(g.Replicas) == 0 {
			p.Fixes = []Fix{{"action": "remove", "node": n.Address}}
		}
	case len(d.stranded(g)) > 0: // see elections
	case d.Cluster && n.SlotCount == 0:
		d.add(Warning, n, text.Say("problem.down", n.Address), n.Reason, Fix{"action": "remove", "node": n.Address})
	case successor == nil && d.Cluster:
		d.add(Bad, n, text.Say("problem.slots.lost", n.Address, n.SlotCount), n.Reason, Fix{"action": "repair", "abandon": "yes"})
	case len(g.Replicas)+len(g.Sentinels) == 0 && len(d.Groups) > 1: // it may have been taken out of a pool
		d.add(Bad, n, text.Say("problem.master.alone", n.Address), n.Reason, Fix{"action": "remove", "node": n.Address})
	case successor == nil:
		d.add(Bad, n, text.Say("problem.master.alone", n.Address), n.Reason)
	case g.FailingOver:
		d.add(Bad, n, text.Say("problem.master.replacing", n.Address), n.Reason)
	case n.Failed:
		d.add(Bad, n, text.Say("problem.master.failed", n.Address), n.Reason, d.failover(n))
	case d.Cluster || len(g.Sentinels) > 0:
		d.add(Bad, n, text.Say("problem.master.down", n.Address), n.Reason, d.failover(n))
	default:
		d.add(Bad, n, text.Say("problem.master.manual", n.Address, successor.Address), n.Reason, d.failover(n))
	}
}

// replication finds what is wrong between a master that is not down and its replicas.
func (d *diagnosis) replication(g *Group, n *Node) {
	if n.State != Answers {
		return
	}
	m := n.member
	if m.info.IsReplica() && !d.Cluster && !g.FailingOver {
		d.add(Bad, n, text.Say("problem.master.follows", n.Address), "")
	}
	refusedWrites := m.grown(recently, func(k *mark) int64 { return k.noReplicas }) > 0
	if good := m.info.GoodReplicas; good != nil && (*good < max(m.audit.minReplicas, 1) || refusedWrites) {
		d.add(levelOf(n), n, text.Say("problem.few", n.Address), "").send(n, "CONFIG SET min-replicas-to-write "+strconv.Itoa(*good))
	}
	d.syncSetting(g, n)
	d.emptied(g, n)
	d.loneMaster(g, n)
	fullSyncs := func(k *mark) int64 { return k.fullSyncs }
	lagging := slices.IndexFunc(g.Replicas, func(address string) bool { return d.Node(address).State == Answers && d.Node(address).Link != "up" })
	span := min(syncsWithin, m.at.Sub(m.refusedAt))                        // the attempts of replicas that refuse an empty dataset are no loop
	departed := max(m.largestReplicaCount(span)-int64(len(g.Replicas)), 0) // each of them may have needed a synchronization
	// Backups count as full resyncs, too. A replica in a loop either never comes online, or asks for a partial resync each time.
	recurs := m.grown(syncsCalmAfter, fullSyncs) > 0 && m.grown(span, func(k *mark) int64 { return k.badPsyncs })-departed > 1
	// Each new replica needs one synchronization, and may need a second one after a restart.
	count := m.grown(span, fullSyncs) - departed
	switch {
	case count < int64(len(g.Replicas))+2 || lagging < 0 && !recurs:
	case n.Keys == 0 && m.info.Backlog.LastPartialError == "other_history": // the master does not list replicas that wait for its data
		d.add(Bad, n, text.Say("problem.empty.refused", n.Address), "")
	default:
		backlog := max(4*m.info.Backlog.Size, 64<<20) >> 20
		d.add(Bad, n, text.Say("problem.syncs", n.Address, count), cmp.Or(m.info.Backlog.LastFullError, m.info.Backlog.LastPartialError),
			setting("client-output-buffer-limit", "replica 1gb 512mb 120"), setting("repl-backlog-size", strconv.FormatInt(backlog, 10)+"mb"))
	}
	othersHave := d.Cluster && n.SlotCount > 0 && slices.ContainsFunc(d.Groups, d.hasReplica)
	if !d.hasReplica(g) && (othersHave || len(g.Sentinels) > 0) {
		d.add(Warning, n, text.Say("problem.unprotected", n.Address), "", Fix{"action": "add", "role": Replica, "group": g.Name})
	}
}

func (d *diagnosis) sentinels(g *Group) {
	needed := g.votesNeeded()
	unknown := slices.ContainsFunc(g.Sentinels, func(address string) bool { return d.Node(address).State == Refuses })
	if len(g.Sentinels) > 0 && g.usable < needed && (g.usable > 0 || !unknown) {
		d.add(Bad, nil, text.Say("problem.majority", g.Name, g.usable, needed), "", Fix{"action": "add", "role": Sentinel, "group": g.Name})
	}
}

// syncWarning shows the sync_warning of a group once: that of the master, or while the master is down, that of a replica.
func (d *diagnosis) syncWarning(g *Group) {
	asked := []string{g.Master}
	if d.Node(g.Master).State != Answers {
		asked = g.Replicas
	}
	for _, address := range asked {
		n := d.Node(address)
		if n.State != Answers || n.member.info.Group.Warning == "" || n.member.info.Group.Alone { // see loneMaster
			continue
		}
		says := text.Say("problem.sync.warning", g.Master)
		if n.member.info.Group.NoFailover {
			says = text.Say("problem.sync.failover", g.Master)
		}
		d.add(Warning, n, says, n.member.info.Group.Warning)
		return
	}
}

// absent finds what is to be said about a node that gives no stats.
func (d *diagnosis) absent(n *Node) {
	remove := Fix{"action": "remove", "node": n.Address}
	switch {
	case strings.HasPrefix(n.Reason, "BUSY"):
		d.add(levelOf(n), n, text.Say("problem.busy", n.Address), n.Reason)
	case strings.HasPrefix(n.Reason, "DENIED"):
		_, port := reach.Split(n.Address)
		p := d.add(levelOf(n), n, text.Say("problem.protected", n.Address, n.Host), "")
		p.Commands = []string{"kvorum cli -h 127.0.0.1 -p " + port + " CONFIG SET protected-mode no"}
	case strings.HasPrefix(n.Reason, "ERR max number of clients"):
		d.add(Bad, n, text.Say("problem.clients.shut", n.Address), n.Reason)
	case n.State == Refuses && n.Role == Proxy && !isAuthError(n.Reason): // it checks passwords at a master
		d.add(Warning, n, text.Say("problem.proxy", n.Address), n.Reason)
	case n.State == Refuses && !isAuthError(n.Reason):
		d.add(Warning, n, text.Say("problem.unexamined", n.Address), n.Reason)
	case n.State == Refuses:
		d.add(Warning, n, text.Say("problem.refuses", n.Address), n.Reason)
	case n.State == Asked || n.Role == Master:
	case n.IsStandby() && n.ID != "", n.Role == Fenced: // see siteFaults
	case n.Role == Replica:
		d.add(Warning, n, text.Say("problem.replica.down", n.Address), n.Reason, remove)
	case n.Role == Sentinel:
		d.add(Warning, n, text.Say("problem.sentinel.down", n.Address), n.Reason, remove)
	case n.Role == Witness:
		d.add(Warning, n, text.Say("problem.witness.down", n.Address), n.Reason)
	case n.Role == Proxy && n.member.silence.InLogin && n.member.silence.TimedOut: // it holds a login until a master can check it
		d.add(Bad, n, text.Say("problem.proxy.login", n.Address), n.Reason)
	case n.Role == Proxy:
		d.add(Bad, n, text.Say("problem.proxy.down", n.Address), n.Reason, remove)
	default:
		d.add(Warning, n, text.Say("problem.down", n.Address), n.Reason, remove)
	}
}

func isAuthError(reply string) bool {
	code, _, _ := strings.Cut(reply, " ")
	return slices.Contains([]string{"NOAUTH", "WRONGPASS", "NOPERM"}, code) || strings.Contains(reply, "password")
}

// levelOf returns the level of a problem that makes a server refuse writes.
func levelOf(n *Node) string {
	if n.hasClients() {
		return Bad
	}
	return Warning
}

func (d *diagnosis) memory(n *Node) {
	if n.Role != Master || n.MemoryMax == 0 {
		return
	}
	m := n.member
	used, evicts := n.Memory-m.info.Memory.NotCounted, m.info.Memory.Policy != "noeviction"
	nearly := used*100 >= n.MemoryMax*nearlyPercent
	more := setting("maxmemory", strconv.FormatInt(max(used, n.MemoryMax)*3/2>>20+1, 10)+"mb")
	var p *Problem
	switch {
	case !evicts && used >= n.MemoryMax, nearly && m.grown(recently, func(k *mark) int64 { return k.outOfMemory }) > 0:
		p = d.add(Bad, n, text.Say("problem.memory.full", n.Address, num.HumanBytes(n.MemoryMax)), "", more)
	case !evicts && nearly:
		p = d.add(Warning, n, text.Say("problem.memory.nearly", n.Address, used*100/n.MemoryMax), "", more)
	default:
		return
	}
	for _, server := range d.serversOf(d.GroupOf(n.Address)) { // or the problem returns with a failover
		if server.MemoryMax == n.MemoryMax {
			p.configure(server, "CONFIG SET maxmemory "+more["value"])
		}
	}
}

func (d *diagnosis) replica(n *Node) {
	master := d.Node(n.Master)
	awaitsMaster := master != nil && master.supersededBy == nil && (master.down() || master.member.info.Recovering)
	if n.Role != Replica || awaitsMaster {
		return // the problem is the master's
	}
	switch info := n.member.info; {
	case n.IsStandby() && (info.IsMaster() || n.Link == "up"): // see siteFaults
	case info.IsMaster():
		d.add(Warning, n, text.Say("problem.replica.master", n.Address), "")
	case d.keepsLastCopy(n): // see emptied
	case n.Link == "down":
		d.add(Warning, n, text.Say("problem.link", n.Address, n.Master), info.Link.LastError)
	case n.Link == "sync":
		d.add(Warning, n, text.Say("problem.syncing", n.Address, n.Master), info.Link.FullReason)
	case n.follows != "" && n.follows != n.Master && !slices.ContainsFunc(d.Groups, func(g *Group) bool { return g.FailingOver }):
		d.add(Warning, n, text.Say("problem.replica.other", n.Address, n.follows, n.Master), "")
	case n.lagReported:
		d.reportedLag(n)
	case n.BehindMs >= behindDoubtMs && d.confirmed(time.Duration(n.BehindMs)*time.Millisecond, behindWarnMs*time.Millisecond):
		d.add(Warning, n, text.Say("problem.behind", n.Address, n.BehindMs/1000), "")
	}
}

// circle finds replicas that replicate from each other, and so have no master. The one with the lowest address reports it.
func (d *diagnosis) circle(n *Node) {
	if n.Role != Replica || d.Cluster {
		return
	}
	var circle []string
	for at := n; !slices.Contains(circle, at.Address); {
		circle = append(circle, at.Address)
		at = d.Node(at.Master)
		if at == nil || at.State != Answers || at.Role != Replica || !d.confirmed(at.member.at.Sub(at.member.followsSince), circleAfter) {
			return
		}
	}
	if d.Node(circle[len(circle)-1]).Master == n.Address && slices.Min(circle) == n.Address {
		d.add(Bad, n, text.Say("problem.circle", strings.Join(circle, ", ")), "")
	}
}

// pinnedReplica finds proxies that send writes to a replica. It is only a warning, because a pool may be meant for reads.
func (d *diagnosis) pinnedReplica(n *Node) {
	if n.Role != Replica {
		return
	}
	for _, proxy := range d.PinnedTo(n) {
		d.add(Warning, proxy, text.Say("problem.proxy.replica", proxy.Address, n.Address), "")
	}
}

// others finds problems of connections, and those that Sentinels and proxies report about themselves.
func (d *diagnosis) others(n *Node) {
	m := n.member
	switch limit := m.info.MaxClients; {
	case n.Role == Proxy && m.fields["problem"] != "":
		d.add(Warning, n, text.Say("problem.proxy", n.Address), m.fields["problem"])
	case m.info.Tilt:
		d.add(Warning, n, text.Say("problem.tilt", n.Address), "")
	case !n.HasData() || limit == 0 || n.Clients*100 < limit*nearlyPercent:
	case m.grown(recently, func(k *mark) int64 { return k.turnedAway }) > 0:
		d.add(Bad, n, text.Say("problem.clients.full", n.Address, limit), "", setting("maxclients", 2*limit))
	default:
		d.add(Warning, n, text.Say("problem.clients.nearly", n.Address, n.Clients, limit), "", setting("maxclients", 2*limit))
	}
}
