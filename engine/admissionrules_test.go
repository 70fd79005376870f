package engine

import (
	"math/rand/v2"
	"testing"

	"kvorum/internal/seed"
)

var allPhases = [...]phase{arrived, resumed, rereading, unblocked, retried, scriptBegins, scriptCalls}

const (
	aRead  = usesKeyspace | usesData
	aWrite = aRead | isWrite | propagates
)

func TestEveryStateInEveryPhase(t *testing.T) {
	type byPhase [len(allPhases)]verdict
	const run, wait = mayRun, mustWait
	held := byPhase{wait, wait, run, wait, wait, run, run}
	blocked := byPhase{run, run, run, wait, wait, run, run}
	covered := uint32(0)
	for _, c := range []struct {
		state       uint32
		more        facts
		read, write byPhase // left out: runs in all phases
	}{
		{state: 0}, {state: monitored}, {state: replica}, {state: ownWrites}, {state: keepsAll}, {state: tracked},
		{state: importing}, {state: soleMember}, {state: older}, {state: recovering}, {state: outdated},
		{state: pausedWrites, read: blocked, write: held},
		{state: paused, read: byPhase{wait, run, run, wait, wait, run, run}, write: held},
		{state: frozen, read: blocked, write: held},
		{state: frozen | recovering | outdated, read: held, write: held},
		{state: frozen | recovering | readOnly, read: blocked,
			write: byPhase{wait, wait, run, wait, wait, rejectScriptReplica, rejectReadOnly}},
		{state: readOnly, write: byPhase{rejectReadOnly, rejectReadOnly, run, rejectReadOnly, wait, rejectScriptReplica, rejectReadOnly}},
		{state: replica | readOnly, more: redirectable, read: byPhase{rejectRedirect, rejectRedirect},
			write: byPhase{rejectRedirect, rejectRedirect, run, rejectReadOnly, wait, rejectScriptReplica, rejectReadOnly}},
		{state: replica | frozen, more: redirectable, read: byPhase{rejectRedirect, rejectRedirect, run, wait, wait}, write: held},
		{state: replica, more: fromFormer},
		{state: replica, more: fromFormer | publishes,
			read:  byPhase{rejectReadOnly, rejectReadOnly, run, run, run, run, rejectReadOnly},
			write: byPhase{rejectReadOnly, rejectReadOnly, run, run, run, run, rejectReadOnly}},
		{state: killing},
		{state: killing, more: fromVictim, read: byPhase{wait, wait}, write: byPhase{wait, wait}},
		{state: killing | readOnly, more: fromVictim,
			write: byPhase{rejectReadOnly, rejectReadOnly, run, rejectReadOnly, wait, rejectScriptReplica, rejectReadOnly}},
		{state: promoted},
		{state: promoted | replica | readOnly, write: byPhase{wait, wait, run, rejectReadOnly, wait, rejectScriptReplica, rejectReadOnly}},
		{state: promoted | replica, more: publishes},
		{state: promoted | replica | stale,
			read:  byPhase{wait, wait, run, run, run, rejectScriptMasterDown, rejectCallStale},
			write: byPhase{wait, wait, run, run, wait, rejectScriptMasterDown, rejectCallStale}},
		{state: stale,
			read:  byPhase{rejectMasterDown, rejectMasterDown, run, run, run, rejectScriptMasterDown, rejectCallStale},
			write: byPhase{rejectMasterDown, rejectMasterDown, run, run, wait, rejectScriptMasterDown, rejectCallStale}},
		{state: fewReplicas, write: byPhase{rejectNoReplicas, rejectNoReplicas, run, run, wait, rejectNoReplicas, rejectNoReplicas}},
		{state: loading,
			read:  byPhase{rejectLoading, rejectLoading, rejectLoading, run, run, run, rejectLoading},
			write: byPhase{rejectLoading, rejectLoading, rejectLoading, run, wait, run, rejectLoading}},
		{state: noWrites, write: byPhase{rejectDisk, rejectDisk, run, run, wait, rejectScriptDisk, rejectDisk}},
		{state: diskStalled},
		{state: diskStalled, more: sentinelPing, read: byPhase{rejectStalled, rejectStalled}, write: byPhase{rejectStalled, rejectStalled}},
		{state: slowScript, read: byPhase{rejectBusy, rejectBusy}, write: byPhase{rejectBusy, rejectBusy, run, run, wait}},
		{state: older, more: tooNew,
			read:  byPhase{rejectTooNew, rejectTooNew, run, run, run, run, rejectTooNew},
			write: byPhase{rejectTooNew, rejectTooNew, run, run, run, run, rejectTooNew}},
		{state: fenced, read: byPhase{rejectFenced, rejectFenced}, write: byPhase{rejectFenced, rejectFenced}},
		{state: witness, read: byPhase{rejectWitness, rejectWitness}, write: byPhase{rejectWitness, rejectWitness}},
		{state: undecided, read: byPhase{wait, wait}, write: byPhase{wait, wait, run, run, wait}},
		{state: unconfirmed, read: byPhase{rejectNoQuorum, rejectNoQuorum}, write: byPhase{rejectNoQuorum, rejectNoQuorum, run, run, wait}},
		{state: noQuorum, more: quorumExempt, write: byPhase{run, run, run, run, wait}},
		{state: quorumLost, more: sentinelPing,
			read: byPhase{rejectNoQuorum, rejectNoQuorum}, write: byPhase{rejectNoQuorum, rejectNoQuorum, run, run, wait}},
	} {
		covered |= c.state
		var read, write byPhase
		for i, at := range allPhases {
			read[i], write[i] = admit(c.state, aRead|c.more, at), admit(c.state, aWrite|c.more, at)
		}
		if read != c.read || write != c.write {
			t.Errorf("state %#x, facts %#x: read %v, want %v; write %v, want %v", c.state, c.more, read, c.read, write, c.write)
		}
	}
	for _, r := range admissionRules {
		if missing := r.states &^ covered; missing != 0 {
			t.Errorf("no case for the states %#x", missing)
		}
	}
}

func TestAdmissionInvariantsHoldInCombinedStates(t *testing.T) {
	random := rand.New(rand.NewPCG(seed.Of(t), 0))
	for range 20_000 {
		state := random.Uint32() & random.Uint32() & random.Uint32()
		request := facts(random.Uint32()&random.Uint32()) << 32 &^ heldByPause
		check := func(holds bool, claim string) {
			if !holds {
				t.Fatalf("state %#x, facts %#x: want that %s", state, request, claim)
			}
		}
		for _, at := range allPhases {
			check(admit(state, request&^(fromMigration|breaksReadOnly)|fromServer, at) == mayRun, "a master's command runs")
			check(admit(state&^stopWrites, request&^rareFacts|fromMigration, at) == mayRun, "the fast path of writes agrees")
			check(admit(state&^stopReads, request&^(rareFacts|isWrite)|fromMigration, at) == mayRun, "the fast path of reads agrees")
		}
		for _, at := range []phase{rereading, scriptBegins, scriptCalls} {
			check(admit(state, request, at) != mustWait, "what has begun does not wait")
		}
		write := request&^(fromMigration|fromMonitor) | aWrite
		check(admit(state, write, resumed) == admit(state, write, arrived), "a write that has waited is treated as a new one")
		check((admit(state, write&^fromServer, unblocked) == mustWait) == (admit(state, 0, unblocked) == mustWait), "all blocked clients wait, or none")
	}
}
