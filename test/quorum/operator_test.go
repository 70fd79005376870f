package quorum

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"kvorum/base/slot"
	"kvorum/internal/seed"
	"kvorum/test/netns"
	"kvorum/test/peer"
)

// Histories with an operator, who does at random what the manual allows. A deployment lives through rounds:
//
//	clients start ─► a step, and a fault after it or during it ─► writes come back ─► all is whole ─► clients stop ─► checks
//
// A step and a fault overlap only if the manual promises that no write is lost then. Safety is what porcupine says of the histories;
// liveness_test.go defines liveness. A seed chooses the deployment, the steps and the faults, but not how processes interleave.

var (
	deployments = flag.Int("deployments", 3, "deployments with an operator; each has the next seed, and -faults faults")
	onlyStep    = flag.String("step", "", "the only steps of the operator, with commas between them")
	onlyFault   = flag.String("with", "", "the only faults that the operator meets, with commas between them")
	slowFaults  = flag.Bool("slow", false, "addresses also change under Sentinels, which can take them half a minute, and directories are copied")
	// The default only ends tests that hang: on a busy machine no bound holds.
	recovery = flag.Duration("recovery", 2*time.Minute, "time within which writes must come back")
)

const (
	// releasedVariable names the binary of an earlier release, with which some deployments begin. Without it none is upgraded.
	releasedVariable = "KVORUM_RELEASED"
	operatorPace     = 20 * time.Millisecond // pause between two operations of a client
	noMachine        = -1
)

// operator runs a site under faults. All of its methods are called by the test's goroutine.
type operator struct {
	t *testing.T
	*site
	*workload

	steps  []step
	faults []fault
	rounds []string // the step and the fault of each round so far
	ledger *ledger  // nil in a synchronous site, which has histories instead

	version int     // version of the library of functions that was loaded last; 0: none
	spares  []*node // nodes that were removed from the cluster, and still run

	events      []event // what is left of the present fault
	eventAt     time.Time
	inEvent     bool
	partitioned int // host that the present fault has cut off, or noMachine

	attendedAt    time.Time
	advised       map[advice]time.Time // since when a status has named a command
	followed      []advice
	longestOutage time.Duration

	verified map[instance]verdict
}

// verdict is what was known of an instance when its history was last found linearizable.
type verdict struct {
	operations int
	outcome    string // of readAll
}

func TestHistoriesWithAnOperator(t *testing.T) {
	t.Parallel()
	operate(t, newOperator)
}

// operate runs -deployments sites side by side.
func operate(t *testing.T, newOperator func(*testing.T, uint64, topology) *operator) {
	first := seed.Or(t, *flagSeed)
	for i := range uint64(*deployments) {
		seed := first + i
		kind := []topology{manual, sentinels, clustered}[seed%3]
		t.Run(fmt.Sprint(kind, "-", seed), func(t *testing.T) {
			t.Parallel()
			t.Logf("-seed %d -deployments 1", seed)
			newOperator(t, seed, kind).run()
		})
	}
}

func newOperator(t *testing.T, seed uint64, kind topology) *operator {
	random := rand.New(rand.NewPCG(seed, 3))
	s := &site{
		t: t, net: netns.New(t, seed, siteHosts), random: random, topology: kind, release: peer.Binary(t),
		persistence: pick(random, []persistence{noAOF, everysec, always, always}),
		settings: map[string]string{
			"min-sync-replicas": "1", "min-sync-timeout": "1000", "save": `""`, "repl-diskless-sync-delay": "0",
			"maxclients": strconv.Itoa(clientsMax), "shutdown-timeout": "2",
			"shutdown-on-sigterm": pick(random, []string{"default", "failover"}),
			"repl-backlog-size":   pick(random, []string{"16kb", "1mb"}), // the small one makes full resyncs common
			"rdb-key-save-delay":  pick(random, []string{"0", "5000"}),   // the delay stands for a large data set
		},
	}
	if s.persistence != noAOF {
		s.settings["appendonly"], s.settings["appendfsync"] = "yes", string(s.persistence)
	}
	if kind == clustered {
		s.settings["cluster-require-full-coverage"], s.settings["cluster-allow-replica-migration"] = "no", "no"
	}
	upgrades := random.IntN(4) == 0 && *onlyStep == "" || *onlyStep == upgrade.name
	if released := os.Getenv(releasedVariable); released != "" && upgrades {
		s.release = released
	}
	o := &operator{t: t, site: s, workload: newWorkload(t), steps: steps, faults: syncFaults, partitioned: noMachine, verified: make(map[instance]verdict)}
	o.unknownsMax = 5
	return o
}

