package sentinel

import "kvorum/base/nodeinfo"

// findings returns the faults of the configuration that INFO shows. kvorum status reads them there, because a monitoring user may lack the
// permission for SENTINEL EXPLAIN.
func (w *Watch) findings() (list []nodeinfo.Finding) {
	add := func(kind nodeinfo.FindingKind, n *Node, command string) {
		list = append(list, nodeinfo.Finding{Kind: kind, At: hostPort(w.machine.shown(n.Addr), n.Addr.Port), Command: command})
	}
	for _, n := range w.nodes() {
		switch essential := n.essentialRefusal(); {
		case !n.isTrusted():
			// Nothing that the server has said may be believed.
		case n.isAliasOf(w.master):
			add(nodeinfo.MasterAlias, n, "")
		case essential != "":
			add(nodeinfo.RefusesFailover, n, essential)
		case n.refuses(configRewrite):
			add(nodeinfo.RoleUnsaved, n, "")
		}
	}
	if w.master.isHiddenByLoopback() {
		add(nodeinfo.LoopbackMaster, w.master, "")
	}
	for _, address := range w.copyAddresses() {
		list = append(list, nodeinfo.Finding{Kind: nodeinfo.CopiedID, At: address})
	}
	return list
}
