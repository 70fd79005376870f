package all_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/command"
	"kvorum/data/object"
	"kvorum/engine/enginetest"
	"kvorum/internal/need"
	"kvorum/resp"
)

// notAged are the write commands that cannot take effect in an engine without a server, with the reasons.
var notAged = map[string]string{
	"migrate":           "needs another server: TestAgingOfClients has it",
	"function|load":     "the server keeps the libraries: TestAgingOfClients has it",
	"function|delete":   "as function|load",
	"function|flush":    "as function|load",
	"function|restore":  "as function|load",
	"cluster|flushslot": "needs a cluster",
	"trimslots":         "needs a cluster",
	"kvorum.slots":      "only a master of a cluster sends it",
}

// largeCount is the number of elements of a large value: just enough for lazy free.
const largeCount = 80

// TestAgingOfEachCommand repeats each write command, with each of its options and on each kind of value that it takes. It also repeats the
// commands that read keys, since these make temporary values.
func TestAgingOfEachCommand(t *testing.T) {
	p := newAgingPair(t)
	var searches []*trialSearch
	exempt := 0
	for _, spec := range p.Master.Engine.Table.Specs() {
		reads := spec.Flags&command.ReadOnly != 0 && len(spec.Keys) > 0 && !spec.RunsScripts
		if notAged[spec.FullName()] != "" {
			exempt++
		} else if writes(spec) || reads {
			searches = append(searches, newTrialSearch(spec))
		}
	}
	if exempt != len(notAged) {
		t.Error("notAged has a name that is no command")
	}

	for i, v := range agingValues(t, p) {
		v.restore(t, p, allAgingKeys...)
		for _, search := range searches {
			search.try(t, p, v, i)
		}
	}
	eachCommand(t, searches, func(t *testing.T, search *trialSearch) {
		if len(search.trials) == 0 && writes(search.spec) {
			t.Fatal("no request takes effect: see agingWords and agingSamples")
		}
		checkKeyspaces(t, p, search.trials)
	})

	// To read Go's heap takes a garbage collection. So the commands are checked together, and one by one only to name the one that leaks.
	together := func(t *testing.T) {
		need.Long(t) // bounded growth, as of the timer wheels, can take a minute to tell from a leak
		checkProcess(t, p, searches...)
	}
	if !t.Run("heap", together) {
		eachCommand(t, searches, func(t *testing.T, search *trialSearch) { checkProcess(t, p, search) })
	}
}

func writes(spec *command.Spec) bool { return spec.Flags&command.Write != 0 }

// eachCommand runs a subtest for each command. It gives up after a few failures, as a leak takes long to confirm and may be one of all commands.
func eachCommand(t *testing.T, searches []*trialSearch, check func(*testing.T, *trialSearch)) {
	const failuresMax = 3
	failures := 0
	for _, search := range searches {
		if !t.Run(search.spec.FullName(), func(t *testing.T) { check(t, search) }) {
			failures++
		}
		if failures == failuresMax {
			t.Fatal("the other commands were not tried")
		}
	}
}

// checkKeyspaces checks that no trial leaves anything in the keyspace of the master or the replica.
func checkKeyspaces(t *testing.T, p *agingPair, trials []*trial) {
	for _, tr := range trials {
		t.Log(tr) // the last one is the one that has failed
		gauges := newPairGauges(tr.value.bytes)
		checkAging(t, tr.value.repetitions(), gauges.list(), func(times int) {
			tr.repeat(t, p, times)
			p.read(gauges, sweepTimers)
		})
		if t.Failed() {
			return
		}
	}
}

// checkProcess checks that some commands leave no goroutines, and nothing on Go's heap. A leak there can be small and needs many
// repetitions to show, so each command gets only its first value, which is a small one.
func checkProcess(t *testing.T, p *agingPair, searches ...*trialSearch) {
	process := newProcessGauges(2 << 10)
	checkAging(t, fewerIfChecked(4, 1), process.list(), func(times int) {
		for _, search := range searches {
			for _, tr := range search.trials {
				if tr.value == search.trials[0].value {
					tr.repeat(t, p, times)
				}
			}
		}
		process.read(p.feedBytes())
	})
}

