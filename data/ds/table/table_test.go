//kvorum:also race memdebug

package table

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"kvorum/data/mem"
	"kvorum/internal/seed"
)

// What could break: a split, a merge or a change of an overflow chain loses or doubles a
// record; the flags of a slot do not move with their record; the table does not free all its
// memory. The model is a Go map. A record is a block that holds its own hash, so the tests
// need no keys.

// checkedTable is a table and its model.
type checkedTable struct {
	t     Table
	a     *mem.Arena
	model map[uint64]flags // hash -> flags of the slot
}

type flags struct{ visited, a, b bool }

// HashOf makes the checkedTable the Hasher of its table.
func (ct *checkedTable) HashOf(h mem.Handle) uint64 { return mem.Load64(h, 0) }

func newCheckedTable(t testing.TB) *checkedTable {
	a := mem.NewArena()
	t.Cleanup(a.Close)
	return &checkedTable{a: a, model: make(map[uint64]flags)}
}

func (ct *checkedTable) find(hash uint64) Slot {
	for p := ct.t.Probe(hash); p.Next(); {
		if mem.Load64(p.Handle(), 0) == hash {
			return p.Slot()
		}
	}
	return Slot{}
}

func (ct *checkedTable) insert(hash uint64) {
	h := ct.a.Alloc(8, mem.KindRecord)
	mem.Store64(h, 0, hash)
	s := ct.t.Insert(ct.a, hash, h, ct)
	if s.Handle() != h {
		panic("Insert returned another slot")
	}
	ct.model[hash] = flags{}
}

func (ct *checkedTable) delete(hash uint64, s Slot) {
	h := s.Handle()
	ct.t.Delete(ct.a, hash, s, ct)
	ct.a.Free(h, mem.KindRecord)
	delete(ct.model, hash)
}

func (ct *checkedTable) check(t testing.TB) {
	t.Helper()
	if err := ct.t.Validate(ct); err != nil {
		t.Fatal(err)
	}
	if ct.t.Len() != len(ct.model) {
		t.Fatalf("Len %d, model %d", ct.t.Len(), len(ct.model))
	}
	for hash, f := range ct.model {
		s := ct.find(hash)
		if !s.OK() {
			t.Fatalf("hash %#x is lost", hash)
		}
		if got := (flags{s.Flag(Visited), s.Flag(SavedA), s.Flag(SavedB)}); got != f {
			t.Fatalf("hash %#x has bits %v, want %v", hash, got, f)
		}
	}
}

// step inserts the hash if the table does not have it. Otherwise op chooses between setting
// its flags and deleting it.
func (ct *checkedTable) step(op byte, hash uint64) {
	s := ct.find(hash)
	switch {
	case !s.OK():
		ct.insert(hash)
	case op%4 == 0:
		f := flags{op&16 != 0, op&32 != 0, op&64 != 0}
		s.SetFlag(Visited, f.visited)
		s.SetFlag(SavedA, f.a)
		s.SetFlag(SavedB, f.b)
		ct.model[hash] = f
	default:
		ct.delete(hash, s)
	}
}

// FuzzModel changes a table with few distinct hashes, so that overflow chains form.
func FuzzModel(f *testing.F) {
	f.Add([]byte("\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d"))
	f.Fuzz(func(t *testing.T, ops []byte) {
		ct := newCheckedTable(t)
		for i := 0; i+2 < len(ops); i += 3 {
			// Low bits from one byte: many hashes share a bucket for long.
			hash := uint64(ops[i+1]&7) | uint64(ops[i+2])<<40 | uint64(ops[i+1])<<56
			ct.step(ops[i], hash)
		}
		ct.check(t)
		for !ct.t.Clear(ct.a, 1+len(ops)%3, func(h mem.Handle) { ct.a.Free(h, mem.KindRecord) }) {
		}
		if n := ct.a.UsedBytes(); n != 0 {
			t.Fatalf("%d bytes left after Clear", n)
		}
	})
}

