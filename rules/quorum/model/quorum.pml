/*
 * A model of synchronous replication (package rules/quorum) for the model checker Spin. `make model` checks it, and
 * docs/design/quorum.md describes the protocol. Where the code has a step, a decision or a switch, the model uses its name.
 *
 * Properties
 *
 *   noWriteLost         A write that is committed in an epoch is among the data with which every later term begins.
 *   oneMasterPerEpoch   An epoch has at most one term, so no two masters commit in it.
 *
 * Servers. The servers in OLD form a group with k = 1, whose first master is A. The others have an empty disk and an ID that nobody
 * knows: they are new machines, or members that have lost their disks. There is no time. Whatever a timer, a Sentinel or an operator
 * can start may start at any moment, and any server may be silent for as long as it likes.
 *
 * Messages. The model has no queues. What was sent stays available, and its receiver may act on it at any later time, or never.
 * That covers loss, delay, duplication and reordering:
 *
 *   the master's stream            term[e].stream, even after the master has stopped
 *   answers to Poll, and Store     versions[], each version of the group that a master has ever made
 *   answers to Prepare             ballot[candidate], which shows each voter as it was when it promised
 *   acknowledgements, and Poll     have[], hasVersion and hasBoth of the master
 *
 * Reductions, and why they hide no violation:
 *
 *   R1  A step of a server is atomic. The code handles one event at a time, and saves its state before anybody hears of it.
 *   R2  A master learns at once what its members have, and commits as much as it may. Committing more only strengthens
 *       noWriteLost, and the master may still put off each step that its knowledge allows.
 *   R3  A promise whose answer is lost is left out. It only forbids steps, and a silent server takes none either.
 *   R4  The election for the last epoch is one step, which is tried in every state with every set of voters. A voter does nothing
 *       after that promise, so it might as well be silent until the end, and promise then. No later master could lack the winner's writes.
 *   R5  Variables that no step will read again are cleared.
 *   R6  If B and C are interchangeable, B is the first of them to stand for election.
 */

/* ---- Bounds and configuration. check.sh sets all of them with -D. A set of servers is a bit mask. ---- */

#define A 1
#define B 2
#define C 4
#define D 8

#ifndef EPOCHS
#define EPOCHS    3       /* the first one, and one for each election */
#define WRITES    2       /* at most 4 */
#define RESTARTS  1       /* crashes that keep the disk */
#define LOSSES    0       /* crashes that lose it */
#define MARKS     0       /* how often a mark is set. Each one may be cleared again */
#define OLD       (A|B|C) /* the list of members at the beginning */
#define NEW       (A|B|C) /* the list after the change of members */
#define CHANGES   0       /* 1 if the two differ */
#define SERVERS   3       /* 4 if one of them has D */
#define WITNESSES 0       /* the servers that are witnesses */
#define OMIT      0       /* the rule that is switched off */
#define CHECKS    3       /* 1: only noWriteLost; 2: only oneMasterPerEpoch. Without some rules both fail */
#define GOAL      false   /* a condition that must be reachable */
#endif
#define SYMMETRIC (!CHANGES && !WITNESSES)

/* The rules that can be switched off, as in machine.go. */
mtype:rule = {
	countReplicas, keepPromise, compareEpochs, awaitStart, keepBothLists, doubtRestart, requireIntact, awaitFsync, /* Q1 to Q11 */
	awaitWitness, witnessPromise, heedMark, inheritMark, awaitRejoin, fsyncFirst, fsyncAlone, doubtMarked,         /* W1 to W7 */
	fsyncChange,           /* Q12 */
	awaitSettled, renewID, /* parts of Q6 and Q8 for which the code has no switch */
	excuseDoubtful         /* no rule of the protocol, but the assumption at isExcused */
}
#define keeps(name) (OMIT != name)

#define when(condition, action) if :: condition -> action :: else fi
#define max(a, b)               ((a) > (b) -> (a) : (b))
#define bit(i)                  (1 << (i))
#define count(set)              (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2 & 1) + ((set) >> 3 & 1))
#define without(a, b)           ((a) & ~(b) & 15)
#define contains(a, b)          (without(b, a) == 0)

/* ---- Data. ----
 *
 * Writes are numbered in the order of their creation, so a sequence of writes is a bit mask, too, and its offset is the number of bits.
 * A server's data are such a sequence, and the newest epoch whose Start they have reached. The stream itself names no epochs. */