// agingValue is the value of a sample, which the keys get again and again.
type agingValue struct {
	name    string
	of      object.Type
	payload string // of DUMP
	bytes   int64
	large   bool                // it has many blocks
	words   map[string][]string // see requestMaker.ofValue
}

// agingValues makes the values of agingSamples, with no more elements than their encodings and lazy free need.
func agingValues(t *testing.T, p *agingPair) (values []*agingValue) {
	s := p.Master
	for _, sample := range agingSamples {
		for i := 1; i <= sample.count && (i <= largeCount || !isLarge(s)); i++ {
			for line := range strings.Lines(strings.ReplaceAll(sample.commands, "#", strconv.Itoa(i))) {
				succeed(t, s, strings.Fields(line)...)
			}
		}
		header := object.Load(recordOf(s, volatileKey))
		v := &agingValue{of: header.Type(), payload: string(read(t, s.Do("DUMP", volatileKey)).Str), large: isLarge(s)}
		_, v.bytes = blocksOf(s)
		v.name = fmt.Sprintf("%s/%s of %d bytes", header.Type().Name(), header.Encoding().Name(), v.bytes)
		v.words = map[string][]string{"serialized-value": {v.payload}}
		for _, scan := range []string{"BF.SCANDUMP", "CF.SCANDUMP"} {
			if first := read(t, s.Do(scan, volatileKey, "0")); !first.IsError() {
				v.words["iterator"] = []string{strconv.FormatInt(first.Elems[0].Int, 10)}
				v.words["data"] = []string{string(first.Elems[1].Str)}
			}
		}
		succeed(t, s, "DEL", volatileKey)
		values = append(values, v)
	}
	return values
}

// repetitions returns how often a request on the value is sent at first: so often that ten times as many values would exceed what may
// wait to be freed.
func (v *agingValue) repetitions() int {
	if v.large && v.bytes < 16<<10 {
		return fewerIfChecked(3, 1)
	}
	return 1
}

func isLarge(s *enginetest.Server) bool {
	return object.FreeCost(recordOf(s, volatileKey)) >= largeCount
}

// restore gives some keys what they have before each request.
func (v *agingValue) restore(t *testing.T, p *agingPair, keys ...string) {
	for _, key := range keys {
		switch key {
		case volatileKey:
			succeed(t, p.Master, "RESTORE", key, strconv.Itoa(deadlineMs), v.payload, "REPLACE", "ABSTTL")
		case plainKey:
			succeed(t, p.Master, "RESTORE", key, "0", v.payload, "REPLACE")
		default:
			succeed(t, p.Master, "DEL", key)
		}
	}
}

var allAgingKeys = []string{volatileKey, plainKey, absentKey}

// trial is a request that takes effect while the keys have a certain value.
type trial struct {
	spec  *command.Spec
	words []string
	value *agingValue
	keys  []string // the keys that the request names, or all
	// idempotent says that the request takes effect again and again, and leaves the same data. The keys are not restored then, as that
	// would pay for the request's lazy free, and remove what it leaks inside of the value.
	idempotent bool
}

func (tr *trial) String() string {
	var text strings.Builder
	for _, word := range tr.words {
		if len(word) > 30 || word == tr.value.payload {
			word = fmt.Sprintf("<%d bytes>", len(word))
		}
		text.WriteString(word + " ")
	}
	return text.String() + "on a " + tr.value.name
}

func newTrial(spec *command.Spec, words []string, value *agingValue) *trial {
	tr := &trial{spec: spec, words: words, value: value}
	var args [][]byte
	for _, word := range words {
		args = append(args, []byte(word))
	}
	refs, _ := spec.AppendKeys(args, nil)
	for _, ref := range refs {
		if key := words[ref.Arg]; !slices.Contains(tr.keys, key) {
			tr.keys = append(tr.keys, key)
		}
	}
	if len(refs) == 0 {
		tr.keys = allAgingKeys
	}
	return tr
}

// send sends the request, and reports whether it has taken effect. For a command that only reads, any reply but an error is one.
func (tr *trial) send(p *agingPair) (reply string, effect bool) {
	changes := p.Master.Engine.Register.Counts().Dirty
	reply = p.Master.Do(tr.words...)
	if p.client.Wait != nil {
		p.client.Wait.GiveUp()
		p.Master.Worker.Released(p.client)
		return "", false
	}
	return reply, reply[0] != '-' && (!writes(tr.spec) || p.Master.Engine.Register.Counts().Dirty != changes)
}

