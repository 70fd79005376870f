package repl

import (
	"context"

	"kvorum/base/lineage"
	"kvorum/base/serving"
	rules "kvorum/rules/repl"
)

// DurableCopy returns the address of the master or of a replica that has all data of this server, and persists them on a disk that works;
// "" if there is none. It asks them, and the data must be frozen.
func (r *Node) DurableCopy() (address string) {
	var own lineage.Position
	var peers []rules.Address
	r.driver.Ask(func(m *rules.Machine) {
		link := m.Link()
		if m.IsReplica() && (!link.Known || !r.settings.Load().readOnly) {
			return // its position does not describe its data
		}
		own = m.Position()
		if m.IsReplica() {
			peers = append(peers, rules.Address{Host: link.Host, Port: link.Port})
		}
		for _, p := range m.Peers() {
			host, port := p.Address()
			peers = append(peers, rules.Address{Host: host, Port: port})
		}
	})
	own.Offset = r.eng.Feed.Settle()

	for _, at := range peers {
		s, err := r.askStatus(context.Background(), at.Host, at.Port, "default")
		if err != nil || s.RunID == r.opts.RunID || s.Serving.Reason != serving.OK {
			continue
		}
		p, relation := &s.Persistence, lineage.Compare(s.Position, own)
		hasAll := relation == lineage.Equal || relation == lineage.Ahead
		persists := p.AOF || p.SavePoints
		failing := p.WriteFailed || p.RewriteFailed || p.SaveFailed
		if hasAll && persists && !failing {
			return masterAddress(at.Host, at.Port)
		}
	}
	return ""
}