#define dataOf(epoch, w) ((epoch) << 4 | (w))
#define reached(data)    ((data) >> 4)
#define writes(data)     ((data) & 15)
#define rank(data)       ((keeps(compareEpochs) -> reached(data) : 0) * 8 + count(data))
#define nextWrite(a, b)  (without(b, a) & -without(b, a)) /* the write of b that follows its prefix a; 0: none */
#define isPrefix(a, b)   (contains(b, a) && (contains(a, b) || nextWrite(a, b) > writes(a)))

/* ---- State. ---- */

/* A version of the group is named by its index in versions[], which grows with the epoch, and then within the term. 0: no group. */
#define PER_TERM   (1 + 2 * MARKS + 2 * CHANGES)
#define VERSIONS   (1 + (EPOCHS - 1) * PER_TERM)
#define firstOf(e) (1 + ((e) - 1) * PER_TERM)
#define epochOf(v) (((v) + PER_TERM - 1) / PER_TERM)

typedef Group {
	unsigned old : 4, new : 4;             /* the members of each list; 0: it is absent. The joint configuration has both */
	unsigned behindOld : 4, behindNew : 4; /* the mark of each list */
	unsigned outsider : 4;                 /* the master of this version, if it is in neither list: any server may win */
	unsigned fsyncedBy : 4                 /* the master that has fsynced all committed writes (W6) */
}

typedef Term {
	byte by;     /* the candidate that owns the epoch; 0: nobody has used it */
	bool begun;
	byte start;  /* the writes that the master has inherited. Their count is Term.Start */
	byte stream; /* those, and the master's own writes */
	byte owed    /* for noWriteLost: the writes that earlier epochs have committed, until the term begins */
}

mtype = { idle, following, preparing, fetching, leading, gone }

typedef Server {
	byte promised, group; /* the group file, which is fsynced at each change */
	bool intact;          /* it is in that file, too (Q11) */
	byte aof;             /* the oldest data that a crash can leave */

	mtype role;
	byte data;
	bool complete; /* it has all that it has ever acknowledged (Q8) */
	byte catchUp;  /* while it is incomplete: the writes that were made before its start */
	byte want;     /* of a candidate: the data that it fetches */

	/* Of a master. */
	byte have[SERVERS];       /* the data that each server has acknowledged in this term; 0: none */
	byte hasVersion, hasBoth; /* who has stored the present version; and who also has the stream up to changedEnd */
	byte changedEnd;          /* the stream when the present version was made */
	byte waived, rejoining;   /* the marked members in these phases (mark.go) */
	byte target[SERVERS]      /* what a rejoining member must acknowledge */
}

/* The answers that a candidate has, including its own. */
typedef Ballot {
	byte newest; /* the newest version among them */
	byte answered, completeVoters, intactVoters;
	byte answer[SERVERS] /* the data of each voter */
}

Server server[SERVERS];
Ballot ballot[SERVERS + 1]; /* the last one is for lastElection */
Term term[EPOCHS + 1];
Group versions[VERSIONS];

byte written, restarts, losses, marks; /* what is used of the bounds */
byte lossyRestarts;                    /* restarts that have lost data */
byte loneWrites;                       /* writes that a master has committed without any replica */
byte excusedWrites;                    /* writes that the winner of an excused election has lacked */
bool hasStood;                         /* for R6: B has stood for election */

/* Scratch variables, which are no part of the state. */
hidden byte i, j, m, e, v, set, voters, teller, prefix, best, result, committed, held, noWriteLost, oneMasterPerEpoch, goalNotReached;

#define me        server[_pid]
#define self      bit(_pid)
#define myGroup   versions[me.group]
#define myTerm    term[me.promised]
#define isWitness (self & WITNESSES)
#define isCurrent isPrefix(me.aof, me.data) /* false from a full resync until the AOF is rewritten */

/* ---- Quorums. l is a list, and behind its mark. With k = 1, a write needs two members, and an election all but one. ---- */

#define members(g)        (g.old | g.new | g.outsider)
#define isJoint(g)        (g.old && g.new)
#define marked(g)         (g.behindOld | g.behindNew)
#define inSync(l, behind) without(l, WITNESSES | (behind))
#define oldList(g)        (keeps(keepBothLists) || !g.new -> g.old : 0)

/* Q1, W1: the servers in set are enough to commit. If the marked member is waived, the other data member suffices. */
#define commits(l, behind, waived, set) (!(l) || ((behind) & (waived) -> contains(set, inSync(l, behind)) : count((l) & (set)) >= 2))

