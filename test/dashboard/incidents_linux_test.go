package dashboard

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"kvorum/client"
	"kvorum/internal/wait"
)

// Five bad nights, under Sentinels and in a cluster. The first line names each one, and the page alone ends it: the test only
// starts spare servers.
func TestBrowserEndsBadNights(t *testing.T) {
	needBrowser(t)
	for _, night := range []struct {
		name string
		ours bool
		run  func(s *site, b *browser)
	}{
		{"machine", true, deadMachine}, {"disk", true, fullDisk}, {"syncs", false, endlessSyncs}, {"memory", true, noMemory}, {"nobody", true, nobodyDecides},
	} {
		for _, kind := range []string{"sentinels", "cluster"} {
			t.Run(night.name+"-"+kind, func(t *testing.T) {
				s := startSite(t, kind == "cluster", night.ours)
				_, b := s.open()
				night.run(s, b)
				verdict := "All nodes are healthy"
				switch night.name + "-" + kind {
				case "machine-cluster", "disk-cluster":
					b.spread()
				case "nobody-cluster": // two masters are left
					verdict = "would not survive the loss of host"
				}
				b.firstLine(verdict)
				s.writer()
			})
		}
	}
}

// names checks the first line, and keeps a screenshot.
func (b *browser) names(text string) {
	b.t.Helper()
	b.firstLine(text)
	b.review("night-" + b.t.Name()[strings.LastIndexByte(b.t.Name(), '/')+1:])
}

// remove takes a dead node out, from its own page.
func (b *browser) remove(n *server) {
	b.t.Helper()
	b.click(n.address())
	b.until("the page of the node", "document.querySelector('.title h2').textContent === args[0]", n.address())
	b.click("Remove…")
	b.carryOut()
	b.click("Overview")
}

func (b *browser) add(n *server, role string) {
	b.t.Helper()
	b.click("Add node…")
	b.fill("Address", n.address())
	b.fill("Role", role)
	b.carryOut()
}

func deadMachine(s *site, b *browser) {
	old := s.writer()
	s.replicaOf(old)
	dead := slices.DeleteFunc(slices.Concat(s.servers, s.sentinels), func(n *server) bool { return n.host != old.host })
	for _, n := range dead {
		n.kill()
	}
	b.names("Host " + old.host + " appears to be down")
	b.sees(s.writer().address() + " was promoted to master, replacing " + old.address())
	b.sees("The outage has ended")
	b.until("no master is down", "!/Master \\S+ (is unreachable|has failed)/.test(document.querySelector('.status').textContent)")
	for _, n := range dead {
		if !slices.Contains(s.sentinels, n) { // removing the server resets the Sentinels, which forget the dead one, too
			b.remove(n)
		}
	}
	if !s.clustered {
		b.sees("2 of 2 Sentinels up")
		b.add(s.newSentinel(4), "sentinel")
		b.sees("3 of 3 Sentinels up")
		return
	}
	for range 2 {
		b.firstLine("has no replica")
		alone := b.eval("document.querySelector('h1').textContent")
		b.click("Add replica…", alone)
		b.fill("Address", s.newServer(4).address())
		b.carryOut()
		b.until("the master has a replica", "document.querySelector('h1').textContent !== args[0]", alone)
	}
}

// limitFiles lets a process write no file beyond a size, as if its disk were full.
func limitFiles(n *server, bytes uint64) {
	n.t.Helper()
	pid := client.ParseInfo(n.ask("INFO", "server")).Number("process_id")
	if err := unix.Prlimit(int(pid), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}, nil); pid == 0 || err != nil {
		n.t.Fatal(pid, err)
	}
}

func fullDisk(s *site, b *browser) {
	old := s.writer()
	old.want("OK", "CONFIG", "SET", "save", "1 1", "rdbcompression", "no")
	limitFiles(old, 64<<10)
	old.want("1000001", "SETRANGE", "{"+nightKey+"}large", "1000000", "x")
	wait.For(s.t, "the master refuses writes", func() bool { return strings.HasPrefix(old.ask("SET", nightKey, "1"), "MISCONF") })
	b.names(old.address() + " cannot write to its disk")
	b.click("Fail over…", "cannot write to its disk")
	b.carryOut()
	if s.writer() == old {
		s.t.Fatal("the old master takes the writes")
	}
	old.want("OK", "CONFIG", "SET", "save", "3600 1") // so that no automatic save competes with that of the page
	wait.For(s.t, "no save runs", func() bool { return strings.Contains(old.ask("INFO", "persistence"), "rdb_bgsave_in_progress:0") })
	limitFiles(old, unix.RLIM_INFINITY) // in the morning somebody frees space
	b.click(old.address())
	b.until("the page of the node", "document.querySelector('.title h2').textContent === args[0]", old.address())
	b.click("Save snapshot…")
	b.carryOut()
	b.click("Overview")
}

// Redis drops a replica whose buffer is over the limit. kvorum does not, so these servers are Redis.
func endlessSyncs(s *site, b *browser) {
	master := s.writer()
	master.want("OK", "CONFIG", "SET", "repl-backlog-size", "16kb", "client-output-buffer-limit", "replica 16kb 0 0")
	large := strings.Repeat("x", 100_000)
	repeat(s.t, func() { master.ask("SET", "{"+nightKey+"}large", large) })
	b.names("A replica of " + master.address() + " is in a full resync loop")
	b.click("Change client-output-buffer-limit…")
	b.carryOut()
}

func noMemory(s *site, b *browser) {
	master := s.writer()
	master.want("OK", "CONFIG", "SET", "maxmemory", "12mb")
	for i := 0; master.ask("SET", "{"+nightKey+"}"+strconv.Itoa(i), strings.Repeat("x", 100_000)) == "OK"; i++ {
	}
	repeat(s.t, func() { master.ask("SET", nightKey, strings.Repeat("x", 200_000)) })
	b.names("Master " + master.address() + " is out of memory")
	b.click("Change maxmemory…")
	b.carryOut()
}

// nobodyDecides is the night of slots that nobody serves, or of Sentinels without a majority.
func nobodyDecides(s *site, b *browser) {
	if s.clustered {
		master := s.writer()
		replica := s.replicaOf(master)
		replica.kill()
		master.kill()
		b.names("5461 slots are not served")
		b.click("Abandon its keys…")
		b.click("Show plan")
		b.sees("are permanently lost")
		b.review("plan-of-a-repair")
		b.carryOut()
		b.until("all slots are served", "scope.innerText.includes('16,384 of 16,384')")
		b.remove(replica)
		b.remove(master)
		return
	}
	dead := []*server{s.sentinels[0], s.sentinels[1]}
	for _, n := range dead {
		n.kill()
	}
	b.names("The Sentinels of " + masterName + " have no majority")
	for on := 4; on <= 5; on++ {
		b.add(s.newSentinel(on), "sentinel")
	}
	b.sees("3 of 5 Sentinels up")
	b.remove(dead[0]) // the Sentinels forget both
	b.sees("3 of 3 Sentinels up")
	wait.For(s.t, "the Sentinels could replace the master", func() bool {
		return strings.HasPrefix(s.sentinels[2].ask("SENTINEL", "CKQUORUM", masterName), "OK 3 usable")
	})
}
