package order

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"kvorum/internal/seed"
	"kvorum/resp"
)

// output collects what a client gets.
type output struct {
	got                    []byte
	writes                 int
	open, closed, finished bool // KeepOpen, Close, CloseAfterWrite
}

func (o *output) Reply(b []byte)   { o.Send(b) }
func (o *output) SendNow(b []byte) { o.Send(b) }
func (o *output) Give(b []byte)    { o.Send(b) }
func (o *output) KeepOpen(on bool) { o.open = on }
func (o *output) Resume()          {}
func (o *output) Close()           { o.closed = true }
func (o *output) CloseAfterWrite() { o.finished = true }
func (o *output) Send(b []byte) {
	if !o.closed && !o.finished {
		o.got = append(o.got, b...)
		o.writes++
	}
}

// world has clients and servers, whose connections break at random.
type world struct {
	r       *rand.Rand
	calls   Calls
	now     int64
	bundles bool // requests may form bundles
	calm    bool // most replies are short and no errors
	number  int  // number of the newest request
	clients []*player
	conns   []*wire
}

// player is a client that checks its replies.
type player struct {
	Client
	out     *output
	want    []string // what each reply must contain; any reply may be an error instead
	settled bool     // Settled was called, and the requests that are set aside have no replies yet
}

func (p *player) Settled() { p.settled = true }

// observer takes -LOADING for a refusal.
type observer struct{}

func (observer) Refuses(reply []byte) bool { return bytes.HasPrefix(reply, []byte("-LOADING")) }

func (observer) Answered(*Client, uint16, int, int64, []byte) {}

// wire is a connection with the replies that its server will send.
type wire struct {
	ConnQueue
	coming []byte // replies of the server that have not arrived
	input  []byte // replies that have arrived and were not consumed
}

const lost = "-ERR lost\r\n"

func newWorld(seed uint64) *world {
	w := &world{r: rand.New(rand.NewPCG(seed, 0)), calls: Calls{HeldMax: 1 << 30}}
	w.bundles, w.calm = w.r.IntN(4) > 0, w.r.IntN(2) == 0
	for range 1 + w.r.IntN(4) {
		w.clients = append(w.clients, w.newPlayer())
	}
	for range 1 + w.r.IntN(4) {
		w.conns = append(w.conns, w.newWire())
	}
	return w
}

func (w *world) newPlayer() *player {
	p := &player{out: &output{}}
	p.Init(&w.calls, p.out, p)
	return p
}

func (w *world) newWire() *wire {
	k := &wire{}
	k.Init(&w.calls, observer{})
	return k
}

// reply returns a reply of a random type that contains the number of its request.
func (w *world) reply(number int) string {
	text := fmt.Sprint("n", number, ";")
	kinds := 5
	if w.calm && w.r.IntN(20) > 0 {
		kinds = 2
	}
	switch w.r.IntN(kinds) {
	case 0:
		return "+" + text + "\r\n"
	case 1:
		return "*3\r\n:1\r\n*1\r\n$-1\r\n" + bulk(text)
	case 2:
		return bulk(text + strings.Repeat("x", w.r.IntN(40_000)))
	case 3:
		return "-LOADING " + text + "\r\n"
	}
	return bulk(text)
}

func bulk(s string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(s), s) }

// request returns a request whose bytes are the reply that it gets when it is sent again.
func (w *world) request(reply string) *Request {
	return &Request{Bytes: []byte(reply), Now: w.now, Again: Again(w.r.IntN(2) * w.r.IntN(4)), Command: uint16(w.r.IntN(8) / 7), Bundles: w.bundles && w.r.IntN(4) > 0}
}

// sendAgain gives the requests of a client that are set aside their replies, and now and then repeats one that has a reply.
func (w *world) sendAgain(t *testing.T, p *player) {
	if p.Aside == 0 || p.Owed() {
		if p.settled && p.Aside == 0 {
			t.Fatal("Settled was called without a reason")
		}
		return
	}
	p.settled = false
	var aside []Entry
	for _, e := range p.Entries() {
		if e.Aside() && e.Unknown() {
			t.Fatal("a request that may have been executed is set aside")
		}
		if !e.Aside() && aside != nil && e.Again() == IfNoAnswer && w.r.IntN(2) == 0 {
			p.Reopen(e)
		}
		if e.Aside() {
			aside = append(aside, e)
		}
	}
	for _, e := range aside {
		p.Finish(e, bytes.Clone(e.Request()))
	}
}

