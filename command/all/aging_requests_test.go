package all_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"kvorum/command"
	"kvorum/engine/enginetest"
)

// Requests for the test of aging are drawn from the grammar of a command. Most of them fail or change nothing; the test keeps the others.
// If it finds none for a new command, an argument needs a row in agingWords, or a kind of value one in agingSamples.

// The keys of the requests. The first two have the same value, and only the first has a TTL.
const volatileKey, plainKey, absentKey = "k", "plain", "absent"

// deadlineMs is when volatileKey expires. The clock stands still, so each key that is made again gets the same deadline.
const deadlineMs = enginetest.StartMs + 5_000_000

// agingSamples are typeSamples, and the values that some commands need besides.
var agingSamples = append(slices.Clip(typeSamples),
	typeSample{count: 3, commands: "PFADD k item#"},
	typeSample{count: 3, commands: pendingEntry},
	typeSample{count: largeCount, commands: pendingEntry},
	typeSample{count: 3, commands: `JSON.MERGE k $ {"a":{"member#":[2,"text",true]}}`},
)

const pendingEntry = "XADD k IDMP producer request# * field value#\nXGROUP CREATE k group# $\nXGROUP SETID k group1 0\n" +
	"XREADGROUP GROUP group1 consumer1 STREAMS k >\nXADD k * field unread"

var (
	longValue   = strings.Repeat("v", 2000)
	streamIDs   = []string{strconv.Itoa(enginetest.StartMs) + "-0", strconv.Itoa(enginetest.StartMs) + "-0", "1-1", "9999999999999-1"}
	jsonValues  = []string{`"text"`, "7", `{"member1":[1,2,3]}`}
	jsonPaths   = []string{"$", "$.a", "$.a.member1", "$.a.member1[*]"}
	unixSeconds = []string{strconv.Itoa(deadlineMs/1000 - 1000), strconv.Itoa(deadlineMs/1000 + 5000)}
	unixMs      = []string{strconv.Itoa(deadlineMs - 1_000_000), strconv.Itoa(deadlineMs + 5_000_000)}
)

// agingWords are the words for an argument, by the first of these that has a row: the command and the argument's name, the group and
// that name, the name, the type.
var agingWords = map[string][]string{
	"string": {"1"}, "integer": {"1", "2", "100"}, "double": {"0.5", "2"}, "pattern": {"*"},

	"value": {"1", "text1", longValue}, "element": {"element1", longValue}, "pivot": {"element2"}, "item": {"item1", "new"},
	"member": {"member1", "1", "new"}, "field": {"field1", "field2", "new"},
	"seconds": {"1000", "10000"}, "milliseconds": {"1000000", "10000000"}, "ttl": {"0", unixMs[0]},
	"unix-time-seconds": unixSeconds, "unix-time-milliseconds": unixMs,
	"db": {"1"}, "destination-db": {"1"}, "index1": {"0"}, "index2": {"1"}, "timeout": {"0"},
	"start": {"0", "1"}, "stop": {"1", "-1"}, "min": {"0", "-"}, "max": {"1000", "+"}, "cursor": {"0"},
	"encoding": {"u8"}, "pfdebug subcommand": {"TODENSE"},
	"longitude": {"-179.9999"}, "latitude": {"-85.05"}, "radius": {"100"}, "width": {"100"}, "height": {"100"},

	"group": {"group1"}, "xgroup|create group": {"new"}, "consumer": {"consumer1", "new"}, "min-idle-time": {"0"},
	"id": streamIDs, "xreadgroup id": {">"}, "stream-id": streamIDs, "last-id": streamIDs, "stream start": {"0"}, "stream end": {"+"},

	"json path": jsonPaths, "json value": jsonValues,
	"error": {"0.01"}, "error_rate": {"0.01"}, "probability": {"0.01"}, "decay": {"0.9"}, "tdigest value": {"1.5"},
}

// requestMaker draws requests for one command.
type requestMaker struct {
	spec   *command.Spec
	random *rand.Rand
	// ofValue are the words that depend on the value under the keys, by the name of their argument.
	ofValue map[string][]string

	keys    []string // the keys of the request, in order
	named   int      // how many of them it has so far
	repeats int      // how often it has each argument that may be repeated
	words   []string
	options []string // the words that choose what the command does
}

// newRequestMaker returns a maker that draws the same requests in each run, so that no command is without any by chance.
func newRequestMaker(spec *command.Spec) *requestMaker {
	return &requestMaker{spec: spec, random: rand.New(rand.NewPCG(1, 1))}
}

// draw returns a request and its options. Unless mayBeAbsent, all its keys exist. It has each argument that may be repeated so many times.
func (m *requestMaker) draw(mayBeAbsent bool, repeats int) (words, options []string) {
	m.keys = append(m.keys[:0], volatileKey, plainKey)
	if mayBeAbsent {
		m.keys = append(m.keys, absentKey)
	}
	m.random.Shuffle(len(m.keys), func(i, j int) { m.keys[i], m.keys[j] = m.keys[j], m.keys[i] })
	m.named, m.repeats = 0, repeats
	m.words, m.options = strings.Split(m.spec.FullName(), "|"), nil
	m.addAll(m.spec.Args)
	return m.words, m.options
}

func (m *requestMaker) addAll(args []command.Arg) {
	for i := range args {
		if !args[i].Optional || m.random.IntN(5) < 2 {
			m.add(&args[i])
		}
	}
}

// add adds an argument with its token.
func (m *requestMaker) add(a *command.Arg) {
	times := 1
	if a.Multiple && m.repeats > 1 {
		times, m.options = m.repeats, append(m.options, "repeated arguments")
	}
	for i := range times {
		if a.Token != "" && (i == 0 || a.MultiTok) {
			m.words, m.options = append(m.words, a.Token), append(m.options, a.Token)
		}
		switch a.Type {
		case "pure-token":
		case "oneof":
			m.add(&a.Args[m.random.IntN(len(a.Args))])
		case "block":
			m.addAll(a.Args)
		default:
			m.words = append(m.words, m.word(a))
		}
	}
}

// word returns a word for a simple argument.
func (m *requestMaker) word(a *command.Arg) string {
	if a.Type == "key" {
		m.named++
		return m.keys[(m.named-1)%len(m.keys)]
	}
	if a.Type == "integer" && strings.HasPrefix(a.Name, "num") {
		return strconv.Itoa(m.repeats)
	}
	pool := m.ofValue[a.Name]
	for _, row := range []string{m.spec.FullName() + " " + a.Name, m.spec.Group + " " + a.Name, a.Name, a.Type} {
		if pool == nil {
			pool = agingWords[row]
		}
	}
	if pool == nil {
		return "?"
	}
	word := pool[m.random.IntN(len(pool))]
	if word == longValue {
		m.options = append(m.options, "a long "+a.Name)
	}
	return word
}
