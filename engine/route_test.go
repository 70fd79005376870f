package engine_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"kvorum/base/clock"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/engine/enginetest"
	"kvorum/resp"
	"kvorum/rules/cluster"
)

// Slots of the keys a, b, c and d.
const slotA, slotB, slotC, slotD = 15495, 3300, 7365, 11298

// viewOf returns what a node of a cluster of two knows when the nodes serve these slots, in the words of nodes.conf. THERE
// stands for the ID of the other node.
func viewOf(t *testing.T, own, others string) cluster.View {
	t.Helper()
	here, there := strings.Repeat("a", 40), strings.Repeat("b", 40)
	m := cluster.New(cluster.Settings{Port: 1}, 1)
	err := m.Load([]byte(here + " here:1@2 myself,master - 0 0 1 connected " + strings.ReplaceAll(own, "THERE", there) + "\n" +
		there + " there:2@3 master - 0 0 2 connected " + others + "\n"))
	if err != nil {
		t.Fatal(err)
	}
	v := *m.View()
	v.OK = true
	return v
}

// newNode returns a node of a cluster of two. It serves the slots of b and c, and the keys of b are moving to the
// other node. That one serves the slots of a and d, and the keys of a are moving here.
func newNode(t *testing.T, more ...[]*command.Spec) (s *enginetest.Server, v cluster.View) {
	v = viewOf(t, fmt.Sprintf("0-8191 [%d->-THERE] [%d-<-THERE]", slotB, slotA), "8192-16383")
	v.Own.Add(slotC)
	s = enginetest.NewNode(t, append(all.Families(), more...)...)
	for _, key := range []string{"{b}1", "{b}3", "{c}1"} {
		s.Do("SET", key, "10")
	}
	s.SetView(&v)
	return s, v
}

// newLeased returns a node that serves all slots for the next second of the clock hand.
func newLeased(t *testing.T, hand *clock.Manual, more ...[]*command.Spec) *enginetest.Server {
	s := enginetest.NewNodeAt(t, hand.Clock(), append(all.Families(), more...)...)
	v := viewOf(t, "0-16383", "")
	s.SetView(&v)
	s.Engine.ServeUntil(1000)
	return s
}

// From the pause of a slot migration on, the keys expire at the target, or here if the migration fails.
func TestKeysOfASlotThatIsHandedOverDoNotExpire(t *testing.T) {
	hand := clock.NewManual(enginetest.StartMs)
	s := enginetest.NewNodeAt(t, hand.Clock(), all.Families()...)
	s.Do("SET", "b", "v", "PX", "10")
	w := s.Engine.NewWorker()
	defer w.Close()

	var leaving slot.Set
	leaving.Add(slotB)
	own, lost, clk := viewOf(t, "0-16383", ""), viewOf(t, "", "0-16383"), hand.Clock()
	for i, v := range []*cluster.View{own.Hold(&leaving, 1), lost.Hold(nil, 2), own.Hold(nil, 3)} {
		v.Number = uint64(i + 1)
		s.SetView(v)
		for range 10 {
			hand.Advance(100)
			w.Tick(clk.MonoNs())
		}
		if expired := s.Totals().Stats.ExpiredKeys > 0; expired != (i == 2) {
			t.Fatalf("with view %d, the key has expired: %v", i, expired)
		}
	}
}