/* Q4, W3: they are enough to elect. */
#define hasVoters(l, behind, set) (count((l) & (set)) >= count(l) - 1 && inSync(l, (keeps(heedMark) -> behind : 0)) & (set))

/* Q6: this master's version is settled. A witness has no stream, so there every unmarked data member needs it. */
#define settles(l, behind) \
	(!(l) || ((l) & WITNESSES -> count((l) & me.hasVersion) >= 2 && contains(me.hasBoth, inSync(l, behind)) : count((l) & me.hasBoth) >= 2))
#define isSettled (settles(myGroup.old, myGroup.behindOld) && settles(myGroup.new, myGroup.behindNew))

/* ---- Steps that several roles share. ---- */

/* stop ends whatever the server does. It takes no more data, and forgets what only a candidate or a master knows. */
inline stop() {
	me.role = idle; me.want = 0; me.hasVersion = 0; me.hasBoth = 0; me.changedEnd = 0; me.waived = 0; me.rejoining = 0;
	for (i : 0 .. SERVERS - 1) { me.have[i] = 0; me.target[i] = 0 }
	clearBallot(_pid)
}

inline clearBallot(c) {
	for (i : 0 .. SERVERS - 1) { ballot[c].answer[i] = 0 }
	ballot[c].newest = 0; ballot[c].answered = 0; ballot[c].completeVoters = 0; ballot[c].intactVoters = 0
}

/* copy takes one step towards the writes in source, which count for epoch from least on. A prefix of them continues by a partial resync,
 * and keeps its old epoch until it has reached least (rank.go). Other data are replaced by a snapshot, which is not older than least. */
inline copy(source, least, epoch) {
	if
	:: isPrefix(me.data, source) ->
		when(reached(me.data) == epoch || !contains(me.data, least) && keeps(awaitStart), me.data = me.data | nextWrite(me.data, source));
		when(contains(me.data, least) || !keeps(awaitStart), me.data = dataOf(epoch, writes(me.data)))
	:: else ->
		when(isCurrent, me.aof = me.data);
		me.data = dataOf(epoch, least)
	fi
}

/* An fsync, or the end of a rewrite, is a step if it makes the server intact (Q11), or if commits (W6) or a change (Q12) wait for it.
 * See restart for others. */
#define mayBeIntact (me.complete && !(marked(myGroup) & self && keeps(doubtMarked))) /* W7 */
#define mayFsync (!me.intact && mayBeIntact && restarts < RESTARTS && !isWitness || \
	(me.role == leading && myGroup.fsyncedBy == self || me.intact && isCurrent && isJoint(myGroup)) && me.aof != me.data)
inline fsync() {
	when(keeps(awaitFsync) || me.intact, me.aof = me.data);
	me.intact = me.intact || mayBeIntact
}

/* ---- A replica (follow.go), and a witness (witnessstore.go). ---- */

/* join handles an answer to Poll: the server saves the master's term and version n, unless it has promised a newer epoch (Q3). */
#define mayJoin(n) ((epochOf(n) >= me.promised || !keeps(keepPromise)) && !(term[epochOf(n)].by & self) && \
	(n > me.group || me.role != following || epochOf(n) != me.promised))
inline join(n) {
	stop();
	me.role = following;
	me.promised = epochOf(n);
	me.group = max(me.group, n)
}

/* replicate takes more of the stream. The acknowledgement is in hear. */
#define mayReplicate (me.role == following && me.data != dataOf(me.promised, myTerm.stream))
inline replicate() { copy(myTerm.stream, myTerm.start, me.promised) }

/* Q8: the server is complete when it has the stream up to an end that the master has named after the server's start. */
#define mayComplete (me.role == following && !me.complete && reached(me.data) == me.promised && contains(me.data, myTerm.stream & me.catchUp))
inline becomeComplete() { me.complete = true; me.catchUp = 0 }

/* store handles Store. W2: the witness takes no version from before its promise. */
#define mayStore(n) (n > me.group && (epochOf(n) >= me.promised || !keeps(witnessPromise)))
inline store(n) { me.group = n; me.promised = max(me.promised, epochOf(n)) }

/* ---- An election (elect.go). ---- */

/* beginPrepare promises an epoch of the server's own. An epoch is a number and the candidate's ID, so no other server can use it, and it
 * need not be the highest one so far. PreVote changes nothing, except that the candidate may hear the version that server n has. */
