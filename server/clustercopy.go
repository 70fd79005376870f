package server

// isolateCopy keeps a copy of a running node away from that node's cluster, master and group (rules/cluster/copy.go). It is called after
// Prepare of replication, and before the server listens.
//
// Outside of a cluster, a copied member of a group needs no operator: it takes a new ID by itself (rules/quorum/start.go).
func (c *clustering) isolateCopy() {
	s, original := c.s, c.s.repl.CopyOf()
	if original == "" || c.isNew {
		return
	}
	s.log.Warningf("%s.", c.machine.Isolate(original, c.startFile))
	v := c.machine.View()
	c.latest.Store(v)
	s.eng.SetViewExclusive(v)
	c.beginSite()
	s.group.Disown()
}

// copyOf returns the row cluster_copy_of, which only an isolated copy has.
func (r *report) copyOf() any {
	if c := r.s.cluster; c != nil && c.View().Copied != "" {
		return r.s.repl.CopyOf()
	}
	return nil
}
