package survey

import (
	"slices"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
)

// finding is a fault of the configuration that a kvorum Sentinel reports in INFO.
type finding struct {
	nodeinfo.Finding
	by    *Node
	about *Node // nil if the address is not watched
}

// findings returns the findings of one kind, once for each address.
func (p *Overview) findings(kind nodeinfo.FindingKind) (found []finding) {
	for _, sentinel := range p.Where((*Node).answers) {
		for _, f := range sentinel.member.info.Findings {
			if f.Kind != kind || slices.ContainsFunc(found, func(known finding) bool { return known.At == f.At }) {
				continue
			}
			about := p.Resolve(reach.AtHostOf(sentinel.Address, f.At))
			if listed := p.Resolve(f.At); listed != nil { // a loopback address is listed only on its own host
				about = listed
			}
			found = append(found, finding{f, sentinel, about})
		}
	}
	return found
}

func addressesIn(found []finding) string {
	var addresses []string
	for _, f := range found {
		addresses = append(addresses, f.At)
	}
	return list(addresses)
}

// sentinelFaults reports the findings that endanger a failover.
func (d *diagnosis) sentinelFaults() {
	if found := d.findings(nodeinfo.RefusesFailover); found != nil {
		var commands, servers []string
		for _, f := range found {
			commands = append(commands, f.Command)
			if f.about != nil {
				servers = append(servers, f.about.Address)
			}
		}
		says := text.Say("problem.sentinel.refused", addressesIn(found), list(commands), found[0].by.Address)
		d.add(Bad, found[0].about, says, "").about = servers
	}

	if found := d.findings(nodeinfo.CopiedID); found != nil {
		var copies []string
		for _, f := range found {
			copies = append(copies, f.At, f.by.Address)
		}
		d.add(Warning, found[0].by, text.Say("problem.sentinel.copied", list(copies)), "")
	}
}

// sentinelNotes notes the findings that kvorum Sentinels work around.
func (d *diagnosis) sentinelNotes() {
	if found := d.findings(nodeinfo.RoleUnsaved); found != nil {
		d.add(Note, nil, text.Say("note.sentinel.unsaved", addressesIn(found)), "")
	}
	for _, f := range d.findings(nodeinfo.MasterAlias) {
		d.add(Note, f.by, text.Say("note.sentinel.alias", f.At), "")
	}
	for _, f := range d.findings(nodeinfo.LoopbackMaster) {
		d.add(Note, f.by, text.Say("note.sentinel.loopback", f.by.Address, f.At), "")
	}
}

// refusesPromotion reports whether all replicas of a group refuse a command that their promotion needs.
func (p *Overview) refusesPromotion(g *Group) bool {
	willing := p.serversOf(g)[1:]
	for _, f := range p.findings(nodeinfo.RefusesFailover) {
		willing = slices.DeleteFunc(willing, func(n *Node) bool { return n == f.about })
	}
	return len(willing) == 0
}
