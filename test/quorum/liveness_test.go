package quorum

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/base/slot"
)

// How the operator waits, and what must have come about by then.
//
// Liveness: while enough members are up and connected, writes come back within -recovery. Or else the status of a server names a
// command, and they come back within the same time after the operator has sent it. The operator does nothing else for them, but
// to tell a server without files who its master is.

const (
	pollInterval      = 25 * time.Millisecond
	pollIntervalAsync = 200 * time.Millisecond // dozens of asynchronous sites run at a time, and their faults overlap no step
	attendEvery       = 250 * time.Millisecond
	// stepShare is how many times -recovery an action of the operator may take. Sentinels look for new replicas every 10 seconds.
	stepShare = 4
)

// remedies finds the command that a status names.
var remedies = regexp.MustCompile(`SYNCGROUP (FORGET [\d.]+:\d+|SALVAGE|LEAVE)|REPLICAOF NO ONE|CLUSTER FAILOVER FORCE`)

// advice is a command that the status of a server names.
type advice struct {
	at      *node
	command string
}

// until waits until lacks returns "". Any other result says what is missing. Faults begin and end meanwhile, and the time during
// a fault does not count.
func (o *operator) until(what string, lacks func() string) {
	o.t.Helper()
	o.within(stepShare**recovery, what, lacks)
}

// within is until with a time limit. The limit begins anew when the operator has followed advice for the first time.
func (o *operator) within(limit time.Duration, what string, lacks func() string) {
	o.t.Helper()
	since, followed := time.Now(), len(o.followed)
	pause := pollInterval
	if o.async {
		pause = pollIntervalAsync
	}
	for first := true; ; {
		o.advanceFault()
		asked := time.Now()
		missing := lacks()
		if missing == "" {
			return
		}
		o.attend()
		switch {
		case len(o.events) > 0:
			since = time.Now()
		case first && len(o.followed) > followed:
			since, first = time.Now(), false
		case asked.Sub(since) > limit:
			o.fail("waited %v in vain until %s: %s", limit, what, missing)
		}
		time.Sleep(pause) // between two checks of the condition
	}
}

// order repeats a request until its reply is no error.
func (o *operator) order(n *node, request string) {
	o.t.Helper()
	o.until(fmt.Sprint(n, " accepts ", request), func() string { return errorIn(n.ask(request)) })
}

// errorIn returns a reply if it is an error, else "".
func errorIn(reply string) string {
	if strings.HasPrefix(reply, "-") {
		return reply
	}
	return ""
}

