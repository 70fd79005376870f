package survey

import (
	"cmp"
	"strings"

	"kvorum/admin/text"
	"kvorum/base/serving"
)

// impairment returns why a server cannot serve. Redis and Valkey show some of the reasons in other fields.
func (m *member) impairment() serving.Reason {
	switch {
	case m.info.Serving.Reason.Impaired():
		return m.info.Serving.Reason
	case m.info.Recovering: // also by a partial resync
		return serving.Recovering
	case m.info.Persistence.Loading:
		return serving.Loading
	}
	return serving.OK
}

// hasFailedDisk reports whether a server answers, but could neither vote nor serve as a master.
func (n *Node) hasFailedDisk() bool { return n.Status.Serving.Reason.IsDisk() }

// storage finds what keeps a server from saving writes safely, or from having its data.
func (d *diagnosis) storage(n *Node) {
	if n.Role == Witness {
		d.witnessDisk(n)
		d.emptiedWitness(n)
	}
	if !n.HasData() {
		return
	}
	info, reason := n.member.info, n.member.impairment()
	seconds := info.Serving.ForMs / 1000
	switch reason {
	case serving.DiskStalled:
		d.add(levelOf(n), n, text.Say("problem.stalled", n.Address, n.Host, seconds), "")
	case serving.FinalSave:
		d.add(levelOf(n), n, text.Say("problem.stopping", n.Address, n.Host, seconds), "")
	case serving.Recovering:
		d.add(Warning, n, text.Say("problem.recovering", n.Address), "")
	case serving.Loading, serving.Restoring:
		d.add(levelOf(n), n, text.Say("problem.loading", n.Address, cmp.Or(n.member.fields["loading_loaded_perc"], "0")), "")
	}

	if failed := failedSaves(n.member.fields); len(failed) > 0 || reason == serving.DiskFailing {
		save := Fix{"action": "save", "node": n.Address}
		says, failover := text.Say("problem.disk", n.Address, n.Host), d.failover(n)
		if info.IsMaster() && info.Group.Behind != "" {
			says, failover = text.Say("problem.disk.lone", n.Address, n.Host), nil
		}
		p := d.add(levelOf(n), n, says, strings.Join(failed, ", "), failover, save)
		// A failed write to the AOF is repeated without a command.
		if info.Persistence.SaveFailed {
			p.send(n, "BGSAVE SCHEDULE")
		}
		if info.Persistence.RewriteFailed {
			p.send(n, "BGREWRITEAOF")
		}
	}
	if info.Group.Broken() {
		d.add(levelOf(n), n, text.Say("problem.promise", n.Address), info.Group.Reason)
	}
}

// witnessDisk reports a witness that cannot write its group file, as the cause of what the servers that depend on it cannot do.
func (d *diagnosis) witnessDisk(witness *Node) {
	dependents := d.Where(func(n *Node) bool {
		group := &n.Status.Group
		isBehind := group.Behind != "" && group.Behind == group.MemberID
		return n.answers() && d.Resolve(witnessOf(&n.Status)) == witness && !group.Alone && !isBehind
	})
	if reason := witness.Status.Group.Warning; reason != "" {
		d.add(Warning, witness, text.Say("problem.witness.disk", witness.Address, witness.Host), reason).concerns(append(dependents, witness))
	}
}

// emptiedWitness reports a witness that has lost its file while a replica is behind. It is a new server, which only both data members can admit.
func (d *diagnosis) emptiedWitness(witness *Node) {
	own := &witness.Status.Group
	for _, n := range d.Where(func(n *Node) bool { return n.answers() && d.Resolve(witnessOf(&n.Status)) == witness }) {
		group := &n.Status.Group
		isAnother := own.MemberID != group.Witness.ID && (own.Name == "" || own.Name == group.Name)
		if isAnother && group.Behind != "" && group.Behind != group.MemberID {
			d.add(Warning, witness, text.Say("problem.witness.emptied", witness.Address, n.Address), "")
		}
	}
}

// servesAlone reports whether a master acknowledges writes without its replica. Sentinels that do not reach it cannot replace it.
func (n *Node) servesAlone() bool { return n.answers() && n.Status.Group.Alone && n.Status.Group.Holds }

// cannotServeAlone reports whether a member of a group with a witness lacks the AOF that a lone master needs.
func (n *Node) cannotServeAlone() bool {
	return n.answers() && n.Status.Group.HasWitness() && n.Status.Group.Holds && !n.Status.Persistence.AOF
}
