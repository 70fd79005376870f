package check

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"kvorum/base/quote"
	"kvorum/base/usage"
	"kvorum/data/rdb"
)

// options are the options of check-rdb.
type options struct {
	report, json bool
	top          int // how many of the largest keys and prefixes are shown
}

const (
	topDefault = 10
	topMax     = 10_000

	// prefixMax is how many prefixes are counted separately; keys with others are counted as
	// prefixRest.
	prefixMax  = 100_000
	prefixRest = "(others)"

	// separators end a prefix: the first of these bytes in a key does.
	separators = ":/|."
)

var rdbOptions = []usage.Setting[options]{
	usage.Row("--report", "", "", usage.Flag(func(o *options) { o.report = true })),
	usage.Row("--json", "", "", usage.Flag(func(o *options) { o.json = true })),
	usage.Row("--top", "N", "", func(o *options, v string) error {
		if _, err := fmt.Sscanf(v, "%d", &o.top); err != nil || o.top < 1 || o.top > topMax {
			return &usage.BadValue{Problem: "no count"}
		}
		return nil
	}),
}

// share is the part of a file that belongs to one type, prefix or time to live.
type share struct {
	Name  string `json:"name"`
	Keys  int64  `json:"keys"`
	Bytes int64  `json:"bytes"` // bytes in the file, names of keys included
}

// bigKey is one of the largest keys.
type bigKey struct {
	Key   string `json:"key"`
	DB    int    `json:"db"`
	Type  string `json:"type"`
	Bytes int64  `json:"bytes"`
}

// report collects the stats for --report.
type report struct {
	top      int
	keys     int64
	bytes    int64
	types    map[string]*share
	modules  map[string]*share // the keys of the type module-value, by their reply to TYPE
	prefixes map[string]*share
	byTTL    []share  // by time to live, as in ttlSpans
	biggest  []bigKey // the largest first
}

// ttlSpans are the ranges of times to live for which keys are counted separately.
var ttlSpans = []struct {
	name   string
	withMs int64 // keys with a shorter time to live belong to this range; -1 for keys that never expire
}{
	{"expired", 0}, {"within a minute", 60_000}, {"within an hour", 3_600_000}, {"within a day", 86_400_000},
	{"within a week", 7 * 86_400_000}, {"within 30 days", 30 * 86_400_000}, {"later", 1<<63 - 1}, {"never", -1},
}

func newReport(top int) *report {
	r := &report{top: top, types: map[string]*share{}, modules: map[string]*share{}, prefixes: map[string]*share{}}
	for _, s := range ttlSpans {
		r.byTTL = append(r.byTTL, share{Name: s.name})
	}
	return r
}

func (s *share) count(size int64) {
	s.Keys++
	s.Bytes += size
}

// add counts a key that takes size bytes in the file.
func (r *report) add(it *rdb.Item, size, nowMs int64) {
	r.keys++
	r.bytes += size
	name := it.TypeName()
	shareOf(r.types, name).count(size)
	if module := it.ModuleType(); module != "" {
		shareOf(r.modules, module).count(size)
	}
	r.prefix(it.Key).count(size)
	r.byTTL[spanOf(it.Expiry, nowMs)].count(size)
	if len(r.biggest) == r.top && size <= r.biggest[r.top-1].Bytes {
		return
	}
	at, _ := slices.BinarySearchFunc(r.biggest, size, func(k bigKey, size int64) int { return cmp.Compare(size, k.Bytes) })
	r.biggest = slices.Insert(r.biggest, at, bigKey{string(it.Key), it.DB, name, size})
	r.biggest = r.biggest[:min(len(r.biggest), r.top)]
}

func (r *report) prefix(key []byte) *share {
	name := "(none)"
	if i := bytes.IndexAny(key, separators); i >= 0 {
		name = string(key[:i+1])
	}
	if p := r.prefixes[name]; p != nil {
		return p
	}
	if len(r.prefixes) >= prefixMax {
		name = prefixRest
	}
	return shareOf(r.prefixes, name)
}

// shareOf returns the share of a name, which it adds if it is new.
func shareOf(shares map[string]*share, name string) *share {
	if shares[name] == nil {
		shares[name] = &share{Name: name}
	}
	return shares[name]
}

func spanOf(expiresAt, nowMs int64) int {
	if expiresAt < 0 {
		return len(ttlSpans) - 1
	}
	for i, s := range ttlSpans {
		if expiresAt-nowMs < s.withMs {
			return i
		}
	}
	return len(ttlSpans) - 2
}

// sorted returns the shares, the largest first.
func sorted(m map[string]*share) (list []share) {
	for _, s := range m {
		list = append(list, *s)
	}
	slices.SortFunc(list, func(a, b share) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name))
	})
	return list
}

// write writes the report as tables or as one JSON object.
func (r *report) write(out io.Writer, asJSON bool) error {
	prefixes := sorted(r.prefixes)
	prefixes = prefixes[:min(len(prefixes), r.top)]
	if asJSON {
		e := json.NewEncoder(out)
		e.SetIndent("", "  ")
		fields := map[string]any{
			"keys": r.keys, "bytes": r.bytes, "types": sorted(r.types), "prefixes": prefixes, "due": r.byTTL, "biggest": r.biggest,
		}
		if len(r.modules) > 0 {
			fields["modules"] = sorted(r.modules)
		}
		return e.Encode(fields)
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "%d keys, %d bytes\n", r.keys, r.bytes)
	for _, t := range []struct {
		title    string
		rows     []share
		optional bool
	}{{"type", sorted(r.types), false}, {"module type", sorted(r.modules), true}, {"prefix", prefixes, false}, {"TTL", r.byTTL, false}} {
		if t.optional && len(t.rows) == 0 {
			continue
		}
		fmt.Fprintf(w, "\n%s\tkeys\tbytes\n", t.title)
		for _, s := range t.rows {
			fmt.Fprintf(w, "%s\t%d\t%d\n", quote.Printable(s.Name), s.Keys, s.Bytes)
		}
	}
	fmt.Fprintf(w, "\nbiggest keys\tdb\ttype\tbytes\n")
	for _, k := range r.biggest {
		fmt.Fprintf(w, "%s\t%d\t%s\t%d\n", quote.Printable(k.Key), k.DB, k.Type, k.Bytes)
	}
	return w.Flush()
}
