package shared

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/client/topology"
	rules "kvorum/rules/shared"
)

// Change is a change of shared entries. Its parts take effect together on each node.
type Change struct {
	words    []string // the arguments of SHARED PREPARE
	reviewed bool
}

// Reviewed returns the change for an operator who has accepted the findings of plan.Limit.
func (c Change) Reviewed() Change { return Change{words: c.words, reviewed: true} }

// SetUser creates or changes a user by the rules of ACL SETUSER. A user that is not shared yet begins with its rules on a master.
func SetUser(name string, rules ...string) Change {
	return Change{words: append([]string{"USER", name}, rules...)}
}

// SetConfig changes settings, given as names and values in turn.
func SetConfig(pairs ...string) Change { return Change{words: append([]string{"CONFIG"}, pairs...)} }

// SetLibrary loads or replaces a function library.
func SetLibrary(code string) Change { return Change{words: []string{"LIBRARY", code}} }

// Delete removes a user or a library from all nodes, also one that was not shared, or stops sharing a setting.
func Delete(key rules.Key) Change {
	return Change{words: []string{"DELETE", string(key.Kind), key.Name}}
}

// Result tells how far a change has come.
type Result struct {
	Entries []rules.Entry // as they were stored
	Stored  []string      // addresses of the nodes that have them on disk
	Missed  []Note        // nodes that do not have them now
	Failed  []Note        // nodes that have not saved them, or have not put them in force
	Advice  []string      // what else the operator has to know
}

// Note is something about one node.
type Note struct{ Address, Text string }

// RefusedError says that a change was not made because it may do harm. Apply with force makes it.
type RefusedError struct{ Reason string }

// Error returns the reason.
func (e *RefusedError) Error() string { return e.Reason }

func refused(format string, args ...any) error { return &RefusedError{fmt.Sprintf(format, args...)} }

// Apply makes a change on all nodes that answer. After an error no node has confirmed it. force skips the checks whose error is a
// *RefusedError.
func (d *Deployment) Apply(change Change, force bool) (*Result, error) {
	if separate := d.Separate(); separate != nil && !force {
		return nil, refused("%s left this deployment a moment ago, and is running. If a failover is under way, repeat the command when it has "+
			"finished. Otherwise repeat it in 30 seconds", strings.Join(separate, ", "))
	}
	if err := d.Detach(); err != nil {
		return nil, err
	}
	set, members, err := d.catchUp(force)
	if err != nil {
		return nil, err
	}
	prepared, err := prepare(members, change)
	if err != nil {
		return nil, err
	}
	g := guard{d: d, members: members, set: set, change: prepared}
	if err := g.check(); err != nil {
		if _, canForce := errors.AsType[*RefusedError](err); !canForce || !force {
			return nil, err
		}
	}
	warnings, err := g.checkLimits()
	if err != nil && !force && !change.reviewed {
		return nil, err
	}
	after, err := set.Merge(prepared)
	if err != nil {
		return nil, err
	}
	write := func(n *Node) error {
		err := Write(n.conn.Do, after)
		n.askStatus()
		return err
	}
	errs := append([]error{write(members[0])}, topology.AskAll(members[1:], write)...) // a master comes first: see catchUp
	r := d.result(prepared, members, errs)
	if len(r.Stored)+len(r.Failed) == 0 {
		return nil, fmt.Errorf("no node has confirmed the change, which may or may not be stored: %s: %w", members[0].Address, errs[0])
	}
	r.Advice = append(warnings, g.advice()...)
	return r, nil
}

// Check returns why a change cannot be made, and else the nodes that answer and would not take it. It changes nothing.
func (d *Deployment) Check(change Change) (outside []*Node, err error) {
	id, fromReplica, err := d.setID()
	if fromReplica {
		err = rules.ErrEmptyMaster
	}
	if err != nil {
		return nil, err
	}
	for _, n := range d.Nodes {
		if n.Err != nil {
			continue
		}
		if n.status.Set != "" && (n.status.Set != id || d.isClone(n) || n.status.Branch != d.Nodes[0].status.Branch && !d.follows(n)) {
			outside = append(outside, n)
		} else if _, err := n.conn.Call(append([]string{"SHARED", "PREPARE"}, change.words...)...); err != nil {
			return nil, fmt.Errorf("%s: %w", n.Address, err)
		}
	}
	return outside, nil
}

// follows reports whether a node is a replica in sync with the first node, and that one a master with entries.
func (d *Deployment) follows(n *Node) bool {
	first := d.Nodes[0]
	return first.Master && first.status.Set != "" && !n.Master && n.position.SameStream(first.position)
}