#define mayStand   (!isWitness && me.group && !(SYMMETRIC && self == C && !hasStood))
#define mayUse(n)  (n < EPOCHS && n > me.promised && (term[n].by == 0 || term[n].by == self) && mayStand)
#define mayTell(n) (n == _pid || !SYMMETRIC && n < SERVERS && server[n].group > me.group && server[n].promised < pick)
inline beginPrepare(epoch, n) {
	stop();
	me.role = preparing;
	me.promised = epoch;
	myTerm.by = self;
	ballot[_pid].newest = server[n].group;
	noteAnswer(_pid, _pid);
	hasStood = SYMMETRIC && (hasStood || self == B)
}

/* noteAnswer puts the present state of server s on ballot c. */
inline noteAnswer(c, s) {
	ballot[c].answered = ballot[c].answered | bit(s);
	ballot[c].completeVoters = ballot[c].completeVoters | (server[s].complete -> bit(s) : 0);
	ballot[c].intactVoters = ballot[c].intactVoters | (server[s].intact && !server[s].complete -> bit(s) : 0);
	ballot[c].answer[s] = server[s].data;
	ballot[c].newest = max(ballot[c].newest, server[s].group)
}

/* promise handles the Prepare of server n. Q3: the voter stops, and saves the epoch before it answers. The guard is
 * grantPromise or alreadyPromised of promiseOutcome. The answer to a staleRequest counts for nothing. */
#define known(c) versions[ballot[c].newest]
#define mayPromise(n) (n < SERVERS && server[n].role == preparing && server[n].promised >= me.promised && me.group && \
	without(members(known(n)), ballot[n].answered) & self)
inline promise(n) {
	stop();
	me.promised = server[n].promised;
	noteAnswer(n, _pid)
}

/* voteResult judges ballot c by each list of the newest version on it, and takes the worse result. */
#define tooFew   0
#define doubtful 1
#define certain  2
#define hasKeptWrites(c) (ballot[c].completeVoters | ballot[c].intactVoters & known(c).fsyncedBy) /* Q8, W6 */
#define allAnswered(c)   contains(ballot[c].answered, without(members(known(c)), WITNESSES))
#define hasData(c)       (keeps(requireIntact) -> ballot[c].completeVoters | ballot[c].intactVoters : ballot[c].answered)
#define hasWaited(c, l, behind)  (hasVoters(l, behind, hasData(c)) && count((l) & ballot[c].answered) >= 2) /* Q12; the wait ends at any time */
#define listResult(c, l, behind) \
	(!(l) || hasVoters(l, behind, hasKeptWrites(c)) -> certain : (allAnswered(c) || hasWaited(c, l, behind) -> doubtful : tooFew))
inline voteResult(c) {
	result = listResult(c, oldList(known(c)), known(c).behindOld);
	i = listResult(c, known(c).new, known(c).behindNew);
	when(i < result, result = i)
}

/* ASSUMPTION. The design accepts that a doubtful election loses writes that crashes have taken from too many disks: from more than k, or
 * from any if the election does without a data member. No election is excused while no crash has lost data, so with appendfsync always
 * none is. The excuse is only for the writes that the chosen data lack. noWriteLost still covers the others, all later ones, and those that
 * a lone master has fsynced. */
#define isExcused(c) (result == doubtful && lossyRestarts > (allAnswered(c) -> 1 : 0) && keeps(excuseDoubtful))
#define hasAll(data, due, excused) contains(data, due & (loneWrites | (excused -> 0 : ~excusedWrites)))

#define checkWrites(holds) noWriteLost = holds || !(CHECKS & 1); assert(noWriteLost)

/* newestUsable sets best to the newest data among the voters that count (Q4). Among equals, the candidate prefers its own. */
inline newestUsable(c) {
	set = without((result == certain -> hasKeptWrites(c) : ballot[c].answered), WITNESSES);
	best = (set & self -> ballot[c].answer[_pid] : 255);
	for (i : 0 .. SERVERS - 1) {
		when(set & bit(i) && (best == 255 || rank(ballot[c].answer[i]) > rank(best)), best = ballot[c].answer[i])
	}
}

/* The code's prepareOutcome also waits for leases, which only delays this step. */
#define quorumPromised (me.role == preparing && listResult(_pid, oldList(known(_pid)), known(_pid).behindOld) != tooFew && \
	listResult(_pid, known(_pid).new, known(_pid).behindNew) != tooFew)
inline chooseSource() {
	voteResult(_pid);
	newestUsable(_pid);
	when(isExcused(_pid), excusedWrites = excusedWrites | without(bit(written) - 1, best));
	if
	:: best == me.data -> win()
	:: else -> beginFetch()
	fi
}

