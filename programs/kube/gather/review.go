package gather

import (
	"slices"

	"kvorum/admin/bootstrap"
	"kvorum/admin/plan"
	"kvorum/admin/watch"
	"kvorum/client/topology"
	"kvorum/rules/placement"
)

// The checks of package plan review the steps that the job or a pod takes itself; admin.Run does so for the others. Findings are only logged,
// as nobody could answer a question.

// examine returns a member, with its replicas as Followers.
func examine(s *bootstrap.Survey, m *bootstrap.Member) *plan.Server {
	one := func(m *bootstrap.Member) *plan.Server {
		server := &plan.Server{Address: m.Name, Slots: m.Slots.Len()}
		watch.Examine(server, m.Conn.Do)
		return server
	}
	server := one(m)
	server.Followers = topology.AskAll(s.ReplicasOf(m.ID), one)
	return server
}

func warn(c *bootstrap.Cluster, findings plan.Findings) {
	for _, f := range findings {
		c.Logf("[WARNING] %s", f)
	}
}

// follow makes m a replica of master.
func (r *resizing) follow(s *bootstrap.Survey, m, master *bootstrap.Member) error {
	warn(r.Cluster, plan.NewReplica(examine(s, m), examine(s, master), true))
	return r.Follow(m, master)
}

// promote begins a planned failover, unless it cannot succeed.
func (r *resizing) promote(s *bootstrap.Survey, heir, master *bootstrap.Member) error {
	if err := reviewFailover(r.Cluster, s, heir, master); err != nil {
		return err
	}
	return r.Tell(heir, "takes the place of "+master.Name, topology.ClusterFailover(topology.Coordinated)...)
}

// reviewFailover logs the risks of a planned failover, or returns why it cannot succeed.
func reviewFailover(c *bootstrap.Cluster, s *bootstrap.Survey, heir, master *bootstrap.Member) error {
	old := examine(s, master)
	at := slices.Index(s.ReplicasOf(master.ID), heir)
	p, err := plan.Failover{Master: old, Replicas: old.Followers, Heir: old.Followers[at], Cluster: true, Majority: true}.Plan()
	if err != nil {
		return err
	}
	warn(c, p.Findings)
	return nil
}

// reviewPlacement names a host or zone whose loss the cluster would not survive, unless pods are restarting.
func (r *resizing) reviewPlacement() {
	s := r.Survey(r.Nodes)
	defer s.Close()
	if s.Silent != nil {
		return
	}
	sites := bootstrap.Placement(s.Members)
	if remedy, advice := sites.Remedy(sites.Level(), s.Members[0].Address()); remedy != placement.NoRemedy && remedy != placement.Recovery {
		r.Logf("[WARNING] %s %s", sites.Verdict(sites.Level()).Risks[0], advice)
	}
}
