// Package tally counts what executing goroutines do. Each has a Worker, which only it writes to; Register
// sums them up for INFO.
//
// The package must not know how commands are executed: who reads what a goroutine has not published
// stops it first.
package tally

import (
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/base/hist"
	"kvorum/command"
	"kvorum/engine/upkeep"
)

// errorCodesMax bounds the distinct error codes that are counted; the rest is
// counted as one.
//
// COMPAT: errorstats-limit: Redis 7.2 counts without a bound.
const errorCodesMax = 128

// errorCodeRest is the name under which the rest is counted.
const errorCodeRest = "ERRORSTATS_OVERFLOW"

// errorCodeFind is how much of an error is searched for the end of its code.
const errorCodeFind = 32

// CommandStats counts the calls of one command.
type CommandStats struct {
	Calls    uint64
	Ticks    uint64          // clock ticks spent
	Rejected uint64          // calls refused before execution
	Failed   uint64          // calls that replied an error
	Latency  *hist.Histogram // nanoseconds; nil before the first call
}

// add sums o into st, but for the histogram.
func (st *CommandStats) add(o *CommandStats) {
	st.Calls += o.Calls
	st.Ticks += o.Ticks
	st.Rejected += o.Rejected
	st.Failed += o.Failed
}

// Totals are the counts of one worker, or of all. A worker's are written by its
// goroutine only; others read them while the world is stopped, or what it published.
type Totals struct {
	command.Stats
	upkeep.Counts
	NetIn  uint64
	NetOut uint64
	// UnexpectedReplies are errors that commands of a master's stream ended with.
	UnexpectedReplies uint64
	Dirty             uint64
	Ticks             uint64 // clock ticks that commands took

	PerCommand []CommandStats // by Spec.ID
	ErrorCodes map[string]uint64
	last       string // code of the last error replied
}

// Init prepares a worker for a number of commands.
func (t *Worker) Init(commands int) {
	t.PerCommand = make([]CommandStats, commands)
	t.ErrorCodes = make(map[string]uint64)
	t.OnError = func(text string) { t.last = text }
}

// Record adds the duration of a call to the histogram.
func (st *CommandStats) Record(ns int64) { st.histogram().Record(ns) }

func (st *CommandStats) histogram() *hist.Histogram {
	if st.Latency == nil {
		st.Latency = hist.New()
	}
	return st.Latency
}

// CountError counts an error reply by its code.
func (t *Totals) CountError(text string) {
	code := errorCode(text)
	if _, ok := t.ErrorCodes[code]; !ok && len(t.ErrorCodes) >= errorCodesMax {
		code = errorCodeRest
	}
	t.ErrorCodes[code]++
}

// errorCode returns the first word of an error that begins with "-": ERR for one
// without a code.
func errorCode(text string) string {
	if len(text) > 0 && text[0] == '-' {
		for i := 1; i < min(len(text), errorCodeFind); i++ {
			if text[i] == ' ' {
				return text[1:i]
			}
		}
	}
	return "ERR"
}

// LastError returns the beginning of the last error replied.
func (t *Totals) LastError() string { return t.last }

// NoteError remembers an error reply as the last one.
func (t *Totals) NoteError(reply []byte) { t.last = string(reply[:min(len(reply), errorCodeFind)]) }

// add sums other into t, but for the histograms.
func (t *Totals) add(o *Totals) {
	words := t.words()
	for i, w := range o.words() {
		*words[i] += *w
	}
	if t.PerCommand == nil {
		t.PerCommand = make([]CommandStats, len(o.PerCommand))
	}
	for i := range o.PerCommand {
		t.PerCommand[i].add(&o.PerCommand[i])
	}
	if t.ErrorCodes == nil {
		t.ErrorCodes = make(map[string]uint64)
	}
	addCodes(t.ErrorCodes, o.ErrorCodes)
}

// latency returns the histogram of one command, nil if it has none.
func (t *Totals) latency(id int) *hist.Histogram {
	if id >= len(t.PerCommand) {
		return nil
	}
	return t.PerCommand[id].Latency
}

// reset zeroes the counts that CONFIG RESETSTAT resets.
func (t *Totals) reset() {
	clear(t.PerCommand)
	clear(t.ErrorCodes)
	*t = Totals{Stats: command.Stats{OnError: t.OnError}, Dirty: t.Dirty, PerCommand: t.PerCommand, ErrorCodes: t.ErrorCodes}
}

// words returns the counts that others may read at any time.
func (t *Totals) words() [totalsWords]*uint64 {
	return [...]*uint64{
		&t.Commands, &t.Hits, &t.Misses, &t.ExpiredKeys, &t.ExpiredFields, &t.EvictedKeys, &t.Errors, &t.NetIn, &t.NetOut,
		&t.UnexpectedReplies, &t.Dirty, &t.ExpireTicks, &t.CompactTicks, &t.ExpireCapped, &t.Ticks,
	}
}

const totalsWords = 15

// Worker has the counts of one goroutine.
type Worker struct {
	Totals
	published [totalsWords]atomic.Uint64 // counts as of the last call of Publish
}

// Publish lets others see the counts. It is called at the end of each batch. A store costs some
// nanoseconds, a read does not: few of the counts change in a batch.
func (t *Worker) Publish() {
	for i, w := range t.words() {
		if t.published[i].Load() != *w {
			t.published[i].Store(*w)
		}
	}
}

// Register has the workers of all goroutines.
type Register struct {
	commands int
	mu       sync.Mutex
	workers  []*Worker
	retired  Totals // counts of workers that have ended
}

