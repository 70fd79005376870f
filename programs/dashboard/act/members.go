package act

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin"
	"kvorum/admin/plan"
	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
)

func (p *planner) add() error {
	address := reach.Join(reach.Split(strings.TrimSpace(p.Address)))
	if address == "" {
		return text.Say("error.address", p.Address)
	}
	if n := p.overview.Node(address); n != nil && (p.Role != survey.Sentinel || n.Role != survey.Sentinel) && (p.overview.Cluster || n.Role != survey.Master) {
		return text.Say("error.member", address)
	}
	if err := p.checkAdministrator(); err != nil {
		return err
	}
	if p.overview.Misled() != nil {
		return p.overview.CheckUnambiguous()
	}
	if p.Role == survey.Master {
		entry, err := p.entry(nil)
		if err != nil {
			return err
		}
		if err := p.checkReachable(address, entry); err != nil {
			return err
		}
		says := text.Say("step.add.master", address)
		if needed := p.server(address).Settings.MinSyncReplicas; needed > 0 {
			says = text.Say("step.add.master.sync", address, needed)
		}
		return p.manage(says, admin.AddNode{Node: entry, New: address})
	}
	g, err := p.group()
	switch {
	case err != nil:
		return err
	case p.Role != survey.Replica && p.Role != survey.Sentinel:
		return text.Say("error.unknown", p.Role)
	}
	if err := p.checkSuitsSentinels(g, address); err != nil {
		return err
	}
	switch {
	case p.Role == survey.Sentinel:
		return p.addSentinel(g, address)
	case !p.overview.Cluster:
		return p.addReplica(g, address)
	}
	entry, err := p.entry(nil)
	if err != nil {
		return err
	}
	if err := p.checkReachable(address, entry); err != nil {
		return err
	}
	op := admin.AddNode{Node: entry, New: address, Replica: true, MasterID: p.overview.Node(g.Master).ID}
	return p.manage(text.Say("step.follow", address, g.Master), op)
}

// checkAdministrator returns an error unless a server of the deployment lets the person read its configuration. Otherwise the
// page would connect to any address for anybody who may log in.
func (p *planner) checkAdministrator() error {
	servers := p.servers()
	if len(servers) == 0 {
		return text.Say("error.nobody")
	}
	_, err := reach.Once(p.ctx, servers[0].Address, p.Login, "CONFIG", "GET", "maxmemory")
	return err
}

func (p *planner) addReplica(g *survey.Group, address string) error {
	info, err := p.info(p.ctx, address)
	if err != nil {
		return err
	}
	if !info.HasRole() || info.Clustered || info.PoolKind != "" {
		return text.Say("error.server", address)
	}
	before, err := p.info(p.ctx, g.Master)
	if err != nil {
		return err
	}
	// A server has many addresses, and one run_id.
	if id := info.RunID; id != "" && id == before.RunID {
		return text.Say("error.member", g.Master)
	}
	for _, n := range p.overview.Nodes {
		own := p.overview.GroupOf(n.Address)
		same := n.Address == address || n.RunID != "" && n.RunID == info.RunID
		// Only a master without Sentinels may change its group: that is how a split brain ends.
		if same && (n.Role != survey.Master || own == g || own != nil && len(own.Sentinels) > 0) {
			return text.Say("error.member", n.Address)
		}
	}
	p.risk("risk.resync", address)
	if info.Keys() > 0 {
		p.risk("risk.replace", address, p.counted(address, info.Keys()).Keys)
	}
	// INFO lacks the replicas whose link is down.
	replicas := slices.DeleteFunc(p.overview.ReplicasOf(address), func(replica string) bool { return replica == g.Master })
	replicas = append(replicas, replicasIn(info)...)
	slices.Sort(replicas)
	replicas = slices.Compact(replicas)
	if len(replicas) > 0 {
		p.risk("risk.replace.replicas", address, strings.Join(replicas, ", "))
	}
	if master := reach.At(info.Link.Host, info.Link.Port); master != "" && master != g.Master {
		p.risk("risk.leaves", address, master)
	}
	isAdded := func(backend string) bool {
		n := p.overview.Resolve(backend)
		return backend == address || n != nil && n.RunID != "" && n.RunID == info.RunID
	}
	for _, proxy := range p.overview.Where(func(n *survey.Node) bool { return slices.ContainsFunc(n.Backends, isAdded) }) {
		p.risk("risk.backend", address, proxy.Address)
	}
	p.found(plan.NewReplica(p.server(address), p.server(g.Master), len(g.Sentinels) > 0)...)
	p.riskOfUnknownSentinels(address)
	if err := p.follow(address, g.Master); err != nil {
		return err
	}
	p.maybeRewrite(address, info.ConfigFile != "", p.Login)
	p.awaitFirstSync(address, g.Master, before)
	return nil
}

