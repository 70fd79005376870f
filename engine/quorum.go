package engine

import "kvorum/command"

// QuorumState says why a server that clients take for a master cannot serve them, because of min-sync-replicas. It does not concern a node
// that its cluster knows as a replica.
type QuorumState struct {
	Waits      bool   // commands with data are postponed, because an election is under way
	Refusal    string // error for commands with data; "" if none is refused
	QuorumLost bool   // Sentinels get the error for PING, so that they replace this master
}

// SetQuorumState puts a QuorumState in force. Postponed requests have to be served again afterwards. Anywhere, one goroutine at a time.
func (e *Engine) SetQuorumState(s QuorumState) {
	bits := uint32(0)
	switch {
	case s.Refusal != "":
		e.refusal.Store(&s.Refusal)
		bits = unconfirmed
		if s.QuorumLost {
			bits |= quorumLost
		}
	case s.Waits:
		bits = undecided
	}
	e.unusual.Or(bits)
	e.unusual.And(^(noQuorum &^ bits))
	e.KS.Pins.Recheck() // long commands wait for an election, too
}

// SetSoleMember says whether the server is a master that is the only member of its group. Anywhere.
func (e *Engine) SetSoleMember(on bool) {
	if on {
		e.unusual.Or(soleMember)
		return
	}
	e.unusual.And(^soleMember)
}

// promisesNothing reports whether a request is exempt from min-sync-replicas: it neither waits nor is refused. A cluster master
// without slots and without other members has no successor that could lose anything, and tools load functions into such a node
// before it gets replicas. Requests with keys do not come here, because the node redirects them. Scripts and transactions are
// not exempt: the node may get slots while they run.
func (ad *admission) promisesNothing(s *command.Session, spec *command.Spec) bool {
	v := ad.route.View
	if ad.unusual&soleMember == 0 || v == nil || spec.RunsScripts || s.Txn != nil {
		return false
	}
	return !v.Replica && len(v.Importing) == 0 && !v.HasSlots()
}

// dataFlags returns whether a request may change data (Write) or show some (ReadOnly, Shows). flags are those of the request.
func dataFlags(s *command.Session, spec *command.Spec, flags command.Flags) command.Flags {
	mayWrite := spec.RunsScripts && flags&command.ReadOnly == 0
	if spec.Mode == command.Transaction && s.Txn != nil {
		flags, mayWrite = flags|s.Txn.Flags, s.Txn.Scripts
	}
	if mayWrite {
		flags |= command.Write
	}
	return flags & (command.Write | command.ReadOnly | command.Shows)
}

// groupAllowsStale reports whether min-sync-replicas exempts a request from replica-serve-stale-data no.
func (ad *admission) groupAllowsStale(s *command.Session, spec *command.Spec) bool {
	// A master is a replica without a link until it is elected. Its clients are to see a master, so only the QuorumState applies.
	if v := ad.route.View; ad.unusual&noQuorum != 0 && (v == nil || !v.Replica) {
		return true
	}
	// A candidate copies the newest data from a member that has left its master. Replication refuses PSYNC at any other time.
	return spec.Name == "psync" && s.Replica.Kvorum && ad.e.hooks.Host.InGroup()
}

// replicationCommands are those that a witness refuses although they access no data.
var replicationCommands = map[string]bool{
	"replicaof": true, "slaveof": true, "psync": true, "sync": true, "failover": true, "role": true,
	"syncgroup|forget": true, "syncgroup|leave": true, "syncgroup|salvage": true,
}
