package quorum

import "fmt"

// The steps of the operator that change persistence at runtime. What they leave on disk matters at the next restart.

// chooseServers returns one server of a shard, or all.
func (o *operator) chooseServers(sh *shard) []*node {
	if o.random.IntN(2) == 0 {
		return sh.nodes
	}
	return []*node{o.chooseVictim(sh)}
}

// orderAll logs requests, and has a server accept one after the other.
func (o *operator) orderAll(n *node, requests ...string) {
	o.t.Helper()
	o.note("%q at %s", requests, n)
	for _, request := range requests {
		o.order(n, request)
	}
}

func (o *operator) save(sh *shard) {
	for _, n := range o.chooseServers(sh) {
		o.orderAll(n, "SAVE")
	}
}

// toggleAOF turns the AOF on where it is off, and the reverse. The configuration file may go on saying the opposite.
func (o *operator) toggleAOF(sh *shard) {
	rewrites := o.random.IntN(2) == 0
	for _, n := range o.chooseServers(sh) {
		requests := []string{"CONFIG SET appendonly yes"}
		if n.status().Persistence.AOF {
			requests[0] = "CONFIG SET appendonly no"
		}
		if rewrites {
			requests = append(requests, "CONFIG REWRITE")
		}
		o.orderAll(n, requests...)
	}
}

// abandonAOF leaves servers with an outdated AOF that their configuration files still ask for, as during a bulk load.
func (o *operator) abandonAOF(nodes ...*node) {
	for _, n := range nodes {
		o.enableAOF(n)
		o.orderAll(n, "CONFIG SET appendonly no")
	}
}

// suspendAOF turns the AOF of a server off for some writes, and perhaps for a restart.
func (o *operator) suspendAOF(sh *shard) {
	n := o.chooseVictim(sh)
	o.abandonAOF(n)
	o.awaitAcknowledged(5)
	if o.random.IntN(2) == 0 {
		o.restart(n)
		o.settle()
	}
	o.enableAOF(n)
}

func (o *operator) enableAOF(n *node) {
	o.orderAll(n, "CONFIG SET appendonly yes", "CONFIG REWRITE")
	o.awaitAOF(n)
}

// awaitAOF waits for the end of an AOF rewrite.
func (o *operator) awaitAOF(n *node) {
	o.until(fmt.Sprint(n, " has written its AOF"), func() string {
		p := n.status().Persistence
		return unless(!p.Rewriting && !p.RewriteScheduled, "its status is %+v", p)
	})
}

// changeDir moves servers to other disks.
func (o *operator) changeDir(sh *shard) {
	for _, n := range o.chooseServers(sh) {
		n.dir = o.t.TempDir()
		o.orderAll(n, "CONFIG SET dir "+n.dir)
		if o.random.IntN(2) == 0 {
			o.orderAll(n, "SAVE")
		}
		o.orderAll(n, "CONFIG REWRITE")
		o.awaitAOF(n)
	}
}
