package quorum

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/internal/acked"
)

// The clients of asynchronous sites. Their histories need not be linearizable, so each write makes a key of its own, and a ledger says
// which of these keys must exist.

const (
	writerPace = 100 * time.Millisecond // mean pause between two writes of a client
	// To overflow the default backlog, a client sends ballastSize bytes before every ballastEvery-th write.
	ballastSize  = 1200 << 10
	ballastEvery = 30
	entryValue   = "v" // one character, so that the length of a value counts the executions
)

// entry is a write that a master has acknowledged.
type entry struct {
	object   int
	key      string
	expires  bool // the key has a TTL, which outlasts the test
	endpoint string
	at       time.Time
	required string // why the write must not be lost; "": it may be
}

// ledger has the acknowledged writes of a site.
type ledger struct {
	mu      sync.Mutex
	entries []*entry
}

func (l *ledger) add(e *entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, e)
}

// require says why a write must not be lost.
func (l *ledger) require(e *entry, reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.required = reason
}

// requireSince says that no write may be lost that was acknowledged between a time and now.
func (l *ledger) requireSince(began time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if e.required == "" && e.at.After(began) {
			e.required = "acknowledged during a planned step"
		}
	}
}

// required returns the writes that must not be lost, by object.
func (l *ledger) required() map[int][]entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	byObject := make(map[int][]entry)
	for _, e := range l.entries {
		if e.required != "" {
			byObject[e.object] = append(byObject[e.object], *e)
		}
	}
	return byObject
}

func (l *ledger) summary() string {
	count := 0
	for _, entries := range l.required() {
		count += len(entries)
	}
	return fmt.Sprint(count, " writes had to survive")
}

// writer is a client that keeps the ledger.
type writer struct {
	reader
	ledger     *ledger
	replicas   string       // how many the master has
	replicated atomic.Int64 // writes that all of them have acknowledged
}

// runWriters starts one client for each entrance, and returns them with a function that ends them.
func (o *operator) runWriters(replicas int, overflows bool) (writers []*writer, end func()) {
	var all sync.WaitGroup
	var over atomic.Bool
	object := int(o.object.Load())
	for number, endpoints := range o.entrances() {
		w := &writer{reader: reader{w: o.workload, endpoints: endpoints}, ledger: o.ledger, replicas: strconv.Itoa(replicas)}
		writers = append(writers, w)
		all.Go(func() {
			defer w.hangUp()
			for n, ballastAt := 0, 0; !over.Load(); n++ {
				key := fmt.Sprint(tag(object), number, ":", n)
				needsBallast := overflows && number == 0 && n >= ballastAt
				if w.write(object, key) && needsBallast {
					w.call("SET", key+":ballast", strings.Repeat("x", ballastSize), "PX", "1")
					ballastAt = n + ballastEvery
				}
				time.Sleep(rand.N(2 * writerPace)) // the pause keeps the load low; nothing is awaited
			}
		})
	}
	end = func() { over.Store(true); all.Wait() }
	o.t.Cleanup(end)
	return writers, end
}

// write tries to make a key, and reports whether the master has acknowledged it.
func (w *writer) write(object int, key string) bool {
	if w.conn == nil && !w.connect() {
		return false
	}
	e := &entry{object: object, key: key, endpoint: w.at}
	request := []string{"APPEND", key, entryValue} // shows a write that is applied twice
	switch rand.IntN(4) {
	case 0:
		request, e.expires = []string{"SET", key, entryValue, "EX", "1000000"}, true
	case 1:
		w.call("SET", key+":brief", entryValue, "PX", strconv.Itoa(1+rand.IntN(5000))) // may expire while a server is down
	}
	if w.call(request...) == "" {
		return false
	}
	e.at = time.Now()
	w.ledger.add(e)
	w.w.writes.Add(1)

	// A client that always waited would send little to a master whose replicas have left.
	if rand.IntN(3) == 0 {
		return true
	}
	if w.call("WAIT", w.replicas, "1500") == w.replicas {
		w.ledger.require(e, "acknowledged by all replicas")
		w.replicated.Add(1)
	} else {
		w.turnTo(w.at) // WAIT covers all writes of a connection, and a proxy cannot confirm those from before a restart
	}
	return true
}

// call returns the reply to a request on the present connection. After an error it closes that, and returns "".
func (w *writer) call(words ...string) string {
	if w.conn == nil {
		return ""
	}
	v, err := w.conn.Do(words...)
	reply := text(v)
	if err != nil || v.IsError() {
		w.turnTo(reply[strings.LastIndexByte(reply, ' ')+1:]) // a redirection ends with an address
		return ""
	}
	return reply
}

// awaitReplicated waits until all replicas have acknowledged a new write of each client. The next one that counts may have begun
// earlier, so it takes two.
func (o *operator) awaitReplicated(writers []*writer) {
	o.t.Helper()
	var goals []int64
	for _, w := range writers {
		goals = append(goals, w.replicated.Load()+2)
	}
	for i, w := range writers {
		o.within(*recovery, "all replicas acknowledge writes of each kind of client", func() string {
			return unless(w.replicated.Load() >= goals[i], "not those of a client of %s", w.endpoints()[0].address)
		})
	}
}

// inspectScript returns a word for each key: its value, which is empty if the key is missing, and whether it has a TTL.
const inspectScript = `local states = {}
for i, key in ipairs(KEYS) do states[i] = (redis.call('get', key) or '') .. ',' .. tostring(redis.call('ttl', key) >= 0) end
return states`

// effect is what one execution of a write leaves in its key.
type effect struct {
	entry   *entry
	value   string
	expires bool
}

func (e effect) String() string {
	return fmt.Sprintf("%s=%s (TTL: %v, sent to %s, %s)", e.entry.key, e.value, e.expires, e.entry.endpoint, e.entry.required)
}

// verifyLedger checks that the masters have all required writes of all rounds.
func (o *operator) verifyLedger() {
	var history acked.History[effect]
	var found []effect
	required := o.ledger.required()
	for object := 1; object <= int(o.object.Load()); object++ {
		entries := required[object]
		for i, state := range o.inspect(entries) {
			e := &entries[i]
			history = append(history, acked.Write[effect]{Value: effect{e, entryValue, e.expires}, Outcome: acked.Acknowledged, Answered: e.at})
			value, expires, _ := strings.Cut(state, ",")
			for _, appended := range value {
				found = append(found, effect{e, string(appended), expires == "true"})
			}
		}
	}
	if err := history.CheckSet(found).Err(); err != nil {
		o.fail("%s:\n%v", o.ledger.summary(), err)
	}
}

// inspect returns what inspectScript says about the keys of one object.
func (o *operator) inspect(entries []entry) []string {
	request := []string{"EVAL_RO", inspectScript, strconv.Itoa(len(entries))}
	for _, e := range entries {
		request = append(request, e.key)
	}
	reply := ""
	o.until("a master has the slot of the keys", func() string {
		for _, sh := range o.shards {
			reply = o.awaitMaster(sh).do(request...)
			if errorIn(reply) == "" {
				return ""
			}
		}
		return reply
	})
	return strings.Fields(reply)
}
