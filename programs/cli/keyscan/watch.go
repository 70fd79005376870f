package keyscan

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/base/glob"
	"kvorum/base/nodeinfo"
	"kvorum/programs/cli/tool"
	"kvorum/resp"
)

// watchDefault is how long watch counts unless the option -i says another time.
const watchDefault = 5 * time.Second

// watchedMax is the largest COUNT of HOTKEYS START.
const watchedMax = 64

// needsWatching reports whether a server keeps no count of the accesses of its keys, and has the command HOTKEYS.
func needsWatching(n *tool.Node) bool {
	info, err := n.Do("INFO", "memory")
	if err != nil || strings.HasSuffix(nodeinfo.Parse(string(info.Str)).Memory.Policy, "-lfu") {
		return false
	}
	row, err := n.Do("COMMAND", "INFO", "hotkeys")
	return err == nil && len(row.Elems) == 1 && len(row.Elems[0].Elems) > 0
}

// ranking is the hot keys of all servers by one kind of load.
type ranking struct {
	title, unit string
	list, sum   string // the fields of HOTKEYS GET with the keys, and with the load of all commands
	keys        []hot
	total       int64
}

// watch has the servers count the load of their keys for a while, and prints the hottest keys. A server that is already counting for
// somebody else goes on counting, and tells its results so far.
func watch(t *tool.Tool, nodes []*tool.Node, pattern string, count int) error {
	if count > watchedMax {
		t.Printf("# Without an LFU policy each server reports at most %d hot keys.\n", watchedMax)
	}
	length := cmp.Or(t.Interval, watchDefault)
	const slack = 10 // seconds after which a server stops by itself, should this program be killed
	var started []*tool.Node
	defer func() {
		for _, n := range started {
			_, _ = n.Do("HOTKEYS", "STOP") // a server that misses the STOP ends the counting after its DURATION
		}
	}()
	for _, n := range nodes {
		_, err := n.Do("HOTKEYS", "START", "METRICS", "2", "CPU", "NET", "COUNT", strconv.Itoa(watchedMax), "DURATION", strconv.Itoa(int(length.Seconds())+slack))
		switch {
		case err == nil:
			started = append(started, n)
		case strings.Contains(err.Error(), "already in progress"):
			t.Printf("# The server is already tracking hot keys for another client: the counts are since that began.\n")
		default:
			return fmt.Errorf("HOTKEYS error: %w", err)
		}
	}
	t.Printf("\n# Watching all commands for %v to find hot keys. You can use -i 60 to watch\n# for a minute, and Ctrl-C to see the result earlier.\n", length)
	if err := t.Sleep(length); err != nil {
		return err
	}
	rankings := []*ranking{
		{title: "CPU time", unit: "us", list: "by-cpu-time-us", sum: "all-commands-all-slots-us"},
		{title: "network traffic", unit: "bytes", list: "by-net-bytes", sum: "net-bytes-all-commands-all-slots"},
	}
	for _, n := range nodes {
		v, err := n.Do("HOTKEYS", "GET")
		if err != nil {
			return fmt.Errorf("HOTKEYS error: %w", err)
		}
		for _, results := range v.Elems {
			for _, r := range rankings {
				r.add(results.Elems, pattern)
			}
		}
	}
	for _, r := range rankings {
		r.print(t, count)
	}
	return nil
}

// add adds the keys of a server that match a pattern; "" matches all. fields are names and values in turn.
func (r *ranking) add(fields []resp.Value, pattern string) {
	for i := 0; i+1 < len(fields); i += 2 {
		switch value := &fields[i+1]; string(fields[i].Str) {
		case r.sum:
			r.total += value.Int
		case r.list:
			for k := 0; k+1 < len(value.Elems); k += 2 {
				if key := value.Elems[k].Str; pattern == "" || glob.Match([]byte(pattern), key) {
					r.keys = append(r.keys, hot{value.Elems[k+1].Int, quoted(key)})
				}
			}
		}
	}
}

func (r *ranking) print(t *tool.Tool, count int) {
	t.Printf("\n-------- by %s -------\n\n", r.title)
	if len(r.keys) == 0 {
		t.Printf("No key was used.\n")
	}
	slices.SortStableFunc(r.keys, func(a, b hot) int { return cmp.Compare(b.counter, a.counter) })
	for _, h := range r.keys[:min(len(r.keys), count)] {
		t.Printf("%6.2f%% %12d %s  %s\n", share(h.counter, r.total), h.counter, r.unit, h.name)
	}
}
