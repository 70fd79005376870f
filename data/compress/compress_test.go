package compress

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"kvorum/internal/samples"
	"kvorum/internal/seed"
)

// What could break: a value does not come back, a secret enters a dictionary, a dictionary goes while data need it or never
// goes, and the store trains too rarely or all the time.

// feed compresses count values as the keyspace does, trains when the store asks for it, and returns the compression ratio.
func feed(s *Store, first, count int, value func(n int) string) float64 {
	var b Buffer
	plain, data := 0, 0
	for n := first; n < first+count; n++ {
		v := []byte(value(n))
		d := s.Acquire()
		size := len(d.Compress(&b, v))
		d.Release()
		s.Observe(uint64(n), v, size)
		if s.SampleReady() {
			s.Train()
		}
		plain, data = plain+len(v), data+size
	}
	return float64(data) / float64(plain)
}

func sessions(seed uint64) func(int) string {
	return func(n int) string { return samples.Session(seed, n) }
}

func sampleOf(count int, value func(n int) string) *Sample {
	var s Sample
	for n := range count {
		s.Add(uint64(n), []byte(value(n)))
	}
	return &s
}

func TestValuesOfAllSizesComeBack(t *testing.T) {
	seed := seed.Of(t)
	r := rand.New(rand.NewPCG(seed, 0))
	for _, d := range []*Dictionary{withoutDictionary(), sampleOf(500, sessions(seed)).Train()} {
		var b, other Buffer
		for n := range 1500 {
			size := []int{1 + n%300, 1 + r.IntN(3000), ValueBytesMax - n%2}[min(n%32/15, 2)]
			var value []byte
			for len(value) < size {
				switch r.IntN(4 + n%5) {
				case 0:
					value = append(value, samples.Random(seed, r.Int(), r.IntN(200))...)
				case 1:
					value = append(value, bytes.Repeat([]byte{byte(n)}, r.IntN(500))...)
				default:
					value = append(value, samples.Session(seed, r.Int())...)
				}
			}
			value = value[:size]
			data := bytes.Clone(d.Compress(&b, value))
			if !bytes.Equal(d.Decompress(&other, data, size), value) {
				t.Fatalf("value %d of %d bytes does not come back from %d bytes", n, size, len(data))
			}
		}
	}
}

// A value that zstd fails on is stored as it is, so a broken frame would only show as a lack of compression.
func TestEverySizeShrinks(t *testing.T) {
	seed := seed.Of(t)
	d := sampleOf(500, sessions(seed)).Train()
	var text []byte
	for n := 1000; len(text) < ValueBytesMax; n++ {
		text = append(text, samples.Session(seed, n)...)
	}
	var b Buffer
	for _, size := range []int{200, 255, 256, 257, 1023, 1024, 1025, 5000, ValueBytesMax} {
		if n := len(d.Compress(&b, text[:size])); n > size/2 {
			t.Errorf("%d bytes become %d", size, n)
		}
	}
}

func TestSecretsStayOutOfDictionaries(t *testing.T) {
	seed := seed.Of(t)
	var s Sample
	const count = 1000
	for n := range count {
		session := samples.Session(seed, n)
		for i := range 2 * SharedBy {
			switch {
			case n < 20: // versions of one key
				s.Add(uint64(n), []byte(session+strings.Repeat("!", i)))
			case n < 40: // copies under other keys
				s.Add(uint64(n+count*(i+1)), []byte(session))
			case n < 60 && i < SharedBy-1: // too few values, each with the token many times
				s.Add(uint64(n+count*(i+1)), []byte(strings.Repeat(samples.Token(seed, n)+" ", 5+i)))
			case n >= 60:
				s.Add(uint64(n), []byte(session))
			}
		}
	}
	content := s.Train().content
	if !bytes.Contains(content, []byte(`"csrf_token":"`)) {
		t.Fatal("the dictionary lacks what all values share")
	}
	for n := range count {
		token := samples.Token(seed, n)
		for at := 0; at+gramSize <= len(token); at++ {
			if bytes.Contains(content, []byte(token[at:at+gramSize])) {
				t.Fatalf("the dictionary has 8 bytes of token %d", n)
			}
		}
	}
}

func TestSampleAndDictionaryAreBounded(t *testing.T) {
	seed := seed.Of(t)
	s := sampleOf(5000, func(n int) string { return samples.Random(seed, n/8, 3000) + samples.Random(seed, -n, 2000) })
	if len(s.text) > sampleBytesMax || !s.Full() {
		t.Errorf("the sample has %d bytes", len(s.text))
	}
	if n := len(s.history(s.Len(), nil)); n > dictionaryBytesMax || n < dictionaryBytesMax/2 {
		t.Errorf("the dictionary has %d bytes", n)
	}
}

