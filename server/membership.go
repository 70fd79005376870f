package server

import (
	"kvorum/client"
	replnode "kvorum/nodes/repl"
)

// membership returns the IDs and addresses that the server had in its cluster and its group. It is called before either runs.
func (s *Server) membership() (m replnode.Membership) {
	if self, ok := s.group.RecordedSelf(); ok {
		m.Member, m.Addresses = self.ID, []string{self.At.String()}
	}
	if c := s.cluster; c != nil && !c.isNew {
		m.Node = c.Self().ID.String()
		if at := c.machine.LoadedAddress(); at.IP != "" && at.Port != 0 {
			m.Addresses = append(m.Addresses, client.Address(at.IP, at.Port))
		}
	}
	return m
}
