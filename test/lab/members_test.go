//go:build portable

package lab

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

// kvorum cluster add-node and del-node while a shard lacks members.

// formWithFunctions returns a cluster of three synchronous shards that has the function price.
func (l *Lab) formWithFunctions() (masters, replicas []*Service) {
	masters, replicas = l.form("ADE BDE CDE", "min-sync-replicas 1")
	for _, m := range masters {
		m.Must("FUNCTION", "LOAD", "#!lua name=shop\nredis.register_function('price', function() return 7 end)")
	}
	return masters, replicas
}

// pauseBeforeDump pauses replicas just before a tool asks for the functions, and waits until their masters refuse that request.
func (l *Lab) pauseBeforeDump(masters, replicas []*Service) (hook func(command []string)) {
	var once sync.Once
	return func(command []string) {
		if command[0] != "FUNCTION" {
			return
		}
		once.Do(func() {
			setAllPaused(replicas, true)
			for _, m := range masters {
				l.until("the master refuses", func() bool { return strings.Contains(m.ask("FUNCTION DUMP"), "NOREPLICAS") })
			}
		})
	}
}

// A master that has lost its replicas refuses FUNCTION DUMP, as one without that command does.
func TestNewMasterGetsTheFunctionsWhileAShardCannotServe(t *testing.T) {
	Run(t, func(l *Lab) {
		masters, replicas := l.formWithFunctions()
		added := l.lettered('F').startNode()

		pause := l.pauseBeforeDump(masters[:1], replicas[:2])
		l.BeforeCommand(func(command []string) {
			pause(command)
			if command[0] == "CLUSTER" && command[1] == "MEET" {
				setAllPaused(replicas[:2], false)
			}
		})
		l.mustTool("cluster add-node %s %s", added.address(), masters[0].address())
		l.Must(mismatch(flatten(added.Must("FUNCTION", "LIST")), "price"))
	})
}

func TestNewMasterIsNotAddedWhileNoShardCanSendTheFunctions(t *testing.T) {
	Run(t, func(l *Lab) {
		masters, replicas := l.formWithFunctions()
		added := l.lettered('F').startNode()
		addNode := fmt.Sprint("cluster add-node ", added.address(), " ", masters[0].address())

		l.BeforeCommand(l.pauseBeforeDump(masters, replicas))
		l.wantTool(1, "No master can send the functions now .NOREPLICAS", "%s", addNode)
		l.Must(mismatch(added.ask("CLUSTER INFO"), `cluster_known_nodes:1\b`))

		setAllPaused(replicas, false)
		l.until("the master serves again", func() bool { return strings.Contains(masters[0].ask("FUNCTION LIST"), "price") })
		l.mustTool("%s", addNode)
		l.Must(mismatch(flatten(added.Must("FUNCTION", "LIST")), "price"))
	})
}

func TestDelNodeAdvisesToAwaitAMemberThatIsAway(t *testing.T) {
	Run(t, func(l *Lab) {
		masters, replicas := l.form("ADE BDE CDE", "min-sync-replicas 1", "appendonly yes")
		delNode := fmt.Sprint("cluster del-node ", masters[0].address(), " ", replicas[0].id())

		Kill(replicas[1])
		l.until("the master misses the member", func() bool { return strings.Contains(masters[0].ask("INFO replication"), "state=away") })
		l.wantTool(1, "would refuse all writes.*run this command again", "%s", delNode)
		replicas[1].Start()
		l.Await(l.Settled)
		l.mustTool("%s", delNode)
	})
}
