package act

import (
	"context"
	"net"
	"slices"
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

// catchUpMax is how long a master holds its writers while the chosen replica gets the last changes.
const catchUpMax = 10 * time.Second

func (p *planner) failover() error {
	g, err := p.group()
	if err != nil {
		return err
	}
	if p.overview.Misled() != nil {
		return p.overview.CheckUnambiguous()
	}
	old, successor := p.overview.Node(g.Master), p.overview.Successor(g)
	if p.To != "" {
		if successor = p.overview.Node(p.To); !slices.Contains(g.Replicas, p.To) || !successor.Works() {
			successor = nil
		}
	}
	if successor == nil {
		return text.Say("error.heir", g.Master)
	}
	if len(g.Sentinels) == 0 {
		p.request.To = successor.Address // Recheck must assess this replica, even if another is the best by then
	}
	decided, err := p.failoverRequest(g, successor).Plan()
	if err != nil {
		return err
	}
	p.riskOfEndpoint(old, p.overview.Node(decided.Successor.Address))
	if p.overview.Cluster {
		p.found(plan.OpenSlots(old.Address, old.ID, successor.ID, p.ownLines(successor))...)
	}
	p.found(decided.Findings...)
	if decided.Way == plan.AskSentinel {
		return p.failoverBySentinel(g)
	}

	if err := p.promote(decided.Way, old.Address, successor.Address); err != nil || p.overview.Cluster {
		return err
	}
	p.maybeRewrite(successor.Address, successor.HasFile, p.Login) // at once, because a later step may fail
	for _, s := range decided.Repoint {
		if err := p.follow(s.Address, successor.Address); err != nil {
			return err
		}
	}
	for _, s := range decided.Save {
		p.maybeRewrite(s.Address, s.ConfigFile != "", p.Login)
	}
	p.riskOfUnknownSentinels(successor.Address, old.Address)
	return nil
}

// failoverRequest collects what the plan of a failover needs to know.
func (p *planner) failoverRequest(g *survey.Group, successor *survey.Node) plan.Failover {
	voters := p.overview.Holders()
	working := slices.DeleteFunc(slices.Clone(voters), func(g *survey.Group) bool { return !p.overview.Node(g.Master).Works() })
	f := plan.Failover{
		Master: p.server(g.Master), Successor: p.server(successor.Address), TLS: p.Login.TLS != nil,
		Sentinels: len(g.Sentinels) > 0, Cluster: p.overview.Cluster, Majority: len(working) > len(voters)/2,
	}
	for _, address := range g.Replicas {
		f.Replicas = append(f.Replicas, p.server(address))
	}
	for _, n := range p.overview.FormerReplicas(g) {
		f.Former = append(f.Former, n.Address)
	}
	for _, n := range p.overview.PinnedTo(p.overview.Node(g.Master)) {
		f.Proxies = append(f.Proxies, n.Address)
	}

	candidates := []*plan.Server{f.Successor}
	if sentinels := p.answering(g.Sentinels); len(sentinels) > 0 {
		candidates = f.Master.Followers
		v, _ := reach.Once(p.ctx, sentinels[0], p.Login, "SENTINEL", "MASTER", watchedName(g)) // the failover's own step reports an error
		master := topology.ParseInstance(v)
		f.DownMaxMs = 10*master.DownAfterMs + master.DownMs
		f.Coordinated = p.overview.Node(sentinels[0]).Status.Product == nodeinfo.Kvorum
	}
	for _, s := range append([]*plan.Server{f.Master}, f.Master.Followers...) {
		p.tryCredentials(s, candidates)
	}
	return f
}

// promote adds the steps after which successor is a master.
func (p *planner) promote(way plan.Way, old, successor string) (err error) {
	f, says := admin.Failover{Way: way, Seen: p.server(successor), CatchUp: catchUpMax}, text.Say("step.promote", successor)
	switch way {
	case plan.Coordinate:
		says = text.Say("step.handover", old, successor)
	case plan.Elect:
		says = text.Say("step.elect", successor)
	case plan.Handover:
		if _, err := p.info(p.ctx, successor); client.IsReply(err, "WRONGPASS", "NOAUTH") { // the action could not see the promotion
			return err
		}
		says, err = text.Say("step.handover", old, successor), p.checkReachable(old, successor)
		f.Seen, f.Successor.Name = p.server(old), p.listedAs(old, successor)
	}
	within := func(ctx context.Context) admin.Failover {
		f.Master.Do, f.Successor.Do = p.at(ctx, old), p.at(ctx, successor)
		return f
	}
	p.step(says, func(ctx context.Context, _ Progress) error { return within(ctx).Order() })
	if way == plan.Revive {
		err = p.follow(old, successor)
	}
	p.await(text.Say("step.await.master", successor), func(ctx context.Context) (bool, error) {
		done, err := within(ctx).Done()
		if err == admin.ErrAborted {
			err = text.Say("error.aborted", old)
		}
		return done, err
	})
	return err
}

func (p *planner) follow(replica, master string) error {
	master = p.addressFor(replica, master)
	host, port := reach.Split(master)
	p.changeRole(text.Say("step.follow", replica, master), replica, []string{"REPLICAOF", host, port})
	return p.checkReachable(replica, master)
}

// addressFor returns the address of a server that another one is to be told.
func (p *planner) addressFor(from, to string) string {
	if other := p.overview.ReachableAt(to); other != to && reach.IsRemote(p.ctx, from) {
		return other
	}
	return to
}

// listedAs returns the address by which a master knows its replica. The overview has another one for a loopback address of a remote host.
func (p *planner) listedAs(master, replica string) string {
	for _, address := range replicasIn(p.server(master).Status) {
		if reach.NamedBy(p.ctx, master, address) == replica {
			return address
		}
	}
	return replica
}

// checkReachable returns an error if a server on another host would be told a loopback address, which there leads to another server.
func (p *planner) checkReachable(from, to string) error {
	if host, _ := reach.Split(to); reach.IsLoopback(host) && reach.IsRemote(p.ctx, from) {
		return text.Say("error.loopback", from, to)
	}
	return nil
}

// checkSuitsSentinels returns an error if the Sentinels of a group know one of its servers by a loopback address, and a new server is on
// another host. They would pass that address on to it.
func (p *planner) checkSuitsSentinels(g *survey.Group, address string) error {
	hostOf := func(address string) string {
		if !reach.IsRemote(p.ctx, address) {
			return ""
		}
		host, _ := reach.Split(address)
		return host
	}
	for _, sentinel := range p.answering(g.Sentinels) {
		if hostOf(sentinel) == hostOf(address) {
			continue
		}
		master, _, _ := topology.AskMaster(p.at(p.ctx, sentinel), watchedName(g)) // "" is no loopback address
		hosts := []string{master}
		replicas, _ := reach.Once(p.ctx, sentinel, p.Login, "SENTINEL", "SLAVES", watchedName(g)) // the person may lack the permission
		for _, e := range replicas.Elems {
			hosts = append(hosts, topology.ParseInstance(e).Host)
		}
		if at := slices.IndexFunc(hosts, reach.IsLoopback); at >= 0 {
			return text.Say("error.loopback.sentinel", address, sentinel, hosts[at])
		}
	}
	return nil
}

func (p *planner) failoverBySentinel(g *survey.Group) error {
	if p.To != "" {
		return text.Say("error.choice")
	}
	sentinels := p.answering(g.Sentinels)
	if len(sentinels) == 0 {
		return text.Say("error.sentinels")
	}
	asked := sentinels[0]
	host, port, err := topology.AskMaster(p.at(p.ctx, asked), watchedName(g))
	if err != nil {
		return p.explainSentinelError(asked, err)
	}
	for _, address := range append([]string{g.Master}, g.Replicas...) { // Sentinels send CONFIG REWRITE themselves
		if n := p.overview.Node(address); n.State == survey.Answers && !n.HasFile {
			p.withoutFile = append(p.withoutFile, address)
		}
	}
	old := topology.Process{Name: net.JoinHostPort(host, port)}
	within := func(ctx context.Context) admin.Failover {
		return admin.Failover{Way: plan.AskSentinel, Master: old, Sentinel: p.at(ctx, asked), MasterName: watchedName(g)}
	}
	p.step(text.Say("step.sentinel.failover", asked, g.Master), func(ctx context.Context, _ Progress) error { return within(ctx).Order() })
	p.await(text.Say("step.await.switch"), func(ctx context.Context) (bool, error) { return within(ctx).Done() })
	return nil
}

// explainSentinelError says why a Sentinel rejects a login that the servers accept. Other errors stay as they are.
func (p *planner) explainSentinelError(address string, err error) error {
	if client.IsReply(err, "WRONGPASS") {
		return text.Say("error.sentinel.user", address, p.Login.User)
	}
	return err
}

// currentMaster returns the master of a group according to the Sentinel with the highest epoch; without one, the overview's. The overview
// may have the old master until a failover has reconfigured all replicas, and that server may call itself a master for even longer.
func (p *planner) currentMaster(ctx context.Context, g *survey.Group) *survey.Node {
	master, highest := p.overview.Node(g.Master), int64(-1)
	for _, sentinel := range p.answering(g.Sentinels) {
		// The epoch is read first, so the address is at least as new.
		v, err := reach.Once(ctx, sentinel, p.Login, "SENTINEL", "MASTER", watchedName(g))
		epoch := topology.ParseInstance(v).Epoch
		if err != nil || epoch <= highest {
			continue
		}
		host, port, _ := topology.AskMaster(p.at(ctx, sentinel), watchedName(g)) // "" is no node
		if n := p.overview.Resolve(reach.NamedBy(ctx, sentinel, reach.Join(host, port))); n != nil {
			master, highest = n, epoch
		}
	}
	return master
}
