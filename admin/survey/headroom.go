package survey

import (
	"maps"
	"slices"

	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/base/num"
)

const (
	rewriteBytesMin   = 64 << 20 // the default of auto-aof-rewrite-min-size
	hostMemoryPercent = 85
)

// nextRewriteBytes estimates the disk space that a server takes until its next AOF rewrite or snapshot has ended. By default an AOF
// doubles before it is rewritten, and the old files stay until the new one is complete.
func nextRewriteBytes(s *nodeinfo.Status) int64 {
	files := &s.Persistence
	if !files.AOF {
		return s.Memory.Dataset
	}
	growth := max(2*files.AOFBaseBytes, rewriteBytesMin) - files.AOFBytes
	return max(growth, 0) + min(s.Memory.Dataset, files.AOFBytes)
}

// headroom notes the hosts that are about to run out of disk space or memory.
func (d *diagnosis) headroom() {
	byHost := map[string][]*Node{}
	for _, n := range d.Where(func(n *Node) bool { return n.HasData() && n.answers() }) {
		byHost[n.Host] = append(byHost[n.Host], n)
	}
	for _, host := range slices.Sorted(maps.Keys(byHost)) {
		d.diskSpace(byHost[host])
		d.hostMemory(byHost[host])
	}
}

// diskSpace checks each server of a host by itself, because they may have different disks. One note is enough.
func (d *diagnosis) diskSpace(servers []*Node) {
	for _, n := range servers {
		free, needed := n.Status.Persistence.DiskAvailable, nextRewriteBytes(&n.Status)
		if free != nil && *free < needed {
			d.add(Note, n, text.Say("note.disk", n.Host, n.Address, num.HumanBytes(*free), num.HumanBytes(needed)), "")
			return
		}
	}
}

// hostMemory compares the servers of a host together with its memory, and each with the limit of its container or unit.
func (d *diagnosis) hostMemory(servers []*Node) {
	isNear := func(used, limit int64) bool { return limit > 0 && used*100 >= limit*hostMemoryPercent }
	var used int64
	for _, n := range servers {
		used += n.Status.Memory.Resident
	}
	if limit := servers[0].Status.Memory.System; isNear(used, limit) {
		d.add(Note, nil, text.Say("note.memory.host", servers[0].Host, num.HumanBytes(used), num.HumanBytes(limit)), "")
		return
	}
	for _, n := range servers {
		if m := n.Status.Memory; isNear(m.Resident, m.ProcessLimit) {
			d.add(Note, n, text.Say("note.memory.process", n.Address, num.HumanBytes(m.Resident), num.HumanBytes(m.ProcessLimit)), "")
		}
	}
}
