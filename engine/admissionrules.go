package engine

// Admission: whether the state of the server lets a command run. admit decides, by one table, each time that a command is about to
// start: when it arrives, and again after whatever it has waited for. admission.go collects the facts and carries the verdict out.
// Permissions (permissions.go), slots (route.go) and eviction (memory.go) depend on the keys or have effects, and are steps of their own.

// phase is the moment at which a command asks for admission. A rule has a set of them.
type phase uint8

const (
	arrived      phase = 1 << iota // a request is about to run or to be queued, also after it was postponed or has waited for the gate
	resumed                        // a long command is about to pin its keys
	rereading                      // a Task that has no pins looks its key up again
	unblocked                      // a key has changed for which a blocking command waits
	retried                        // a timer tries a blocking command again: no other command has caused this write
	scriptBegins                   // a script begins, which may have been queued before the server knew its flags
	scriptCalls                    // a script calls a command

	starting = arrived | resumed
	anyPhase = ^phase(0)
)

// facts are all that admit knows: the state of the server in the low 32 bits (serverstate.go), and these about the request.
type facts uint64

const (
	// Who sends it.
	fromServer     facts = 1 << (32 + iota) // a master, an AOF or a slot migration
	fromMigration                           // a slot migration, whose writes are new to this node
	fromMonitor                             // a monitor or a replica
	fromSubscriber                          // a RESP2 subscriber, who gets an error for this command anyway
	fromFormer                              // a client, but no Sentinel, that takes this replica for the master
	fromVictim                              // a client that CLIENT KILL is about to close; only known if the request uses the data or publishes
	redirectable                            // a client with CLIENT CAPA redirect, and a known master should serve the command

	// What it does. EXEC does what its commands do.
	isWrite      // has the flag Write
	propagates   // may make the replication stream longer
	publishes    // sends a Pub/Sub message
	usesKeyspace // is itself a read, a write or a message
	usesData     // may change or show data: dataFlags
	subscribes
	replicates // begins or redirects replication; only known on a witness
	isPing
	sentinelPing
	takesSlots // is the last step of a slot migration
	tooNew     // came after the version of compatible-with

	// What it is exempt from.
	allowsStale
	allowsLoading
	allowsBusy
	staleInGroup // see groupAllowsStale
	quorumExempt // the node is a replica in its cluster, or see promisesNothing

	// What only some phases know.
	noShebang      // the script declares no flags
	scriptHasWrite // the script has called a write. It goes on: half of its work would be worse than too much
	breaksReadOnly // a read-only script, or EVAL_RO, is about to write
	needsNoCluster // a script with the flag no-cluster is on a cluster node
	outOfMemory    // it needs memory, and none is left
	slotsFrozen    // see Engine.Frozen
	overLagWindow  // it may write, and its session is Throttled

	// heldByPause is derived by admit: CLIENT PAUSE WRITE and Freeze apply to the request.
	heldByPause
)

// verdict is what happens to a command: it runs, waits, or is rejected for a reason.
type verdict uint8

const (
	mayRun verdict = iota
	mustWait
	mustAwaitTurn
	rejectMonitor
	rejectTargetPaused
	rejectFenced
	rejectWitness
	rejectNoQuorum
	rejectRedirect
	rejectTooNew
	rejectDisk
	rejectStalled
	rejectNoReplicas
	rejectReadOnly
	rejectMasterDown
	rejectLoading
	rejectBusy
	rejectOOM
	rejectScriptCluster
	rejectScriptMasterDown
	rejectScriptReplica
	rejectScriptDisk
	rejectScriptWrites
	rejectScriptOOM
	rejectCallReadOnly
	rejectCallStale
	verdictCount
)

// admissionRule is a row of admissionRules.
type admissionRule struct {
	phases  phase
	states  uint32 // the server is in one of these; always: in any
	with    facts  // all of these hold
	unless  facts  // none of these holds
	verdict verdict
}

const always = 0