// catchUp gives all nodes the newest entries, so that the change builds on them. It returns them, and the nodes that take changes.
func (d *Deployment) catchUp(force bool) (set rules.Set, members []*Node, err error) {
	if _, fromReplica, _ := d.setID(); fromReplica { // a concurrent first change may have come between the readings of the two
		for _, n := range d.Nodes {
			if n.Err == nil && n.Master {
				n.askStatus()
			}
		}
	}
	if _, fromReplica, _ := d.setID(); fromReplica && !force { // Entries has the error
		return set, nil, refused("the master has no shared entries, and a replica has some. If they are those of another deployment, run " +
			"SHARED RESET on the replica; otherwise this change would give them to the master")
	}
	set, err = d.Entries()
	if err != nil {
		return set, nil, err
	}
	members = slices.DeleteFunc(slices.Clone(d.Nodes), func(n *Node) bool {
		return n.Err != nil || n.status.Set != "" && n.status.Set != set.ID || d.isClone(n)
	})
	digest, follow := set.Digest(), map[*Node]bool{}
	for _, n := range members { // a replica does so by itself, unless its user lacks the permission
		follow[n] = n.status.Branch != set.Branch() && d.follows(n)
	}
	topology.AskAll(members, func(n *Node) bool {
		if n.status.Digest == digest {
			return true
		}
		request := []string{"SHARED", "MERGE", set.Text()}
		if follow[n] {
			request = append(request, "FOLLOW")
		}
		_, _ = n.conn.Call(request...) // the status tells what has come of it
		n.askStatus()
		return true
	})
	members = slices.DeleteFunc(members, func(n *Node) bool { return n.Err != nil || n.status.Branch != set.Branch() })
	if len(members) == 0 {
		return set, nil, errors.New("no node answers any more")
	}
	return set, members, nil
}

// prepare has one node make the entries of a change, and all others validate them. Concurrent first changes must choose the same node,
// which gives the set its ID, by whatever address they have come.
func prepare(members []*Node, change Change) (rules.Set, error) {
	first := members[0]
	for _, n := range members {
		if n.Master == first.Master && n.RunID < first.RunID {
			first = n
		}
	}
	request := func(c Change) []string { return append([]string{"SHARED", "PREPARE"}, c.words...) }
	prepared, err := parsed(first.conn.Call(request(change)...))
	if err != nil {
		return prepared, fmt.Errorf("%s: %w", first.Address, err)
	}
	if prepared.Empty() {
		return prepared, fmt.Errorf("%s has prepared no entry", first.Address)
	}
	e := prepared.Entries[0]
	if e.Deleted {
		return prepared, nil
	}
	if e.Kind == rules.User {
		for _, n := range members {
			if !n.Master || n == first {
				continue
			}
			// An error comes again below.
			if other, err := parsed(n.conn.Call(request(change)...)); err == nil && !other.Empty() && other.Entries[0].Value != e.Value {
				return prepared, fmt.Errorf("the user %s differs between %s and %s: give all its rules, beginning with reset", e.Name, first.Address, n.Address)
			}
		}
		change = SetUser(e.Name, strings.Split("reset "+e.Value, " ")...)
	}
	for i, err := range topology.AskAll(members, func(n *Node) error { _, err := n.conn.Call(request(change)...); return err }) {
		if err != nil {
			return prepared, fmt.Errorf("%s: %w", members[i].Address, err)
		}
	}
	return prepared, nil
}

// outlook says what becomes of a change on a node that it has missed.
func outlook(change rules.Set) string {
	const usual = "it gets the change from its peers"
	for _, e := range change.Entries {
		if e.Kind == rules.Setting && !e.Deleted && (e.Name == "maxmemory" || e.Name == "maxmemory-policy") {
			return usual + ", but keeps its own value if the new one could evict keys: run kvorum shared status when it is back"
		}
	}
	return usual
}

// result sorts the nodes by what has become of a change. errs are the errors of the members' SHARED MERGE.
func (d *Deployment) result(change rules.Set, members []*Node, errs []error) *Result {
	r := &Result{Entries: change.Entries}
	for _, n := range d.Nodes {
		at := slices.Index(members, n)
		switch {
		case at >= 0 && errs[at] == nil:
			r.Stored = append(r.Stored, n.Address)
			for _, f := range n.status.drift {
				if _, changed := change.Find(rules.Key{Kind: rules.Kind(f["kind"]), Name: f["name"]}); changed {
					r.Failed = append(r.Failed, Note{n.Address, fmt.Sprintf("%s %s: %s", f["kind"], f["name"], f["reason"])})
				}
			}
		case errors.Is(n.Err, rules.ErrUnsupported):
			r.Missed = append(r.Missed, Note{n.Address, "does not support shared entries: make the change there by hand"})
		case errors.Is(n.Err, errStranger):
			r.Missed = append(r.Missed, Note{n.Address, n.Err.Error() + "; check replica-announce-ip and replica-announce-port"})
		case n.Err != nil:
			r.Missed = append(r.Missed, Note{n.Address, n.Err.Error() + "; " + outlook(change)})
		case at >= 0:
			r.Failed = append(r.Failed, Note{n.Address, errs[at].Error()})
		case n.status.Set == change.ID && !n.Master && n.position.Known():
			r.Failed = append(r.Failed, Note{n.Address, "has entries that cannot be merged: send it SHARED RESET, and repeat the command"})
		case n.status.Set == change.ID:
			r.Missed = append(r.Missed, Note{n.Address, errNotAttached.Error()})
		default:
			r.Failed = append(r.Failed, Note{n.Address, "has the shared entries of another deployment; SHARED RESET on this node discards them"})
		}
	}
	for _, address := range d.Former {
		r.Missed = append(r.Missed, Note{address, "down; it gets the change when it is linked again. If it has left for good, send SHARED DETACH to the master"})
	}
	return r
}
