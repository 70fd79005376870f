//go:build portable

package lab

import "testing"

func TestStatusTellsAProxyWithoutAMasterFromADeadOne(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Deploy(syncWitness)
		l.Await(l.Settled)
		a, b := l.Hosts[0], l.Hosts[1]
		a.SetCut(b.Machine, true)
		a.awaitStatus(1, "Proxy b.test:6629 accepts connections")
		PowerOff(b)
		a.awaitStatus(1, "Proxy b.test:6629 is unreachable")
	})
}