inline beginFetch() {
	v = ballot[_pid].newest;
	stop();
	ballot[_pid].newest = v;
	me.role = fetching;
	me.want = best
}

#define caughtUp (isPrefix(me.want, me.data) && reached(me.data) >= reached(me.want))
inline fetch() { copy(writes(me.want), writes(me.want), reached(me.want)) }

/* win makes the first version of the term from the newest one. The winner has the newest data, so it drops its own mark, and no other (W4). */
inline win() {
	v = ballot[_pid].newest;
	stop();
	beginTerm();
	when(marked(versions[v]) & self && keeps(doubtMarked), me.intact = false); /* W7 */
	newVersion(firstOf(me.promised), v);
	myGroup.behindOld = (keeps(inheritMark) -> without(myGroup.behindOld, self) : 0);
	myGroup.behindNew = (keeps(inheritMark) -> without(myGroup.behindNew, self) : 0);
	myGroup.fsyncedBy = (marked(myGroup) -> myGroup.fsyncedBy & self : 0)
}

/* beginTerm makes the server the master. Its term starts at the end of its data, and adds nothing to them. */
inline beginTerm() {
	oneMasterPerEpoch = !myTerm.begun || !(CHECKS & 2);
	assert(oneMasterPerEpoch);
	checkWrites(hasAll(me.data, myTerm.owed, false));
	myTerm.begun = true; myTerm.start = writes(me.data); myTerm.stream = writes(me.data); myTerm.owed = 0;
	me.role = leading;
	me.data = dataOf(me.promised, writes(me.data));
	becomeComplete()
}

/* lastElection tries each set of voters (R4), and each version that PreVote could add. Any of the newest data might be chosen. */
#define LAST SERVERS
inline lastElection() {
	for (voters : 1 .. bit(SERVERS) - 1) {
		for (j : 0 .. SERVERS - 1) { when(voters & bit(j) && server[j].group, noteAnswer(LAST, j)) }
		v = ballot[LAST].newest;
		for (teller : 0 .. (ballot[LAST].answered == voters && without(voters, WITNESSES) -> SERVERS - 1 : -1)) {
			when(server[teller].group > v || bit(teller) == (voters & -voters), ballot[LAST].newest = max(v, server[teller].group); checkBallot())
		}
		clearBallot(LAST)
	}
}

inline checkBallot() {
	voteResult(LAST);
	when(result != tooFew, newestUsable(LAST));
	for (j : 0 .. (result != tooFew -> SERVERS - 1 : -1)) {
		when(set & bit(j) && rank(server[j].data) == rank(best) && !hasAll(server[j].data, term[EPOCHS].owed, isExcused(LAST)),
			printf("lastElection: voters %d, result %d, version %d, the data of %c win\n", voters, result, ballot[LAST].newest, 'A' + j);
			checkWrites(false))
	}
}

/* ---- The master (lead.go, mark.go, tally.go). ---- */

#define mayWrite (me.role == leading && written < WRITES)
inline write() {
	me.data = me.data | bit(written);
	myTerm.stream = writes(me.data);
	written++
}

/* newVersion makes version n as a copy of another one. The master saves it before anybody hears of it. */
inline newVersion(n, from) {
	assert(epochOf(n) == me.promised); /* PER_TERM suffices */
	versions[n].old = versions[from].old; versions[n].behindOld = versions[from].behindOld;
	versions[n].new = versions[from].new; versions[n].behindNew = versions[from].behindNew;
	versions[n].fsyncedBy = versions[from].fsyncedBy; versions[n].outsider = without(self, versions[n].old | versions[n].new);
	me.group = n;
	me.hasVersion = self; me.hasBoth = 0; me.changedEnd = writes(me.data)
}

inline change() { v = me.group; newVersion(v + 1, v) }

/* After a mark has gone, with its list or by itself, the master forgets the member's phase, and stops its fsyncs. */
inline dropMarks() {
	me.waived = me.waived & marked(myGroup);
	me.rejoining = me.rejoining & marked(myGroup);
	when(!marked(myGroup), myGroup.fsyncedBy = 0)
}

/* Q6: old, then old and new, then new. A master begins no change that removes itself, or the witness while there is a mark. */
#define mayChange (CHANGES && me.role == leading && myGroup.old && (isSettled || !keeps(keepBothLists) || !keeps(awaitSettled)) && \
	(myGroup.new || NEW & self && (NEW & WITNESSES || !marked(myGroup))))
