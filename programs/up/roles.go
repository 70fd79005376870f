package up

// Nodes of a cluster, and those that Sentinels watch, save their roles by themselves. Those of kvorum up replication are told to.

// reportsRole reports whether master is the node's role. A candidate in a synchronous group names a member that it only copies from, or itself.
func (s *state) reportsRole() bool {
	isCandidate := s.group.Broken() && s.master != 0
	return !silent(s) && !s.loading && !isCandidate
}

// savedRoles returns the master with which each server has started, where keepRoles has to save another. A group saves its own.
func (r *run) savedRoles() map[*node]int {
	roles := map[*node]int{}
	for _, n := range r.nodes {
		if r.d.Kind == replication && !r.d.Sync && n.hasData() {
			roles[n] = n.nextMaster()
		}
	}
	return roles
}

// presentRoles returns the master that each server has now, where keepRoles has to save another.
func (r *run) presentRoles() map[*node]int {
	roles := map[*node]int{}
	for _, n := range r.nodes {
		if r.d.Kind == replication && n.hasData() {
			roles[n] = n.seen.master
		}
	}
	return roles
}

// keepRoles makes the servers whose roles differ from saved begin with the new ones the next time, and updates saved.
func (r *run) keepRoles(saved map[*node]int) {
	for _, n := range r.nodes {
		now := &n.seen
		if master, kept := saved[n]; !kept || !now.reportsRole() || now.master == master {
			continue
		}
		saved[n] = now.master
		if _, err := n.ask("CONFIG", "REWRITE"); err != nil {
			r.event("%d cannot save its new role: %v", n.port, err)
		}
		if now.master == 0 && n.isRemoved() {
			r.event("%d was removed from the deployment", n.port)
		}
	}
}

// rememberRoles lets the servers that do not tell their roles keep those of the poll before.
func (r *run) rememberRoles(before []state) {
	for i, n := range r.nodes {
		if !n.seen.reportsRole() {
			n.seen.master = before[i].master
		}
	}
}

func (r *run) states() []state {
	list := make([]state, len(r.nodes))
	for i, n := range r.nodes {
		list[i] = n.seen
	}
	return list
}
