package rdb

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"kvorum/data/ds/listpack"
	"kvorum/internal/seed"
	"kvorum/resp"
)

// allocated returns how many bytes the Go heap has handed out during some work.
func allocated(work func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	work()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func TestLongStringIsFinishedInBoundedMemory(t *testing.T) {
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed.Of(t))
	random := rand.NewChaCha8(key)
	for _, test := range []struct {
		name                 string
		zeros, noise, page   int // the string has both, in this order, and comes in pages
		compress, compressed bool
	}{
		{"zeros", 32 << 20, 0, nodePage, true, true},
		{"rdbcompression no", 32 << 20, 0, nodePage, false, false},
		{"noise", 0, 24 << 20, nodePage, true, false},
		{"noise within the limit", 0, blockBytes + 1, nodePage, true, false},
		{"some noise", 8<<20 + 1, 7 << 20, 100_003, true, true},
		{"too much noise after many zeros", 24 << 20, heldMax, 100_003, true, false},
		{"less than a block", 3 * nodePage, 0, nodePage, true, true},
		{"whole blocks", 2 * blockBytes, 0, blockBytes, true, true},
		{"one more byte", 2*blockBytes + 1, 0, nodePage, true, true},
		{"staged at once", 16 << 20, 0, 16 << 20, true, true},
		{"noise that is staged at once", 0, 16 << 20, 16 << 20, true, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			text := make([]byte, test.zeros+test.noise)
			_, _ = random.Read(text[test.zeros:]) // it never fails
			first := append(appendLongFrame(nil, len(text)), text[:test.page]...)
			file, longest := make([]byte, 0, len(text)+100), 0
			fin := Finisher{Part: func(finished []byte) []byte {
				file, longest = append(file, finished...), max(longest, len(finished))
				return finished[:0]
			}}

			o := Options{Compress: test.compress, Sampled: true}
			heap := allocated(func() {
				out := fin.Finish(nil, first, o)
				for page := range slices.Chunk(text[test.page:], test.page) {
					out = fin.Finish(out, page, o)
				}
				fin.Part(fin.Finish(out, appendString(nil, []byte("next")), o))
			})
			if heap > heldMax+16*blockBytes || longest > 2*blockBytes {
				t.Errorf("%d bytes are allocated, and %d are finished at once", heap, longest)
			}

			var in input
			in.setBytes(file, 0)
			if !bytes.Equal(in.string(), text) || string(in.string()) != "next" || in.err != nil {
				t.Errorf("the string is not read back: %v", in.err)
			}
			if (len(file) < len(text)) != test.compressed {
				t.Errorf("%d bytes are written as %d", len(text), len(file))
			}
		})
	}
}

// The long string has a short element before it and after it. The first page ends at each place near the ends of the string.
func TestLongElementBecomesACommandAsItComes(t *testing.T) {
	const expiry = "1900000000000"
	long := bytes.Repeat([]byte("0123456789"), 8*nodePage/10)
	text := func(dst []byte, s string) []byte { return appendString(dst, []byte(s)) }
	head := func(valueType byte) []byte { return text([]byte{1, 0, 0, 0, valueType}, "k") }
	plain, packed := []byte{1, 0, 0, 0, nodePlain}, []byte{1, 0, 0, 0, nodePacked}
	node := listpack.Insert(listpack.New(make([]byte, 2*len(long))), listpack.HeaderSize, listpack.Of(long), listpack.EntrySize(listpack.Of(long)))
	shortNode := text(plain, "short")
	commands := func(all ...[]string) (out []byte) {
		for _, words := range all {
			out = resp.AppendCommandStrings(out, words...)
		}
		return out
	}
	fields := [][]string{{"HMSET", "k", "a", "1"}, {"HMSET", "k", "b", string(long)}, {"HMSET", "k", "c", "3"}}
	items := commands([]string{"RPUSH", "k", "short"}, []string{"RPUSH", "k", string(long)}, []string{"RPUSH", "k", "short"})
	timed := text(text(appendLenFrame(appendLenFrame(appendWordFrame(head(typeHashExpiry), baseParted), 3), 0), "a"), "1")

	for name, test := range map[string]struct{ before, content, after, want []byte }{
		"field": {text(text(text(appendLenFrame(head(typeHash), 3), "a"), "1"), "b"), long, text(text(nil, "c"), "3"), commands(fields...)},
		"field with a TTL": {
			text(appendLenFrame(timed, 1_900_000_000_000), "b"), long, text(text(appendLenFrame(nil, 0), "c"), "3"),
			commands(fields[0], fields[1], []string{"HPEXPIREAT", "k", expiry, "FIELDS", "1", "b"}, fields[2]),
		},
		"plain node":  {slices.Concat(appendLenFrame(head(typeQuicklist2), 3), shortNode, plain), long, shortNode, items},
		"packed node": {slices.Concat(appendLenFrame(head(typeQuicklist2), 3), shortNode, packed), node, shortNode, items},
	} {
		size := len(test.content)
		for _, cut := range []int{nodePage, size - 5, size - 4, size - 3, size - 2, size - 1} {
			var c Commander
			out := c.Append(nil, append(appendLongFrame(slices.Clone(test.before), size), test.content[:cut]...))
			for page := range slices.Chunk(test.content[cut:], nodePage-1) {
				if len(out) < cut-nodePage/2 {
					t.Fatalf("%s: %d bytes have come, and %d have left", name, cut, len(out))
				}
				out, cut = c.Append(out, page), cut+len(page)
			}
			if out = c.Append(out, test.after); !bytes.Equal(out, test.want) || c.at != atKey {
				t.Errorf("%s: the commands are %.80q ... %q", name, out, out[max(len(out)-120, 0):])
			}
		}
	}
}
