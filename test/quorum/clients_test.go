package quorum

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"kvorum/client"
	"kvorum/resp"
)

// The clients of the histories, and the record of what they have seen.

// replyTimeout is how long a client waits for a reply.
const replyTimeout = 3 * time.Second

// workload is what the clients of one deployment do, and have seen.
type workload struct {
	t     *testing.T
	began time.Time
	mix   []kind // changes only while no client runs
	// Clients go on to the next generation of their object after so many operations, or so many with an unknown outcome. The work
	// of the checker is exponential in the latter.
	operationsMax, unknownsMax int

	object atomic.Int64 // object that the clients use
	tries  atomic.Int64 // operations that the clients have tried
	writes atomic.Int64 // acknowledged writes of the present object

	mu         sync.Mutex
	generation int
	history    map[instance][]porcupine.Operation
	unknowns   map[instance]int
	flushes    []porcupine.Operation // FLUSHALL is a part of every history
}

func newWorkload(t *testing.T) *workload {
	return &workload{
		t: t, began: time.Now(), mix: basicMix, operationsMax: math.MaxInt, unknownsMax: math.MaxInt,
		history: make(map[instance][]porcupine.Operation), unknowns: make(map[instance]int),
	}
}

// now returns the time as histories have it.
func (w *workload) now() int64 { return int64(time.Since(w.began)) }

// current returns the instance that the clients use.
func (w *workload) current() instance {
	w.mu.Lock()
	defer w.mu.Unlock()
	return instance{int(w.object.Load()), w.generation}
}

func (w *workload) record(o porcupine.Operation) {
	w.mu.Lock()
	defer w.mu.Unlock()
	id := o.Input.(operation).instance
	w.history[id] = append(w.history[id], o)
	if o.Output == unknown {
		w.unknowns[id]++
	}
	full := len(w.history[id]) >= w.operationsMax || w.unknowns[id] >= w.unknownsMax
	if full && id.generation == w.generation {
		w.generation++
	}
}

// recordFlush records that all objects were erased between a time and now.
func (w *workload) recordFlush(since int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flushes = append(w.flushes, porcupine.Operation{Input: operation{kind: erase}, Output: "OK", Call: since, Return: w.now()})
}

// instances returns all instances that have a history, the oldest first.
func (w *workload) instances() []instance {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.SortedFunc(maps.Keys(w.history), func(a, b instance) int { return cmp.Or(a.object-b.object, a.generation-b.generation) })
}

// historyOf returns all operations that concern an instance. It is complete only while no client runs.
func (w *workload) historyOf(id instance) []porcupine.Operation {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Concat(w.history[id], w.flushes)
}

// describe returns a history with one operation in each line, and with times as the log files of servers have them.
func (w *workload) describe(id instance) string {
	var text strings.Builder
	history := w.historyOf(id)
	slices.SortFunc(history, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	for _, o := range history {
		took := "?"
		if o.Output != unknown {
			took = time.Duration(o.Return - o.Call).Round(time.Microsecond).String()
		}
		fmt.Fprintf(&text, "%s +%s client %d at %v: %v = %q\n",
			w.began.Add(time.Duration(o.Call)).Format("15:04:05.000000"), took, o.ClientId, o.Metadata, o.Input.(operation).requests(), o.Output)
	}
	return text.String()
}

// summary says how much the clients have done.
func (w *workload) summary() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	operations, unknowns := 0, 0
	for id, history := range w.history {
		operations += len(history)
		unknowns += w.unknowns[id]
	}
	return fmt.Sprintf("%d operations, %d of them with an unknown outcome", operations, unknowns)
}

// runClients starts one client for each list of endpoints, and returns a function that ends them. The first readOnly clients only
// read: they have no unconfirmed write that would keep them from an old master.
func (w *workload) runClients(pause time.Duration, readOnly int, endpoints ...func() []endpoint) (end func()) {
	var all sync.WaitGroup
	var over atomic.Bool
	for number := range endpoints {
		mix := w.mix
		if number < readOnly {
			mix = slices.DeleteFunc(slices.Clone(mix), func(k kind) bool { return !k.reads() })
		}
		all.Go(func() {
			r := &reader{w: w, number: number, endpoints: endpoints[number]}
			defer r.hangUp()
			for n := 0; !over.Load(); n++ {
				r.do(operation{mix[rand.IntN(len(mix))], w.current(), strconv.Itoa(n*len(endpoints) + number)})
				w.tries.Add(1)
				time.Sleep(pause) // the pause keeps a history short enough for the checker; nothing is awaited
			}
		})
	}
	end = func() { over.Store(true); all.Wait() }
	w.t.Cleanup(end)
	return end
}

