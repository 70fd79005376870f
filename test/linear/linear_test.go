package linear

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"kvorum/internal/seed"
	"kvorum/test/peer"
)

var (
	flagSeed    = flag.Uint64("seed", 0, "seed of the commands; 0: KVORUM_SEED")
	flagSeconds = flag.Float64("seconds", 0, "how long all tests run; 0: LINEAR_SECONDS, or a short run")
)

const (
	runTime  = 14 * time.Second
	loopArgs = "4"
)

func TestMain(m *testing.M) { peer.Main(m) }

// share returns the part of the time that a test may take.
func share(t *testing.T, part float64) time.Duration {
	total := runTime
	if text := os.Getenv("LINEAR_SECONDS"); text != "" {
		n, err := strconv.ParseFloat(text, 64)
		if err != nil {
			t.Fatalf("LINEAR_SECONDS: %v", err)
		}
		total = time.Duration(n * float64(time.Second))
	}
	if *flagSeconds > 0 {
		total = time.Duration(*flagSeconds * float64(time.Second))
	}
	return time.Duration(float64(total) * part)
}

// singleKey and severalKeys are the commands in the two kinds of histories.
var (
	singleKey   = strings.Fields("GET GET GET SET GETSET GETDEL SETNX INCR INCR APPEND STRLEN DEL EXISTS")
	severalKeys = strings.Fields("GET SET INCR APPEND DEL MGET MGET MSET MSET MSETNX RENAME RENAMENX COPY EXISTS GETSET")
)

// plan describes a history to record.
type plan struct {
	seed    uint64
	clients int
	calls   int // number of calls of each client
	several bool
	names   []string
}

// record runs the clients at the same time, each on its own connection, and returns the history.
// round is part of the names of the keys, so that histories do not share keys.
func record(conns []*peer.Conn, p plan, round int) ([]porcupine.Operation, error) {
	name := func(k int) string { return fmt.Sprintf("r%d:%d", round, k) }
	parts := make([][]porcupine.Operation, p.clients)
	errs := make([]error, p.clients)
	start := make(chan struct{})
	began := time.Now()
	var wg sync.WaitGroup
	for i := range p.clients {
		wg.Go(func() {
			m := &Mix{Rand: rand.New(rand.NewPCG(p.seed, uint64(i))), Client: i, Names: p.names}
			<-start
			for range p.calls {
				c := m.Next(p.several)
				op := porcupine.Operation{ClientId: i, Input: c, Call: int64(time.Since(began))}
				v, err := conns[i].Do(c.Words(name)...)
				if err != nil {
					errs[i] = fmt.Errorf("client %d: %s: %w", i, c.Name, err)
					return
				}
				op.Return = int64(time.Since(began))
				op.Output = Text(v)
				parts[i] = append(parts[i], op)
			}
		})
	}
	close(start)
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return nil, err
		}
	}
	return slices.Concat(parts...), nil
}

// Long histories of commands on one key have a valid order.
func TestHistoriesOfOneKeyAreLinearizable(t *testing.T) {
	checkHistories(t, share(t, 0.25), plan{clients: 6, calls: 300, names: singleKey}, Model(true))
}

// Commands that lock several shards take effect at one moment.
func TestHistoriesOfSeveralKeysAreLinearizable(t *testing.T) {
	checkHistories(t, share(t, 0.35), plan{clients: 5, calls: 20, several: true, names: severalKeys}, Model(false))
}

func checkHistories(t *testing.T, limit time.Duration, p plan, m porcupine.Model) {
	srv := peer.StartKvorum(t, "--io-threads", loopArgs)
	conns := dial(t, srv, p.clients)
	p.seed = seed.Or(t, *flagSeed)
	rounds, unknown, ops := 0, 0, 0
	for end := time.Now().Add(limit); rounds == 0 || time.Now().Before(end); rounds++ {
		history, err := record(conns, p, rounds)
		if err != nil {
			t.Fatalf("seed %d: %v\n%s", p.seed, err, srv.Log())
		}
		ops += len(history)
		switch porcupine.CheckOperationsTimeout(m, history, checkTime) {
		case porcupine.Illegal:
			t.Fatalf("seed %d: no order of these commands explains their replies:\n%s", p.seed, Explain(m, history))
		case porcupine.Unknown:
			unknown++
		}
		p.seed++
	}
	t.Logf("%d histories, %d commands, %d too hard to decide, last seed %d", rounds, ops, unknown, p.seed-1)
	if unknown*4 > rounds {
		t.Errorf("%d of %d histories were too hard: make them shorter", unknown, rounds)
	}
}

func dial(t *testing.T, srv *peer.Server, n int) []*peer.Conn {
	t.Helper()
	conns := make([]*peer.Conn, n)
	for i := range conns {
		c, err := srv.Dial()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		conns[i] = c
	}
	return conns
}

