package all_test

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/command/all"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/engine/enginetest"
)

// busyStream has every kind of block of a stream, and trees of several levels.
var busyStream = typeSample{object.Stream, object.EncStream, 1, "XGROUP CREATE k g 0 MKSTREAM\nXGROUP CREATE k idle 0\n" + busyStreamRounds()}

func busyStreamRounds() (commands string) {
	for i := range 200 {
		commands += strings.NewReplacer("#", strconv.Itoa(i), "%", strconv.Itoa(i%2), "$", strings.Repeat("v", 1500)).
			Replace("XADD k IDMP producer% request# * field $\nXREADGROUP GROUP g consumer% CLAIM 9000000 STREAMS k >\n")
	}
	return commands + "XADD k 99999999999999-1 field value\nXNACK k g FAIL IDS 1 99999999999999-1 FORCE"
}

// eachMemorySample is eachTypeSample, and busyStream.
func eachMemorySample(t *testing.T, check func(t *testing.T, v typeSample, s *enginetest.Server)) {
	eachTypeSample(t, check)
	t.Run("stream/busy", func(t *testing.T) { check(t, busyStream, busyStream.server(t, 1)) })
}

// blocksOf returns the blocks of the key k, and their bytes.
func blocksOf(s *enginetest.Server) (blocks map[mem.Handle]int, bytes int64) {
	blocks = map[mem.Handle]int{}
	object.Blocks(recordOf(s, "k"), func(h mem.Handle) {
		blocks[h] = mem.BlockSize(h)
		bytes += int64(mem.BlockSize(h))
	})
	return blocks, bytes
}

// One block that stays would keep its whole span resident after its neighbours are deleted.
func TestEveryTypeLeavesSparseSpans(t *testing.T) {
	eachMemorySample(t, func(t *testing.T, v typeSample, s *enginetest.Server) {
		rec := recordOf(s, "k")
		arena, want := mem.ArenaOf(rec), succeed(t, s, "DUMP", "k")
		blocks, _ := blocksOf(s)
		// Neighbours fill the spans of the value until another one is begun, and then go.
		var neighbours []mem.Handle
		filled := map[int]bool{}
		for _, size := range blocks {
			for held := arena.SpanBytes(); !filled[size]; filled[size] = arena.SpanBytes() > held {
				neighbours = append(neighbours, arena.Alloc(size, mem.KindNode))
			}
		}
		for _, h := range neighbours {
			mem.Free(h, mem.KindNode)
		}
		arena.MarkSparse(100, 1<<30)
		defer arena.UnmarkSparse()
		if !slices.ContainsFunc(slices.Collect(maps.Keys(blocks)), mem.Evacuating) {
			t.Fatal("no block is in a sparse span")
		}

		for from, more := 0, true; more; more = from != 0 {
			_, _, from = object.MoveValue(arena, rec, from, 3)
		}
		object.Blocks(rec, func(h mem.Handle) {
			if h != rec && mem.Evacuating(h) {
				t.Fatalf("a block of %d bytes has not moved", mem.BlockSize(h))
			}
		})
		if s.Do("DUMP", "k") != want {
			t.Error("the value has changed")
		}
		if v == busyStream { // these follow the references that DUMP does not
			succeed(t, s, "XADD", "k", "IDMP", "producer0", "another", "*", "field", "value")
			succeed(t, s, "XREADGROUP", "GROUP", "g", "another", "CLAIM", "0", "STREAMS", "k", ">")
			succeed(t, s, "RESTORE", "copy", "0", string(read(t, s.Do("DUMP", "k")).Str))
		}
	})
}

func TestEveryTypeEstimatesItsMemory(t *testing.T) {
	eachMemorySample(t, func(t *testing.T, _ typeSample, s *enginetest.Server) {
		_, exact := blocksOf(s)
		for _, samples := range []string{"0", "9223372036854775807"} {
			if have := read(t, s.Do("MEMORY", "USAGE", "k", "SAMPLES", samples)).Int; have != exact {
				t.Errorf("SAMPLES %s: %d bytes, want %d", samples, have, exact)
			}
		}
		if have := read(t, s.Do("MEMORY", "USAGE", "k")).Int; have < exact*3/4 || have > exact*5/4 {
			t.Errorf("%d bytes, want about %d", have, exact)
		}
	})
}

// One element is far larger than all others. Whether a sample has it or not, the estimate is off, and a full count is not.
func TestMemoryUsageLooksAtSamplesOnly(t *testing.T) {
	for _, add := range []string{"RPUSH k #", "SADD k #", "ZADD k 1 #", "HSET k # v", "HSETEX k EX 9000 FIELDS 1 # v", "XADD k * f #", `JSON.MERGE k $ {"#":1}`} {
		s := enginetest.New(t, all.Families()...)
		for i := range 100 {
			size := 1000
			if i == 0 {
				size = 100_000
			}
			succeed(t, s, strings.Fields(strings.Replace(add, "#", strconv.Itoa(i)+strings.Repeat("x", size), 1))...)
		}
		if _, exact := blocksOf(s); read(t, s.Do("MEMORY", "USAGE", "k")).Int == exact {
			t.Errorf("%s: all elements were measured", add)
		}
	}
}

func TestDeletedElementsFreeTheirMemory(t *testing.T) {
	const count = 600
	for add, remove := range map[string]string{
		"RPUSH k #@": "LREM k 1 #@", "SADD k #@": "SREM k #@", "ZADD k # #@": "ZREM k #@", "HSET k # @": "HDEL k #",
		"XADD k # f @": "XDEL k #", `JSON.MERGE k $ {"m#":"@"}`: "JSON.DEL k $.m#",
	} {
		s := enginetest.New(t, all.Families()...)
		run := func(line string, i int) {
			succeed(t, s, strings.Fields(strings.NewReplacer("#", strconv.Itoa(i+1), "@", strings.Repeat("x", 200)).Replace(line))...)
		}
		for i := range count {
			run(add, i)
		}
		_, full := blocksOf(s)
		for i := range count {
			if i%10 != 0 {
				run(remove, i)
			}
		}
		if _, left := blocksOf(s); left > full/3 {
			t.Errorf("%s: a tenth of the elements takes %d of %d bytes", remove, left, full)
		}
	}
}
