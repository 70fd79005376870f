package keyscan

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"

	"kvorum/client"
	"kvorum/programs/cli/tool"
	"kvorum/resp"
)

// kind is a type of keys with its totals.
type kind struct {
	name        string
	command     string // returns the number of parts; "" if the type has none
	unit        string
	count       int64
	sum         int64
	largestSize int64
	largest     string // name of the largest key, in quotes
}

// kinds returns the types of keys that every server has.
func kinds() (all []*kind) {
	for _, t := range client.KeyTypes() {
		if !t.Module {
			all = append(all, &kind{name: t.Name, command: t.Length, unit: t.Unit})
		}
	}
	return all
}

// sizes finds the largest keys of each type.
type sizes struct {
	walk
	kinds     []*kind
	memory    bool
	samples   int64 // nested values that MEMORY USAGE looks at; 0 leaves it to the server
	nameBytes int64
}

// BigKeys prints the keys with the most parts of each type, and averages.
func BigKeys(t *tool.Tool, o Options) error {
	s := &sizes{walk: walk{Tool: t, Options: o}, kinds: kinds()}
	return s.run()
}

// MemKeys prints the keys that take the most memory of each type, and averages. samples is how many
// nested values the server looks at per key; 0 leaves it to the server.
func MemKeys(t *tool.Tool, o Options, samples int64) error {
	s := &sizes{walk: walk{Tool: t, Options: o}, kinds: kinds(), memory: true, samples: samples}
	for _, k := range s.kinds {
		k.unit = "bytes"
	}
	return s.run()
}

func (s *sizes) run() error {
	s.CatchInterrupts()
	s.Printf("\n# Scanning the entire keyspace to find biggest keys as well as\n")
	s.Printf("# average sizes per key type.  You can use -i 0.1 to sleep 0.1 sec\n")
	s.Printf("# per 100 SCAN commands (not usually needed).\n\n")
	if err := s.each(restEvery, s.batch); err != nil {
		return err
	}
	s.Printf("\n-------- summary -------\n\n")
	if s.Stopped() {
		s.Printf("[%05.2f%%] ", s.percent())
	}
	s.Printf("Sampled %d keys in the keyspace!\n", s.sampled)
	s.Printf("Total key length in bytes is %d (avg len %.2f)\n\n", s.nameBytes, ratio(s.nameBytes, s.sampled))
	for _, k := range s.kinds {
		if k.largest != "" {
			s.Printf("Biggest %6s found '%s' has %d %s\n", k.name, k.largest, k.largestSize, k.unit)
		}
	}
	s.Printf("\n")
	for _, k := range s.kinds {
		s.Printf("%d %ss with %d %s (%05.2f%% of keys, avg size %.2f)\n", k.count, k.name, k.sum, k.unit, share(k.count, s.sampled), ratio(k.sum, k.count))
	}
	return nil
}

func ratio(a, b int64) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}

func (s *sizes) batch(keys [][]byte) error {
	types, err := s.types(keys)
	if err != nil {
		return err
	}
	amounts := make([]int64, len(keys))
	err = s.ask(keys, func(i int) [][]byte { return s.request(types[i], keys[i]) }, func(i int, v *resp.Value) error {
		if v.Type != ':' && !v.Null { // the key has become one of another type
			fmt.Fprintf(s.Err, "Warning:  %s on '%s' failed (may have changed type)\n", s.request(types[i], nil)[0], keys[i])
		}
		amounts[i] = v.Int
		return nil
	})
	if err != nil {
		return err
	}
	percent := s.percent()
	for i, k := range types {
		if k == nil {
			continue // deleted since SCAN
		}
		k.count++
		k.sum += amounts[i]
		s.nameBytes += int64(len(keys[i]))
		s.sample()
		if amounts[i] > k.largestSize {
			k.largestSize, k.largest = amounts[i], quoted(keys[i])
			s.Printf("[%05.2f%%] Biggest %-6s found so far '%s' with %d %s\n", percent, k.name, k.largest, k.largestSize, k.unit)
		}
	}
	return s.Flush()
}

// types returns the type of each key, nil for a key that is gone.
func (s *sizes) types(keys [][]byte) ([]*kind, error) {
	types := make([]*kind, len(keys))
	err := s.ask(keys, func(i int) [][]byte { return [][]byte{[]byte("TYPE"), keys[i]} }, func(i int, v *resp.Value) error {
		if v.IsError() {
			return errors.New("TYPE returned an error: " + string(v.Str))
		}
		if name := string(v.Str); name != "none" {
			types[i] = s.kind(name)
		}
		return nil
	})
	return types, err
}

// kind returns the totals of a type; a type of a module gets new ones.
func (s *sizes) kind(name string) *kind {
	for _, k := range s.kinds {
		if k.name == name {
			return k
		}
	}
	k := &kind{name: name, unit: "?"}
	if t, known := client.KeyTypeOf(name); known {
		k.command, k.unit = t.Length, t.Unit
	}
	if s.memory {
		k.unit = "bytes"
	}
	s.kinds = append(s.kinds, k)
	return k
}

// request returns the command that measures a key, nil if there is none.
func (s *sizes) request(k *kind, key []byte) [][]byte {
	switch {
	case k == nil || !s.memory && k.command == "":
		return nil
	case !s.memory:
		return append(bytes.Fields([]byte(k.command)), key)
	case s.samples == 0:
		return [][]byte{[]byte("MEMORY"), []byte("USAGE"), key}
	}
	return [][]byte{[]byte("MEMORY"), []byte("USAGE"), key, []byte("SAMPLES"), strconv.AppendInt(nil, s.samples, 10)}
}