// Each history has one error that a server with wrong locking could make. Only the first history
// is correct, which shows that the checker does not reject everything.
func TestCheckerFindsFaults(t *testing.T) {
	op := func(client int, from, to int64, c Call, reply string) porcupine.Operation {
		return porcupine.Operation{ClientId: client, Input: &c, Call: from, Return: to, Output: reply}
	}
	set := func(k int, v string) Call { return Call{"SET", []int{k}, []string{v}} }
	get := func(k int) Call { return Call{"GET", []int{k}, nil} }
	unanswered := func(from int64, calls ...*Call) porcupine.Operation {
		return porcupine.Operation{Input: Atomic(calls), Call: from, Return: math.MaxInt64, Output: Unknown}
	}
	mset := Call{"MSET", []int{0, 1}, []string{"a", "b"}}
	mget := Call{"MGET", []int{0, 1}, nil}
	for _, c := range []struct {
		name    string
		legal   bool
		history []porcupine.Operation
	}{
		{"concurrent, in either order", true, []porcupine.Operation{
			op(0, 0, 10, set(0, "x"), "+OK"), op(1, 0, 10, set(0, "y"), "+OK"), op(2, 5, 20, get(0), `"x"`), op(2, 21, 30, get(0), `"x"`)}},
		{"a stale read", false, []porcupine.Operation{
			op(0, 0, 10, set(0, "x"), "+OK"), op(0, 11, 20, set(0, "y"), "+OK"), op(1, 21, 30, get(0), `"x"`)}},
		{"a lost increment", false, []porcupine.Operation{
			op(0, 0, 10, Call{"INCR", []int{0}, nil}, ":1"), op(1, 0, 10, Call{"INCR", []int{0}, nil}, ":1")}},
		{"a value that goes back", false, []porcupine.Operation{
			op(0, 0, 100, set(0, "x"), "+OK"), op(1, 10, 20, get(0), `"x"`), op(2, 30, 40, get(0), nilText)}},
		{"half of an MSET", false, []porcupine.Operation{
			op(0, 0, 100, mset, "+OK"), op(1, 10, 20, mget, `"a" (nil)`)}},
		{"an MSET that two readers see in different order", false, []porcupine.Operation{
			op(0, 0, 100, set(0, "x"), "+OK"), op(1, 0, 100, set(1, "y"), "+OK"),
			op(2, 10, 20, mget, `"x" (nil)`), op(3, 10, 20, mget, `(nil) "y"`)}},
		{"a rename that leaves both", false, []porcupine.Operation{
			op(0, 0, 5, set(0, "x"), "+OK"), op(0, 6, 100, Call{"RENAME", []int{0, 1}, nil}, "+OK"), op(1, 10, 20, mget, `"x" "x"`)}},
		{"an unanswered write that is lost", true, []porcupine.Operation{
			unanswered(0, &mset), op(1, 10, 20, get(1), nilText), op(1, 30, 40, mget, "(nil) (nil)")}},
		{"an unanswered write that is seen, and then lost", false, []porcupine.Operation{
			unanswered(0, &mset), op(1, 10, 20, get(1), `"b"`), op(1, 30, 40, mget, "(nil) (nil)")}},
		{"half of a transaction", false, []porcupine.Operation{
			unanswered(0, new(set(0, "x")), new(set(1, "y"))), op(1, 10, 20, mget, `"x" (nil)`)}},
		{"two winners of SETNX", false, []porcupine.Operation{
			op(0, 0, 10, Call{"SETNX", []int{0}, []string{"x"}}, ":1"), op(1, 0, 10, Call{"SETNX", []int{0}, []string{"y"}}, ":1")}},
	} {
		m := Model(false)
		if got := porcupine.CheckOperations(m, c.history); got != c.legal {
			t.Errorf("%s: legal %v, want %v", c.name, got, c.legal)
		}
	}
}

// A recorded history is valid; after one of its replies was changed it is not.
func TestCheckerFindsAFaultInARealHistory(t *testing.T) {
	srv := peer.StartKvorum(t, "--io-threads", loopArgs)
	p := plan{seed: 1, clients: 4, calls: 100, names: singleKey}
	history, err := record(dial(t, srv, p.clients), p, 0)
	if err != nil {
		t.Fatal(err)
	}
	m := Model(true)
	if porcupine.CheckOperationsTimeout(m, history, checkTime) == porcupine.Illegal {
		t.Fatalf("the history itself is illegal:\n%s", describe(m, history))
	}
	for i := range history {
		if in := history[i].Input.(*Call); in.Name == "INCR" && strings.HasPrefix(history[i].Output.(string), ":") {
			n, err := strconv.Atoi(history[i].Output.(string)[1:])
			if err != nil {
				t.Fatal(err)
			}
			history[i].Output = fmt.Sprintf(":%d", n+1_000_000_000)
			if got := porcupine.CheckOperationsTimeout(m, history, checkTime); got != porcupine.Illegal {
				t.Errorf("an INCR that replies a number nobody can have made is %s", got)
			}
			return
		}
	}
	t.Fatal("no INCR in the history")
}
