package engine_test

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/engine"
	"kvorum/engine/upkeep"
	"kvorum/internal/invariants"
)

// What could break: values are replaced faster than background slices free them. No test here runs such slices unless it says so.

const (
	testBacklogMax = 64 << 10
	// backlogSlack is what a keyspace may have beyond that: the newest value, and what each arena has not paid for yet.
	backlogSlack = 400 << 10
)

// lessIfChecked returns a size, or a tenth of it in builds with checked memory, which are far slower.
func lessIfChecked(n int) int {
	if invariants.Enabled {
		return n / 10
	}
	return n
}

// addMembers returns a request that adds n members to a set.
func addMembers(key string, n int) string {
	var b strings.Builder
	b.WriteString("SADD " + key)
	for i := range n {
		b.WriteString(" member:" + strconv.Itoa(i))
	}
	return b.String()
}

// Each form leaves 20 KB or more to lazy free, 4 MB in all.
var replacements = map[string]string{
	"store":     "ZUNIONSTORE ranking 1 source",
	"delete":    "COPY source copy; DEL copy",
	"expire":    "COPY source copy; PEXPIREAT copy 1; UNLINK copy",
	"overwrite": "COPY source copy REPLACE; SET copy v",
	"range":     "ZUNIONSTORE ranking 1 source; ZREMRANGEBYRANK ranking 1 -1",
	"flush":     "SELECT 1; SET k v; FLUSHDB ASYNC; SELECT 0",
	"script":    "EVAL redis.call('SUNIONSTORE','copy','source') 0",
}

func TestWritersFreeWhatTheyReplace(t *testing.T) {
	const rounds = 200
	roles := map[string]func(t *testing.T) (*engine.Engine, func(requests string)){
		"master": func(t *testing.T) (*engine.Engine, func(string)) {
			c := newCache(t)
			return c.Engine, runner(t, c.w, c.s)
		},
		"replica": func(t *testing.T) (*engine.Engine, func(string)) {
			e, w, s := follower(t)
			return e, func(requests string) {
				if _, _, err := w.Replicate(s, streamOf(requests)); err != nil {
					t.Fatal(err)
				}
			}
		},
		"load": func(t *testing.T) (*engine.Engine, func(string)) {
			c := newCache(t)
			w := c.NewLoader(false)
			t.Cleanup(w.Close)
			return c.Engine, runner(t, w, c.NewInternal())
		},
	}
	for role, start := range roles {
		t.Run(role, func(t *testing.T) {
			e, run := start(t)
			e.KS.SetBacklogMax(testBacklogMax)
			run(addMembers("source", 600))
			for form, requests := range replacements {
				for e.KS.Reclaim(1000) {
				}
				before := e.KS.UsedBytes()
				for range lessIfChecked(rounds) {
					run(requests)
				}
				grown, pending := e.KS.UsedBytes()-before, e.KS.PendingObjects()
				if grown > testBacklogMax+backlogSlack || pending > rounds/4 {
					t.Errorf("%s: %d bytes more, %d objects wait to be freed", form, grown, pending)
				}
			}
		})
	}
}

// runner returns a function that executes requests, separated by semicolons, which must succeed.
func runner(t *testing.T, w *engine.Worker, s *command.Session) func(requests string) {
	return func(requests string) {
		for request := range strings.SplitSeq(requests, ";") {
			if reply := do(w, s, request); reply[0] == '-' {
				t.Errorf("%.40s: %q", request, reply)
			}
		}
	}
}

func TestWritersOnManyLoopsFreeWhatTheyReplace(t *testing.T) {
	const loops, rounds = 6, 150
	c := newCache(t)
	c.KS.SetBacklogMax(testBacklogMax)
	for i := range loops {
		c.do(addMembers("source"+strconv.Itoa(i), 600))
	}
	before := c.KS.UsedBytes()
	var writers sync.WaitGroup
	for i := range loops {
		writers.Go(func() {
			w, n := c.NewWorker(), strconv.Itoa(i)
			defer w.Close()
			run := runner(t, w, c.NewSession(nil))
			for range lessIfChecked(rounds) {
				run("SUNIONSTORE copy" + n + " source" + n)
			}
		})
	}
	writers.Wait()
	if grown := c.KS.UsedBytes() - before; grown > testBacklogMax+2*backlogSlack {
		t.Errorf("%d bytes more, %d objects wait to be freed", grown, c.KS.PendingObjects())
	}
}

