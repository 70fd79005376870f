package up

import (
	"os"
	"path/filepath"
	"slices"

	"kvorum/admin/survey"
	"kvorum/base/vfs"
	"kvorum/programs/dashboard"
)

// A replica that the dashboard removes looks like one that is promoted, so the dashboard says which nodes it removes. With kvorum up
// replication such a node does not succeed the master. With the other kinds a start does not wait for a deployment that is complete.

// removedFile is in the directory of a node that was removed, until the node is part of the deployment again.
const removedFile = "removed"

func (n *node) isRemoved() bool {
	_, err := os.Stat(filepath.Join(n.dir, removedFile))
	return err == nil
}

func (n *node) markRemoved() error {
	return vfs.ReplaceText(filepath.Join(n.dir, removedFile), "", 0o644)
}

func (n *node) unmarkRemoved() {
	_ = os.Remove(filepath.Join(n.dir, removedFile)) // most nodes have no such file
}

// supervisor returns what the dashboard must know about this program.
func (r *run) supervisor() dashboard.Supervisor {
	s := dashboard.Supervisor{Remove: r.remove, HasEndpoint: r.proxy != nil}
	for _, n := range r.nodes {
		if n.hasData() {
			s.Servers = append(s.Servers, n.address())
		}
	}
	if r.proxy != nil && r.d.Kind == replication {
		s.Endpoint = r.proxy.pool.Listen.Addr
	}
	for _, words := range directivesOf(r.nodes[0].typed) {
		s.Directives = append(s.Directives, words[0])
	}
	for _, words := range directivesOf(r.nodes[0].args) {
		if words[0] == "include" {
			s.Includes = append(s.Includes, words[1])
		}
	}
	return s
}

// remove marks nodes as removed, and then runs the step that removes them. It is called by a goroutine of the dashboard.
func (r *run) remove(addresses []string, step func() error) error {
	if r.d.Kind == replication {
		r.removal.Lock()
		defer r.removal.Unlock()
	}
	for _, n := range r.nodes {
		if !slices.Contains(addresses, n.address()) {
			continue
		}
		if err := n.markRemoved(); err != nil {
			return err
		}
	}
	if err := step(); err != nil {
		return err
	}
	r.survey.Forget(addresses...)
	return nil
}

// followRemovals marks the replicas of removed nodes, and unmarks the nodes that replicate from the master, as also after a failed removal.
func (r *run) followRemovals(master *node) {
	for _, n := range r.nodes {
		switch source := r.sourceOf(n); {
		case source == master && n.seen.linked:
			n.unmarkRemoved()
		case source != master && n != master && source.isRemoved() && !n.isRemoved():
			if err := n.markRemoved(); err != nil {
				r.event("cannot save that %d was removed: %v", n.port, err)
			}
		}
	}
}

// staysIncomplete reports whether a start has nothing left to wait for, because all nodes are up and one of them was removed.
func (r *run) staysIncomplete() bool {
	isStarting := func(n *node) bool { return silent(&n.seen) || n.seen.loading }
	return r.d.Kind != replication && slices.ContainsFunc(r.nodes, (*node).isRemoved) && !slices.ContainsFunc(r.nodes, isStarting)
}

// forgetRemovals unmarks the removed nodes that the others list again. With kvorum up replication, followRemovals does that.
func (r *run) forgetRemovals(found *survey.Overview) {
	for _, n := range r.nodes {
		if r.d.Kind != replication && found.Node(n.address()) != nil {
			n.unmarkRemoved()
		}
	}
}