// ask lets a client send a request, whole or in parts.
func (w *world) ask(p *player) {
	w.number++
	if w.r.IntN(4) > 0 {
		k := w.conns[w.r.IntN(len(w.conns))]
		if r := w.request(w.reply(w.number)); r.Again != Never && w.r.IntN(10) == 0 {
			p.SetAside(r, []byte(lost))
		} else {
			k.Expect(&p.Client, r)
			k.coming = append(k.coming, w.reply(w.number)...)
		}
		p.want = append(p.want, fmt.Sprint("n", w.number, ";"))
		return
	}
	if w.r.IntN(3) == 0 {
		p.Answer([]byte(fmt.Sprintf("+n%d;\r\n", w.number)))
		p.want = append(p.want, fmt.Sprint("n", w.number, ";"))
		return
	}
	s := p.Split(Elements, len(w.conns))
	parts := make([]string, len(w.conns))
	counts := make([]int, len(w.conns))
	var want strings.Builder
	for i := range len(w.conns) + w.r.IntN(20) {
		part := i
		if i >= len(w.conns) {
			part = w.r.IntN(len(w.conns))
		}
		element := bulk(fmt.Sprintf("n%d.%d;", w.number, i))
		if w.r.IntN(300) == 0 {
			element = bulk(strings.Repeat(element, w.r.IntN(20_000)))
		}
		s.Order = append(s.Order, uint16(part))
		parts[part] += element
		counts[part]++
		want.WriteString(element)
	}
	p.want = append(p.want, want.String())
	for i, k := range w.conns {
		r := w.request(fmt.Sprintf("*%d\r\n%s", counts[i], parts[i]))
		switch fate := w.r.IntN(20); {
		case fate == 0:
			s.AnswerPart([]byte(lost))
		case fate == 1 && r.Again != Never:
			s.SetPartAside(r, []byte(lost))
		case fate == 2 && r.Again != Never:
			k.ExpectPart(s, r)
			k.coming = append(k.coming, "-LOADING\r\n"...)
		default:
			k.ExpectPart(s, r)
			k.coming = append(k.coming, r.Bytes...)
		}
	}
}

// arrive brings some bytes of a server.
func (w *world) arrive(t *testing.T, k *wire, limit int) {
	n := min(len(k.coming), limit)
	k.input = append(k.input, k.coming[:n]...)
	k.coming = k.coming[n:]
	used, err := k.Take(k.input)
	if err != nil {
		t.Fatal(err)
	}
	k.input = k.input[used:]
}

// check compares all that a client got with what it must get. whole says that no reply is missing.
func (p *player) check(t *testing.T, whole bool) {
	got := p.out.got
	var c resp.ReplyCutter
	answered := 0
	for len(got) > 0 {
		size := 0
		for ended := false; !ended; {
			n, end, err := c.Next(got[size:])
			if err != nil {
				t.Fatalf("the client got no reply: %v in %.100q", err, got)
			}
			size += n
			if !end && size == len(got) || n == 0 {
				if whole && !p.out.closed {
					t.Fatalf("the client got a part of a reply: %.100q", got)
				}
				return
			}
			ended = end
		}
		if answered == len(p.want) {
			t.Fatalf("reply without a request: %.100q", got[:size])
		}
		if reply := string(got[:size]); reply != lost && !strings.Contains(reply, p.want[answered]) {
			t.Fatalf("reply %d is %.100q, want %.100q", answered, reply, p.want[answered])
		}
		answered++
		got = got[size:]
	}
	if whole && !p.out.closed && answered != len(p.want) {
		t.Fatalf("%d of %d requests were answered", answered, len(p.want))
	}
}

// Connections to servers break at any byte, servers refuse requests, and clients leave at any moment, and yet every client gets the replies
// to its own requests, one for each, in their order.
func TestNoReplyReachesAnotherRequest(t *testing.T) {
	first := seed.Of(t)
	for seed := first; seed < first+400; seed++ {
		w := newWorld(seed)
		if !t.Run(fmt.Sprint("seed=", seed), w.run) {
			return
		}
	}
}

