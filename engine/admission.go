package engine

import (
	"fmt"

	"kvorum/base/serving"
	"kvorum/command"
	"kvorum/engine/tally"
)

// admission collects the facts for admit, and carries its verdicts out.
type admission struct {
	*conditions
	e        *Engine
	ctx      *command.Ctx
	out      *output
	totals   *tally.Worker
	recorder *recorder
	route    *routing

	scriptFlags command.Flags // of the running request, if it runs a script: see flagsOf
	redirect    string        // error for the last request that was redirectable
}

// forbids rejects or postpones a request that may not run as it arrives, and reports whether it did. flags are those of the request.
func (ad *admission) forbids(s *command.Session, spec *command.Spec, flags command.Flags, args [][]byte) bool {
	if s.Replays() || ad.isOrdinary(s, spec, flags) {
		return false
	}
	cutover := spec.Name == "syncslots" && len(args) > 2 && string(args[2]) == "TAKE"
	v := ad.decide(arrived, s, spec, flags, takesSlots.when(cutover)|overLagWindow.when(ad.isThrottled(s, spec, flags)))
	if v == mayRun {
		return false
	}

	s.LastCmd = spec
	switch {
	case v == mustWait:
		s.Flags |= command.Postponed
	case v == mustAwaitTurn:
		s.Flags |= command.Postponed | command.Paced
	case v == rejectRedirect && spec.Mode == command.Transaction:
		ad.abort(s, ad.redirect)
		ad.reply(s, spec, ad.redirect)
	default:
		ad.refuse(s, spec, ad.errorOf(v, spec))
	}
	return true
}

// isThrottled reports whether a request waits for lagging replicas, because of repl-lag-target or min-sync-replicas. A transaction waits
// once, at its EXEC. A slot migration does not wait, because the clients of its keys would wait with it.
func (ad *admission) isThrottled(s *command.Session, spec *command.Spec, flags command.Flags) bool {
	if s.Flags&command.Throttled == 0 {
		return false
	}
	queued := s.Txn != nil && spec.Mode != command.Transaction
	migrates := spec.Name == "migrate" || spec.Name == "restore-asking"
	return !queued && !migrates && (dataFlags(s, spec, flags)&command.Write != 0 || ad.publishesToGroup(s, spec, flags))
}

// publishesToGroup reports whether a request adds a message to a stream that has to be committed. That of a Sentinel does not count: its
// PING would wait behind it.
func (ad *admission) publishesToGroup(s *command.Session, spec *command.Spec, flags command.Flags) bool {
	if spec.Mode == command.Transaction && s.Txn != nil {
		flags |= s.Txn.Flags
	}
	return flags&command.Relays != 0 && !s.IsSentinel() && ad.e.hooks.Host.InGroup() && ad.relaysMessages()
}

// revokes is forbids for a request that was admitted in a state, and has then waited for the gate. Whoever had the gate before may have
// paused or demoted the server, or killed the client.
func (ad *admission) revokes(admittedIn uint32, s *command.Session, spec *command.Spec, args [][]byte) bool {
	flags := spec.Flags
	if spec.RunsScripts {
		flags = ad.scriptFlags
	}
	return (ad.unusual != admittedIn || ad.unusual&killing != 0) && ad.forbids(s, spec, flags, args)
}

// decide returns the verdict on a request with these flags, and notes in the session if the request needs another server. more are the
// facts that only the caller knows.
func (ad *admission) decide(at phase, s *command.Session, spec *command.Spec, flags command.Flags, more facts) verdict {
	if more&rareFacts == 0 && ad.isOrdinary(s, spec, flags) {
		return mayRun
	}
	v := admit(ad.unusual, ad.factsOf(s, spec, flags)|more, at)
	ad.noteMisdirection(v, s, spec, flags)
	return v
}

