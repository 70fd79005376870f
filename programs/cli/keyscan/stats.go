package keyscan

import (
	"cmp"
	"slices"

	"kvorum/base/hist"
	"kvorum/programs/cli/tool"
	"kvorum/resp"
)

// KeyStats prints the keys that take the most memory, how memory and lengths of names are distributed,
// and totals of each type. top is the number of keys to print; samples is that of MemKeys. After Ctrl-C
// it says where to go on: Options.Cursor.
func KeyStats(t *tool.Tool, o Options, samples, top int64) error {
	t.CatchInterrupts()
	s := &sizes{walk: walk{Tool: t, Options: o}, kinds: kinds(), memory: true, samples: samples}
	parts := map[*kind]*tally{}
	var memory, names hist.Histogram
	var largest []large
	t.Printf("\n# Scanning the entire keyspace. You can use -i 0.1 to sleep 0.1 sec per 100 SCAN commands.\n\n")
	err := s.each(restEvery, func(keys [][]byte) error {
		types, err := s.types(keys)
		if err != nil {
			return err
		}
		bytes := make([]int64, len(keys))
		s.memory = true
		err = s.ask(keys, func(i int) [][]byte { return s.request(types[i], keys[i]) }, func(i int, v *resp.Value) error {
			bytes[i] = v.Int
			return nil
		})
		if err != nil {
			return err
		}
		s.memory = false
		err = s.ask(keys, func(i int) [][]byte { return s.request(types[i], keys[i]) }, func(i int, v *resp.Value) error {
			if parts[types[i]] == nil {
				parts[types[i]] = &tally{}
			}
			parts[types[i]].add(v.Int, keys[i])
			return nil
		})
		if err != nil {
			return err
		}
		for i, k := range types {
			if k == nil {
				continue
			}
			k.count++
			k.sum += bytes[i]
			s.sample()
			memory.Record(bytes[i])
			names.Record(int64(len(keys[i])))
			largest = append(largest, large{bytes[i], quoted(keys[i]), k.name})
		}
		slices.SortStableFunc(largest, func(a, b large) int { return cmp.Compare(b.bytes, a.bytes) })
		largest = largest[:min(int64(len(largest)), top)]
		return nil
	})
	if err != nil {
		return err
	}
	t.Printf("--- Top %d keys by memory ---\n", len(largest))
	for i, l := range largest {
		t.Printf("%3d %12d bytes  %-6s %s\n", i+1, l.bytes, l.kind, l.name)
	}
	t.Printf("\n--- Memory and length of names in bytes, by share of keys ---\n%8s %12s %12s\n", "share", "memory", "name")
	for _, p := range []float64{0, 50, 90, 99, 99.9, 100} {
		t.Printf("%7.1f%% %12d %12d\n", p, memory.Percentile(p), names.Percentile(p))
	}
	t.Printf("\n--- Types ---\n%-8s %12s %8s %14s %12s %14s %12s  %s\n", "type", "keys", "share", "memory", "average", "elements", "average", "most elements")
	for _, k := range s.kinds {
		if k.count == 0 {
			continue
		}
		e := parts[k]
		if e == nil {
			e = &tally{}
		}
		t.Printf("%-8s %12d %7.2f%% %14d %12.2f %14d %12.2f  %d %s\n", k.name, k.count, share(k.count, s.sampled), k.sum, ratio(k.sum, k.count),
			e.sum, ratio(e.sum, k.count), e.largest, e.name)
	}
	t.Printf("\nSampled %d keys of %d.\n", s.sampled, s.total)
	if t.Stopped() && s.cursor != "0" {
		t.Printf("Interrupted; resume with --cursor %s\n", s.cursor)
	}
	return nil
}

// large is a key among the largest.
type large struct {
	bytes      int64
	name, kind string
}

// tally sums up the elements of keys.
type tally struct {
	sum, largest int64
	name         string // key with the most elements, in quotes
}

func (t *tally) add(n int64, key []byte) {
	t.sum += n
	if n > t.largest {
		t.largest, t.name = n, quoted(key)
	}
}