// A node serves its slots for as long as it may, whatever happens to the time of its machine.
func TestSlotsAreServedForTheirTime(t *testing.T) {
	const unixMs = 1_700_000_000_000
	for name, c := range map[string]struct {
		happens func(hand *clock.Manual)
		serves  bool
	}{
		"most of the time has passed":                       {func(hand *clock.Manual) { hand.Advance(999) }, true},
		"all of the time has passed":                        {func(hand *clock.Manual) { hand.Advance(1000) }, false},
		"the clock was set forward":                         {func(hand *clock.Manual) { hand.SetWall(unixMs + 1_000_000); hand.Advance(999) }, true},
		"the clock was set back":                            {func(hand *clock.Manual) { hand.SetWall(unixMs - 1_000_000); hand.Advance(999) }, true},
		"the clock was set back while the process stood":    {func(hand *clock.Manual) { hand.Advance(1000); hand.SetWall(unixMs + 500) }, false},
		"the machine was suspended":                         {func(hand *clock.Manual) { hand.Suspend(1000) }, false},
		"the machine was suspended, and its clock set back": {func(hand *clock.Manual) { hand.Suspend(1000); hand.SetWall(unixMs - 500) }, false},
	} {
		hand := clock.NewManual(unixMs)
		s := newLeased(t, hand)
		c.happens(hand)
		want := "-CLUSTERDOWN"
		if c.serves {
			want = "+OK"
		}
		if have := s.Do("SET", "a", "1"); !strings.HasPrefix(have, want) {
			t.Errorf("%s: SET gets %q, want %s", name, have, want)
		}
	}
}

// A master without slots gets no lease, and still redirects clients and takes the keys of its first slot.
func TestMasterWithoutSlotsNeedsNoLease(t *testing.T) {
	s := enginetest.NewNode(t, all.Families()...)
	v := viewOf(t, fmt.Sprintf("[%d-<-THERE]", slotA), "0-16383")
	s.SetView(&v)
	s.Engine.ServeUntil(0)
	if have := s.Do("SET", "a", "1"); !strings.HasPrefix(have, "-MOVED") {
		t.Errorf("SET gets %q", have)
	}
	if have := s.Do("ASKING") + s.Do("SET", "a", "1"); have != "+OK\r\n+OK\r\n" {
		t.Errorf("ASKING and SET get %q", have)
	}
}

// A process stands still between two requests of a pipeline, or in a request, until another node may serve its slots. Its
// client does not get the replies if anything has changed.
func TestNobodyBelievesLateWrites(t *testing.T) {
	for name, c := range map[string]struct {
		requests string
		ms       int64
		disowned bool
	}{
		"a write after a long break":  {"STAND|SET a 1", 1000, true},
		"a write after a short break": {"STAND|SET a 1", 900, false},
		"only reads":                  {"STAND|GET a", 1000, false},
		"a transaction":               {"MULTI|SET a 1|STAND|EXEC", 1000, true},
		"a script, which looks again": {"STAND|EVAL redis.call('SET',KEYS[1],1) 1 a", 1000, false},
	} {
		hand := clock.NewManual(1_700_000_000_000)
		s := newLeased(t, hand, []*command.Spec{standFor(hand, c.ms)})
		s.Serve(s.Session("main", 2), pipelineOf(c.requests))
		if len(s.Disowned) > 0 != c.disowned {
			t.Errorf("%s: the client does not get the replies: %t", name, !c.disowned)
		}
	}
}

// The process stands still during a long write. The View of a replica waits for its end, and may be in force before the client's loop
// sends the reply. After a planned failover, within the lease, the client gets its reply.
func TestNobodyBelievesALateLongWrite(t *testing.T) {
	for ms, disowned := range map[int64]bool{900: false, 1000: true} {
		hand := clock.NewManual(1_700_000_000_000)
		store := &command.Spec{Name: "store", Arity: 2, Flags: command.Write, Keys: []command.KeySpec{{Flags: command.OW, Index: 1, Step: 1}}}
		store.Handler = func(ctx *command.Ctx) {
			if !ctx.Long(math.MaxInt) {
				hand.Advance(ms)
				ctx.W.OK()
			}
		}
		s := newLeased(t, hand, []*command.Spec{store})
		session := s.Session("main", 2)
		s.Worker.Serve(session, pipelineOf("STORE a"), nil)
		reply := resp.Writer{Proto: 2}
		session.Task(&reply)

		replaced := viewOf(t, "", "0-16383")
		replaced.Number, replaced.Replica = s.Engine.View().Number+1, true
		s.Engine.SetView(&replaced)
		s.Worker.Finish(session, 0, reply.Take())
		if len(s.Disowned) > 0 != disowned {
			t.Errorf("after %d ms the client gets the reply: %t", ms, disowned)
		}
	}
}