// awaitFirstSync adds a step that waits until a new replica has loaded its master's data, or has been at one full resync for a long
// time. before is the master's INFO without that replica.
func (p *planner) awaitFirstSync(address, master string, before nodeinfo.Status) {
	const longSync, attemptsMax = time.Minute, 3
	var began time.Time
	var fullSyncs int64
	p.await(text.Say("step.await.link", address), func(ctx context.Context) (bool, error) {
		info, err := p.info(ctx, address)
		if why := info.Link.LastError; strings.Contains(why, "NOAUTH") || strings.Contains(why, "WRONGPASS") {
			return true, text.Say("error.masterauth", address)
		}
		if err != nil {
			return false, err
		}
		now, err := p.info(ctx, master)
		linked := info.Link.Up
		if linked && now.RunID == before.RunID && nodeinfo.CannotBeLinked(info, now) {
			return true, text.Say("error.misled", address, master)
		}
		if linked {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		if began.IsZero() {
			began, fullSyncs = time.Now(), now.Backlog.FullSyncs
		}
		attempts := now.Backlog.FullSyncs - fullSyncs
		if attempts >= attemptsMax+before.ReplicaCount { // the other replicas may resync, too
			return true, text.Say("error.resyncs", address, master)
		}
		busy := info.Link.Syncing || info.Persistence.Loading
		return busy && attempts <= 1 && time.Since(began) > longSync, nil
	})
}

func (p *planner) addSentinel(g *survey.Group, address string) error {
	if slices.Contains(g.Sentinels, address) {
		return text.Say("error.member", address)
	}
	others := p.answering(g.Sentinels)
	if len(g.Sentinels) == 0 {
		return text.Say("error.sentinels")
	}
	if _, err := reach.Once(p.ctx, address, p.Login, "SENTINEL", "MASTERS"); err != nil {
		return p.explainSentinelError(address, err)
	}
	master := p.addressFor(address, g.Master)
	if err := p.checkReachable(address, master); err != nil {
		return err
	}
	name := watchedName(g)
	host, port := reach.Split(master)
	commands := [][]string{{"SENTINEL", "MONITOR", name, host, port, strconv.Itoa(g.Quorum)}}
	if len(others) > 0 {
		v, err := reach.Once(p.ctx, others[0], p.Login, "SENTINEL", "MASTER", name)
		if err != nil {
			return p.explainSentinelError(others[0], err)
		}
		for _, setting := range []string{"down-after-milliseconds", "failover-timeout", "parallel-syncs"} {
			commands = append(commands, []string{"SENTINEL", "SET", name, setting, client.Fields(v)[setting]})
		}
	}
	if p.Login.Authenticates() { // the person's own password is not handed on
		p.risk("risk.sentinel.login", address, g.Name)
	}
	p.send(text.Say("step.add.sentinel", address, g.Name, g.Quorum), address, commands...)
	return nil
}

func (p *planner) remove() error {
	n, err := p.node(p.Node)
	if err != nil {
		return err
	}
	g := p.overview.GroupOf(n.Address)
	p.risksOfRemoval(n, g)
	gone := []string{n.Address}
	switch {
	case n.Role == survey.Fenced && n.State == survey.Answers:
		return text.Say("risk.site.fenced", n.Address)
	case n.ID != "" && n.SlotCount > 0:
		return text.Say("error.has.slots", n.Address, n.SlotCount)
	case n.ID != "":
		entry, err := p.entry(n)
		if err != nil {
			return err
		}
		if err := p.manage(text.Say("step.remove", n.Address), admin.DelNode{Node: entry, ID: n.ID}); err != nil {
			return err
		}
		p.announceRemoval(gone)
		return nil
	case n.Role == survey.Master && g != nil && len(g.Replicas)+len(g.Sentinels) > 0:
		return text.Say("error.has.replicas", n.Address)
	case n.Role == survey.Sentinel:
		if err := p.removeSentinel(n); err != nil {
			return err
		}
	case p.isFrozen(n): // it must go on rejecting clients
		gone = append(gone, p.overview.ReplicasOf(n.Address)...)
		if err := p.checkAdministrator(); err != nil {
			return err
		}
	case n.Role == survey.Replica && n.State != survey.Silent && n.Promises: // REPLICAOF NO ONE would make the replica the master of its group
		return text.Say("error.promises", n.Address)
	case n.Role == survey.Replica && n.State != survey.Silent:
		p.changeRole(text.Say("step.detach", n.Address), n.Address, []string{"REPLICAOF", "NO", "ONE"})
		p.maybeRewrite(n.Address, n.HasFile, p.Login)
		p.riskOfUnknownSentinels(n.Address, n.Master)
		if below := p.overview.ReplicasOf(n.Address); len(below) > 0 {
			p.risk("risk.chain", n.Address, strings.Join(below, ", "))
			gone = append(gone, below...)
		}
		if slices.ContainsFunc(gone, func(address string) bool { return p.overview.Node(address).Seed }) {
			p.risk("risk.seed", n.Address)
		}
		if g == nil || len(g.Sentinels) == 0 { // otherwise reset waits
			p.maybeAwaitUnlisted(n)
		}
	default:
		if err := p.checkAdministrator(); err != nil { // no command is sent that a server could refuse
			return err
		}
	}
	if n.State == survey.Silent && n.HasData() {
		p.forgetMember(n)
	}
	if n.Role == survey.Replica && g != nil && len(g.Sentinels) > 0 {
		if err := p.resetAllNames(n); err != nil {
			return err
		}
		if len(gone) > 1 { // an older list of a Sentinel would bring the node back, and its replicas would keep it in the overview
			p.await(text.Say("step.await.unlisted", "Sentinel", n.Address), func(context.Context) (bool, error) {
				now, _ := p.Survey.Overview()
				own := now.GroupOf(n.Address)
				return own == nil || len(own.Sentinels) == 0, nil
			})
		}
	}
	p.step(text.Say("step.forget", strings.Join(gone, ", ")), func(context.Context, Progress) error {
		p.Survey.Forget(gone...)
		return nil
	})
	p.announceRemoval(gone)
	return nil
}

// removeSentinel adds the steps after which a Sentinel monitors no master, and the others have forgotten it.
func (p *planner) removeSentinel(n *survey.Node) error {
	for _, g := range p.overview.Groups {
		if !slices.Contains(g.Sentinels, n.Address) {
			continue
		}
		if n.State != survey.Silent {
			p.send(text.Say("step.unwatch", n.Address, g.Name), n.Address, []string{"SENTINEL", "REMOVE", watchedName(g)})
		}
		if err := p.reset(g, n); err != nil {
			return err
		}
	}
	return nil
}

// risksOfRemoval names what a deployment loses with a node. g is the node's group, or nil.
func (p *planner) risksOfRemoval(n *survey.Node, g *survey.Group) {
	for _, proxy := range p.overview.PinnedTo(n) {
		p.risk("risk.proxy.remove", proxy.Address, n.Address)
	}
	alone := g != nil && len(g.Replicas) == 0 && len(p.overview.Groups) > 1
	if n.Seed && n.ID == "" && (slices.Contains(p.overview.Unknown(), n.Address) || alone && n.Role == survey.Master) {
		p.risk("risk.unknown.remove", n.Address)
	}
	if g != nil && n.Role == survey.Replica && n.ID == "" { // in a cluster, the dry run has these findings
		p.found(plan.Removal(p.server(n.Address), p.server(g.Master), false)...)
	}
}

// forgetMember adds a step for each master with min-sync-replicas that still counts a dead server as a member of its group.
func (p *planner) forgetMember(gone *survey.Node) {
	for _, master := range p.overview.Where(func(n *survey.Node) bool { return n.Role == survey.Master && n.Promises && n.Works() }) {
		info, _ := p.info(p.ctx, master.Address) // the master removes a member that stays away by itself, too
		for _, member := range info.Group.Members {
			if reach.At(member.Host, member.Port) == gone.Address {
				p.send(text.Say("step.forget.member", master.Address, gone.Address), master.Address, []string{"SYNCGROUP", "FORGET", member.ID})
			}
		}
	}
}

// riskOfUnknownSentinels warns if more Sentinels monitor a server whose role changes, or its master, than the overview has: it has none
// if all refuse the dashboard's login. A Sentinel subscribes to its channel once for each name under which it monitors a server.
func (p *planner) riskOfUnknownSentinels(addresses ...string) {
	for _, address := range addresses {
		if n := p.overview.Node(address); address == "" || n != nil && n.State == survey.Silent {
			continue
		}
		known := 0
		for _, g := range p.overview.Groups {
			if g.Master == address || slices.Contains(g.Replicas, address) {
				known += len(g.Sentinels)
			}
		}
		count, _ := topology.CountSentinels(p.at(p.ctx, address)) // the person may lack the permission
		if count > known {
			p.risk("risk.sentinel.unknown", addresses[0])
			return
		}
	}
}

// resetAllNames makes the Sentinels forget a replica. They may monitor its master under several names.
func (p *planner) resetAllNames(gone *survey.Node) error {
	someAnswer := false
	for _, g := range p.overview.Groups {
		if len(g.Sentinels) == 0 || !slices.Contains(g.Replicas, gone.Address) {
			continue
		}
		if len(p.answering(g.Sentinels)) == 0 { // only Sentinels that are down know this name
			for _, address := range g.Sentinels {
				p.risk("risk.sentinel.remembers", address, gone.Address)
			}
			continue
		}
		if err := p.reset(g, gone); err != nil {
			return err
		}
		someAnswer = true
	}
	if !someAnswer {
		return text.Say("error.sentinels")
	}
	return nil
}

// reset makes the Sentinels of a master forget a node. They can only forget all nodes, and then find those again that answer.
// One Sentinel after the other does so, so that the others can replace the master meanwhile.
func (p *planner) reset(g *survey.Group, gone *survey.Node) error {
	if !p.overview.Node(g.Master).Works() {
		return text.Say("error.reset", g.Master)
	}
	if strings.ContainsAny(watchedName(g), `*?[\`) { // SENTINEL RESET takes a pattern
		return text.Say("error.unknown", g.Name)
	}
	isGone := func(address string) bool { return address == gone.Address }
	sentinels := slices.DeleteFunc(p.answering(g.Sentinels), isGone)
	if len(sentinels) == 0 {
		return text.Say("error.sentinels")
	}
	for _, address := range sentinels { // a refusal after the first step would leave a Sentinel that undoes the removal
		_, err := reach.Once(p.ctx, address, p.Login, "SENTINEL", "RESET", "") // no name matches this pattern
		if client.IsReply(err) {
			return text.Say("error.sentinel.refuses", address, gone.Address, err)
		}
	}
	if len(sentinels) < g.Quorum {
		p.risk("risk.quorum", len(sentinels), g.Quorum)
	}
	for _, address := range slices.Concat(g.Replicas, g.Sentinels) {
		if p.overview.Node(address).State == survey.Silent && !isGone(address) {
			p.risk("risk.forgotten", address)
			if gone.Role == survey.Replica && slices.Contains(g.Sentinels, address) {
				p.risk("risk.sentinel.remembers", address, gone.Address)
			}
		}
	}
	if gone.Role == survey.Replica {
		// A Sentinel that still knows a replica makes it follow the master again, so all must forget it within some seconds.
		p.awaitUnlisted(g.Master, gone)
	}
	for _, address := range sentinels {
		p.send(text.Say("step.reset", address, gone.Address), address, []string{"SENTINEL", "RESET", watchedName(g)})
		if gone.Role == survey.Replica {
			continue
		}
		p.await(text.Say("step.await.reset", address), func(ctx context.Context) (bool, error) {
			v, err := reach.Once(ctx, address, p.Login, "SENTINEL", "SENTINELS", watchedName(g))
			return len(v.Elems) >= len(sentinels)-1 && err == nil, err
		})
	}
	return nil
}

// awaitUnlisted adds a step that waits until a master no longer names a replica, for Sentinels and the dashboard learn of replicas
// from the master.
func (p *planner) awaitUnlisted(master string, gone *survey.Node) {
	p.await(text.Say("step.await.unlisted", master, gone.Address), func(ctx context.Context) (bool, error) {
		info, err := p.info(ctx, master)
		return err == nil && !slices.Contains(replicasIn(info), gone.Address), err
	})
}

// maybeAwaitUnlisted is awaitUnlisted for the server that a replica follows, if that server answers the person.
func (p *planner) maybeAwaitUnlisted(gone *survey.Node) {
	if master := p.overview.Node(gone.Master); master == nil || master.State != survey.Answers {
		return
	}
	if _, err := p.info(p.ctx, gone.Master); err == nil {
		p.awaitUnlisted(gone.Master, gone)
	}
}

// replicasIn returns the addresses of the replicas that INFO lists, sorted.
func replicasIn(info nodeinfo.Status) (addresses []string) {
	for _, replica := range info.Replicas {
		addresses = append(addresses, replica.Address())
	}
	slices.Sort(addresses)
	return addresses
}
