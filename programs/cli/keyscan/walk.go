package keyscan

import (
	"errors"
	"fmt"
	"strconv"

	"kvorum/base/quote"
	"kvorum/programs/cli/tool"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/cmdline/reply"
	"kvorum/resp"
)

// Options say which keys to look at.
type Options struct {
	Pattern string // "" means all
	Count   int64  // keys that one SCAN looks at; 0 means batchKeys
	Cursor  string // where to begin; "" means at the beginning
}

const (
	batchKeys  = 500 // a server needs about 0.1 ms for a SCAN of as many keys
	restEvery  = 100 // SCAN commands between two rests of the interval
	reportKeys = 1000000
)

// walk goes over the keys of one or several servers.
type walk struct {
	*tool.Tool
	Options
	total   int64 // keys at the beginning
	sampled int64
	node    *tool.Node
	cursor  string // cursor that the last SCAN has returned
}

// each calls fn for each batch of keys. every is the number of batches between two rests.
func (w *walk) each(every int, fn func(keys [][]byte) error) error {
	nodes, err := w.Nodes()
	if err != nil {
		return err
	}
	for _, n := range nodes {
		v, err := n.Do("DBSIZE")
		if err != nil {
			return fmt.Errorf("Couldn't determine DBSIZE: %w", err)
		}
		w.total += v.Int
	}
	for _, n := range nodes {
		w.node = n
		if err := w.one(every, fn); err != nil || w.Stopped() {
			return err
		}
	}
	return nil
}

// one goes over the keys of w.node.
func (w *walk) one(every int, fn func(keys [][]byte) error) error {
	w.cursor = "0"
	if w.Cursor != "" {
		w.cursor = w.Cursor
	}
	count := int64(batchKeys)
	if w.Count > 0 {
		count = w.Count
	}
	for batches := 1; ; batches++ {
		words := []string{"SCAN", w.cursor, "COUNT", strconv.FormatInt(count, 10)}
		if w.Pattern != "" {
			words = append(words, "MATCH", w.Pattern)
		}
		v, err := w.node.Do(words...)
		if err != nil {
			return fmt.Errorf("SCAN error: %w", err)
		}
		if len(v.Elems) != 2 {
			return errors.New("SCAN error: unexpected reply")
		}
		keys := make([][]byte, len(v.Elems[1].Elems))
		for i := range keys {
			keys[i] = v.Elems[1].Elems[i].Str
		}
		if err := fn(keys); err != nil {
			return err
		}
		w.cursor = string(v.Elems[0].Str)
		if w.cursor == "0" || w.Stopped() {
			return nil
		}
		if w.Interval > 0 && batches%every == 0 {
			if err := w.Sleep(w.Interval); err != nil {
				return err
			}
		}
	}
}

// percent returns how much has been done.
func (w *walk) percent() float64 { return share(w.sampled, w.total) }

// share returns part of all in percent.
func share(part, all int64) float64 {
	if all == 0 {
		return 0
	}
	return 100 * float64(part) / float64(all)
}

// sample counts a key.
func (w *walk) sample() {
	w.sampled++
	if w.sampled%reportKeys == 0 {
		w.Printf("[%05.2f%%] Sampled %d keys so far\n", w.percent(), w.sampled)
	}
}

// ask sends one request for each key in a pipeline; a request of no words is left out. fn gets the
// replies.
func (w *walk) ask(keys [][]byte, request func(i int) [][]byte, fn func(i int, v *resp.Value) error) error {
	var out []byte
	asked := make([]int, 0, len(keys))
	for i := range keys {
		if words := request(i); words != nil {
			out = resp.AppendCommand(out, words...)
			asked = append(asked, i)
		}
	}
	if err := w.node.Conn.Send(out); err != nil {
		return fmt.Errorf("Error: %s", link.Reason(err))
	}
	for _, i := range asked {
		v, err := w.node.Conn.Read()
		if err != nil {
			return fmt.Errorf("Error: %s", link.Reason(err))
		}
		if err := fn(i, &v); err != nil {
			return err
		}
	}
	return nil
}

func quoted(key []byte) string { return string(quote.Append(nil, key)) }

// Scan prints the names of all keys.
func Scan(t *tool.Tool, o Options) error {
	t.CatchInterrupts()
	if t.Interval > 0 && o.Count == 0 {
		o.Count = 10 // as many as redis-cli gets between two rests
	}
	w := &walk{Tool: t, Options: o}
	return w.each(1, func(keys [][]byte) error {
		for _, k := range keys {
			if t.Format == reply.Standard {
				t.Printf("%s\n", quoted(k))
			} else {
				t.Printf("%s\n", k) // COMPAT: cli-binary-keys: the whole name
			}
		}
		return t.Flush()
	})
}
