package quorum

import (
	"slices"
	"testing"

	"kvorum/rules/outage"
)

// The four decisions of elect.go, each in a table. A row changes one election, in which the last master is silent.

// election is that of a replica in a group of three. The master has failed to answer. The other replica has answered, and hears no master.
type election struct {
	*Machine
	c             *campaign
	master, other *voter
	masterAnswer  Message
}

// electionIn returns a function that makes such an election, which has just reached a stage.
func electionIn(t *testing.T, stage stage) func() election {
	master, candidate, other := scriptedGroup(t)
	return func() election {
		m, answer := *candidate.Machine, other.message("")
		answer.Standing = Idle
		c := &campaign{stage: stage, beganAt: m.now, group: m.state.Group, voters: []voter{
			{id: master.state.ID, at: master.ownAddress(), reason: "timeout"},
			{id: answer.ID, at: other.ownAddress(), answer: &answer, heardAt: m.now},
		}}
		m.campaign = c
		return election{&m, c, &c.voters[0], &c.voters[1], master.message("")}
	}
}

// The changes that rows are made of.

func after(ms int64) func(election) { return func(e election) { e.now += ms } }

func otherFails(e election)    { e.other.answer, e.other.reason = nil, "timeout" }
func otherRestarts(e election) { e.other.answer.Complete, e.other.answer.Run = false, "second" }
func masterUntried(e election) { e.master.reason = "" }
func masterAnswers(e election) { e.master.answer = &e.masterAnswer }
func unchosen(e election)      { e.c.defersToLeader = true }
func salvaging(e election)     { e.c.salvage = true }
func accepting(e election)     { e.c.salvage, e.c.accepted = true, true }
func countsOnOther(e election) { e.countOn(e.other.answer) }

func allRestart(e election) {
	e.masterAnswer.Complete, e.other.answer.Complete, e.data.complete = false, false, false
	e.master.answer = &e.masterAnswer
}

func silentStandby(e election) {
	e.view.Standbys = outage.Standbys{Silent: []outage.Standby{{Host: "standby"}}, MayWait: true}
}

type changes []func(election)

func (all changes) of(e election) election {
	for _, change := range all {
		change(e)
	}
	return e
}

func TestPreVoteOutcome(t *testing.T) {
	otherElects := func(e election) { e.other.answer.Standing = Elects }
	otherStands := func(e election) { e.other.answer.Master = Address{} }
	newerPromise := func(e election) { e.other.answer.Promise.Number++ }
	stands := func(e election) { e.following.standsForElection = true }
	leads := func(e election) { e.leading = &leading{} }
	aloneOfTwo := func(e election) {
		e.c.group.Lists = []List{{K: 1, IDs: []string{e.state.ID, e.master.id}}}
		e.c.group.Members = slices.DeleteFunc(slices.Clone(e.c.group.Members), func(mb Member) bool { return mb.ID == e.other.id })
		e.state.Group, e.leading.departures = e.c.group, []Departure{{ID: e.master.id}}
	}
	wasMaster := func(e election) {
		e.cfg.Resigns, e.startedAt = true, e.now
		e.state.Term.Epoch.By, e.data.complete = e.state.ID, false
	}
	othersSuffice := func(e election) { e.master.answer = new(*e.other.answer) }
	otherWitnesses := func(e election) {
		e.other.answer.Standing = Witnesses
		e.c.group.Lists = []List{witnessList(e.state.ID, e.master.id, e.other.id)}
	}
	restoredElsewhere := func(e election) {
		e.restored = true
		e.c.group.Members = slices.DeleteFunc(slices.Clone(e.c.group.Members), func(mb Member) bool { return mb.ID == e.state.ID })
	}
	otherIsIntact := func(e election) {
		e.cfg.RestartWaitMs = 30_000
		e.other.answer.Intact = true
		e.contacts = map[string]contact{e.other.id: {since: e.now, heardAt: e.now, intact: true}}
	}

	checkPreVotes(t, []preVoteRow{
		{"a quorum answers", nil, startPrepare},
		{"a quorum need not wait for the rest", changes{masterUntried}, startPrepare},
		{"all answer, though they have restarted", changes{allRestart}, startPrepare},
		{"a chosen candidate unseats a master", changes{masterAnswers}, startPrepare},
		{"another one follows it", changes{unchosen, masterAnswers}, followKnownMaster},
		{"or follows a candidate that asks for promises", changes{unchosen, otherElects}, followKnownMaster},
		{"the restored data are of no member", changes{restoredElsewhere}, detachFromGroup},
		{"a master has not been replaced", changes{unchosen, leads, otherStands}, remainMaster},
		{"its only replica has left", changes{unchosen, leads, aloneOfTwo}, excludeAbsent},
		{"a witness has promised a rival", changes{unchosen, otherWitnesses, newerPromise, masterUntried}, awaitRivalResult},
		{"a volunteer meets another candidate", changes{unchosen, otherStands}, giveWay},
		{"but gives way only for a while", changes{unchosen, otherStands, func(e election) { e.c.givesWayUntil = e.now }}, startPrepare},
		{"a standby may have lost writes", changes{allRestart, silentStandby}, awaitStandbys},
		{"no member has lost any", changes{silentStandby}, startPrepare},
		{"a restarted master leaves the election to the others", changes{unchosen, stands, wasMaster, othersSuffice}, resign},
		{"but not for long", changes{unchosen, stands, wasMaster, othersSuffice, after(resignMs)}, startPrepare},
		{"too few answer so far", changes{otherFails, after(orderMs - 1)}, awaitAnswers},
		{"too few answer", changes{otherFails, after(orderMs)}, giveUp},
		{"too few are complete", changes{otherRestarts, after(orderMs)}, giveUp},
		{"the restart wait will suffice", changes{otherRestarts, after(orderMs), otherIsIntact}, awaitRestartWait},
		{"a server stands by itself", changes{unchosen, stands, otherFails, after(orderMs)}, keepStanding},
	})
}