// note logs what happens, with a time as the log files of servers have it.
func (o *operator) note(format string, args ...any) {
	o.t.Helper()
	o.t.Log(time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

func (o *operator) fail(format string, args ...any) {
	o.t.Helper()
	o.note("FAILURE: "+format, args...)
	o.t.Logf("the rounds of %s:\n%s", o.t.Name(), strings.Join(o.rounds, "\n"))
	o.explain()
	o.t.FailNow()
}

func (o *operator) run() {
	o.note("%s, %s, %s, %v", o.topology, o.persistence, o.release, o.settings)
	o.build()
	o.awaitWhole()
	round, summary := o.round, o.summary
	if o.async {
		round, summary = o.roundAsync, o.ledger.summary
	}
	for range *faults {
		round()
	}
	o.note("%d faults, %d steps that a status has named, %v without writes at most; %s",
		*faults, len(o.followed), o.longestOutage.Round(time.Millisecond), summary())
}

// round takes one step, and causes one fault.
func (o *operator) round() {
	o.object.Add(1)
	sh := o.shardOfObject()
	st := o.chooseStep(sh)
	overlaps := !st.alone && o.random.IntN(2) == 0
	f := o.chooseFault(st, overlaps)
	o.noteRound(st, f, fmt.Sprintf("overlapping: %v; servers %s, min-sync-replicas %d", overlaps, sh.nodes, o.needed()))

	o.chooseMix(st)
	entrances := o.entrances() // each has a client that only reads, and one that also writes
	endClients := o.runClients(operatorPace, len(entrances), slices.Concat(entrances, entrances, entrances[:1])...)
	o.awaitAcknowledged(5)
	if overlaps {
		o.overlap(st, f, sh)
	} else {
		st.take(o, sh)
		o.settle()
		o.endure(f, o.shardOfObject())
	}
	o.settle()
	o.awaitClients()
	endClients()
	o.verify()
}

// noteRound logs the beginning of a round, and keeps the line for a failure.
func (o *operator) noteRound(st step, f fault, details string) {
	line := fmt.Sprintf("round %d: step %s, fault %s, %s", o.object.Load(), st.name, f.name, details)
	o.rounds = append(o.rounds, line)
	o.note("%s", line)
}

// settle waits until writes come back, and then until all is whole.
func (o *operator) settle() {
	o.t.Helper()
	o.awaitFaultEnd()
	o.awaitWrites()
	o.awaitWhole()
}

// overlap takes a step during a fault. Either may begin first.
func (o *operator) overlap(st step, f fault, sh *shard) {
	events := f.events(o, sh, o.chooseVictim(sh))
	if o.random.IntN(2) == 0 {
		events[0].after = o.moment()
	}
	o.schedule(events)
	st.take(o, sh)
}

// endure causes a fault. If the other servers have to go on, it may last until they have.
func (o *operator) endure(f fault, sh *shard) {
	victim := o.chooseVictim(sh)
	events := f.events(o, sh, victim)
	if f.single && o.keepsMajority(victim) && o.random.IntN(3) > 0 {
		events[0].do()
		events = events[1:]
		if o.hasQuorum() {
			o.awaitWrites()
			events[0].after = o.moment()
		}
	}
	o.schedule(events)
}

// keepsMajority reports whether most masters of a cluster are on other hosts than a server.
func (o *operator) keepsMajority(n *node) bool {
	others := 0
	for _, sh := range o.shards {
		if o.awaitMaster(sh).machine != n.machine {
			others++
		}
	}
	return o.topology != clustered || 2*others > len(o.shards)
}

// chooseStep returns a step that is possible now.
func (o *operator) chooseStep(sh *shard) step {
	if o.release != peer.Binary(o.t) {
		return upgrade
	}
	possible := slices.DeleteFunc(slices.Clone(o.steps), func(st step) bool {
		return st.possible != nil && !st.possible(o, sh) || *onlyStep != "" && !slices.Contains(strings.Split(*onlyStep, ","), st.name)
	})
	if len(possible) == 0 {
		return step{name: "none", take: func(*operator, *shard) {}}
	}
	return pick(o.random, possible)
}

// chooseFault returns a fault that loses no acknowledged write, by "What survives what" in docs/ops/sync.md.
func (o *operator) chooseFault(st step, overlaps bool) fault {
	allowed := slices.DeleteFunc(slices.Clone(o.faults), func(f fault) bool {
		switch {
		case f.moves && (overlaps || !o.addressesMayChange()):
			return true
		case slices.Contains(f.slowIn, o.topology) && !*slowFaults:
			return true
		case o.async:
			return false
		case f.several && o.persistence != always:
			return true
		case !overlaps || f.harm == harmless:
			return false
		case f.harm == losesDisk:
			return true
		}
		return st.harm != harmless && o.persistence != always
	})
	wanted := slices.DeleteFunc(slices.Clone(allowed), func(f fault) bool { return !slices.Contains(strings.Split(*onlyFault, ","), f.name) })
	if len(wanted) > 0 {
		allowed = wanted
	}
	return pick(o.random, allowed)
}

// chooseVictim returns the master more often than any replica.
func (o *operator) chooseVictim(sh *shard) *node {
	if o.random.IntN(2) == 0 {
		return o.awaitMaster(sh)
	}
	return pick(o.random, sh.nodes)
}

// chooseMix says what the clients do in a round. After FLUSHALL they use one queue, so that the data set is often empty.
func (o *operator) chooseMix(st step) {
	o.mix, o.operationsMax = fullMix, 200
	switch {
	case st.empties:
		o.mix, o.operationsMax = queueMix, 2000
	case o.version == 0:
		o.mix = slices.DeleteFunc(slices.Clone(fullMix), func(k kind) bool { return k == swapInFunction })
	}
}

// awaitMaster waits until a shard has a master.
func (o *operator) awaitMaster(sh *shard) (master *node) {
	o.t.Helper()
	o.until("the group has a master", func() string {
		master = sh.master()
		return unless(master != nil, "none of %s is", sh.nodes)
	})
	return master
}

// shardOfObject returns the shard that has the object of the clients.
func (o *operator) shardOfObject() *shard {
	owner := 0
	if o.topology == clustered {
		number := slot.Of([]byte(tag(int(o.object.Load()))))
		o.until("a master has the object", func() string {
			owner = slices.IndexFunc(o.shards, func(sh *shard) bool {
				served := o.awaitMaster(sh).slots()
				return served.Has(number)
			})
			return unless(owner >= 0, "nobody serves slot %d", number)
		})
	}
	return o.shards[owner]
}

// awaitAcknowledged waits until the clients have written some more.
func (o *operator) awaitAcknowledged(count int64) {
	o.t.Helper()
	goal := o.writes.Load() + count
	o.until("clients write", func() string { return unless(o.writes.Load() >= goal, "no write is acknowledged") })
}

// verify checks safety: all histories, the functions, the expiry of locks, and that replicas have the data of their masters.
func (o *operator) verify() {
	r := &reader{w: o.workload, number: -1, endpoints: o.serverEndpoints}
	defer r.hangUp()
	for _, id := range o.instances() {
		operations := len(o.historyOf(id))
		if id.object == int(o.object.Load()) {
			o.until("the lock expires", func() string {
				return unless(o.read(r, readLock, id) == "", "%v still has it", id)
			})
		}
		now := verdict{operations, o.read(r, readAll, id)}
		if now != o.verified[id] && !porcupine.CheckOperations(model, o.historyOf(id)) {
			o.fail("the history of object %v is not linearizable:\n%s", id, o.describe(id))
		}
		o.verified[id] = verdict{len(o.historyOf(id)), now.outcome}
	}
	o.awaitEqualData()
}

// awaitEqualData waits until replicas have the data of their masters.
func (o *operator) awaitEqualData() {
	for _, sh := range o.shards {
		o.until("all servers have the same data, and the newest functions", func() string { return o.divergence(sh) })
	}
}

// read returns the outcome of a read.
func (o *operator) read(r *reader, k kind, id instance) string {
	o.until("a read is answered", func() string {
		read := func() bool { return r.do(operation{kind: k, instance: id}) }
		return unless(read() || r.at != "" && read(), "the reply is %q", r.outcome) // a redirection is followed at once
	})
	return r.outcome
}

// divergence says how a server of a shard differs from the others, or from what the operator has loaded.
func (o *operator) divergence(sh *shard) string {
	want := sh.nodes[0].ask("DEBUG DIGEST")
	for _, n := range sh.nodes {
		if have := n.ask("DEBUG DIGEST"); have != want || strings.HasPrefix(have, "-") {
			return fmt.Sprintf("%s has the digest %s, and %s has %s", sh.nodes[0], want, n, have)
		}
		if o.version == 0 {
			continue
		}
		if have := n.ask("FCALL_RO version 0"); have != strconv.Itoa(o.version) {
			return fmt.Sprintf("version %d of the functions was acknowledged, and %s says %s", o.version, n, have)
		}
	}
	return ""
}
