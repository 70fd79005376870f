package quorum

import (
	"math/rand/v2"
	"net"
	"os/exec"
	"strconv"
	"sync"
	"testing"
	"time"

	"kvorum/client"
	"kvorum/internal/wait"
)

// The machine's clocks never change. DEBUG SHIFT-CLOCK moves the wall clock of one running server, and a time namespace of Linux
// gives a server that starts other monotonic clocks, as after a reboot.

const (
	jumpEvery   = 40 * time.Millisecond
	jumpBitsMax = 35        // a shift has up to so many bits of milliseconds: about a year
	uptimeMax   = 1_000_000 // seconds by which the monotonic clocks of a server may be ahead of the machine's
)

// hasTimeNamespaces reports whether a program can be started with other monotonic clocks.
var hasTimeNamespaces = sync.OnceValue(func() bool {
	return exec.Command("unshare", "--time", "--monotonic", "1", "true").Run() == nil
})

// startAgain starts a server that has ended. Half of the time its monotonic clocks have jumped, forward or back.
func (d *deployment) startAgain(m *member) {
	awake, asleep := d.random.IntN(uptimeMax), d.random.IntN(uptimeMax)
	if d.random.IntN(2) == 0 || !hasTimeNamespaces() {
		m.must(m.StartAgain())
		return
	}
	d.boots++
	m.must(m.StartAgainUnder("unshare", "--time", "--monotonic", strconv.Itoa(awake), "--boottime", strconv.Itoa(awake+asleep)))
}

// startJumps lets the wall clocks of the servers jump forward and back, by milliseconds or by months, and returns a function that
// ends this. The clocks stay wrong afterwards.
func (d *deployment) startJumps() (end func()) {
	random, over := rand.New(rand.NewPCG(d.random.Uint64(), 2)), make(chan struct{})
	var all sync.WaitGroup
	all.Go(func() {
		for servers := d.servers(); ; {
			m, ms := servers[random.IntN(len(servers))], random.Int64N(2<<random.IntN(jumpBitsMax))*int64(1-2*random.IntN(2))
			all.Go(func() { d.jump(m, ms) })
			select {
			case <-over:
				return
			case <-time.After(jumpEvery):
			}
		}
	})
	return func() { close(over); all.Wait() }
}

// jump shifts the wall clock of a server. The clock of a server that stands still jumps when the server goes on.
func (d *deployment) jump(m *member, ms int64) {
	socket, err := net.Dial("unix", m.Sock())
	if err != nil {
		return // the server is down
	}
	c := client.New(socket, 3*time.Second)
	defer c.Close()
	if v, err := c.Do("DEBUG", "SHIFT-CLOCK", strconv.FormatInt(ms, 10)); err == nil && text(v) == "OK" {
		d.jumps.Add(1)
	}
}

const (
	hourAhead  = "DEBUG SHIFT-CLOCK 3600000"
	hourBehind = "DEBUG SHIFT-CLOCK -3600000"
)

// A key that a client has seen expire does not come back: not when the clock is set back, and not with a master whose clock is behind.
func TestExpiredKeyStaysGoneWhenClocksJump(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g[0].want("DEBUG SHIFT-CLOCK soon", "-ERR value is not an integer")
	g[0].want("DEBUG SHIFT-CLOCK -9223372036854775808", "-ERR The clock can be shifted by ten years at most")
	g[0].want("DEBUG SET-ACTIVE-EXPIRE 0", "OK")
	g[0].send("SET lock mine EX 1800", "SET lasting 1 EX 7000", "HSET h f 1 g 2", "HEXPIRE h 1800 FIELDS 1 f").want("OK", "OK", "2", "1")
	g[1].want(hourAhead, "OK") // only the master's clock deletes keys
	g[0].want("GET lock", "mine")
	g[0].want(hourAhead, "OK")
	g[0].send("EXISTS lock", "HEXISTS h f").want("0", "0")
	g[0].want(hourBehind, "OK")
	g[0].send("EXISTS lock", "HEXISTS h f").want("0", "0")
	g[0].must(g[0].Kill())
	g[2].lead()
	g[2].send("EXISTS lock", "HEXISTS h f", "GET lasting").want("0", "0", "1")
}

// Neither the lease nor min-sync-timeout lasts longer because the wall clock is set back.
func TestClockThatIsSetBackProlongsNothing(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	g[0].send("SET x 1", "GET x").want("OK", "1")
	g[0].must(g[1].Pause())
	g[0].want(hourBehind, "OK")
	g[0].want("CONFIG SET min-sync-timeout 100", "OK")
	wait.For(t, "the master answers no more reads", func() bool { return g[0].ask("GET x") != "1" }, g[0].explain)
	g[0].want("GET x", "-NOREPLICAS")
	g[0].must(g[1].Resume())
}