func TestPreVoteOutcomeOfASalvage(t *testing.T) {
	newerOutsider := func(e election) {
		poll := *e.other.answer
		poll.ID, poll.Data.Start = "outsider", poll.Data.Start+100
		e.outsiders = []follower{{last: poll, heardAt: e.now}}
	}

	checkPreVotes(t, []preVoteRow{
		{"a report waits for each member", changes{salvaging, masterUntried}, awaitAnswers},
		{"so does an accepted salvage", changes{accepting, masterUntried}, awaitAnswers},
		{"a salvage only reports", changes{salvaging}, reportSalvageRisk},
		{"a new report needs no survivor", changes{salvaging, countsOnOther, otherFails}, reportSalvageRisk},
		{"an outsider has newer data", changes{accepting, newerOutsider, otherFails}, refuseSalvage},
		{"a salvage needs no quorum", changes{accepting, otherFails}, startPrepare},
		{"nor the standbys", changes{accepting, allRestart, silentStandby}, startPrepare},
		{"a survivor is silent so far", changes{accepting, countsOnOther, otherFails}, awaitAnswers},
		{"a survivor stays silent", changes{accepting, countsOnOther, otherFails, after(orderMs)}, survivorsSilent},
		{"a quorum does not replace it", changes{accepting, countsOnOther, otherFails, masterAnswers, after(orderMs)}, survivorsSilent},
		{"a survivor has restarted", changes{accepting, countsOnOther, otherRestarts, after(orderMs)}, survivorsSilent},
	})
}

type preVoteRow struct {
	name string
	changes
	want preVoteOutcome
}

func checkPreVotes(t *testing.T, rows []preVoteRow) {
	begin := electionIn(t, preVoting)
	for _, test := range rows {
		e := test.of(begin())
		if have := e.c.preVoteOutcome(e.Machine, new(e.message(""))); have != test.want {
			t.Errorf("%s: outcome %d, want %d", test.name, have, test.want)
		}
	}
}

func TestPromiseOutcome(t *testing.T) {
	promised := Epoch{5, "b"}
	for _, test := range []struct {
		name       string
		from, run  string
		epoch      Epoch
		promisedTo string
		joined     bool
		want       promiseOutcome
	}{
		{name: "a higher number", from: "a", epoch: Epoch{6, "a"}, want: grantPromise},
		{name: "the same number, and a higher ID", from: "c", epoch: Epoch{5, "c"}, want: grantPromise},
		{name: "a newer epoch than the master's", from: "a", epoch: Epoch{6, "a"}, promisedTo: "first", joined: true, want: grantPromise},
		{name: "a lower number", from: "c", epoch: Epoch{4, "c"}, want: staleRequest},
		{name: "the same number, and a lower ID", from: "a", epoch: Epoch{5, "a"}, want: staleRequest},
		{name: "the epoch of another server", from: "a", epoch: Epoch{6, "c"}, want: staleRequest},
		{name: "a request with the member's own ID", from: "voter", epoch: Epoch{6, "voter"}, want: staleRequest},
		{name: "a repeated request", from: "b", run: "first", epoch: promised, promisedTo: "first", want: alreadyPromised},
		{name: "the same after a restart of the member", from: "b", run: "first", epoch: promised, want: alreadyPromised},
		{name: "a late request of the winner", from: "b", run: "first", epoch: promised, promisedTo: "first", joined: true, want: alreadyJoined},
		{name: "another process", from: "b", run: "copy", epoch: promised, promisedTo: "first", want: twinCandidate},
		{name: "another process than the winner", from: "b", run: "copy", epoch: promised, promisedTo: "first", joined: true, want: twinCandidate},
	} {
		m := New(Config{K: 1}, State{ID: "voter", Promise: promised}, 1)
		m.promisedTo, m.following.joined = test.promisedTo, test.joined
		if have := m.promiseOutcome(&Message{ID: test.from, Run: test.run, Promise: test.epoch}); have != test.want {
			t.Errorf("%s: outcome %d, want %d", test.name, have, test.want)
		}
	}
}