// undo restores what the request may have changed.
func (tr *trial) undo(t *testing.T, p *agingPair) {
	if tr.spec.DBArgs != nil {
		p.Master.Serve(p.client, slices.Concat(resp.AppendCommandStrings(nil, "SELECT", "1"),
			resp.AppendCommandStrings(nil, "DEL", volatileKey, plainKey, absentKey), resp.AppendCommandStrings(nil, "SELECT", "0")))
	}
	tr.value.restore(t, p, tr.keys...)
}

// repeat sends the request so many times. In the second half it runs as a long command, if it can.
func (tr *trial) repeat(t *testing.T, p *agingPair, times int) {
	succeed(t, p.Master, "DEL", volatileKey, plainKey, absentKey)
	tr.value.restore(t, p, tr.keys...)
	for i := range times {
		if i == times/2 {
			p.setLongFrom(1)
		}
		if reply, effect := tr.send(p); !effect {
			t.Fatalf("%v: repetition %d has no effect, and the reply %.100q", tr, i, reply)
		}
		if !tr.idempotent || i == times-1 && tr.spec.DBArgs != nil {
			tr.undo(t, p)
		}
		p.Replicate()
	}
	p.setLongFrom(command.LongSteps)
}

func (p *agingPair) setLongFrom(elements int) {
	for _, s := range p.servers() {
		s.Engine.SetLongFrom(elements)
	}
}

// repeatsItself reports whether the request, which has just taken effect, does so again and leaves the same data.
func (tr *trial) repeatsItself(p *agingPair) bool {
	state := func() (text string) {
		for _, key := range tr.keys {
			if rec := recordOf(p.Master, key); rec != 0 {
				text += fmt.Sprint(key, digestOf(rec), len(p.Master.Do("DUMP", key))) // the digest of a stream lacks its groups
			}
		}
		return text
	}
	before := state()
	_, effect := tr.send(p)
	return effect && before != "" && state() == before
}

// trialSearch finds few trials for a command that together have each of its options, and each value that it takes.
type trialSearch struct {
	spec    *command.Spec
	maker   *requestMaker
	covered map[string]bool // the features of the trials so far: options, and names of values
	types   map[object.Type]bool
	trials  []*trial
}

func newTrialSearch(spec *command.Spec) *trialSearch {
	return &trialSearch{spec: spec, maker: newRequestMaker(spec), covered: map[string]bool{}, types: map[object.Type]bool{}}
}

// try draws requests for value number n, which the keys have before and afterwards.
func (s *trialSearch) try(t *testing.T, p *agingPair, v *agingValue, n int) {
	// So many requests have keys that exist, and as many may have an absent one. The second half of both has repeated arguments.
	const draws = 40
	if !writes(s.spec) && !v.large {
		return
	}
	// Commands such as DEL take any type, and are many. Each gets another sixth of the values.
	takesAnyType := s.types[object.String] && s.types[object.List]
	if takesAnyType && (n+s.spec.ID)%6 != 0 {
		return
	}

	s.maker.ofValue = v.words
	for i := range 2 * draws {
		words, features := s.maker.draw(i >= draws, 1+i/(draws/2)%2)
		tr := newTrial(s.spec, words, v)
		usesValue := slices.ContainsFunc(tr.keys, func(key string) bool { return key != absentKey }) || slices.Contains(words, v.payload)
		if usesValue {
			features = append(features, v.name)
		}
		if len(s.trials) > 0 && !slices.ContainsFunc(features, func(f string) bool { return !s.covered[f] }) {
			continue
		}
		reply, effect := tr.send(p)
		if strings.HasPrefix(reply, "-WRONGTYPE") && i < draws {
			return
		}
		if !effect {
			continue
		}
		for _, f := range features {
			s.covered[f] = true
		}
		s.types[v.of] = s.types[v.of] || usesValue
		s.trials = append(s.trials, tr)
		tr.idempotent = !writes(s.spec) || tr.repeatsItself(p)
		if writes(s.spec) {
			tr.undo(t, p)
		}
		p.Replicate()
	}
}
