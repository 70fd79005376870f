//go:build portable

package lab

import (
	"sync"
	"testing"
	"time"
)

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