func (w *world) run(t *testing.T) {
	for range 200 {
		i, j := w.r.IntN(len(w.clients)), w.r.IntN(len(w.conns))
		p, k := w.clients[i], w.conns[j]
		switch w.r.IntN(20) {
		case 0:
			k.Fail([]byte(lost), w.r.IntN(4) == 0)
			w.conns[j] = w.newWire()
		case 1:
			p.check(t, false)
			p.Gone()
			w.clients[i] = w.newPlayer()
		case 2:
			w.now++
			w.calls.FlushBundles(w.now - int64(w.r.IntN(8)))
		case 3:
			w.sendAgain(t, p)
		case 4, 5, 6, 7, 8, 9:
			w.arrive(t, k, 1+w.r.IntN(50))
		case 10:
			w.arrive(t, k, 1+w.r.IntN(100_000))
		default:
			for n := 1 + w.r.IntN(2)*w.r.IntN(8); n > 0 && !p.out.closed; n-- {
				w.ask(p)
			}
		}
	}
	for _, k := range w.conns {
		w.arrive(t, k, len(k.coming))
		if !k.Idle() {
			t.Fatal("a server has answered everything, and its queue is not empty")
		}
	}
	for _, p := range w.clients {
		w.sendAgain(t, p)
		p.check(t, true)
		if !p.Idle() || p.out.open || p.Held != 0 || p.Waiting != 0 || p.Aside != 0 || p.Owed() {
			t.Fatalf("after the last reply: idle %v, kept open %v, %d bytes held, %d bytes waiting", p.Idle(), p.out.open, p.Held, p.Waiting)
		}
	}
	if _, waits := w.calls.FlushBundles(-1); waits {
		t.Fatal("a bundle waits after the last reply")
	}
	if w.calls.Awaited != 0 {
		t.Fatalf("%d entries are awaited after the last reply", w.calls.Awaited)
	}
}

// The replies of a bundle reach the client in one write. If a server is late, the replies before its own wait only until FlushBundles.
func TestBundleIsWrittenAtOnceUnlessAServerIsLate(t *testing.T) {
	for _, late := range []bool{false, true} {
		w := newWorld(1)
		p, quick, slow := w.newPlayer(), w.newWire(), w.newWire()
		for _, k := range []*wire{quick, slow, quick} {
			k.Expect(&p.Client, &Request{Bytes: []byte("request"), Now: 7, Bundles: true})
		}
		quick.coming, slow.coming = []byte(":1\r\n:3\r\n"), []byte(":2\r\n")
		w.arrive(t, quick, 100)
		if since, waits := w.calls.FlushBundles(6); since != 7 || !waits || len(p.out.got) > 0 {
			t.Fatalf("FlushBundles returns %d, %v, and the client has %q", since, waits, p.out.got)
		}
		if late {
			w.calls.FlushBundles(7)
			if string(p.out.got) != ":1\r\n" {
				t.Fatalf("after FlushBundles the client has %q", p.out.got)
			}
		}
		w.arrive(t, slow, 100)
		if string(p.out.got) != ":1\r\n:2\r\n:3\r\n" || !late && p.out.writes != 1 {
			t.Fatalf("late: %v: the client has %q from %d writes", late, p.out.got, p.out.writes)
		}
	}
}

// A mark behind a bundle is passed only when its own request has a reply, also if the bundle is dissolved.
func TestMarkBehindADissolvedBundle(t *testing.T) {
	w := newWorld(1)
	p, k := w.newPlayer(), w.newWire()
	for range 3 {
		k.Expect(&p.Client, &Request{Bytes: []byte("request"), Bundles: true})
	}
	mark := p.NextMark()
	k.Expect(&p.Client, &Request{Bytes: []byte("request"), Now: 1})
	k.Expect(&p.Client, &Request{Bytes: []byte("request"), Now: 2})
	w.calls.FlushBundles(0)
	for replies := 1; replies <= 4; replies++ {
		k.coming = ok
		w.arrive(t, k, len(ok))
		if p.Passed(mark) != (replies == 4) {
			t.Fatalf("after %d replies Passed is %v", replies, p.Passed(mark))
		}
	}
}

// Steady traffic takes no memory (invariant 5).
func TestRepliesAllocateNothing(t *testing.T) {
	calls := Calls{HeldMax: 1 << 20}
	out := &output{got: make([]byte, 0, 1<<20)}
	var client Client
	var conns [2]ConnQueue
	client.Init(&calls, out, nil)
	conns[0].Init(&calls, observer{})
	conns[1].Init(&calls, observer{})
	request := &Request{Bytes: []byte("request"), Again: IfNoAnswer}
	part := []byte("*2\r\n$1\r\na\r\n$-1\r\n")
	turn := func() {
		out.got = out.got[:0]
		request.Bundles = !request.Bundles
		conns[0].Expect(&client, request)
		conns[1].Expect(&client, request)
		s := client.Split(Elements, 2)
		s.Order = append(s.Order, 0, 1, 1, 0)
		for i := range conns {
			conns[i].ExpectPart(s, request)
		}
		for i := range conns {
			for _, in := range [][]byte{ok, part} {
				if _, err := conns[1-i].Take(in); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if n := testing.AllocsPerRun(100, turn); n != 0 {
		t.Errorf("%v allocations", n)
	}
	if want := "+OK\r\n+OK\r\n*4\r\n$1\r\na\r\n$1\r\na\r\n$-1\r\n$-1\r\n"; string(out.got) != want {
		t.Errorf("have %q\nwant %q", out.got, want)
	}
}

var ok = []byte("+OK\r\n")
