package crash

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	kvclient "kvorum/client"
	"kvorum/resp"
)

// workload is the client of a group, and the record of what the group has told it. It sends one request at a time. On each new
// connection it first reads all keys, so that no write hides the loss of an earlier one.
type workload struct {
	keys    []*key
	conn    *kvclient.Conn // connection to the master; nil: none
	pending int            // writes that await still has to get acknowledged
	serial  int            // makes values unique
}

// key is what the client knows of a key. The value "" stands for a key that does not exist.
type key struct {
	name     string
	counter  bool
	possible []string // values that the key may have: more than one after a write with an unknown outcome
	recent   []string // values that it may have had since the last checkpoint
}

// newWorkload returns a workload on some keys. With a single key the data set is empty after every other write.
func newWorkload(keys int) (w workload) {
	for i := range keys {
		w.keys = append(w.keys, &key{name: "k" + strconv.Itoa(i), counter: i == 1, possible: []string{""}, recent: []string{""}})
	}
	return w
}

// change is a write, and what it makes of the values of its keys.
type change struct {
	words []string
	keys  []*key
	apply func(old string) string
}

func deleted(string) string { return "" }

// nextChange draws a write. APPEND and INCRBY show a write that is applied twice, or to the wrong data.
func (g *group) nextChange() change {
	g.serial++
	k, value := pick(g.random, g.keys...), fmt.Sprintf("v%d.", g.serial)
	exists := k.possible[0] != ""
	switch dice := g.random.IntN(20); {
	case dice == 0:
		return change{[]string{"FLUSHALL"}, g.keys, deleted}
	case dice == 1 && len(g.keys) > 1: // in the stream and the AOF this is a transaction, which a torn tail may cut
		both := []*key{g.keys[0], g.keys[2]}
		const script = "redis.call('APPEND', KEYS[1], ARGV[1]) return redis.call('APPEND', KEYS[2], ARGV[1])"
		return change{[]string{"EVAL", script, "2", both[0].name, both[1].name, value}, both, func(old string) string { return old + value }}
	case exists && (dice < 5 || len(g.keys) == 1):
		return change{[]string{"DEL", k.name}, []*key{k}, deleted}
	case k.counter:
		by := g.serial
		return change{[]string{"INCRBY", k.name, strconv.Itoa(by)}, []*key{k}, func(old string) string {
			n, _ := strconv.Atoi(old) // 0 for a key that does not exist
			return strconv.Itoa(n + by)
		}}
	case dice < 14:
		return change{[]string{"APPEND", k.name, value}, []*key{k}, func(old string) string { return old + value }}
	}
	return change{[]string{"SET", k.name, value}, []*key{k}, func(string) string { return value }}
}

// write returns when n more writes are acknowledged.
func (g *group) write(n int) {
	g.t.Helper()
	g.pending += n
	g.await("writes are acknowledged", func() bool { return g.pending == 0 })
}

// writeOnce tries one of the pending writes, and reports whether it was acknowledged.
func (g *group) writeOnce() bool {
	g.t.Helper()
	if g.conn == nil && !g.reconnect() {
		return false
	}
	if g.random.IntN(5) == 0 {
		_, _ = g.conn.Do("PUBLISH", "gap", "in the stream, but not in the AOF") // after an error the write fails, too
	}
	c := g.nextChange()
	reply, err := g.conn.Do(c.words...)
	acknowledged := err == nil && !reply.IsError()
	refused := err == nil && slices.Contains([]string{"NOREPLICAS", "READONLY", "LOADING", "MASTERDOWN"}, errorCode(reply))
	if err != nil {
		g.logf("client: %s: %v", strings.Join(c.words, " "), err)
	} else {
		g.logf("client: %s: %s", strings.Join(c.words, " "), reply.Text())
	}
	for _, k := range c.keys {
		var after []string
		for _, old := range k.possible {
			after = append(after, c.apply(old))
		}
		switch {
		case acknowledged:
			k.possible = after
		case !refused:
			k.possible = append(k.possible, after...)
		}
		k.recent = append(k.recent, k.possible...)
	}
	if !acknowledged {
		g.disconnect()
		return false
	}
	g.pending--
	return true
}

// errorCode returns the first word of an error reply, "" for other replies.
func errorCode(reply resp.Value) string {
	if !reply.IsError() {
		return ""
	}
	code, _, _ := strings.Cut(string(reply.Str), " ")
	return code
}

// overflowBacklog writes so much that a member that is partitioned needs a full resync. The data stay as they are.
func (g *group) overflowBacklog(master *machine) {
	g.t.Helper()
	padding := strings.Repeat("x", paddingBytes)
	g.await("the backlog overflows", func() bool {
		return !isError(g.ask(master, "EVAL", "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('DEL', KEYS[1])", "1", "padding", padding))
	})
}

// paddingBytes is more than the backlog keeps.
const paddingBytes = 16 * backlogBytes

func (g *group) disconnect() {
	if g.conn != nil {
		_ = g.conn.Close()
		g.conn = nil
	}
}

// read returns when a master has shown all keys, with values that they may have.
func (g *group) read() {
	g.t.Helper()
	g.await("a master answers reads", g.reconnect)
}

// reconnect looks for a master that answers reads, and checks its data. It reports whether there is one.
func (g *group) reconnect() bool {
	g.t.Helper()
	g.disconnect()
	isMaster := func(role resp.Value) bool { return len(role.Elems) > 0 && string(role.Elems[0].Str) == "master" }
	mget := []string{"MGET"}
	for _, k := range g.keys {
		mget = append(mget, k.name)
	}
	for _, m := range g.all {
		if !g.isUp(m) || !isMaster(g.ask(m, "ROLE")) {
			continue
		}
		conn, err := m.connect()
		if err != nil {
			continue
		}
		selected, _ := conn.Do("SELECT", g.database) // after an error the replies are empty
		role, _ := conn.Do("ROLE")
		values, _ := conn.Do(mget...)
		if string(selected.Str) == "OK" && isMaster(role) && len(values.Elems) == len(g.keys) {
			g.conn = conn
			g.checkValues(m, values)
			return true
		}
		_ = conn.Close()
	}
	return false
}

// checkValues compares what a master shows with the record. What it has shown must stay, like an acknowledged write.
func (g *group) checkValues(master *machine, values resp.Value) {
	g.t.Helper()
	g.logf("client: %s shows %s", master.name, strings.ReplaceAll(values.Text(), "\n", " "))
	for i, k := range g.keys {
		have := string(values.Elems[i].Str)
		if !slices.Contains(k.possible, have) {
			g.t.Fatalf("lost write: at the master %s the key %s is %q, want one of %q", master.name, k.name, have, k.possible)
		}
		k.possible = []string{have}
	}
}

// checkpoint says that the writes so far must survive even a failure that may lose the last writes.
func (w *workload) checkpoint() {
	for _, k := range w.keys {
		k.recent = slices.Clone(k.possible)
	}
}

// allowLoss says that the writes since the checkpoint may be lost.
func (w *workload) allowLoss() {
	for _, k := range w.keys {
		k.possible = slices.Clone(k.recent)
	}
}
