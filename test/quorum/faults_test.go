package quorum

import (
	"slices"
	"time"

	"kvorum/test/netns"
)

// The faults that an operator meets. A fault is a list of events with pauses between them. The operator's goroutine carries them out
// whenever it waits, so they fall between and into its actions, and no process is started or ended by two goroutines.

// harm is what a fault or a step does to the data of a server.
type harm uint8

const (
	harmless    harm = iota
	losesMemory      // a process ends, and starts again
	losesDisk        // the files of a server are gone, or the server is
)

// fault is a kind of fault.
type fault struct {
	name string
	harm harm
	// single says that only the victim, or its host, is affected from the first event to the last. The others have to go on.
	single bool
	// several says that several processes of a group end, which only appendfsync always survives.
	several bool
	// moves says that an address passes to another server. That overlaps no step, and needs Sentinels or a cluster.
	moves bool
	// slowIn are the kinds of sites that meet the fault only with -slow.
	slowIn []topology
	events func(o *operator, sh *shard, victim *node) []event
}

// event is a part of a fault.
type event struct {
	after time.Duration // since the event before
	do    func()
	early func() bool // reports whether the event comes before its time; may be nil
}

// ready reports whether the time of an event has come. since is that of the event before.
func (e *event) ready(since time.Time) bool {
	return time.Since(since) >= e.after || e.early != nil && e.early()
}

// commonFaults are those of synchronous and asynchronous sites.
var commonFaults = []fault{
	{name: "isolate", single: true, events: func(o *operator, _ *shard, n *node) []event { return o.partition(n, true) }},
	{name: "pause", single: true, events: func(o *operator, _ *shard, n *node) []event { return o.pause(n) }},
	{name: "kill", harm: losesMemory, single: true, events: func(o *operator, _ *shard, n *node) []event { return o.crash(o.outage(), n) }},
	killBriefly,
	{name: "swap-addresses", harm: losesMemory, several: true, moves: true, events: (*operator).swapAddresses},
	{name: "unrelated-server", harm: losesMemory, single: true, moves: true, events: (*operator).replaceByUnrelated},
}

var killBriefly = fault{name: "kill-briefly", harm: losesMemory, events: func(o *operator, _ *shard, n *node) []event { return o.crash(0, n) }}

var syncFaults = slices.Concat(commonFaults, []fault{
	{name: "mute", single: true, events: func(o *operator, _ *shard, n *node) []event { return o.partition(n, false) }},
	{name: "cut-one", events: (*operator).cutOne},
	{name: "cut-all", events: (*operator).cutAll},
	{name: "pause-others", events: func(o *operator, sh *shard, n *node) []event { return o.pause(sh.without(n)...) }},
	{name: "kill-with-disk", harm: losesDisk, single: true, events: (*operator).crashWithDisk},
	{name: "kill-two", harm: losesMemory, several: true, events: (*operator).crashTwo},
	{name: "kill-all", harm: losesMemory, several: true, events: (*operator).crashAll},
})

// moment returns a time between a millisecond and half a second. Each order of magnitude is as likely as the others.
func (o *operator) moment() time.Duration {
	return time.Duration(1+o.random.IntN(1<<o.random.IntN(10))) * time.Millisecond
}

// outage returns for how long a fault lasts: it may or may not be noticed.
func (o *operator) outage() time.Duration {
	return time.Duration(o.random.IntN(2*o.detectionMs(nodeTimeoutMs))) * time.Millisecond
}

// schedule lets the events of a fault begin.
func (o *operator) schedule(events []event) {
	o.events, o.eventAt = events, time.Now()
	o.advanceFault()
}

// advanceFault carries out the events that are ready. An event may wait for something, and the next one does not begin meanwhile.
func (o *operator) advanceFault() {
	if o.inEvent {
		return
	}
	o.inEvent = true
	defer func() { o.inEvent = false }()

	for len(o.events) > 0 && o.events[0].ready(o.eventAt) {
		e := o.events[0]
		o.events = o.events[1:]
		e.do()
		o.eventAt = time.Now()
	}
}

// awaitFaultEnd waits for the last event of a fault.
func (o *operator) awaitFaultEnd() {
	o.until("the fault is over", func() string { return unless(len(o.events) == 0, "it goes on") })
}

