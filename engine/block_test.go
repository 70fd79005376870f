package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/resp"
)

// A request that finds, when it is tried again, that it needs a key whose shard is
// not locked, is served under both locks right after the command. The queue is made
// ready behind the engine's back, and met by a command on another key of its shard.
func TestARequestThatNeedsMoreLocksIsServedLater(t *testing.T) {
	table, err := command.NewTable(all.Families()...)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	ks := keyspace.New(2)
	e := engine.New(ks, table, clock.New(), engine.Hooks{Deliver: func(_ *command.Waiter, reply []byte) { got = append(got, string(reply)) }})
	w := e.NewWorker()
	serve := func(s *command.Session, line string) string {
		_, _, out := w.Serve(s, resp.AppendCommandStrings(nil, strings.Fields(line)...), nil)
		return string(out)
	}
	admin, first, second := e.NewSession(nil), e.NewSession(nil), e.NewSession(nil)
	serve(first, "BLMOVE from to LEFT LEFT 0")
	serve(second, "BLPOP from 0")

	from := ks.Key([]byte("from"))
	near := "near0"
	for i := 0; keyspace.ShardOf(ks.Key([]byte(near)).Hash) != keyspace.ShardOf(from.Hash); i++ {
		near = fmt.Sprint("near", i)
	}
	serve(admin, "SELECT 1") // where nobody waits: the list comes to db 0 unseen
	serve(admin, "RPUSH from 1 2")
	e.Exclusive(func() { ks.SwapDB(0, 1, 0) })
	serve(admin, "SELECT 0")
	if len(got) > 0 {
		t.Fatalf("served already: %q", got)
	}
	serve(admin, "SET "+near+" v")
	if want := []string{"$1\r\n1\r\n", "*2\r\n$4\r\nfrom\r\n$1\r\n2\r\n"}; fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("served: %q, want %q", got, want)
	}
	if have := serve(admin, "LRANGE to 0 -1"); have != "*1\r\n$1\r\n1\r\n" {
		t.Errorf("%q", have)
	}
	for _, s := range []*command.Session{first, second} {
		w.Released(s)
		w.EndSession(s)
	}
	w.Close()
	ks.Close()
}

// Who waits longest for a key is served first, also when the element comes from a list for which others wait, too.
func TestWhoWaitsLongestIsServedFirst(t *testing.T) {
	table, err := command.NewTable(all.Families()...)
	if err != nil {
		t.Fatal(err)
	}
	var served []uint64
	ks := keyspace.New(1)
	e := engine.New(ks, table, clock.New(), engine.Hooks{Deliver: func(b *command.Waiter, _ []byte) { served = append(served, b.Sess.ID) }})
	w := e.NewWorker()
	var waiting []*command.Session
	for _, line := range []string{"BLMOVE from to LEFT LEFT 0", "BLPOP to 0", "BLPOP from to 0"} {
		s := e.NewSession(nil)
		w.Serve(s, resp.AppendCommandStrings(nil, strings.Fields(line)...), nil)
		waiting = append(waiting, s)
	}
	w.Serve(e.NewSession(nil), resp.AppendCommandStrings(nil, "RPUSH", "from", "x"), nil)
	if want := []uint64{waiting[0].ID, waiting[1].ID}; !slices.Equal(served, want) {
		t.Errorf("served: %d, want %d", served, want)
	}
	for _, s := range waiting {
		s.Wait.GiveUp()
		w.Released(s)
		w.EndSession(s)
	}
	w.Close()
	ks.Close()
}

// blockingBench is an engine whose waiting clients are released at the end of the test.
type blockingBench struct {
	e       *engine.Engine
	w       *engine.Worker
	admin   *command.Session
	replies []string // "ID: first line" of each client that has been served
}

func newBlockingBench(t *testing.T, families ...[]*command.Spec) (b *blockingBench, block func(lines ...string) *command.Session) {
	table, err := command.NewTable(families...)
	if err != nil {
		t.Fatal(err)
	}
	b = &blockingBench{}
	ks := keyspace.New(1)
	b.e = engine.New(ks, table, clock.New(), engine.Hooks{Deliver: func(w *command.Waiter, reply []byte) {
		first, _, _ := strings.Cut(string(reply), "\r\n")
		b.replies = append(b.replies, servedAs(w.Sess, strings.Fields(first)[0]))
	}})
	b.w, b.admin = b.e.NewWorker(), b.e.NewSession(nil)
	t.Cleanup(func() {
		b.w.Close()
		ks.Close()
	})
	return b, func(lines ...string) *command.Session {
		s := b.e.NewSession(nil)
		if reply := b.do(s, lines...); s.Wait == nil {
			t.Fatalf("%q does not block: %q", lines, reply)
		}
		t.Cleanup(func() {
			s.Wait.GiveUp()
			b.w.Released(s)
			b.w.EndSession(s)
		})
		return s
	}
}