// unless returns a text unless a condition holds.
func unless(holds bool, format string, args ...any) string {
	if holds {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

// attend does what an operator does while waiting.
func (o *operator) attend() {
	if time.Since(o.attendedAt) < attendEvery {
		return
	}
	o.attendedAt = time.Now()
	for _, n := range o.running {
		if !n.down && !n.Alive() {
			o.fail("%s has ended by itself", n)
		}
	}
	if o.async {
		return // writes have to come back without help
	}
	for _, sh := range o.shards {
		o.attachFresh(sh)
	}
	if len(o.events) > 0 {
		clear(o.advised) // too few members may be up and connected
		return
	}
	o.readAdvice()
}

// attachFresh tells servers without files who their master is. Their configuration may name a former one, or none.
func (o *operator) attachFresh(sh *shard) {
	for _, n := range where(sh.nodes, func(n *node) bool { return n.fresh && n.reachable() }) {
		info, master := n.info(), sh.master()
		switch {
		case info["sync_promise"] == "holds":
			n.fresh = false
		case o.topology != clustered && master != nil && master != n && info["master_port"] != strconv.Itoa(master.port):
			o.note("%s at %s, which has no files: %s", master.replicaOf(), n, n.ask(master.replicaOf()))
		}
	}
}

// readAdvice follows advice that a status has given for so long that nothing is to be expected of waiting.
func (o *operator) readAdvice() {
	timeout := 6 * time.Second
	if o.topology == manual {
		timeout = 2 * time.Second
	}
	standing := make(map[advice]time.Time)
	for _, n := range o.connected() {
		info := n.info()
		status := info["sync_promise_reason"]
		if status == "" && info["role"] == "master" && len(o.connected()) == len(o.nodes()) { // else a warning is no news
			status = info["sync_warning"]
		}
		a := advice{n, remedies.FindString(status)}
		if a.command == "" {
			continue
		}
		since, known := o.advised[a]
		if !known {
			since = time.Now()
		}
		if time.Since(since) > timeout {
			if o.follow(a, status) {
				clear(o.advised)
				return
			}
			since = time.Now() // SYNCGROUP SALVAGE interrupts an election, so it is not asked at each poll
		}
		standing[a] = since
	}
	o.advised = standing
}

// follow sends the command that a status names, and reports whether the operator was willing to.
func (o *operator) follow(a advice, status string) bool {
	command := a.command
	if !o.areGone(command) {
		return false
	}
	if command == "SYNCGROUP SALVAGE" {
		risk := a.at.ask(command)
		if !strings.Contains(risk, "ACCEPT-LOSS") || !o.areGone(risk) {
			o.note("%s says %q, but SYNCGROUP SALVAGE says %q", a.at, status, risk)
			return false
		}
		command += " ACCEPT-LOSS"
	}
	reply := a.at.ask(command)
	o.note("%s says %q; %s: %s", a.at, status, command, reply)
	if errorIn(reply) == "" {
		o.followed = append(o.followed, a)
	}
	return true
}

// areGone reports whether the servers that a text names are gone for good, as the manual demands for FORGET and SALVAGE. One that has
// lost its files is another server.
func (o *operator) areGone(text string) bool {
	return !slices.ContainsFunc(o.nodes(), func(n *node) bool { return !n.fresh && strings.Contains(text, n.address()) })
}

// connected returns the servers that no fault affects.
func (o *operator) connected() []*node {
	return where(o.nodes(), func(n *node) bool { return n.reachable() && n.machine != o.partitioned })
}

// hasQuorum reports whether enough members of each group are up and connected for writes and for an election.
func (o *operator) hasQuorum() bool {
	connected := o.connected()
	if o.async {
		return o.topology != manual || slices.Contains(connected, o.shards[0].master())
	}
	return !slices.ContainsFunc(o.shards, func(sh *shard) bool {
		up := len(where(sh.nodes, func(n *node) bool { return slices.Contains(connected, n) }))
		return up <= o.needed() || up < len(sh.nodes)-o.needed()
	})
}

// probe is a write that leaves no key, so that an empty data set stays empty.
const probe = "redis.call('set', KEYS[1], 1) return redis.call('del', KEYS[1])"

// awaitWrites checks liveness: each shard acknowledges a write in time, after one step of the operator at most.
func (o *operator) awaitWrites() {
	o.t.Helper()
	began, followed := time.Now(), len(o.followed)
	keys := []string{tag(int(o.object.Load())) + "probe"}
	if o.topology == clustered {
		keys = append(keys, "{b}probe", "{c}probe", "{d}probe", "{a}probe") // one in each quarter of the slots
	}
	o.within(*recovery, "writes come back", func() string {
		var refusals []string
		for _, n := range o.connected() {
			info, reply := n.info(), "nothing"
			if info["role"] == "master" {
				keys = slices.DeleteFunc(keys, func(key string) bool { reply = n.do("EVAL", probe, "1", key); return reply == "1" })
			}
			refusals = append(refusals, fmt.Sprintf("\n%s, a %s, replies %.40s; reason: %s", n, info["role"], reply, info["sync_promise_reason"]))
		}
		return unless(len(keys) == 0, "no server writes %s:%s", keys, strings.Join(refusals, ""))
	})
	o.longestOutage = max(o.longestOutage, time.Since(began))
	for _, sh := range o.shards {
		steps := slices.DeleteFunc(slices.Clone(o.followed[followed:]), func(a advice) bool { return !slices.Contains(sh.nodes, a.at) })
		// On a busy machine the same step may be needed twice.
		if slices.ContainsFunc(steps, func(a advice) bool { return a.command != steps[0].command }) {
			o.fail("writes have come back only after several steps")
		}
	}
}

// awaitClients checks that each kind of client can write again.
func (o *operator) awaitClients() {
	o.t.Helper()
	for _, endpoints := range o.entrances() {
		r := &reader{w: o.workload, number: -1, endpoints: func() []endpoint { return slices.DeleteFunc(endpoints(), o.leadsToSpare) }}
		o.within(*recovery, "each kind of client can write", func() string {
			return unless(r.do(operation{kind: pop, instance: o.current()}), "a client of %s gets %q", endpoints()[0].address, r.outcome)
		})
		r.hangUp()
	}
}

// leadsToSpare reports whether an endpoint is the proxy port of a removed node. A request there waits for a master until it times out.
func (o *operator) leadsToSpare(e endpoint) bool {
	return slices.ContainsFunc(o.spares, func(n *node) bool { return e.address == n.plainAddress() })
}

// awaitWhole waits until the status says that all is well. The manual lets an operator go on then.
func (o *operator) awaitWhole() {
	o.t.Helper()
	o.until("the deployment is whole", func() string {
		if o.async {
			return o.unsettled()
		}
		for _, sh := range o.shards {
			if missing := o.shardLacks(sh); missing != "" {
				return missing
			}
		}
		return ""
	})
}

// shardLacks says what keeps a shard from being whole.
func (o *operator) shardLacks(sh *shard) string {
	master := sh.master()
	if master == nil {
		return fmt.Sprint("none of ", sh.nodes, " is the master")
	}
	want := map[string]string{
		"sync_promise": "holds", "sync_members": strconv.Itoa(len(sh.nodes)), "sync_members_changing": "0",
		"sync_replicas_needed": strconv.Itoa(o.needed()), "sync_epoch": master.info()["sync_epoch"],
	}
	for _, n := range sh.nodes {
		info := n.info()
		for field, value := range want {
			if info[field] != value {
				return fmt.Sprintf("%s has %s:%s instead of %s (%s)", n, field, info[field], value, info["sync_promise_reason"])
			}
		}
		n.fresh = false
	}
	if o.topology == clustered {
		return o.clusterLacks(sh, master)
	}
	return o.sentinelsLack(sh, master)
}

// sentinelsLack says what a Sentinel does not know of a shard yet.
func (o *operator) sentinelsLack(sh *shard, master *node) string {
	for _, s := range o.sentinels {
		about, replicas := ask(s, "SENTINEL", "MASTER", "main"), ask(s, "SENTINEL", "REPLICAS", "main")
		if !works(about, master, "master") || !strings.Contains(about, "num-other-sentinels 2") {
			return fmt.Sprintf("the master is %s, and a Sentinel says: %s", master, about)
		}
		for _, n := range sh.without(master) {
			if !works(replicas, n, "slave") {
				return fmt.Sprintf("%s is a replica, and a Sentinel says: %s", n, replicas)
			}
		}
	}
	return ""
}

// works reports whether the reply of a Sentinel has a server with a role, and with no other flag.
func works(reply string, n *node, role string) bool {
	return regexp.MustCompile(fmt.Sprintf(` port %d runid \w+ flags %s `, n.port, role)).MatchString(reply)
}

// clusterLacks says what a node does not know of a shard yet.
func (o *operator) clusterLacks(sh *shard, master *node) string {
	id := master.id()
	for _, n := range o.nodes() {
		known := n.ask("CLUSTER NODES")
		switch {
		case strings.Count(known, "slave "+id) != len(sh.nodes)-1, strings.Count(known, "\n") != len(o.nodes()), strings.Contains(known, "fail"):
			return fmt.Sprintf("%s is the master of %s, and %s knows:\n%s", master, sh.nodes, n, known)
		case !strings.Contains(n.ask("CLUSTER INFO"), "cluster_state:ok"):
			return fmt.Sprint(n, " says that the cluster is down")
		}
	}
	return ""
}

// slots returns the slots that a node says it serves.
func (n *node) slots() (served slot.Set) {
	for line := range strings.Lines(n.ask("CLUSTER NODES")) {
		fields := strings.Fields(line)
		if len(fields) < 8 || !strings.Contains(fields[2], "myself") {
			continue
		}
		for _, span := range fields[8:] {
			var first, last int
			count, _ := fmt.Sscanf(span, "%d-%d", &first, &last) // a single slot has one number, and an open one has none
			for number := first; count > 0 && number <= max(first, last); number++ {
				served.Add(number)
			}
		}
	}
	return served
}
