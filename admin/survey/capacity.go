package survey

import (
	"strconv"

	"kvorum/admin/text"
	"kvorum/base/num"
)

// smallReplica finds that a failover would promote a replica without enough memory for its master's data.
func (d *diagnosis) smallReplica(n *Node) {
	master, info := d.Node(n.Master), &n.member.info
	neverPromoted := info.Link.Priority == 0 && !info.Clustered
	if n.Role != Replica || neverPromoted || master == nil || !master.answers() {
		return
	}
	own, limit := info.Memory, master.member.info.Memory.Max
	if own.TooSmall(limit) {
		p := d.add(Warning, n, text.Say("problem.replica.small", n.Address, master.Address, num.HumanBytes(own.Counted()), num.HumanBytes(own.Max)), "")
		p.configure(n, "CONFIG SET maxmemory "+strconv.FormatInt(limit, 10))
	}
}