// noteMisdirection notes in the session if a working master might have served a request that has got this verdict. A replica has
// errors that come before READONLY, such as MISCONF.
func (ad *admission) noteMisdirection(v verdict, s *command.Session, spec *command.Spec, flags command.Flags) {
	switch v {
	case mayRun, mustWait, mustAwaitTurn, rejectRedirect:
	case rejectMonitor, rejectTooNew, rejectScriptCluster, rejectScriptWrites, rejectCallReadOnly: // the request itself is wrong
	case rejectReadOnly, rejectScriptReplica:
		s.Misdirected = command.RefusedWrite
	default:
		uses, lacksData := dataFlags(s, spec, flags), v == rejectLoading || v == rejectMasterDown
		if uses&command.Write != 0 && ad.unusual&(replica|stale|loading) != 0 {
			s.Misdirected = command.RefusedWrite
		} else if uses != 0 && lacksData {
			s.Misdirected = max(s.Misdirected, command.RefusedRead)
		}
	}
}

// isOrdinary is the fast path: it reports that no rule can stop a request. See rareFacts.
func (ad *admission) isOrdinary(s *command.Session, spec *command.Spec, flags command.Flags) bool {
	stop := stopReads
	if flags&command.Write != 0 || spec.Mode == command.Transaction {
		stop = stopWrites
	}
	if s.Flags&command.TakesRedirect != 0 || flags&command.Relays != 0 {
		stop |= replica
	}
	if spec.Came > ad.settings.CompatibleWith {
		stop |= older
	}
	return ad.unusual&stop == 0 && s.Flags&(command.Monitor|command.Replica|command.Throttled|command.TakesForMaster) == 0
}

// when returns f if they hold, and else no facts.
func (f facts) when(hold bool) facts {
	if hold {
		return f
	}
	return 0
}

// mayPropagate are the flags of commands that can reach replicas.
const mayPropagate = command.Write | command.MayReplicate | command.Relays

// factsOf describes a request with these flags.
func (ad *admission) factsOf(s *command.Session, spec *command.Spec, flags command.Flags) facts {
	some, every := flags, flags // flags that some command of the request has, and that every one has
	if spec.Mode == command.Transaction && s.Txn != nil {
		some, every = some|s.Txn.Flags, every&^s.Txn.Lacks
	}
	if spec.LoadingSince8 && !ad.settings.AsRedis8 {
		every &^= command.Loading
	}
	ping, message := spec.Name == "ping", some&command.Relays != 0
	clusterReplica := ad.route.View != nil && ad.route.View.Replica
	clusterMaster := ad.route.View != nil && !ad.route.View.Replica // replication may have demoted it, or not have promoted it again

	return fromServer.when(s.Flags&command.Internal != 0 || s.Import != nil) |
		fromMigration.when(s.Import != nil) |
		fromMonitor.when(s.Flags&(command.Monitor|command.Replica) != 0) |
		fromSubscriber.when(forbiddenWhileSubscribed(s, spec)) |
		fromFormer.when((s.Flags&command.TakesForMaster != 0 || clusterMaster) && !s.IsSentinel()) |
		fromVictim.when(ad.unusual&killing != 0 && ad.awaitsKill(s, dataFlags(s, spec, flags) != 0, message)) |
		redirectable.when(ad.unusual&replica != 0 && s.Flags&command.TakesRedirect != 0 && ad.findRedirect(s, some)) |
		isWrite.when(some&command.Write != 0) |
		propagates.when(some&(command.Write|command.MayReplicate) != 0 || (message && ad.relaysMessages())) |
		publishes.when(message) |
		usesKeyspace.when(flags&(mayPropagate|command.ReadOnly) != 0) |
		usesData.when(dataFlags(s, spec, flags) != 0) |
		subscribes.when(spec.Name == "subscribe" || spec.Name == "psubscribe" || spec.Name == "ssubscribe") |
		replicates.when(ad.unusual&witness != 0 && replicationCommands[spec.FullName()]) |
		isPing.when(ping) |
		sentinelPing.when(ping && s.IsSentinel()) |
		tooNew.when(ad.settings.CompatibleWith != 0 && spec.Came > ad.settings.CompatibleWith) |
		allowsStale.when(every&command.Stale != 0 || isRecovery(s, spec)) |
		allowsLoading.when(every&command.Loading != 0) |
		allowsBusy.when(every&command.AllowBusy != 0) |
		staleInGroup.when(ad.unusual&stale != 0 && ad.groupAllowsStale(s, spec)) |
		quorumExempt.when(clusterReplica || ad.promisesNothing(s, spec))
}

