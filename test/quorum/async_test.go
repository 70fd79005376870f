package quorum

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"kvorum/base/nodeinfo"
	discovery "kvorum/client/topology"
	"kvorum/test/deploy"
	"kvorum/test/netns"
	"kvorum/test/peer"
)

// The operator with asynchronous replication. The servers have the defaults of the Debian package: save points, no AOF, a backlog of
// 1 MB, and 5 seconds before a full resync. Only failure detection is quicker. Steps and faults never overlap.
//
// A1: no write is lost that all replicas have acknowledged. A2: a planned failover loses no write that the master has acknowledged.
// A3: writes come back without the operator; in plain replication, when the master is back. A4: replicas end with the data of their
// master. A5: an unrelated server keeps its data and its role.
// A6: a copy of a data directory neither joins the deployment nor takes data from it.

var asyncSteps = []step{
	{name: "switchover", take: func(o *operator, sh *shard) { o.switchOver(sh, o.awaitMaster(sh)) }},
	{name: "switchover-and-restarts", take: (*operator).switchOverAndRestart},
	{name: "save", take: (*operator).save},
	{name: "toggle-aof", take: (*operator).toggleAOF},
	{name: "abandon-aof", take: func(o *operator, sh *shard) { o.abandonAOF(o.chooseServers(sh)...) }},
	{name: "change-dir", take: (*operator).changeDir},
}

var asyncFaults = slices.Concat(commonFaults, []fault{
	killBriefly, killBriefly, // a service manager makes this the most common one
	{name: "terminate", events: func(o *operator, _ *shard, n *node) []event { return []event{{do: func() { o.restart(n) }}} }},
	{name: "terminate-all", events: func(o *operator, sh *shard, _ *node) []event { return []event{{do: func() { o.restart(sh.nodes...) }}} }},
	{name: "new-address", slowIn: []topology{sentinels}, events: (*operator).restartElsewhere},
	// A copy is recognized only if its original answers in time, which on a busy machine it may not.
	{name: "copied-directory", slowIn: []topology{manual, sentinels, clustered}, events: (*operator).runCopy},
	{name: "closed-replicas", events: (*operator).crashBehindClosedReplicas},
})

func TestAsynchronousDeployments(t *testing.T) {
	t.Parallel()
	operate(t, func(t *testing.T, seed uint64, kind topology) *operator {
		s := &site{
			t: t, net: netns.New(t, seed, siteHosts), random: rand.New(rand.NewPCG(seed, 4)), topology: kind, release: peer.Binary(t),
			async: true, persistence: noAOF,
		}
		return &operator{t: t, site: s, workload: newWorkload(t), steps: asyncSteps, faults: asyncFaults, ledger: &ledger{}, partitioned: noMachine}
	})
}

// roundAsync takes one step, and causes one fault when the site has settled.
func (o *operator) roundAsync() {
	o.object.Add(1)
	sh := o.shardOfObject()
	st := o.chooseStep(sh)
	f := o.chooseFault(st, false)
	overflows := o.random.IntN(3) == 0
	o.noteRound(st, f, fmt.Sprintf("the backlog overflows: %v; servers %s, master %s", overflows, sh.nodes, o.awaitMaster(sh)))

	writers, endWriters := o.runWriters(len(sh.nodes)-1, overflows)
	o.awaitReplicated(writers)
	began := time.Now()
	st.take(o, sh)
	o.settle()
	if o.topology == manual {
		o.ledger.requireSince(began) // no automatic failover can race with an orderly restart
	}
	o.awaitReplicated(writers)

	o.note("the master is %s", o.awaitMaster(sh))
	o.endure(f, sh)
	o.settle()
	o.awaitReplicated(writers)
	endWriters()

	o.awaitEqualData()
	o.verifyLedger()
}

// unsettled says why an asynchronous site has not settled.
func (s *site) unsettled() string {
	d := discovery.Deployment{MasterName: "main"}
	for _, n := range s.nodes() {
		d.Servers = append(d.Servers, discovery.Process{Name: n.address(), Do: n.node().Do})
	}
	for i, sentinel := range s.sentinels {
		d.Sentinels = append(d.Sentinels, discovery.Process{Name: s.net.Host(i), Do: deploy.Node{Server: sentinel}.Do})
	}
	err := discovery.Settled(d)
	return unless(err == nil, "%v", err)
}

// switchOverAsync holds a planned failover by the command that the manual has for the site, and enters A2 into the ledger.
func (o *operator) switchOverAsync(sh *shard, from *node) {
	const attemptTime = 10 * time.Second // each kind of failover has been given up by then
	began, to := time.Now(), pick(o.random, sh.without(from))
	at, request := from.Server, []string{"FAILOVER", "TO", to.host, fmt.Sprint(to.port), "TIMEOUT", "5000"}
	switch o.topology {
	case sentinels:
		at, request = pick(o.random, o.sentinels), []string{"SENTINEL", "FAILOVER", "main"}
	case clustered:
		at, request = to.Server, []string{"CLUSTER", "FAILOVER"}
	}

	var acceptedAt time.Time
	reply := ""
	o.insist(fmt.Sprint("a replica takes over from ", from), func() string {
		if slices.ContainsFunc(sh.without(from), func(n *node) bool { return n.status().Role == nodeinfo.Master }) {
			return ""
		}
		if time.Since(acceptedAt) > attemptTime {
			reply = ask(at, request...)
			o.note("%s: %s", request, reply)
			if reply == "OK" {
				acceptedAt = time.Now()
			}
		}
		return "the last order had the reply: " + reply
	})

	// The two servers of a FAILOVER have to remember their roles by themselves. REPLICAOF lasts only with CONFIG REWRITE.
	if o.topology == manual {
		for _, n := range where(sh.without(from), func(n *node) bool { return n != to }) {
			o.orderAll(n, to.replicaOf(), "CONFIG REWRITE")
		}
	}
	o.settle()
	o.ledger.requireSince(began)
}