// cut returns the events of a fault of the network.
func (o *operator) cut(what string, block func()) []event {
	heal := func() {
		o.net.Each(func(w *netns.Way) { w.Blocked.Store(false) })
		o.partitioned = noMachine
		o.note("fault: the network works again")
	}
	return []event{{do: func() { block(); o.note("fault: %s", what) }}, {after: o.outage(), do: heal}}
}

// partition lets no other host hear that of a server. bothWays says that it hears nothing either.
func (o *operator) partition(n *node, bothWays bool) []event {
	return o.cut(n.host+" is partitioned", func() {
		o.net.Isolate(n.machine, true, bothWays)
		o.partitioned = n.machine
	})
}

func (o *operator) cutOne(sh *shard, n *node) []event {
	other := pick(o.random, sh.without(n))
	return o.cut(n.host+" does not reach "+other.host, func() { o.net.Way(n.machine, other.machine).Blocked.Store(true) })
}

func (o *operator) cutAll(*shard, *node) []event {
	return o.cut("no host reaches another", func() { o.net.Each(func(w *netns.Way) { w.Blocked.Store(true) }) })
}

// pause lets servers stand still, except those that the operator has stopped.
func (o *operator) pause(nodes ...*node) []event {
	stop := func() {
		nodes = where(nodes, (*node).reachable)
		for _, n := range nodes {
			n.must(n.Pause())
			n.paused = true
		}
		o.note("fault: %s paused", nodes)
	}
	resume := func() {
		for _, n := range nodes {
			n.must(n.Resume())
			n.paused = false
		}
		o.note("fault: %s resumed", nodes)
	}
	return []event{{do: stop}, {after: o.outage(), do: resume}}
}

// crash kills servers one after the other, and starts them again in any order after an outage. It spares those that the operator has
// stopped.
func (o *operator) crash(outage time.Duration, nodes ...*node) []event {
	var kills, starts []event
	for _, n := range nodes {
		killed := false
		kills = append(kills, event{after: o.moment(), do: func() {
			if n.reachable() {
				o.kill(n)
				killed = true
			}
		}})
		starts = slices.Insert(starts, o.random.IntN(len(starts)+1), event{after: o.moment(), do: func() {
			if killed {
				o.start(n)
			}
		}})
	}
	kills[0].after, starts[0].after = 0, outage
	return append(kills, starts...)
}

// crashWithDisk kills a server, and starts it without its data and its group file.
func (o *operator) crashWithDisk(_ *shard, n *node) []event {
	lose := func() {
		o.kill(n)
		n.loseDisk()
		n.fresh = true
	}
	return []event{{do: lose}, {after: o.outage(), do: func() { o.start(n) }}}
}

func (o *operator) crashTwo(sh *shard, n *node) []event {
	return o.crash(o.outage(), n, pick(o.random, sh.without(n)))
}

// crashAll kills all servers of a group. The victim comes first, and misses the last writes of the others. Most of the time all are
// killed once more while they recover: at any moment, or when one of them has just won the election.
func (o *operator) crashAll(sh *shard, n *node) []event {
	nodes := append([]*node{n}, sh.without(n)...)
	events := o.crash(0, nodes...)
	events[1].after += 5 * operatorPace
	again := o.crash(0, nodes...)
	switch o.random.IntN(3) {
	case 0:
		return events
	case 1:
		again[0].after = 2 * o.moment()
	case 2:
		for i := range nodes {
			again[i].after = 0
		}
		again[0].after = 2 * nodeTimeoutMs * time.Millisecond
		again[0].early = func() bool {
			return slices.ContainsFunc(nodes, func(n *node) bool { return n.info()["sync_safe_offset"] != "" })
		}
	}
	return append(events, again...)
}

// kill ends a server by SIGKILL.
func (o *operator) kill(n *node) {
	if !n.Alive() {
		o.fail("%s has ended by itself", n)
	}
	n.must(n.Kill())
	n.down = true
	o.note("%s is killed", n)
}

// start starts a server that has ended.
func (o *operator) start(n *node) {
	o.note("%s starts", n)
	if err := n.StartAgain(); err != nil {
		o.fail("%v", err)
	}
	n.down = false
}