func TestLargeBacklogIsPaidInProportionAndEnds(t *testing.T) {
	for _, removal := range []string{"DEL huge", "FLUSHDB ASYNC"} {
		c := newCache(t)
		c.KS.SetBacklogMax(testBacklogMax)
		c.do(addMembers("huge", lessIfChecked(40_000)))
		full := c.KS.UsedBytes()
		c.do(removal)
		if left := c.KS.UsedBytes(); left < full*9/10 {
			t.Fatalf("%s has freed %d of %d bytes itself", removal, full-left, full)
		}
		for i := 0; c.KS.Freeing(); i++ {
			before := c.KS.UsedBytes()
			c.want("+OK", "SET k"+strconv.Itoa(i)+" "+value1k)
			if used := c.KS.UsedBytes(); used > full+testBacklogMax+backlogSlack || before-used > 4*mem.AssistBytes {
				t.Fatalf("%s at %d bytes: SET number %d takes the memory from %d to %d", removal, full, i, before, used)
			}
		}
	}
}

func TestReadsFreeOnlyTheirOwnTemporaryValues(t *testing.T) {
	c := newCache(t)
	c.do(addMembers("a", 600))
	c.do(addMembers("b", 700))
	before := c.KS.UsedBytes()
	for _, request := range []string{"ZUNION 2 a b", "ZINTER 2 a b", "ZDIFF 2 b a", "SUNION a b", "SINTER a b", "SDIFF b a"} {
		c.do(request)
		if c.KS.UsedBytes() != before {
			t.Fatalf("%s leaves %d bytes", request, c.KS.UsedBytes()-before)
		}
	}
}

func TestReadsOfCompressedValuesDoNotPay(t *testing.T) {
	const keys = 2000
	c := newSqueezed(t)
	c.store(0, keys)
	c.passes(6)
	if compressed, _ := c.KS.Compressed(); compressed < keys/2 {
		t.Fatalf("%d values are compressed", compressed)
	}
	c.KS.SetBacklogMax(-1 << 30) // whoever may be asked to pay has to
	c.do(addMembers("huge", 5000))
	c.do("DEL huge")
	before := c.KS.UsedBytes()
	c.read(0, keys)
	if freed := before - c.KS.UsedBytes(); freed > 0 {
		t.Errorf("reads have freed %d bytes", freed)
	}
}

func TestLazyFreePausesOnlyWhileALoopHasRequests(t *testing.T) {
	e := newEngine(t, clock.New())
	idle, busy, s := e.NewWorker(), e.NewWorker(), e.NewSession(nil)
	defer idle.Close()
	defer busy.Close()
	do(busy, s, addMembers("huge", lessIfChecked(100_000))) // far more than three slices can free
	do(busy, s, "DEL huge")

	now := int64(clock.NsPerSec)
	busy.Serve(s, []byte("GET k\r\n"), nil)
	busy.Tick(now)
	if rest := idle.Tick(now + upkeep.SliceNs); rest == 0 {
		t.Error("no pause just after a request on another loop")
	}
	if rest := idle.Tick(now + upkeep.IdleNs); rest != 0 {
		t.Errorf("an idle server pauses for %d ns", rest)
	}
}

func TestSteadyBacklogDoesNotSuspendDefragmentation(t *testing.T) {
	const checks = 20
	e := newEngine(t, clock.New())
	w := e.NewWorker()
	defer w.Close()
	run := runner(t, w, e.NewSession(nil))
	var keys []string // of one arena
	for i := 0; len(keys) < 3000; i++ {
		if key := "k" + strconv.Itoa(i); keyspace.ShardOf(e.KS.Hash([]byte(key)))%keyspace.GroupCount == 0 {
			keys = append(keys, key)
			run("SET " + key + " " + value1k)
		}
	}
	for i, key := range keys {
		if i%10 != 0 {
			run("DEL " + key)
		}
	}
	run(addMembers("source", lessIfChecked(20_000))) // more than a slice can free
	run("COPY source copy")
	for check := range int64(checks) {
		run("COPY source copy REPLACE")
		w.Tick((check + 1) * clock.NsPerSec)
		if on, _ := e.Compacting(); on {
			return
		}
	}
	t.Errorf("no defragmentation in %d seconds", checks)
}
