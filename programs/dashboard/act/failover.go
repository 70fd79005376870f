package act

import (
	"context"
	"slices"

	"kvorum/programs/dashboard/reach"
	"kvorum/programs/dashboard/survey"
	"kvorum/programs/dashboard/text"
)

// catchUpMostMs is how long a master holds its writers while the chosen replica gets the last changes.
const catchUpMostMs = "10000"

func (p *planner) failover() error {
	g, err := p.group()
	if err != nil {
		return err
	}
	old, heir := p.picture.Node(g.Master), p.picture.Successor(g)
	if p.To != "" {
		if heir = p.picture.Node(p.To); !slices.Contains(g.Replicas, p.To) || !heir.Works() {
			heir = nil
		}
	}
	if heir == nil {
		return text.Say("error.heir", g.Master)
	}
	alive := old.State != survey.Silent && !old.Failed
	if !alive && !heir.Promises { // with min-sync-replicas the heir first gets every confirmed write
		p.risk("risk.writes", old.Address)
	}
	switch {
	case len(g.Sentinels) > 0:
		return p.failoverBySentinel(g, alive)
	case p.picture.Cluster:
		p.failoverInCluster(old, heir, alive)
	case alive:
		host, port := reach.Split(heir.Address)
		p.send(text.Say("step.handover", old.Address, heir.Address), old.Address, []string{"FAILOVER", "TO", host, port, "TIMEOUT", catchUpMostMs})
	case heir.Promises:
		p.send(text.Say("step.elect", heir.Address), heir.Address, []string{"REPLICAOF", "NO", "ONE"})
	default:
		p.risk("risk.two", old.Address)
		p.send(text.Say("step.promote", heir.Address, heir.Keys), heir.Address, []string{"REPLICAOF", "NO", "ONE"})
	}
	p.await(text.Say("step.await.master", heir.Address), func(ctx context.Context) (bool, error) {
		info, err := p.info(ctx, heir.Address)
		return info["role"] == "master", err
	})
	if p.picture.Cluster {
		return nil
	}
	changed := []string{heir.Address}
	for _, address := range p.answering(g.Replicas) {
		if n := p.picture.Node(address); n != heir && n.Master == old.Address {
			if !n.Promises { // members of a group follow the winner by themselves
				p.follow(address, heir.Address)
			}
			changed = append(changed, address)
		}
	}
	if alive {
		changed = append(changed, old.Address)
	}
	for _, address := range changed {
		p.maybeRewrite(address, p.picture.Node(address).HasFile)
	}
	p.risk("risk.clients", heir.Address)
	return nil
}

func (p *planner) follow(replica, master string) {
	host, port := reach.Split(master)
	p.send(text.Say("step.follow", replica, master), replica, []string{"REPLICAOF", host, port})
}

// maybeRewrite adds a step that keeps a change over a restart, if the server has a configuration file.
func (p *planner) maybeRewrite(address string, hasFile bool) {
	if hasFile {
		p.send(text.Say("step.rewrite", address), address, []string{"CONFIG", "REWRITE"})
	}
}

func (p *planner) failoverInCluster(old, heir *survey.Node, alive bool) {
	voters := p.picture.Holders()
	working := slices.DeleteFunc(slices.Clone(voters), func(g *survey.Group) bool { return !p.picture.Node(g.Master).Works() })
	switch {
	case len(working) <= len(voters)/2:
		p.risk("risk.takeover")
		p.send(text.Say("step.promote", heir.Address, heir.Keys), heir.Address, []string{"CLUSTER", "FAILOVER", "TAKEOVER"})
	case alive:
		p.send(text.Say("step.handover", old.Address, heir.Address), heir.Address, []string{"CLUSTER", "FAILOVER"})
	default:
		p.send(text.Say("step.promote", heir.Address, heir.Keys), heir.Address, []string{"CLUSTER", "FAILOVER", "FORCE"})
	}
}

func (p *planner) failoverBySentinel(g *survey.Group, alive bool) error {
	if p.To != "" {
		return text.Say("error.choice")
	}
	sentinels := p.answering(g.Sentinels)
	if len(sentinels) == 0 {
		return text.Say("error.sentinels")
	}
	asked := sentinels[0]
	named := func(ctx context.Context) (string, error) {
		v, err := reach.Once(ctx, asked, p.Login, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", watchedName(g))
		if err != nil || len(v.Elems) < 2 {
			return "", err
		}
		return reach.Join(string(v.Elems[0].Str), string(v.Elems[1].Str)), nil
	}
	old, err := named(p.ctx)
	if err != nil {
		return err
	}
	if info, err := p.info(p.ctx, asked); alive && (err != nil || info["kvorum_version"] == "") { // only kvorum's Sentinel lets a master hand over
		p.risk("risk.writes", g.Master)
	}
	p.send(text.Say("step.sentinel.failover", asked, g.Master), asked, []string{"SENTINEL", "FAILOVER", watchedName(g)})
	p.await(text.Say("step.await.switch"), func(ctx context.Context) (bool, error) {
		now, err := named(ctx)
		return now != "" && now != old, err
	})
	return nil
}
