//go:build portable

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func (h *Host) shiftClocks(by time.Duration) {
	for _, s := range h.Services(Server) {
		s.Must("DEBUG", "SHIFT-CLOCK", fmt.Sprint(by.Milliseconds()))
	}
}

func TestAWrongClockPreventsPlannedRestarts(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Deploy("sentinel --async", "enable-debug-command yes")
		a, b := l.Hosts[0], l.Hosts[1]
		b.shiftClocks(5 * time.Second)
		l.wantTool(0, `clock of b.test\S* is 5s ahead`, "status")

		b.shiftClocks(8 * time.Hour)
		l.wantTool(1, `clock of b.test\S* is 8h`, "status")
		a.refuses("(?s)clock of b.test is 8h.*--force", "restart")
		l.change(nil, "--maxmemory 1gb")
		_, err := l.Apply()
		l.Must(mismatch(fmt.Sprint(err), "(?s)clock of b.test is 8h.*--force a.test,b.test,c.test\nNothing was changed"))

		l.Must(b.Run("restart", "--force")) // which ends the shift
		l.converge()
	})
}

func TestAHostDoesNotStartWithAWrongClock(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Deploy("sentinel --async", "enable-debug-command yes")
		a, b, c := l.Hosts[0], l.Hosts[1], l.Hosts[2]
		l.Must(c.Run("stop"))
		a.shiftClocks(-time.Hour)
		b.shiftClocks(-time.Hour)
		c.refuses("clocks of c.test and b.test differ by 1h", "restart")
		_, err := l.Apply()
		l.Must(mismatch(fmt.Sprint(err), "(?s)c.test: the clocks of .*--force c.test"))

		b.shiftClocks(0) // now a is the odd one
		l.Must(c.Run("restart"))
	})
}

func TestANewShardGetsTheFunctionsBeforeItsSlots(t *testing.T) {
	library := func(name string) string {
		return fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return 7 end)", name)
	}
	Run(t, func(l *Lab) {
		masters, _ := l.form("A B C")
		entry := masters[0].address()
		wantNoComplaint := func(command string) {
			if said, _ := l.Tool(command, entry); strings.Contains(said, "function") { // status misses replicas
				l.T.Fatal(said)
			}
		}
		empty, partial := l.lettered('D').startNode(), l.lettered('E').startNode()
		for _, added := range []*Service{empty, partial} {
			l.mustTool("cluster add-node %s %s", added.address(), entry)
		}
		for _, m := range masters { // as a proxy does, which knows only masters with slots
			m.Must("FUNCTION", "LOAD", library("cart"))
			m.Must("FUNCTION", "LOAD", library("price"))
		}
		partial.Must("FUNCTION", "LOAD", library("cart"))
		wantNoComplaint("status %s")

		wantNoComplaint("cluster rebalance %s --use-empty-masters --yes")
		for _, added := range []*Service{empty, partial} {
			l.Must(mismatch(added.ask("INFO memory"), "number_of_libraries:2"))
		}
		wantNoComplaint("status %s")

		partial.Must("FUNCTION", "DELETE", "price")
		partial.Must("FUNCTION", "LOAD", library("other"))
		l.wantTool(1, "lacks function libraries that .* has: price", "status %s", entry)
	})
}