func TestRandomOperationsEqualModel(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	ct := newCheckedTable(t)
	known := make([]uint64, 0, 8192)
	for round := range 6 {
		grow := round%2 == 0
		for range 20000 {
			var hash uint64
			if len(known) > 0 && (!grow || r.IntN(4) == 0) {
				hash = known[r.IntN(len(known))]
			} else {
				hash = r.Uint64()
				known = append(known, hash)
			}
			ct.step(byte(r.Uint32()), hash)
		}
		ct.check(t)
	}
	for hash := range ct.model {
		ct.delete(hash, ct.find(hash))
	}
	ct.check(t)
	if ct.t.Buckets() > 1 {
		t.Errorf("an empty table keeps %d buckets", ct.t.Buckets())
	}
}

// While the table grows and shrinks between the steps of a scan, the scan must report every
// record that is in the table all the time.
func TestScanReportsEveryStayingRecord(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 2))
	for _, start := range []int{0, 1, 5, 9, 100, 2000} {
		for _, drift := range []int{-40, -3, 0, 3, 40} {
			t.Run(fmt.Sprintf("start=%d,drift=%d", start, drift), func(t *testing.T) {
				ct := newCheckedTable(t)
				stay := make(map[uint64]bool)
				for i := range start {
					hash := r.Uint64()
					ct.insert(hash)
					if i%2 == 0 {
						stay[hash] = true
					}
				}
				scanAll(t, ct, r, stay, drift)
			})
		}
	}
}

func scanAll(t *testing.T, ct *checkedTable, r *rand.Rand, stay map[uint64]bool, drift int) {
	seen := make(map[uint64]bool)
	cursor, calls := uint64(0), 0
	for {
		cursor = ct.t.Scan(cursor, func(s Slot) { seen[mem.Load64(s.Handle(), 0)] = true })
		if cursor == 0 {
			break
		}
		calls++
		if calls > 1_000_000 {
			t.Fatal("the scan does not end")
		}
		if calls < 400 {
			churn(ct, r, stay, drift)
		}
	}
	for hash := range stay {
		if !seen[hash] {
			t.Fatalf("record %#x stayed but was not reported (%d calls)", hash, calls)
		}
	}
}

// churn inserts drift records. If drift is negative, it deletes -drift records that are not
// in stay.
func churn(ct *checkedTable, r *rand.Rand, stay map[uint64]bool, drift int) {
	for ; drift > 0; drift-- {
		ct.insert(r.Uint64())
	}
	for hash := range ct.model {
		if drift >= 0 {
			return
		}
		if !stay[hash] {
			ct.delete(hash, ct.find(hash))
			drift++
		}
	}
}

func TestSampleReachesEveryRecord(t *testing.T) {
	ct := newCheckedTable(t)
	r := rand.New(rand.NewPCG(1, 3))
	for range 50 {
		ct.insert(r.Uint64())
	}
	seen := make(map[uint64]int)
	for range 200000 {
		if s, ok := ct.t.Sample(r.Uint32(), r.Uint32()); ok {
			seen[mem.Load64(s.Handle(), 0)]++
		}
	}
	lo, hi := 1<<30, 0
	for hash := range ct.model {
		lo, hi = min(lo, seen[hash]), max(hi, seen[hash])
	}
	if lo == 0 || hi > 2*lo {
		t.Errorf("samples per record from %d to %d: not uniform", lo, hi)
	}
}

// All records of this test have the same low hash bits, so no split can separate them: their
// chain has more records than a draw usually has places. Sample must still return each.
func TestSampleReachesLongChains(t *testing.T) {
	ct := newCheckedTable(t)
	r := rand.New(rand.NewPCG(1, 5))
	for i := range uint64(4 * SlotCount) {
		ct.insert(7 | i<<40)
	}
	seen := make(map[uint64]bool)
	for range 100_000 {
		if s, ok := ct.t.Sample(r.Uint32(), r.Uint32()); ok {
			seen[mem.Load64(s.Handle(), 0)] = true
		}
	}
	if len(seen) != len(ct.model) {
		t.Errorf("%d of %d records were ever drawn", len(seen), len(ct.model))
	}
}