// endpoint is where a client can connect.
type endpoint struct {
	address    string // as redirections name it
	dial       func() (net.Conn, error)
	masterOnly bool // the client checks with ROLE that it has reached a master, as clients of Sentinels do
	proxies    bool // the endpoint passes requests on to the master
}

// endpoint returns the Unix socket of a server, which no partition affects.
func (m *member) endpoint(masterOnly bool) endpoint {
	return endpoint{address: m.address(), dial: func() (net.Conn, error) { return net.Dial("unix", m.Sock()) }, masterOnly: masterOnly}
}

// reader is a client.
type reader struct {
	w         *workload
	number    int
	endpoints func() []endpoint
	at        string // address at which the client takes the master to be; "": it tries any endpoint
	conn      *client.Conn
	outcome   string // last reply, also if it was an error
}

// connect connects to an endpoint.
func (r *reader) connect() bool {
	all := r.endpoints()
	i := slices.IndexFunc(all, func(e endpoint) bool { return e.address == r.at })
	if i < 0 {
		i = rand.IntN(len(all))
	}
	e := all[i]
	r.at = e.address
	if c, err := e.dial(); err == nil {
		r.conn = client.New(c, replyTimeout)
		if e.proxies {
			return true
		}
		v, err := r.conn.Do("ROLE")
		if err == nil && !v.IsError() && (!e.masterOnly || strings.HasPrefix(text(v), "master")) {
			return true
		}
	}
	r.hangUp()
	return false
}

func (r *reader) hangUp() { r.turnTo("") }

// turnTo closes the connection, and names the address of the next one.
func (r *reader) turnTo(address string) {
	if r.conn != nil {
		r.conn.Close()
	}
	r.conn, r.at = nil, address
}

// do tries an operation, records it unless it has certainly not happened, and reports whether its outcome is known.
func (r *reader) do(o operation) bool { return r.try(o, false) }

// try is do. asking says that another node has sent the client here with ASK.
func (r *reader) try(o operation, asking bool) bool {
	if r.conn == nil && !r.connect() {
		return false
	}
	all := o.requests()
	if asking {
		all = slices.Insert(all, 0, []string{"ASKING"})
	}
	var requests []byte
	for _, words := range all {
		requests = resp.AppendCommandStrings(requests, words...)
	}
	record := porcupine.Operation{ClientId: r.number, Input: o, Call: r.w.now(), Metadata: r.at}
	err, outcome, refusal := r.conn.Send(requests), "", ""
	for i := 0; i < len(all) && err == nil; i++ {
		var v resp.Value
		if v, err = r.conn.Read(); err == nil {
			outcome = text(v)
			if v.IsError() && refusal == "" {
				refusal = outcome
			}
		}
	}
	record.Output, record.Return = outcome, r.w.now()
	r.outcome = cmp.Or(refusal, outcome)
	switch {
	case err == nil && refusal == "":
		if !o.kind.reads() && o.object == int(r.w.object.Load()) {
			r.w.writes.Add(1)
		}
		r.w.record(record)
		return true
	case !o.kind.reads() && (err != nil || mayHaveHappened(outcome)):
		record.Output, record.Return = unknown, math.MaxInt64
		r.w.record(record)
	}
	from := r.at
	r.turnTo(refusal[strings.LastIndexByte(refusal, ' ')+1:]) // a redirection ends with an address
	if !strings.HasPrefix(refusal, "-ASK ") || asking {
		return false
	}
	defer r.turnTo(from)
	return r.try(o, true)
}

// mayHaveHappened reports whether an error of a server or of the proxy leaves open whether the request was executed.
func mayHaveHappened(reply string) bool {
	return strings.HasPrefix(reply, "-UNCONFIRMED") || strings.Contains(reply, "may have been executed")
}
