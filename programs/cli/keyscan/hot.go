package keyscan

import (
	"errors"
	"slices"

	"kvorum/programs/cli/tool"
	"kvorum/resp"
)

// hot is a key with the counter of its accesses.
type hot struct {
	counter int64
	name    string
}

// HotKeys prints the count keys that are used most. With a maxmemory-policy of LFU it reads the counter of each key. Otherwise it
// watches the commands for a while with HOTKEYS. A server that has neither LFU nor HOTKEYS gives an error about its policy.
//
// COMPAT: cli-hotkeys: redis-cli always needs the policy.
func HotKeys(t *tool.Tool, o Options, count int) error {
	t.CatchInterrupts()
	if nodes, err := t.Nodes(); err == nil { // if connecting fails, the walk below fails too and reports the error
		defer func() {
			for _, n := range nodes {
				_ = n.Conn.Close() // all replies have been read
			}
		}()
		if len(nodes) > 0 && needsWatching(nodes[0]) {
			return watch(t, nodes, o.Pattern, count)
		}
	}
	t.Printf("\n# Scanning the entire keyspace to find hot keys as well as\n")
	t.Printf("# average sizes per key type.  You can use -i 0.1 to sleep 0.1 sec\n")
	t.Printf("# per 100 SCAN commands (not usually needed).\n\n")
	w := &walk{Tool: t, Options: o}
	var top []hot // hottest first
	err := w.each(restEvery, func(keys [][]byte) error {
		percent := w.percent()
		err := w.ask(keys, func(i int) [][]byte { return [][]byte{[]byte("OBJECT"), []byte("FREQ"), keys[i]} }, func(i int, v *resp.Value) error {
			if v.IsError() {
				return errors.New("Error: " + string(v.Str))
			}
			w.sample()
			if len(top) == count && v.Int <= top[count-1].counter || v.Int == 0 {
				return nil
			}
			at := slices.IndexFunc(top, func(h hot) bool { return h.counter < v.Int })
			if at < 0 {
				at = len(top)
			}
			top = slices.Insert(top, at, hot{v.Int, quoted(keys[i])})
			top = top[:min(len(top), count)]
			t.Printf("[%05.2f%%] Hot key '%s' found so far with counter %d\n", percent, quoted(keys[i]), v.Int)
			return nil
		})
		return errors.Join(err, t.Flush())
	})
	if err != nil {
		return err
	}
	t.Printf("\n-------- summary -------\n\n")
	if t.Stopped() {
		t.Printf("[%05.2f%%] ", w.percent())
	}
	t.Printf("Sampled %d keys in the keyspace!\n", w.sampled)
	for _, h := range top {
		t.Printf("hot key found with counter: %d\tkeyname: %s\n", h.counter, h.name)
	}
	return nil
}
