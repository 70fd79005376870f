package sentinel

// Many clients look for the master only when their connection ends. Usually CLIENT KILL goes with the order that demotes a master. This
// file is about the former masters that get no such order.
//
// COMPAT: sentinel-dismissal: Redis leaves their clients connected.

// dismissMs is how long the leader of a failover watches for the old master to restart. Clients may connect to it sooner than a Sentinel.
const dismissMs = 5000

// dismissIfLoading disconnects the clients of a master that this Sentinel has just replaced, and that takes no orders until it has
// loaded its data. It does so once.
func (n *Node) dismissIfLoading() {
	if n.watch.machine.now >= n.dismissUntil || !n.answers() {
		return
	}
	n.dismissUntil = 0
	if n.loading && n != n.watch.current() {
		n.dismissClients()
	}
}

// dismissMisdirected is called when this Sentinel hears of a failover that it has missed. If the old master has stepped down meanwhile,
// it disconnects the clients that this Sentinel has kept sending there.
func (w *Watch) dismissMisdirected(master Address) {
	old := w.master
	steppedDown := w.sawMaster && old.saysReplica
	if steppedDown && old.answers() && !w.machine.isAt(old.Addr, master.Host, master.Port) {
		old.dismissClients()
	}
}

func (n *Node) dismissClients() {
	for _, kind := range [...]string{"normal", "pubsub"} {
		n.commands.sendSaved(request{kind: askOptional}, n.watch.words("CLIENT", "KILL", "TYPE", kind))
	}
}
