package slot

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"kvorum/internal/seed"
)

// The slots are those that CLUSTER KEYSLOT of redis-server 7.0.15 replies.
func TestSlotOfKeys(t *testing.T) {
	for key, want := range map[string]int{
		"123456789": 0x31c3, "": 0, "foo": 12182, "key1": 9189, "{user1000}.following": 3443, "{user1000}.followers": 3443,
		"foo{}{bar}": 8363, "foo{{bar}}zap": 4015, "foo{bar}{zap}": 5061, "bar": 5061, "{bar": 4015, "x{": 3596, "}{": 12793,
		"a-key-that-is-longer-than-one-step": 8580,
	} {
		if got := Of([]byte(key)); got != want {
			t.Errorf("slot of %q is %d, want %d", key, got, want)
		}
	}
}

func TestStepsOfCRCAgree(t *testing.T) {
	seed := seed.Of(t)
	r := rand.New(rand.NewPCG(seed, 0))
	for range 1000 {
		p := make([]byte, r.IntN(50))
		want := uint16(0)
		for i := range p {
			p[i] = byte(r.Uint32())
			want = want<<8 ^ tables[0][uint8(want>>8)^p[i]]
		}
		if got := crc16(p); got != want {
			t.Fatalf("seed %d: crc16(%x) = %#x, byte by byte %#x", seed, p, got, want)
		}
	}
}

func TestSetEqualsModel(t *testing.T) {
	seed := seed.Of(t)
	r := rand.New(rand.NewPCG(seed, 0))
	var s Set
	model := map[int]bool{}
	for range 5000 {
		i := r.IntN(Count)
		if r.IntN(3) == 0 {
			s.Remove(i)
			delete(model, i)
		} else {
			s.Add(i)
			model[i] = true
		}
	}
	found := map[int]bool{}
	for i := s.Next(0); i < Count; i = s.Next(i + 1) {
		found[i] = true
	}
	inRanges := map[int]bool{}
	for _, part := range s.Ranges() {
		for i := part.First; i <= part.Last; i++ {
			inRanges[i] = true
		}
	}
	if !reflect.DeepEqual(found, model) || !reflect.DeepEqual(inRanges, model) || s.Len() != len(model) {
		t.Fatalf("seed %d: the set differs from its model", seed)
	}
}

func BenchmarkOf(b *testing.B) {
	key := []byte("key:000000012345")
	for range b.N {
		Of(key)
	}
}
