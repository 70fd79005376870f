package up_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvorum/client"
	"kvorum/client/topology"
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
	args := []string{"cluster", "--port", strconv.Itoa(port), "--dir", t.TempDir()}
	p := start(t, args...)
	p.await("Ctrl-C stops")
	data := dataset{t: t, proxyPort: port + plainOffset, rng: rand.New(rand.NewPCG(seed, 0))}

	data.write(3000)
	data.expireCached()
	awaitSettled(t, p, port, nodes)
	for i := range nodes {
		if reply := ask(t, port+i, "MEMORY", "PURGE"); reply != "OK" {
			t.Fatalf("MEMORY PURGE: %s", reply)
		}
	}
	data.verify("after the expiry")

	if err := syscall.Kill(pid(t, port+1), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	p.await(fmt.Sprintf("%d was promoted to master, replacing %d", port+4, port+1))
	awaitSettled(t, p, port, nodes)
	data.write(500)
	data.expireCached()
	data.verify("after the failover")

	p.stop()
	start(t, args...).await("Ctrl-C stops")
	data.verify("after the restart")
}

// awaitSettled waits until all nodes agree, and the replicas have the writes of their masters.
func awaitSettled(t *testing.T, p *program, port, nodes int) {
	t.Helper()
	var d topology.Deployment
	for i := range nodes {
		address := client.Address("127.0.0.1", port+i)
		d.Servers = append(d.Servers, topology.Process{Name: address, Do: func(words ...string) (resp.Value, error) {
			c, err := client.Dialer{Timeout: patience}.Dial(t.Context(), address)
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

// connect returns a function for commands that must succeed.
func (d *dataset) connect() func(words ...string) resp.Value {
	c, err := client.Dialer{Timeout: patience}.Dial(d.t.Context(), client.Address("127.0.0.1", d.proxyPort))
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { c.Close() })
	return func(words ...string) resp.Value {
		v, err := c.Call(words...)
		if err != nil {
			d.t.Fatalf("%.20q: %v", words, err)
		}
		return v
	}
}

// write adds count permanent keys, and a large cached value after every tenth.
func (d *dataset) write(count int) {
	call := d.connect()
	for range count {
		n := len(d.values)
		d.values = append(d.values, strings.Repeat(fmt.Sprintf("%09d,", n), 10+d.rng.IntN(80)))
		call("SET", fmt.Sprint("user:", n), d.values[n])
		if n%10 == 0 {
			key := fmt.Sprint("page:", n)
			d.cached = append(d.cached, key)
			call("SET", key, strings.Repeat("p", 20_000+d.rng.IntN(100_000)))
		}
	}
}

// expireCached gives the cached values a TTL, and waits until they are gone.
func (d *dataset) expireCached() {
	call := d.connect()
	for _, key := range d.cached {
		call("PEXPIRE", key, "100")
	}
	d.cached = nil
	wait.For(d.t, "the expiry", func() bool { return int(call("DBSIZE").Int) <= len(d.values) })
}

func (d *dataset) verify(when string) {
	d.t.Helper()
	call := d.connect()
	wrong := 0
	for n, want := range d.values {
		if string(call("GET", fmt.Sprint("user:", n)).Str) != want {
			wrong++
		}
	}
	if keys := int(call("DBSIZE").Int); wrong > 0 || keys != len(d.values) {
		d.t.Fatalf("%s, %d of %d permanent keys are lost or changed, and there are %d keys", when, wrong, len(d.values), keys)
	}
}