// awaitsKill reports whether a request has to wait for the end of its client. Other requests than these pass, and so do the messages of a
// Sentinel: the Tasks before the kill may need other servers, and a Sentinel's PING must not wait for them.
func (ad *admission) awaitsKill(s *command.Session, usesData, publishes bool) bool {
	return (usesData || publishes && !s.IsSentinel()) && ad.e.AwaitsKill(s)
}

// isRecovery reports whether a restarted master asks for the stream. It needs the data of a replica whose link is down, and replication
// decides whether it gets them.
func isRecovery(s *command.Session, spec *command.Spec) bool {
	return s.Replica.Urgent && spec.Name == "psync"
}

// relaysMessages reports whether messages are in the stream. They are not in a cluster, whose nodes tell each other, nor
// as long as no replica has come.
func (ad *admission) relaysMessages() bool {
	return ad.route.View == nil && ad.recorder.on && !ad.e.Feed.DropsMessages()
}

// findRedirect reports whether a replica can send a request with these flags to its master, and sets redirect. After READONLY only
// writes are sent there.
//
// COMPAT: client-redirect: Valkey also redirects clients that are blocked when their master is demoted.
func (ad *admission) findRedirect(s *command.Session, flags command.Flags) bool {
	redirected := command.Write | command.ReadOnly
	if s.Flags&command.ReadsReplica != 0 {
		redirected = command.Write
	}
	if flags&redirected == 0 || ad.route.View != nil || ad.e.hooks.Host == nil {
		return false
	}
	master := ad.e.hooks.Host.Repl.Role()
	if !master.Replica || master.Host == "" || master.Port == 0 { // a member of a group may not know its master
		return false
	}
	ad.redirect = fmt.Sprintf("-REDIRECT %s:%d", master.Host, master.Port)
	return true
}

// fixedErrors are the errors of the verdicts whose text is always the same.
var fixedErrors = [verdictCount]string{
	rejectMonitor:          "-ERR Replica can't interact with the keyspace",
	rejectTargetPaused:     "ERR The target is paused by CLIENT PAUSE",
	rejectFenced:           command.ErrFenced,
	rejectWitness:          "-ERR This server is a witness: it has no data, and is neither a master nor a replica",
	rejectStalled:          "-" + serving.StalledError,
	rejectNoReplicas:       errNoReplicas,
	rejectReadOnly:         errReadOnly,
	rejectMasterDown:       errMasterDown,
	rejectLoading:          errLoading,
	rejectOOM:              errOOM,
	rejectScriptCluster:    errScriptCluster,
	rejectScriptMasterDown: errScriptMasterDown,
	rejectScriptReplica:    errScriptReplica,
	rejectScriptWrites:     errScriptWrites,
	rejectScriptOOM:        errScriptOOM,
	rejectCallReadOnly:     errScriptReadOnly,
	rejectCallStale:        errScriptStale,
}

// errorOf returns the error for the verdict that decide has just returned, "" if the command is not rejected.
func (ad *admission) errorOf(v verdict, spec *command.Spec) string {
	switch v {
	case rejectNoQuorum:
		return *ad.e.refusal.Load()
	case rejectRedirect:
		return ad.redirect
	case rejectDisk:
		return *ad.e.noWrite.Load()
	case rejectScriptDisk:
		return scriptMisconf(*ad.e.noWrite.Load())
	case rejectBusy:
		return ad.e.busyText()
	case rejectTooNew:
		server := "Redis"
		if spec.OfValkey {
			server = "Valkey"
		}
		return command.ErrNewer(command.AsciiUpper([]byte(spec.FullName())), server, spec.Came, ad.settings.CompatibleWith)
	}
	return fixedErrors[v]
}