func TestPrepareOutcome(t *testing.T) {
	leaseOver := after(2 * leaseMs)
	ownLease := func(e election) { e.view.GrantedAt = e.now }
	othersLease := func(e election) { e.other.leaseEnd = e.now + 1 }
	planned := func(e election) { e.c.planned = true }

	begin := electionIn(t, preparing)
	for _, test := range []struct {
		name string
		changes
		want prepareOutcome
	}{
		{"a quorum has promised", changes{leaseOver}, quorumPromised},
		{"too few so far", changes{otherFails, after(prepareMs)}, awaitPromises},
		{"too few", changes{otherFails, after(prepareMs + 1)}, promisesMissing},
		{"too few are complete", changes{otherRestarts, after(prepareMs + 1)}, promisesMissing},
		{"the candidate has granted a lease", changes{ownLease, after(leaseMs)}, awaitLeaseEnd},
		{"a voter has", changes{leaseOver, othersLease}, awaitLeaseEnd},
		{"the master of the lease has promised", changes{ownLease, othersLease, masterAnswers}, quorumPromised},
		{"a planned election lacks the master", changes{planned, leaseOver}, awaitOldMaster},
		{"it has the master", changes{planned, masterAnswers}, quorumPromised},
		{"the master stays away", changes{planned, after(prepareMs)}, quorumPromised},

		{"a salvage needs no quorum", changes{accepting, otherFails, leaseOver}, quorumPromised},
		{"but respects leases", changes{accepting, otherFails, ownLease}, awaitLeaseEnd},
		{"the survivors have promised", changes{accepting, countsOnOther, leaseOver}, quorumPromised},
		{"one has not so far", changes{accepting, countsOnOther, otherFails, after(prepareMs)}, awaitPromises},
		{"one has not", changes{accepting, countsOnOther, otherFails, after(prepareMs + 1)}, survivorsMissing},
		{"one has restarted", changes{accepting, countsOnOther, otherRestarts, after(prepareMs + 1)}, survivorsMissing},
		{"an ordinary election needs no survivor", changes{countsOnOther, otherFails, masterAnswers}, quorumPromised},
	} {
		e := test.of(begin())
		if have := e.c.prepareOutcome(e.Machine, new(e.message(""))); have != test.want {
			t.Errorf("%s: outcome %d, want %d", test.name, have, test.want)
		}
	}
}

func TestFetchOutcome(t *testing.T) {
	copied := func(e election) { e.view.End = e.data.accepted.Start }
	otherStream := func(e election) { e.view.ReplID = "other" }
	unable := func(e election) { e.view.ApplyFailed = true }
	sourceAnswers := func(e election) { e.other.heardAt = e.now }
	fromStandby := func(e election) { e.c.fromStandby = true }
	stalledBefore := func(e election) { e.stalled.idleMs = fetchMs }
	idle := func(ms int64) func(election) { return func(e election) { e.c.progress.idleMs = ms } }

	begin := electionIn(t, fetching)
	for _, test := range []struct {
		name string
		changes
		want fetchOutcome
	}{
		{"data are missing", nil, awaitData},
		{"all data are there", changes{copied}, caughtUp},
		{"the source no longer matters then", changes{copied, unable, after(prepareMs + 1)}, caughtUp},
		{"the offset is of another stream", changes{copied, otherStream}, awaitData},
		{"an earlier failure may be outdated", changes{unable, after(prepareMs), sourceAnswers}, awaitData},
		{"the data cannot be applied", changes{unable, after(prepareMs + 1), sourceAnswers}, cannotApply},
		{"the source is slow", changes{after(prepareMs)}, awaitData},
		{"the source is silent", changes{after(prepareMs + 1)}, sourceSilent},
		{"the copy pauses", changes{idle(fetchMs)}, awaitData},
		{"the copy stalls", changes{idle(fetchMs + 1)}, fetchStalled},
		{"the next attempt waits longer", changes{stalledBefore, idle(2 * fetchMs)}, awaitData},
		{"but not for ever", changes{stalledBefore, idle(2*fetchMs + 1)}, fetchStalled},
		{"a standby answers no requests", changes{fromStandby, after(prepareMs + 1), idle(fetchMs)}, awaitData},
		{"the copy of a standby stalls", changes{fromStandby, idle(fetchMs + 1)}, standbyStalled},
	} {
		e := begin()
		e.c.source, e.data.accepted = e.other, Term{ReplID: e.view.ReplID, Start: e.view.End + 100}
		test.of(e)
		if have := e.c.fetchOutcome(e.Machine); have != test.want {
			t.Errorf("%s: outcome %d, want %d", test.name, have, test.want)
		}
	}
}
