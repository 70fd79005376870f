package linear

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"kvorum/resp"
)

// The calls of a history, their replies, and the report on a history that is not linearizable.

const checkTime = 5 * time.Second // for one history; if it takes longer the result is unknown

// Mix makes the random calls of one client.
type Mix struct {
	*rand.Rand
	Client int
	Names  []string // of the commands
	count  int
}

// keyCounts is the most keys that a command has in histories of several keys; all other commands
// have one.
var keyCounts = map[string]int{"DEL": 3, "EXISTS": 3, "MGET": 4, "MSET": 3, "MSETNX": 2}

// Next returns a call. Unless several is set, it has one key.
func (m *Mix) Next(several bool) *Call {
	c := &Call{Name: m.Names[m.IntN(len(m.Names))]}
	n := 1
	if several {
		n = 1 + m.IntN(max(1, keyCounts[c.Name]))
	}
	switch c.Name {
	case "RENAME", "RENAMENX", "COPY":
		n = 2
	}
	c.Keys = m.Perm(KeyCount)[:n]
	m.count++
	// Every value is different, so that a reply shows which call has written it. Some are numbers
	// for INCR, and few are too long to be stored in place.
	value := func(i int) string { return fmt.Sprintf("%d.%d.%d", m.Client, m.count, i) }
	switch c.Name {
	case "SET", "GETSET", "SETNX":
		c.Values = []string{value(0)}
		switch m.IntN(8) {
		case 0, 1, 2:
			c.Values[0] = strconv.Itoa(m.Client*100_000 + m.count)
		case 3:
			c.Values[0] += strings.Repeat("x", 1500)
		}
	case "APPEND":
		c.Values = []string{"+" + value(0)}
	case "MSET", "MSETNX":
		for i := range n {
			c.Values = append(c.Values, value(i))
		}
	}
	return c
}

// Text returns a reply in the form that the model uses.
func Text(v resp.Value) string {
	switch {
	case v.Null:
		return nilText
	case v.Type == '$':
		return strconv.Quote(string(v.Str))
	case v.Type == ':':
		return ":" + strconv.FormatInt(v.Int, 10)
	case v.Type == '*':
		texts := make([]string, len(v.Elems))
		for i := range v.Elems {
			texts[i] = Text(v.Elems[i])
		}
		return strings.Join(texts, " ")
	}
	return string(v.Type) + string(v.Str)
}

// Explain returns the operations that show why a history is not linearizable.
func Explain(m porcupine.Model, history []porcupine.Operation) string {
	return describe(m, shortest(m, history))
}

// shortest returns the shortest beginning of a history that has no valid order. Later operations
// do not matter.
func shortest(m porcupine.Model, history []porcupine.Operation) []porcupine.Operation {
	slices.SortFunc(history, func(a, b porcupine.Operation) int { return int(a.Return - b.Return) })
	low, high := 1, len(history)
	for low < high {
		mid := (low + high) / 2
		// The effect of a command that was running at the end of the beginning is unknown. It may
		// be left out only if it began after all operations of the beginning had returned, so all
		// that began before must stay.
		if porcupine.CheckOperationsTimeout(m, begunBefore(history, history[mid-1].Return), checkTime) == porcupine.Illegal {
			high = mid
		} else {
			low = mid + 1
		}
	}
	return begunBefore(history, history[low-1].Return)
}

func begunBefore(history []porcupine.Operation, at int64) []porcupine.Operation {
	var out []porcupine.Operation
	for _, op := range history {
		if op.Call <= at {
			out = append(out, op)
		}
	}
	return out
}

// describe returns the end of a history, in the order of the calls.
func describe(m porcupine.Model, history []porcupine.Operation) string {
	const shown = 60
	slices.SortFunc(history, func(a, b porcupine.Operation) int { return int(a.Call - b.Call) })
	var out strings.Builder
	if len(history) > shown {
		fmt.Fprintf(&out, "... %d before\n", len(history)-shown)
		history = history[len(history)-shown:]
	}
	for _, op := range history {
		fmt.Fprintf(&out, "%12d..%-12d client %d  %.200s\n", op.Call, op.Return, op.ClientId, m.DescribeOperation(op.Input, op.Output))
	}
	return out.String()
}