inline changeMembers() {
	change();
	if
	:: !myGroup.new -> myGroup.new = NEW; myGroup.behindNew = myGroup.behindOld & NEW; myGroup.outsider = 0
	:: else -> myGroup.old = 0; myGroup.behindOld = 0; myGroup.outsider = without(self, NEW); dropMarks()
	fi
}

/* mark says that member n may lack writes. It also renews an inherited mark, or that of a member that fails to rejoin. */
#define canMark(l, behind, n) ((l) & WITNESSES && !(behind) && (l) & bit(n))
#define mayMark(n) (me.role == leading && marks < MARKS && without(bit(n), self | WITNESSES) && \
	(canMark(myGroup.old, myGroup.behindOld, n) || canMark(myGroup.new, myGroup.behindNew, n) || \
	me.rejoining & bit(n) || marked(myGroup) & bit(n) && myGroup.fsyncedBy != self))
inline mark(n) {
	when(keeps(fsyncFirst), me.aof = me.data); /* W6 */
	change();
	when(canMark(myGroup.old, myGroup.behindOld, n), myGroup.behindOld = bit(n));
	when(canMark(myGroup.new, myGroup.behindNew, n), myGroup.behindNew = bit(n));
	myGroup.fsyncedBy = self;
	me.waived = without(me.waived, bit(n)); me.rejoining = without(me.rejoining, bit(n)); me.target[n] = 0;
	marks++
}

/* W5, first half: writes need the member again. It must have stored its mark (W7), and acknowledge the stream. */
#define mayRejoin(n) (n < SERVERS && without(marked(myGroup), me.rejoining) & me.hasVersion & bit(n) && me.have[n])
inline rejoin(n) {
	me.waived = without(me.waived, bit(n));
	me.rejoining = me.rejoining | bit(n);
	me.target[n] = writes(me.data)
}

/* W5, second half: the mark goes when the member has all that was committed without it. */
#define mayClear(n) (n < SERVERS && me.rejoining & bit(n) && (contains(me.have[n], me.target[n]) || !keeps(awaitRejoin)))
inline clearMark(n) {
	change();
	myGroup.behindOld = without(myGroup.behindOld, bit(n));
	myGroup.behindNew = without(myGroup.behindNew, bit(n));
	me.target[n] = 0;
	dropMarks()
}

/* hear gives master m the acknowledgement and the Poll of this server, or its answer to Store (R2). */
#define master      server[m]
#define masterGroup versions[master.group]
#define followsIt   (me.role == following && me.promised == master.promised)
#define isInTerm    (followsIt && reached(me.data) == master.promised)
/* Q12: an intact server settles a joint configuration only with what it has fsynced. */
#define settlesWith (me.intact && isJoint(masterGroup) && keeps(fsyncChange) -> me.aof : me.data)
inline hear() {
	when(isInTerm, master.have[_pid] = max(master.have[_pid], me.data));
	when(me.group == master.group && (followsIt || isWitness), master.hasVersion = master.hasVersion | self);
	when(me.group == master.group && (isInTerm || m == _pid) && contains(settlesWith, master.changedEnd),
		master.hasBoth = master.hasBoth | self)
}

/* W1: writes stop waiting for a marked member when two members of each list that marks it have stored the version. */
#define unstored(l, behind) (count((l) & master.hasVersion) < 2 && keeps(awaitWitness) -> behind : 0)
inline waive() {
	set = unstored(masterGroup.old, masterGroup.behindOld) | unstored(masterGroup.new, masterGroup.behindNew) | master.rejoining;
	when(masterGroup.fsyncedBy == bit(m), master.waived = master.waived | without(marked(masterGroup), set))
}

/* Goals. A model in which nothing happens would have both properties, so check.sh demands that these can be reached. */
#define commitsOwnWrite     without(committed, term[master.promised].start)
#define commitAfterFailover (commitsOwnWrite && bit(m) != A && term[master.promised].start)
#define commitAfterChange   (commitsOwnWrite && committed == prefix && !masterGroup.old && set == (bit(m) | without(NEW, OLD)))
#define commitAfterLoss     (excusedWrites & term[EPOCHS].owed && without(commitsOwnWrite, excusedWrites) && bit(m) != A)
#define commitAlone         (committed & loneWrites && bit(m) != A)
#define commitAfterRejoin   (loneWrites && without(committed, loneWrites) && !marked(masterGroup))

/* commit finds the longest prefix of the stream that enough members of each list have (Q1). It is never shorter than Start (Q4). */
#define isEnough(set) (commits(oldList(masterGroup), masterGroup.behindOld, master.waived, set) && \
	commits(masterGroup.new, masterGroup.behindNew, master.waived, set) || !keeps(countReplicas))