// admissionRules are tried in order, and the first that applies decides. The order of the errors is Redis's.
var admissionRules = [...]admissionRule{
	// The script has failed in the same way on a master.
	{scriptCalls, always, breaksReadOnly, 0, rejectCallReadOnly},

	// An error ends a slot migration. Its cutover waits for the end of a pause, too, because it makes keys visible here. Only the last
	// step is rejected instead: the source's clients wait for its answer.
	{arrived, paused, fromMigration | takesSlots, 0, rejectTargetPaused},
	{arrived, older, fromMigration | tooNew, 0, rejectTooNew},
	{arrived, paused, fromMigration, 0, mustWait},

	// What a master or an AOF has accepted is applied. All rules below are for clients.
	{anyPhase, always, fromServer, 0, mayRun},

	// To Redis a monitor is a sort of replica: never paused, without access to keys.
	{arrived, always, fromMonitor | usesKeyspace, 0, rejectMonitor},
	{arrived, always, fromMonitor, 0, mayRun},

	// A replica answers: only an error tells a proxy that the request has had no effect.
	{starting, killing, fromVictim, facts(readOnly), mustWait},

	{starting, fenced, usesData, 0, rejectFenced},
	{starting, fenced, publishes, 0, rejectFenced},
	{starting, fenced, subscribes, 0, rejectFenced},

	{starting, witness, usesData, 0, rejectWitness},
	{starting, witness, replicates, 0, rejectWitness},

	// A blocked client stays blocked.
	{unblocked | retried, halted, 0, 0, mustWait},
	{retried, readOnly | stale | fewReplicas | loading | noWrites | slowScript | noQuorum, isWrite, 0, mustWait},
	{retried, always, slotsFrozen, 0, mustWait},

	{starting, unconfirmed, usesData, quorumExempt | facts(loading), rejectNoQuorum},
	{starting, quorumLost, sentinelPing, quorumExempt | facts(loading), rejectNoQuorum},
	{starting, undecided, usesData, quorumExempt | facts(loading), mustWait},
	// A demoted cluster node can send the message as soon as its slots have a new owner.
	{starting, undecided, facts(replica) | fromFormer | publishes, quorumExempt | facts(loading), mustWait},

	// A recovering master is a replica for a while, which its clients are not to see.
	{starting, recovering, facts(frozen) | heldByPause, fromSubscriber, mustWait},

	// Whoever has seen role:master gets no error of a replica. Messages pass: a Sentinel's PING would wait behind its PUBLISH.
	{starting, promoted, facts(replica) | heldByPause, publishes | fromSubscriber, mustWait},
	{starting, promoted, facts(stale) | usesData, allowsStale | staleInGroup | fromSubscriber, mustWait},

	// During a FAILOVER the new master may still be a replica.
	{starting, halted, facts(replica) | redirectable | heldByPause, 0, mustWait},
	{starting, replica, redirectable, 0, rejectRedirect},

	{scriptBegins, stale, noShebang, 0, rejectMasterDown},
	{scriptBegins, always, noShebang, 0, mayRun},
	{scriptBegins, always, needsNoCluster, 0, rejectScriptCluster},
	{scriptBegins, stale, 0, allowsStale, rejectScriptMasterDown},
	{scriptBegins, readOnly, isWrite, 0, rejectScriptReplica},
	{scriptBegins, noWrites, isWrite, 0, rejectScriptDisk},
	{scriptBegins, always, breaksReadOnly, 0, rejectScriptWrites},

	{starting | scriptCalls, older, tooNew, 0, rejectTooNew},
	{starting | scriptCalls, noWrites, isWrite, scriptHasWrite, rejectDisk},
	{starting | scriptCalls, noWrites, isPing, scriptHasWrite, rejectDisk},
	{starting, diskStalled, sentinelPing, 0, rejectStalled},
	{starting | scriptBegins | scriptCalls, fewReplicas, isWrite, scriptHasWrite, rejectNoReplicas},
	{starting | unblocked | scriptCalls, readOnly, isWrite, 0, rejectReadOnly},
	// The subscribers of the new master would miss the message, or get it twice when a proxy repeats a script.
	{starting | scriptCalls, replica, fromFormer | publishes, facts(recovering | promoted), rejectReadOnly},
	{starting, stale, 0, allowsStale | staleInGroup, rejectMasterDown},
	{scriptCalls, stale, 0, allowsStale | staleInGroup, rejectCallStale},
	{starting | rereading | scriptCalls, loading, 0, allowsLoading, rejectLoading},
	{starting, slowScript, 0, allowsBusy, rejectBusy},
	{scriptBegins, always, outOfMemory, 0, rejectScriptOOM},
	{scriptCalls, always, outOfMemory, scriptHasWrite, rejectOOM},

	// A long read that has arrived before CLIENT PAUSE ALL completes.
	{arrived, pausedAll, 0, fromSubscriber, mustWait},
	{starting, halted, heldByPause, fromSubscriber, mustWait},

	// Last, so that a lagging replica delays no error.
	{starting, always, overLagWindow, fromSubscriber, mustAwaitTurn},
}

// admit decides what happens to a request in a state of the server. It is pure.
func admit(state uint32, request facts, at phase) verdict {
	known := facts(state) | request
	pausedMessage := state&paused != 0 && request&publishes != 0
	outdatedRead := state&outdated != 0 && request&usesData != 0
	if request&propagates != 0 || pausedMessage || outdatedRead {
		known |= heldByPause
	}

	for i := range admissionRules {
		r := &admissionRules[i]
		if r.phases&at == 0 || (r.states != always && r.states&state == 0) {
			continue
		}
		if known&r.with == r.with && known&r.unless == 0 {
			return r.verdict
		}
	}
	return mayRun
}

// rareFacts are those that few requests have. Without them a write runs in all states but stopWrites, and another command in all but
// stopReads, so that a GET at a replica need not go through the table.
const rareFacts = fromMigration | fromMonitor | fromFormer | redirectable | tooNew | breaksReadOnly | needsNoCluster | outOfMemory |
	slotsFrozen | overLagWindow

var stopWrites, stopReads = statesThatStop(rareFacts), statesThatStop(rareFacts | isWrite)

// statesThatStop returns the states of all rules that can apply to a request which lacks some facts.
func statesThatStop(lacks facts) (states uint32) {
	for _, r := range admissionRules {
		if r.with&lacks == 0 {
			states |= r.states
		}
	}
	return states
}
