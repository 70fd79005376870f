package up_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/resp"
)

// The main job, which `make arm64-test` also runs: permanent keys keep their values while the memory of their expired neighbours
// goes back to the system, through a failover, and through a restart.
func TestDatasetSurvivesExpiryFailoverAndRestart(t *testing.T) {
	t.Parallel()
	const nodes, seed = 6, 1
	t.Logf("seed %d", seed)
	port := reserve(t, nodes)
	args := []string{"cluster", "--async", "--port", strconv.Itoa(port), "--dir", t.TempDir(), "--dashboard", "off"}
	p := start(t, args...)
	p.await("Ctrl-C stops")
	data := dataset{t: t, proxyPort: port + plainOffset, rng: rand.New(rand.NewPCG(seed, 0))}
	onAll := func(words ...string) {
		for i := range nodes {
			wait.For(t, fmt.Sprint(words), func() bool { return ask(t, port+i, words...) == "OK" })
		}
	}
	// In an emulator on a busy machine, a burst of requests can outlast the usual timeout.
	tolerateStalls := func() {
		awaitSettled(t, p, port, nodes) // first, because the long timeout also slows the gossip
		onAll("CONFIG", "SET", "cluster-node-timeout", "30000")
	}

	tolerateStalls()
	data.write(3000)
	data.expireCached()
	awaitSettled(t, p, port, nodes)
	onAll("MEMORY", "PURGE")
	data.verify("after the expiry")

	// The master is killed only after the promotion, because its restart could come before a slow election.
	master := pid(t, port+1)
	if err := child.Pause(master); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the promotion", func() bool { return strings.Contains(ask(t, port+4, "INFO", "replication"), "role:master") })
	if err := syscall.Kill(master, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	tolerateStalls()
	data.write(500)
	data.expireCached()
	data.verify("after the failover")

	p.stop()
	p = start(t, args...)
	p.await("Ctrl-C stops")
	tolerateStalls()
	data.verify("after the restart")
}

// awaitSettled waits until all nodes agree, and the replicas have the writes of their masters.
func awaitSettled(t *testing.T, p *program, port, nodes int) {
	t.Helper()
	var d topology.Deployment
	for i := range nodes {
		address := client.Address("127.0.0.1", port+i)
		d.Servers = append(d.Servers, topology.Process{Name: address, Do: func(words ...string) (resp.Value, error) {
			c, err := client.Dialer{Timeout: waitLimit}.Dial(t.Context(), address)
			if err != nil {
				return resp.Value{}, err
			}
			defer c.Close()
			return c.Do(words...)
		}})
	}
	wait.For(t, "a settled cluster", func() bool { return topology.Settled(d) == nil }, func() { t.Log(topology.Settled(d), p.output()) })
}

// dataset is what a cluster has acknowledged.
type dataset struct {
	t         *testing.T
	proxyPort int
	rng       *rand.Rand
	values    []string // of the permanent keys user:0, user:1 and so on
	cached    []string // names of the large keys between them
}

// send sends commands that must succeed, and returns their replies. It pipelines them, because a round trip is slow in an emulator.
func (d *dataset) send(commands ...[]string) (replies []resp.Value) {
	d.t.Helper()
	c, err := client.Dialer{Timeout: waitLimit}.Dial(d.t.Context(), client.Address("127.0.0.1", d.proxyPort))
	if err != nil {
		d.t.Fatal(err)
	}
	defer c.Close()
	for batch := range slices.Chunk(commands, 200) {
		var requests []byte
		for _, words := range batch {
			requests = resp.AppendCommandStrings(requests, words...)
		}
		if err := c.Send(requests); err != nil {
			d.t.Fatal(err)
		}
		for _, words := range batch {
			v, err := c.Read()
			if err != nil || v.IsError() {
				d.t.Fatalf("%.20q: %s, %v", words, v.Str, err)
			}
			replies = append(replies, v)
		}
	}
	return replies
}

func (d *dataset) keyCount() int { return int(d.send([]string{"DBSIZE"})[0].Int) }

// write adds count permanent keys, and a large cached value after every tenth.
func (d *dataset) write(count int) {
	var commands [][]string
	for range count {
		n := len(d.values)
		d.values = append(d.values, strings.Repeat(fmt.Sprintf("%09d,", n), 10+d.rng.IntN(80)))
		commands = append(commands, []string{"SET", fmt.Sprint("user:", n), d.values[n]})
		if n%10 == 0 {
			key := fmt.Sprint("page:", n)
			d.cached = append(d.cached, key)
			commands = append(commands, []string{"SET", key, strings.Repeat("p", 20_000+d.rng.IntN(100_000))})
		}
	}
	d.send(commands...)
}

// expireCached gives the cached values a TTL, and waits until they are gone.
func (d *dataset) expireCached() {
	var commands [][]string
	for _, key := range d.cached {
		commands = append(commands, []string{"PEXPIRE", key, "100"})
	}
	d.send(commands...)
	d.cached = nil
	wait.For(d.t, "the expiry", func() bool { return d.keyCount() <= len(d.values) })
}

func (d *dataset) verify(when string) {
	d.t.Helper()
	var commands [][]string
	for n := range d.values {
		commands = append(commands, []string{"GET", fmt.Sprint("user:", n)})
	}
	wrong := 0
	for n, reply := range d.send(commands...) {
		if string(reply.Str) != d.values[n] {
			wrong++
		}
	}
	if keys := d.keyCount(); wrong > 0 || keys != len(d.values) {
		d.t.Fatalf("%s, %d of %d permanent keys are lost or changed, and there are %d keys", when, wrong, len(d.values), keys)
	}
}