func TestDictionariesFollowTheData(t *testing.T) {
	seed := seed.Of(t)
	orders := func(n int) string { return samples.Order(seed, n) }
	var s Store
	feed(&s, 0, 4000, sessions(seed))
	if ratio := feed(&s, 4000, 12000, sessions(seed)); ratio > 0.33 {
		t.Errorf("sessions shrink to %.2f", ratio)
	}
	if _, trainings := s.Stats(); trainings != 1 {
		t.Errorf("%d trainings for data that stay the same", trainings)
	}
	feed(&s, 20000, 10000, orders)
	if ratio := feed(&s, 30000, 1000, orders); ratio > 0.2 {
		t.Errorf("orders after sessions shrink to %.2f", ratio)
	}
}

func TestRandomValuesCauseNoTraining(t *testing.T) {
	seed := seed.Of(t)
	var s Store
	feed(&s, 0, 10000, func(n int) string { return samples.Random(seed, n, 400) })
	if dictionaries, trainings := s.Stats(); dictionaries != 0 || trainings != 0 {
		t.Errorf("%d dictionaries after %d trainings", dictionaries, trainings)
	}
}

// adopt gives a store a new dictionary, and returns the current one with a reference.
func adopt(s *Store, seed uint64) *Dictionary {
	s.mu.Lock()
	s.adoptLocked(sampleOf(16, sessions(seed)).Train())
	s.mu.Unlock()
	return s.Acquire()
}

func TestDictionariesLiveAsLongAsTheyAreNeeded(t *testing.T) {
	seed := seed.Of(t)
	var s Store
	want := func(count int, when string) {
		t.Helper()
		s.Collect()
		if have, _ := s.Stats(); have != count {
			t.Fatalf("%d dictionaries %s, want %d", have, when, count)
		}
	}
	first, second := adopt(&s, seed), adopt(&s, seed)
	want(2, "with references")
	s.Hold()
	first.Release()
	want(2, "during a snapshot")
	s.Unhold()
	want(1, "after the snapshot")
	s.Reset()
	want(1, "after a reset, with a reference")
	second.Release()
	want(0, "at the end")
	if s.Used() {
		t.Error("an empty store counts as used")
	}
}

func TestFullStoreRetiresDictionariesAndKeepsTheirIDs(t *testing.T) {
	seed := seed.Of(t)
	var s Store
	var all []*Dictionary
	for range DictionariesMax + 3 {
		all = append(all, adopt(&s, seed))
	}
	retiring := 0
	for _, d := range all {
		if s.Get(d.ID()) != d {
			t.Fatalf("ID %d was given away while it had a reference", d.ID())
		}
		if d.Retiring() {
			retiring++
		}
	}
	if count, _ := s.Stats(); count != DictionariesMax-1 || retiring < DictionariesMax-retireFrom {
		t.Errorf("%d dictionaries, of which %d are retiring", count, retiring)
	}
}

func TestDataComeBackWhileOthersTrainAndReset(t *testing.T) {
	seed := seed.Of(t)
	var s Store
	var wg sync.WaitGroup
	for worker := range 3 {
		wg.Go(func() {
			var b Buffer
			for n := range 300 {
				value := []byte(samples.Session(seed, 3*n+worker))
				d := s.Acquire()
				data := bytes.Clone(d.Compress(&b, value))
				s.Observe(uint64(3*n+worker), value, len(data))
				s.Stress()
				if n%100 == 99 {
					s.Reset()
				}
				if !bytes.Equal(s.Get(d.ID()).Decompress(&b, data, len(value)), value) {
					t.Errorf("value %d of worker %d does not come back", n, worker)
				}
				d.Release()
			}
		})
	}
	wg.Wait()
}

func BenchmarkSession(b *testing.B) {
	d := sampleOf(2000, sessions(1)).Train()
	value := []byte(samples.Session(1, 5000))
	var buffer Buffer
	data := bytes.Clone(d.Compress(&buffer, value))
	b.Run("compress", func(b *testing.B) {
		b.ReportMetric(float64(len(data)), "B/value")
		for b.Loop() {
			d.Compress(&buffer, value)
		}
	})
	b.Run("decompress", func(b *testing.B) {
		for b.Loop() {
			d.Decompress(&buffer, data, len(value))
		}
	})
	b.Run("train", func(b *testing.B) {
		s := sampleOf(sampleValuesMax, sessions(1))
		for b.Loop() {
			s.Train()
		}
	})
}
