package quorum

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/base/nodeinfo"
	"kvorum/test/peer"
)

// The faults of asynchronous sites in which the record of a data directory misleads a starting server.

// restartElsewhere ends a server, and starts it with its files at an address that nobody knows, like a recreated container.
func (o *operator) restartElsewhere(sh *shard, n *node) []event {
	oldPort := n.port
	end := func() {
		if o.random.IntN(2) == 0 {
			o.stop(n)
		} else {
			o.kill(n)
		}
	}
	arrive := func() {
		to := n.place()
		to.machine, to.port = o.freeMachine(sh), peer.ReservePort(o.t)
		o.move(n, to)
		o.note("fault: the server of port %d has the new address %s", oldPort, n)

		switch o.topology {
		case clustered: // the nodes find each other
			o.start(n)
		case sentinels:
			o.startUnderSentinels(sh, n)
		case manual:
			o.start(n)
			o.repoint(sh, oldPort)
		}
	}
	return []event{{do: end}, {after: o.outage(), do: arrive}}
}

// startUnderSentinels starts a server that the Sentinels do not know as a replica, and has them forget its old address.
func (o *operator) startUnderSentinels(sh *shard, n *node) {
	var master *node
	o.until("the Sentinels name a running master", func() string {
		master = sh.master()
		if master == nil {
			return "there is none"
		}
		disagrees := func(s *peer.Server) bool {
			return !strings.Contains(ask(s, "INFO", "sentinel"), "status=ok,address="+master.address())
		}
		return unless(!slices.ContainsFunc(o.sentinels, disagrees), "not all name %s", master)
	})
	o.editConfig(n, "replicaof", master.replicaOf())
	o.start(n)

	o.until("all replicas are linked", func() string {
		unlinked := where(sh.nodes, func(n *node) bool { s := n.status(); return !s.IsMaster() && !s.Link.Up })
		return unless(len(unlinked) == 0, "%s are not", unlinked)
	})
	for _, s := range o.sentinels {
		o.until("a Sentinel is reset", func() string { return errorIn(ask(s, "SENTINEL", "RESET", "main")) })
	}
}

// repoint gives the present master to the replicas that follow a vacated port. It promotes nobody: the servers must agree on one master.
func (o *operator) repoint(sh *shard, vacated int) {
	master := o.awaitMaster(sh)
	for _, n := range sh.without(master) {
		if n.info()["master_port"] == fmt.Sprint(vacated) {
			o.orderAll(n, master.replicaOf(), "CONFIG REWRITE")
		}
	}
}

// crashBehindClosedReplicas restarts the master while its replicas are in protected mode, so that it can recover only over their connections.
func (o *operator) crashBehindClosedReplicas(sh *shard, _ *node) []event {
	master := o.awaitMaster(sh)
	protect := func() {
		for _, n := range sh.without(master) {
			o.orderAll(n, "CONFIG SET protected-mode yes")
		}
	}
	reopen := func() {
		o.until("the recovery ends", func() string {
			s := master.status()
			return unless(s.HasRole() && !s.Recovering, "%s is still recovering", master)
		})
		for _, n := range sh.without(master) {
			o.orderAll(n, "CONFIG SET protected-mode no")
			n.editConfig("protected-mode", "protected-mode no") // Sentinels may have had the file rewritten
		}
	}
	return slices.Concat([]event{{do: protect}}, o.crash(0, master), []event{{do: reopen}})
}

// runCopy runs a master from a snapshot of a server's volume for a while, as somebody does who looks into a backup.
func (o *operator) runCopy(sh *shard, original *node) []event {
	var twin *node
	later := tag(int(o.object.Load())) + "after-the-copy"
	arrive := func() {
		twin = o.copyOf(original, o.freeMachine(sh))
		o.until("the deployment gets a newer key", func() string { return errorIn(o.awaitMaster(sh).do("SET", later, "v")) })
		o.note("fault: %s starts from a copy of the directory of %s", twin, original)
		twin.Server = peer.StartCommand(o.t, o.command(twin)...)
	}
	leave := func() {
		o.checkCopy(twin, later)
		o.kill(twin)
	}
	return []event{{do: arrive}, {after: o.outage(), do: leave}}
}

// copyOf returns a server on another host that has not started yet. It has the files of the original, and its configuration without replicaof.
func (o *operator) copyOf(original *node, machine int) *node {
	twin := &node{
		member:  &member{t: o.t, host: o.net.Host(machine), port: original.port, dir: o.t.TempDir()},
		machine: machine, config: filepath.Join(o.t.TempDir(), "kvorum.conf"), binary: original.binary,
	}
	original.must(original.Pause())
	out, err := exec.Command("cp", "-a", original.dir+"/.", twin.dir).CombinedOutput()
	original.must(original.Resume())
	if err != nil {
		o.fail("cp: %v: %s", err, out)
	}

	config, err := os.ReadFile(original.config)
	twin.must(err)
	twin.must(os.WriteFile(twin.config, config, 0o600))
	twin.editConfig("dir", "dir "+twin.dir)
	twin.editConfig("bind", "bind "+twin.host)
	twin.editConfig("replicaof", "")
	return twin
}

// checkCopy checks A6. later is a key that was written after the copy was made.
func (o *operator) checkCopy(twin *node, later string) {
	var status nodeinfo.Status
	o.until("the copy answers", func() string {
		status = twin.status()
		return unless(status.HasRole() && !status.Recovering, "it is silent, or recovering")
	})

	replicates := status.Link.Up || (o.topology != clustered && !status.IsMaster())
	if replicates || strings.Contains(twin.do("KEYS", later), later) {
		o.fail("the copy at %s takes data from the deployment:\n%s", twin, twin.Log())
	}
	for _, n := range o.nodes() {
		if o.topology == clustered && strings.Contains(n.ask("CLUSTER NODES"), twin.address()+"@") {
			o.fail("%s takes the copy at %s for a node:\n%s", n, twin, twin.Log())
		}
	}
}
