package cluster

import (
	"testing"

	"kvorum/base/serving"
)

// The FAIL message of a master in a minority would arrive when the network is back, and replace a master that works again.
func TestMasterWithoutQuorumResignsOnlyInAMajority(t *testing.T) {
	for _, hearsMasters := range []bool{true, false} {
		m, _ := impairedMaster(t, serving.OK)
		m.server.Group.VotersIfQuorumLost = 1
		for _, n := range m.list {
			n.pingSent = 0
			if !hearsMasters && n != m.self {
				n.pingSent = m.now
			}
		}
		for range 2 {
			m.now += (quorumLostTimeouts + 1) * m.settings.Timeout
			m.resign()
		}
		if resigned := m.group.calledDownAt != 0; resigned != hearsMasters {
			t.Errorf("it hears the other masters: %t; it has resigned: %t", hearsMasters, resigned)
		}
	}
}