// The lease ends in the middle of a script or a transaction, as when the process stalls. Half of their writes would reach the replicas.
func TestLeaseEndsNoScriptHalfWay(t *testing.T) {
	const incr, stand = "redis.call('INCR',KEYS[1]);", "redis.call('STAND');"
	for name, c := range map[string]struct{ requests, want string }{
		"a script":                    {"EVAL " + incr + stand + incr + " 1 a", "2"},
		"a script in a transaction":   {"MULTI|INCR a|STAND|EVAL " + incr + " 1 a|INCR a|EXEC", "3"},
		"a script that has not begun": {"SET a 0|STAND|EVAL " + incr + incr + " 1 a", "0"},
	} {
		hand := clock.NewManual(1_700_000_000_000)
		s := newLeased(t, hand, []*command.Spec{standFor(hand, 1000)})
		s.Serve(s.Session("main", 2), pipelineOf(c.requests))
		if len(s.Disowned) == 0 {
			t.Errorf("%s: the client gets the replies", name)
		}
		s.Engine.ServeUntil(2000)
		if have := s.Do("GET", "a"); have != "$1\r\n"+c.want+"\r\n" {
			t.Errorf("%s: the counter is %q, want %s", name, have, c.want)
		}
	}
}

// standFor returns the command STAND, during which the process stands still.
func standFor(hand *clock.Manual, ms int64) *command.Spec {
	return &command.Spec{Name: "stand", Arity: 1, AtOnce: true, Handler: func(ctx *command.Ctx) {
		hand.Advance(ms)
		ctx.W.OK()
	}}
}

// pipelineOf encodes requests that are separated by bars.
func pipelineOf(requests string) (in []byte) {
	for request := range strings.SplitSeq(requests, "|") {
		in = resp.AppendCommandStrings(in, strings.Fields(request)...)
	}
	return in
}

// While keys of a slot are moving, a request gets the same replies as from redis-server 7.0.15: it is sent where its
// keys are, before any part of it has happened.
func TestKeysThatMove(t *testing.T) {
	const get = `return redis.call('GET',KEYS[1])`
	for name, list := range map[string][][2]string{
		"script on a moved key":      {{"EVAL|" + get + "|1|{b}2", "-ASK 3300 there:2"}, {"EVAL|" + get + "|1|{b}1", "$2 10"}},
		"script on a key of each":    {{"EVAL|redis.call('INCR',KEYS[1]) return redis.call('INCR',KEYS[2])|2|{b}1|{b}2", "-TRYAGAIN"}, {"GET|{b}1", "$2 10"}},
		"queued command":             {{"MULTI", "+OK"}, {"GET|{b}1", "+QUEUED"}, {"GET|{b}2", "-ASK 3300 there:2"}, {"EXEC", "-EXECABORT"}},
		"queued command on both":     {{"MULTI", "+OK"}, {"MGET|{b}1|{b}2", "-TRYAGAIN"}, {"EXEC", "-EXECABORT"}},
		"watched key that moves":     {{"WATCH|{b}1", "+OK"}, {"DEL|{b}1", ":1"}, {"MULTI", "+OK"}, {"GET|{b}3", "+QUEUED"}, {"EXEC", "*-1"}},
		"transaction behind ASKING":  {{"ASKING", "+OK"}, {"MULTI", "+OK"}, {"SET|a|1", "+QUEUED"}, {"GET|a", "+QUEUED"}, {"EXEC", "*2 +OK $1 1"}, {"GET|a", "-MOVED 15495 there:2"}},
		"ASKING and DISCARD":         {{"ASKING", "+OK"}, {"MULTI", "+OK"}, {"DISCARD", "+OK"}, {"GET|a", "-MOVED 15495 there:2"}},
		"ASKING and a wrong command": {{"ASKING", "+OK"}, {"GET", "-ERR wrong number"}, {"GET|a", "-MOVED 15495 there:2"}},
		"ASKING twice":               {{"ASKING", "+OK"}, {"ASKING", "+OK"}, {"SET|a|1", "+OK"}},
		"message of a script": {
			{"EVAL|return redis.call('SPUBLISH',ARGV[1],'x')|0|d", "-ERR Script attempted to access a non local key in a cluster node"},
			{"EVAL|return redis.call('SPUBLISH',ARGV[1],'x')|0|b", ":0"},
			{"EVAL|#!lua\nreturn redis.call('SPUBLISH',ARGV[1],'x')|1|{c}1|b", "-ERR Script attempted to access keys that do not hash to the same slot"},
		},
	} {
		s, _ := newNode(t)
		for _, x := range list {
			reply := strings.ReplaceAll(s.Do(strings.Split(x[0], "|")...), "\r\n", " ")
			if !strings.HasPrefix(reply, x[1]) {
				t.Errorf("%s: %s: %s, want %s", name, x[0], reply, x[1])
			}
		}
	}
}