// NewRegister returns a register for a number of commands.
func NewRegister(commands int) *Register { return &Register{commands: commands} }

// Add adds a worker.
func (r *Register) Add(t *Worker) {
	r.mu.Lock()
	r.workers = append(r.workers, t)
	r.mu.Unlock()
}

// Drop takes a worker off the register, as if it had done nothing.
func (r *Register) Drop(t *Worker) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drop(t)
}

// Retire takes a worker off the register that has ended, and keeps its counts.
func (r *Register) Retire(t *Worker) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.drop(t) {
		return
	}
	r.retired.add(&t.Totals)
	for id := range t.PerCommand {
		if h := t.latency(id); h != nil {
			r.retired.PerCommand[id].histogram().Merge(h)
		}
	}
}

func (r *Register) drop(t *Worker) (was bool) {
	i := slices.Index(r.workers, t)
	if i >= 0 {
		r.workers = slices.Delete(r.workers, i, i+1)
	}
	return i >= 0
}

// Counts returns the sum of all workers, ended ones included, but for what is counted by
// command and by error. It has all that was replied to, and costs the workers nothing.
func (r *Register) Counts() Totals {
	r.mu.Lock()
	defer r.mu.Unlock()
	var sum Totals
	words := sum.words()
	for i, w := range r.retired.words() {
		*words[i] = *w
	}
	for _, w := range r.workers {
		for i := range words {
			*words[i] += w.published[i].Load()
		}
	}
	return sum
}

// ErrorCodes returns how many errors of each code were replied. The caller is exclusive.
func (r *Register) ErrorCodes() map[string]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	codes := make(map[string]uint64)
	addCodes(codes, r.retired.ErrorCodes)
	for _, w := range r.workers {
		addCodes(codes, w.ErrorCodes)
	}
	return codes
}

func addCodes(to, from map[string]uint64) {
	for code, n := range from {
		to[code] += n
	}
}

// TotalsExclusive returns the sum of all workers, ended ones included, without the histograms. The
// caller is exclusive.
func (r *Register) TotalsExclusive() Totals {
	r.mu.Lock()
	defer r.mu.Unlock()
	var sum Totals
	sum.PerCommand = make([]CommandStats, r.commands)
	if r.retired.PerCommand != nil {
		sum.add(&r.retired)
	}
	for _, w := range r.workers {
		sum.add(&w.Totals)
	}
	return sum
}

// UsedCommand has the counts of a command, without its histogram.
type UsedCommand struct {
	ID int // Spec.ID
	CommandStats
}

// UsedCommands returns the sums of the commands that have been called or refused, by ascending ID. The caller is exclusive.
func (r *Register) UsedCommands() (used []UsedCommand) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.commands {
		var sum CommandStats
		if r.retired.PerCommand != nil {
			sum.add(&r.retired.PerCommand[id])
		}
		for _, w := range r.workers {
			sum.add(&w.PerCommand[id])
		}
		if sum.Calls+sum.Rejected+sum.Failed > 0 {
			used = append(used, UsedCommand{id, sum})
		}
	}
	return used
}

// latencyStep is the number of histograms that are added up in one stop of the
// world: some microseconds for each loop.
const latencyStep = 8

// latencySums are the histograms that one stop of the world has added up. They take 80 KB, so they are reused.
type latencySums struct {
	ids   [latencyStep]int
	sums  [latencyStep]hist.Histogram
	count int
}

var latencySumsPool = sync.Pool{New: func() any { return new(latencySums) }}

// EachLatency calls visit, in the order of Spec.ID, with the histogram of each command that has one: its durations in nanoseconds,
// borrowed. exclusive is Engine.Exclusive, which stops the world for some microseconds at a time, or a function that only calls
// fn if the caller is exclusive already. If it does not call fn, the visits end. They happen between the stops.
func (r *Register) EachLatency(exclusive func(fn func()), visit func(id int, h *hist.Histogram)) {
	step := latencySumsPool.Get().(*latencySums)
	defer latencySumsPool.Put(step)
	for from := 0; from < r.commands; {
		next := r.commands
		step.count = 0
		exclusive(func() { next = r.sumLatencies(step, from) })
		for i := range step.count {
			visit(step.ids[i], &step.sums[i])
			step.sums[i].Reset()
		}
		from = next
	}
}

// sumLatencies fills an empty step with the commands from id on, and returns the first one that it has not looked at.
func (r *Register) sumLatencies(step *latencySums, id int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ; id < r.commands && step.count < latencyStep; id++ {
		sum := &step.sums[step.count]
		if h := r.retired.latency(id); h != nil {
			sum.Merge(h)
		}
		for _, w := range r.workers {
			if h := w.latency(id); h != nil {
				sum.Merge(h)
			}
		}
		if sum.Count() > 0 {
			step.ids[step.count] = id
			step.count++
		}
	}
	return id
}

// Latencies returns copies of the histograms of EachLatency by Spec.ID, nil for a command without one.
func (r *Register) Latencies(exclusive func(fn func())) []*hist.Histogram {
	list := make([]*hist.Histogram, r.commands)
	r.EachLatency(exclusive, func(id int, h *hist.Histogram) {
		own := *h
		list[id] = &own
	})
	return list
}

// Reset zeroes the counts, as CONFIG RESETSTAT does. The caller is exclusive.
func (r *Register) Reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retired = Totals{}
	for _, w := range r.workers {
		w.reset()
		w.Publish()
	}
}
