//go:build portable

package lab

import (
	"fmt"
	"slices"
	"testing"

	"kvorum/internal/need"
)

// Two data hosts and a witness, under kvorum init and kvorum host.

const syncWitness = "sentinel --witness --sync"

var witnessed = []string{"sentinel --witness --async", syncWitness}

// changeUnderWrites runs kvorum init, and kvorum apply.
func (l *Lab) changeUnderWrites(data *dataset, args string) {
	l.T.Helper()
	l.Init("sentinel " + args)
	writes := l.startLedger()
	l.converge(filter(l.Hosts, func(h *Host) bool { return !h.isRunning() && !slices.Contains(l.listed(), h) })...)
	writes.close()
	l.wantChanged(data)
	l.Await(l.health)
}

func (l *Lab) restartUnderWrites() {
	l.T.Helper()
	writes := l.startLedger()
	for _, h := range l.listed() {
		l.Must(h.Run("restart"))
	}
	writes.close()
}

func TestWitnessDeploymentStopsOneHostAtATime(t *testing.T) {
	need.Long(t)
	runEach(t, witnessed, func(l *Lab, args string) {
		data := l.deployForChanges(args)
		l.useProxyPort()
		writes := l.startLedger()
		for i, h := range l.Hosts {
			l.Must(h.Run("stop"))
			writes.awaitWrites()
			l.Hosts[(i+1)%3].refuses("Nothing was stopped", "restart", "--timeout", "1")
			l.Must(h.Run("restart"))
		}
		writes.close()
		l.wantChanged(data)
	})
}

func TestWitnessDeploymentReplacesEachHost(t *testing.T) {
	need.Long(t)
	for _, state := range []string{"alive", "dead", "same name"} {
		t.Run(state, func(t *testing.T) {
			runEach(t, witnessed, func(l *Lab, args string) {
				data := l.deployForChanges(args)
				for i, successor := range []string{"--hosts d.test,b.test", "--hosts d.test,e.test", "--witness f.test"} {
					old := l.Hosts[i]
					change := successor + " --remove " + old.Name
					switch state {
					case "dead":
						PowerOff(old)
					case "same name":
						old.Wipe()
						change = ""
					}
					l.changeUnderWrites(data, change)
				}
			})
		})
	}
}

func TestWitnessBecomesADataHost(t *testing.T) {
	need.Long(t)
	runEach(t, witnessed, func(l *Lab, args string) {
		data := l.deployForChanges(args)
		const takeBack = "sentinel --hosts a.test,b.test --witness c.test"
		l.Init("sentinel " + threeHosts)
		l.Init(takeBack)
		l.Must(mismatch(l.converge(), "No server restarts"))
		l.Await(l.health)

		l.changeUnderWrites(data, threeHosts)
		l.Init(takeBack)
		_, err := l.Apply()
		l.Must(mismatch(fmt.Sprint(err), "with c.test in --hosts.*Nothing was changed"))
		l.changeUnderWrites(data, threeHosts)
		if left := l.Services(Witness); len(left) > 0 || len(l.dataHosts()) != 3 {
			l.T.Fatalf("the witnesses are %v, and the servers %v", left, l.Services(Server))
		}
		l.restartUnderWrites()
		l.wantChanged(data)
	})
}

func TestWitnessDeploymentTurnsSyncOn(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		data := l.deployForChanges("sentinel --async --witness")
		l.changeUnderWrites(data, "--sync")
		l.restartUnderWrites()
		PowerOff(l.masterHost())
		data.grow()
	})
}