// When another node has claimed a slot, its former owner says so, though it still marks the slot as one whose keys
// are moving away.
func TestClaimedSlotThatStillMoves(t *testing.T) {
	s, v := newNode(t)
	claimed := viewOf(t, fmt.Sprintf("[%d->-THERE]", slotB), "0-16383")
	claimed.Number = v.Number + 1
	s.SetView(&claimed)
	for _, request := range []string{"GET|{b}1", "GET|{b}2", "EVAL|return 1|1|{b}1", "MIGRATE|there|2|{b}1|0|100"} {
		if reply := s.Do(strings.Split(request, "|")...); reply != "-MOVED 3300 there:2\r\n" {
			t.Errorf("%s: %q", request, reply)
		}
	}
}

// A request that has to run exclusively waits until other commands have ended. If its slot goes to another node meanwhile,
// the request goes there, too.
func TestSlotThatIsLostWhileARequestWaitsForTheGate(t *testing.T) {
	const write = "redis.call('SET', '{c}' .. '1', 'new')"
	for name, requests := range map[string][][]string{
		"script":      {{"EVAL", write, "1", "{c}1"}},
		"transaction": {{"MULTI"}, {"EVAL", write, "1", "{c}1"}, {"EXEC"}},
	} {
		var s *enginetest.Server
		var v cluster.View
		claimed := viewOf(t, "", "0-16383")
		lost := make(chan struct{})
		lose := &command.Spec{Name: "lose", Arity: 1, AtOnce: true, Handler: func(c *command.Ctx) {
			go func() {
				claimed.Number = v.Number + 1
				s.SetView(&claimed)
				close(lost)
			}()
			s.Engine.AwaitStopper()
			c.W.OK()
		}}
		s, v = newNode(t, []*command.Spec{lose})
		var in []byte
		for i, request := range requests {
			if i == len(requests)-1 {
				in = resp.AppendCommandStrings(in, "LOSE")
			}
			in = resp.AppendCommandStrings(in, request...)
		}
		reply := string(s.Serve(s.Session("main", 2), in))
		<-lost
		if !strings.HasSuffix(reply, "MOVED 7365 there:2\r\n") {
			t.Errorf("%s: %q", name, reply)
		}
	}
}

// While it is not known who serves a slot, scripts wait that may use any key: they could not go on without it.
func TestScriptsWaitWhileASlotIsHandedOver(t *testing.T) {
	s, v := newNode(t)
	v.Holds++
	v.Held = new(slot.Set)
	v.Held.Add(slotC)
	v.Own.Remove(slotC)
	s.SetView(&v)
	for script, waits := range map[string]bool{
		"return redis.call('SET', KEYS[1], 1)": false,
		"return redis.call('SET', ARGV[1], 1)": true,
	} {
		client := s.Session(script, 2)
		s.Serve(client, resp.AppendCommandStrings(nil, "EVAL", script, "1", "{b}1", "{c}1"))
		if client.Flags&command.Postponed != 0 != waits {
			t.Errorf("%s: does not wait, or waits in vain", script)
		}
	}
}
