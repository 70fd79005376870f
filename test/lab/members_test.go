//go:build portable

package lab

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

// kvorum cluster add-node and del-node while a shard lacks members.

// A master that has lost its replicas refuses FUNCTION DUMP, as one without that command does.
func TestNewMasterGetsTheFunctionsWhileAShardCannotServe(t *testing.T) {
	Run(t, func(l *Lab) {
		masters, replicas := l.form("ADE BDE CDE", "min-sync-replicas 1")
		for _, m := range masters {
			m.Must("FUNCTION", "LOAD", "#!lua name=shop\nredis.register_function('price', function() return 7 end)")
		}
		added := l.lettered('F').startNode()

		var once sync.Once
		l.BeforeCommand(func(command []string) {
			switch command[0] {
			case "FUNCTION":
				once.Do(func() {
					setAllPaused(replicas[:2], true)
					time.Sleep(5 * time.Second)
				})
			case "CLUSTER":
				if command[1] == "MEET" {
					setAllPaused(replicas[:2], false)
				}
			}
		})
		l.mustTool("cluster add-node %s %s", added.address(), masters[0].address())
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