func TestPresizedTableEqualsModel(t *testing.T) {
	for _, capacity := range []int{0, 6, 7, 14, 63 * loadMax, 64 * loadMax, 65 * loadMax, 5000} {
		for _, records := range []int{0, capacity / 10, capacity, 2*capacity + 1} {
			ct, r := newCheckedTable(t), rand.New(rand.NewPCG(1, 2))
			ct.t.Presize(ct.a, capacity)
			for range records {
				ct.insert(r.Uint64())
			}
			ct.check(t)
			ct.t.Trim(ct.a, ct)
			ct.check(t)
			if ct.t.Buckets() > max(1, records/loadMin) {
				t.Errorf("room for %d: %d buckets for %d records", capacity, ct.t.Buckets(), records)
			}
		}
	}
}

func TestMemoryPerRecord(t *testing.T) {
	ct := newCheckedTable(t)
	r := rand.New(rand.NewPCG(1, 4))
	const n = 100_000
	base := ct.a.UsedBytes()
	for range n {
		ct.insert(r.Uint64())
	}
	perKey := float64(ct.a.UsedBytes()-base)/n - 8
	t.Logf("%.2f bytes of table per record, %d overflow buckets of %d", perKey, ct.t.Overflows(), ct.t.Buckets())
	if debugFree := mem.RoundSize(8) == 8; debugFree && perKey > 11.5 {
		t.Errorf("%.2f bytes of table per record, want at most 11.5", perKey)
	}
}

func TestFindAndReplaceAllocateNothing(t *testing.T) {
	ct := newCheckedTable(t)
	r := rand.New(rand.NewPCG(1, 5))
	var hashes []uint64
	for range 10_000 {
		hashes = append(hashes, r.Uint64())
		ct.insert(hashes[len(hashes)-1])
	}
	i := 0
	if n := testing.AllocsPerRun(1000, func() {
		hash := hashes[i%len(hashes)]
		i++
		s := ct.find(hash)
		h := s.Handle()
		ct.t.Delete(ct.a, hash, s, ct)
		ct.t.Insert(ct.a, hash, h, ct)
	}); n != 0 {
		t.Errorf("%v allocations per delete and insert", n)
	}
}

func BenchmarkFindHit(b *testing.B) {
	ct := newCheckedTable(b)
	r := rand.New(rand.NewPCG(1, 6))
	hashes := make([]uint64, 1<<20)
	for i := range hashes {
		hashes[i] = r.Uint64()
		ct.insert(hashes[i])
	}
	b.ResetTimer()
	for i := range b.N {
		ct.find(hashes[i&(1<<20-1)])
	}
}

// A copy must have the same hashes as the table, with all flags clear. After that, a change of
// one table must not affect the other.
func TestCopyIsIndependent(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	for _, n := range []int{0, 1, 9, 30, 200, 440, 460, 3000, 50_000} {
		ct := newCheckedTable(t)
		for range n {
			ct.insert(r.Uint64())
		}
		for range n / 5 {
			for hash := range ct.model {
				ct.delete(hash, ct.find(hash))
				break
			}
		}
		for hash := range ct.model {
			ct.find(hash).SetFlag(Flag(r.IntN(3)), true)
		}
		other := &checkedTable{a: ct.a, model: make(map[uint64]flags)}
		other.t = ct.t.Copy(ct.a, func(h mem.Handle) mem.Handle {
			to := ct.a.Alloc(8, mem.KindRecord)
			mem.Store64(to, 0, mem.Load64(h, 0))
			return to
		})
		for hash := range ct.model {
			other.model[hash] = flags{}
			ct.delete(hash, ct.find(hash))
		}
		ct.check(t)
		other.check(t)
		for range n {
			other.insert(r.Uint64())
		}
		for hash := range other.model {
			other.delete(hash, other.find(hash))
		}
		other.check(t)
		for _, t := range []*Table{&ct.t, &other.t} {
			t.Clear(ct.a, 1<<30, func(mem.Handle) {})
		}
		if used := ct.a.UsedBytes(); used != 0 {
			t.Errorf("%d bytes are left of tables of %d records", used, n)
		}
	}
}