#define awaitsFsync (masterGroup.fsyncedBy == bit(m) && keeps(fsyncAlone) && \
	(reached(master.aof) != master.promised || !contains(master.aof, prefix)))
inline commit() {
	committed = 0;
	prefix = (keeps(awaitStart) -> term[master.promised].start : 0);
	do
	:: set = bit(m);
		for (j : 0 .. SERVERS - 1) { when(master.have[j] && contains(master.have[j], prefix), set = set | bit(j)) }
		when(!isEnough(set) || awaitsFsync, break);
		committed = prefix;
		when(prefix == writes(master.data), break);
		prefix = prefix | nextWrite(prefix, master.data)
	od;
	when(WITNESSES && isEnough(bit(m)), loneWrites = loneWrites | committed);
	for (e : master.promised + 1 .. EPOCHS) {
		if
		:: term[e].begun -> checkWrites(hasAll(term[e].start, committed, false))
		:: else -> term[e].owed = term[e].owed | committed
		fi
	}
	goalNotReached = !(GOAL);
	assert(goalNotReached)
}

/* ---- Crashes. ---- */

/* restart keeps the group file. Of the data it keeps the first n writes, and at least those that the AOF is sure to have: any number
 * stands for some fsync or writeback. They keep their epoch if they still reach its Start (Q10). If they end exactly there, the AOF may
 * or may not have the new replication ID. After a full resync, the AOF has either the old data or, with hasID, the new ones. */
#define mayRestart (restarts < RESTARTS && me.group && !isWitness)
#define mayKeep(n) (n == count(me.data) || isCurrent && n >= count(me.aof) && n < count(me.data))
inline restart(n, hasID) {
	best = me.data;
	if
	:: isCurrent ->
		prefix = 0;
		for (j : 1 .. n) { prefix = prefix | nextWrite(prefix, me.data) }
		j = count(term[reached(me.data)].start);
		me.data = dataOf((n > j || n == j && hasID -> reached(me.data) : reached(me.aof)), prefix)
	:: else -> when(!hasID, me.data = me.aof)
	fi;
	when(me.data != best, lossyRestarts++);
	restarts++;
	stop();
	me.aof = me.data;
	me.complete = !keeps(doubtRestart); /* Q8 */
	me.catchUp = bit(written) - 1
}

/* loseDisk ends an ID for good, while its messages stay under way. The machine returns as a server outside OLD. */
inline loseDisk() {
	losses++;
	stop();
	me.group = 0; me.intact = false; me.aof = 0; me.data = 0; me.complete = false; me.catchUp = 0;
	if
	:: keeps(renewID) -> me.role = gone; me.promised = EPOCHS
	:: else -> me.promised = 0; me.catchUp = bit(written) - 1
	fi
}

/* ---- What follows each step. ---- */

inline afterStep() {
	/* Q11, W7: a server is not intact while it acknowledges what its AOF misses, nor while it knows that it is marked. */
	when(!isCurrent && (me.role == following || me.role == leading) || marked(myGroup) & self && keeps(doubtMarked), me.intact = false);

	/* R5: after the last restart it no longer matters what the disks have. */
	for (j : 0 .. (restarts == RESTARTS -> SERVERS - 1 : -1)) {
		server[j].aof = server[j].data;
		server[j].intact = server[j].intact && !server[j].complete
	}
	for (m : 0 .. SERVERS - 1) {
		when(master.role == leading, hear(); waive(); commit(); forgetAcknowledgements())
	}
	for (e : 1 .. (keeps(keepPromise) && keeps(witnessPromise) && keeps(renewID) -> EPOCHS - 1 : 0)) { forgetMessages() }
}

/* R5: what master m has heard is needed again only for a mark or a change of members, or if a commit needs two acknowledgements. */
inline forgetAcknowledgements() {
	when(!CHANGES || !masterGroup.old, master.hasBoth = 0; master.changedEnd = 0);
	when((!CHANGES || !masterGroup.old) && !WITNESSES && !masterGroup.outsider,
		master.hasVersion = 0; for (j : 0 .. SERVERS - 1) { master.have[j] = 0 })
}