func servedAs(s *command.Session, word string) string { return fmt.Sprint(s.ID, ": ", word) }

// do returns the last reply.
func (b *blockingBench) do(s *command.Session, lines ...string) string {
	var out []byte
	for _, line := range lines {
		_, _, out = b.w.Serve(s, resp.AppendCommandStrings(nil, strings.Fields(line)...), nil)
	}
	return string(out)
}

// An entry is offered to the consumer of each group that has waited longest, and to one more. Clients for which the outcome may be
// another one are still tried: other groups, other streams, plain readers, and users that have lost their permission.
func TestAnEntryWakesOneConsumerOfEachGroup(t *testing.T) {
	tries, families := 0, all.Families()
	for i, family := range families {
		if at := slices.IndexFunc(family, func(s *command.Spec) bool { return s.Name == "xreadgroup" }); at >= 0 {
			counting, handler := *family[at], family[at].Handler
			counting.Handler = func(c *command.Ctx) {
				tries++
				handler(c)
			}
			families[i] = slices.Clone(family)
			families[i][at] = &counting
		}
	}
	b, block := newBlockingBench(t, families...)
	b.do(b.admin, "XGROUP CREATE s g $ MKSTREAM", "XGROUP CREATE s h $", "XGROUP CREATE other g $ MKSTREAM", "ACL SETUSER u on nopass +@all ~*")
	var g, h []*command.Session
	for i := range 50 {
		g = append(g, block(fmt.Sprintf("XREADGROUP GROUP g c%d COUNT 1 BLOCK 0 STREAMS s >", i)))
	}
	for i := range 50 {
		h = append(h, block(fmt.Sprintf("XREADGROUP GROUP h c%d BLOCK 0 STREAMS s >", i)))
	}
	check := func(triesWanted int, commands []string, want ...string) {
		t.Helper()
		tries, b.replies = 0, nil
		b.do(b.admin, commands...)
		if !slices.Equal(b.replies, want) || tries != triesWanted {
			t.Errorf("%q: %d tries served %q, want %d and %q", commands, tries, b.replies, triesWanted, want)
		}
	}
	check(4, []string{"XADD s * f v"}, servedAs(g[0], "*1"), servedAs(h[0], "*1"))
	check(5, []string{"MULTI", "XADD s * f v", "XADD s * f v", "EXEC"}, servedAs(g[1], "*1"), servedAs(g[2], "*1"), servedAs(h[1], "*1"))

	reader := block("XREAD BLOCK 0 STREAMS s $")
	forbidden := block("AUTH u any", "XREADGROUP GROUP g late BLOCK 0 STREAMS s >")
	b.do(b.admin, "ACL SETUSER u resetkeys")
	check(4, []string{"XADD s * f v"}, servedAs(g[3], "*1"), servedAs(h[2], "*1"), servedAs(reader, "*1"), servedAs(forbidden, "-NOPERM"))

	var gone []string
	for _, s := range h[3:] {
		gone = append(gone, servedAs(s, "-NOGROUP"))
	}
	check(1+len(gone), []string{"XGROUP DESTROY s h"}, gone...)
}

// With so many destinations, a push locks all shards. It serves its workers before the next command, and those who wait for their lists.
func TestWorkersWithAListEachAreServedAtOnce(t *testing.T) {
	b, block := newBlockingBench(t, all.Families()...)
	var workers []*command.Session
	for i := range 300 {
		workers = append(workers, block(fmt.Sprintf("BLMOVE jobs busy%d LEFT LEFT 0", i)))
	}
	var want []string
	for i := range 20 {
		want = append(want, servedAs(workers[i], "$1"), servedAs(block(fmt.Sprintf("BLPOP busy%d 0", i)), "*2"))
	}
	b.do(b.admin, "RPUSH jobs"+strings.Repeat(" x", 19), "RPUSH source x", "BLMOVE source jobs LEFT LEFT 0")
	slices.Sort(want)
	slices.Sort(b.replies)
	if !slices.Equal(b.replies, want) || b.do(b.admin, "DBSIZE") != ":0\r\n" {
		t.Errorf("served %q, want %q", b.replies, want)
	}
}