/* R5: a version of epoch e is dead if no server has it, and none would take it. So is the stream if nobody could join the term. */
inline forgetMessages() {
	set = 0;
	for (j : 0 .. SERVERS - 1) { when(server[j].promised <= e && (term[e].by != bit(j) || server[j].role != idle), set = set | bit(j)) }
	for (v : firstOf(e) .. firstOf(e + 1) - 1) {
		held = !members(versions[v]);
		for (j : 0 .. (held -> -1 : SERVERS - 1)) {
			held = held || server[j].group == v || ballot[j].newest == v || server[j].group < v && set & bit(j)
		}
		when(!held, versions[v].old = 0; versions[v].new = 0; versions[v].behindOld = 0; versions[v].behindNew = 0;
			versions[v].outsider = 0; versions[v].fsyncedBy = 0)
	}
	when(!without(set, WITNESSES), term[e].by = A|B|C|D; term[e].stream = 0; term[e].owed = 0; when(restarts == RESTARTS, term[e].start = 0))
}

/* ---- The servers. ---- */

/* ANY sets x to any number for which may(x) holds, and is not executable if there is none. */
#define FIVE(x, may, n)     :: may((n)) -> x = n :: may((n + 1)) -> x = n + 1 :: may((n + 2)) -> x = n + 2 \
	:: may((n + 3)) -> x = n + 3 :: may((n + 4)) -> x = n + 4
#define ANY(x, may)         if FIVE(x, may, 0) fi
#define ANY_VERSION(x, may) if FIVE(x, may, 1) FIVE(x, may, 6) FIVE(x, may, 11) fi
#if EPOCHS > 5 || WRITES > 4 || VERSIONS > 16
#error The bounds exceed what ANY and the bit masks cover.
#endif
#define mayTake(n)          (n < VERSIONS && members(versions[n]) && (isWitness -> mayStore(n) : mayJoin(n)))

/* STEP also prints a line of a counterexample. */
#define STEP(name, action) d_step { action; printf("%c ", 'A' + _pid); printf(name); printf(": %e, promise %d, version %d, data %d/%d\n", \
	me.role, me.promised, me.group, reached(me.data), writes(me.data)) }

/* At the beginning A is the master of epoch 1, and has heard that all members have its version and its empty stream. */
inline begin() {
	for (j : 0 .. SERVERS - 1) {
		server[j].role = idle;
		server[j].complete = (OLD | WITNESSES) & bit(j) && true; /* a witness acknowledges nothing, so it is always complete */
		when(OLD & bit(j), server[j].promised = 1; server[j].group = 1);
		when(without(OLD, WITNESSES) & bit(j), server[j].role = following; server[j].intact = true;
			server[j].data = dataOf(1, 0); server[j].aof = dataOf(1, 0); me.have[j] = dataOf(1, 0))
	}
	me.role = leading; me.have[0] = 0; me.hasVersion = OLD; me.hasBoth = without(OLD, WITNESSES);
	myGroup.old = OLD; myTerm.by = A; myTerm.begun = true
}

active [SERVERS] proctype Member() {
	byte pick, other;
	d_step { _pid == 0 || server[0].role; when(_pid == 0, begin(); afterStep()); skip }
end:	do
	:: d_step { _pid == 0 && term[EPOCHS].owed -> lastElection(); skip }
	:: atomic {
		if
		:: ANY_VERSION(pick, mayTake);
			if
			:: isWitness -> STEP("store", store(pick))
			:: else -> STEP("join", join(pick))
			fi
		:: mayReplicate -> STEP("replicate", replicate())
		:: mayComplete -> STEP("becomeComplete", becomeComplete())
		:: mayFsync -> STEP("fsync", fsync())

		:: ANY(pick, mayUse); ANY(other, mayTell); STEP("beginPrepare", beginPrepare(pick, other))
		:: ANY(pick, mayPromise); STEP("promise", promise(pick))
		:: quorumPromised -> STEP("chooseSource", chooseSource())
		:: me.role == fetching && me.data != me.want -> STEP("fetch", fetch())
		:: me.role == fetching && caughtUp -> STEP("win", win())

		:: mayWrite -> STEP("write", write())
		:: mayChange -> STEP("changeMembers", changeMembers())
#if WITNESSES
		:: ANY(pick, mayMark); STEP("mark", mark(pick))
		:: ANY(pick, mayRejoin); STEP("rejoin", rejoin(pick))
		:: ANY(pick, mayClear); STEP("clearMark", clearMark(pick))
#endif
		:: mayRestart -> ANY(pick, mayKeep); if :: other = false :: other = true fi; STEP("restart", restart(pick, other))
		:: losses < LOSSES && me.group -> STEP("loseDisk", loseDisk())
		fi;
		d_step { afterStep(); pick = 0; other = 0 }
	}
	od
}
