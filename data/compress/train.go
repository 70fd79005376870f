package compress

import (
	"container/heap"
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// Training is a greedy set cover, in the manner of the COVER algorithm (Liao, Petri, Moffat and Wirth, 2016). A gram is a
// sequence of 8 bytes, and its frequency is the number of values of the sample that contain it.
//
//	value      {"user":"k3Fq9zLx0Tb2","role":"admin","theme":"dark"}
//	segments   |-------|            |------------------------------|
//
// A segment is a run of grams that all have a frequency of at least SharedBy. Nothing else can enter a dictionary, so the
// token of one value does not. Frequencies are counted exactly: with hashed counters, a collision would admit a secret.
//
// The trainer repeatedly takes the segment whose uncovered grams have the highest sum of frequencies per byte. Scores only
// fall, so a segment is scored again only when it is at the top of the heap.
//
// Cost: about a tenth of a second, and 20 bytes of memory for each byte of the sample.

const (
	// SharedBy is the number of different values that must contain a sequence of bytes before it may enter a dictionary.
	SharedBy = 4

	gramSize           = 8
	gramMultiplier     = 0x9e3779b97f4a7c15 // the upper bits of the product are the hash of a gram
	segmentBytesMax    = 512
	segmentCost        = 24 // bytes added to a segment's length in its score: few long matches encode better than many short ones
	dictionaryBytesMax = 48 << 10

	sampleBytesMax      = 768 << 10
	sampleValuesMax     = 4096
	sampleValueBytesMax = 4 << 10 // only the beginning of a longer value is sampled
)

// Sample is a set of values to train on. The zero value is empty. It is not safe for concurrent use.
type Sample struct {
	text []byte // all values, one after the other
	ends []int  // where each value ends in text
	seed maphash.Seed
	// keys and contents have the hashes of what is in the sample. Copies of a value, and versions of one key, would make
	// its secrets look shared.
	keys, contents map[uint64]bool

	anchors   map[uint64]bool // see addRelated
	strangers int
}

// Add copies a value into the sample, unless the sample is full, or has this key or an equal value. keyHash identifies the key.
func (s *Sample) Add(keyHash uint64, value []byte) {
	if s.Full() || len(value) < gramSize {
		return
	}
	if s.keys == nil {
		s.seed, s.keys, s.contents = maphash.MakeSeed(), map[uint64]bool{}, map[uint64]bool{}
	}
	value = value[:min(len(value), sampleValueBytesMax)]
	content := maphash.Bytes(s.seed, value)
	if s.keys[keyHash] || s.contents[content] {
		return
	}
	s.keys[keyHash], s.contents[content] = true, true
	s.text = append(s.text, value...)
	s.ends = append(s.ends, len(s.text))
}

// Len returns the number of values.
func (s *Sample) Len() int { return len(s.ends) }

// Full reports whether the sample takes no more values.
func (s *Sample) Full() bool {
	return len(s.ends) == sampleValuesMax || len(s.text) > sampleBytesMax-sampleValueBytesMax
}

// start returns where value i begins in text.
func (s *Sample) start(i int) int {
	if i == 0 {
		return 0
	}
	return s.ends[i-1]
}

// values returns the values from .. to-1, borrowed.
func (s *Sample) values(from, to int) (list [][]byte) {
	for i := from; i < to; i++ {
		list = append(list, s.text[s.start(i):s.ends[i]])
	}
	return list
}

// Train returns a dictionary that belongs to no Store. If the values share too little, it compresses without a dictionary.
func (s *Sample) Train() *Dictionary {
	if d := s.train(s.Len(), nil); d != nil {
		return d
	}
	return withoutDictionary()
}

// train returns a dictionary for the first count values, or nil if they share too little. If base is not empty, it is the
// history of a dictionary to extend.
func (s *Sample) train(count int, base []byte) *Dictionary {
	history := s.history(count, base)
	if len(history) < gramSize {
		return nil
	}
	history = append(history, base...)
	// BuildDict adds the entropy tables, which have only the frequencies of single bytes, lengths and offsets.
	content, err := zstd.BuildDict(zstd.BuildDictOptions{
		ID: frameDictionaryID, Contents: s.values(0, count), History: history, Offsets: [3]int{1, 4, 8}, Level: level,
	})
	if err != nil { // for example, the history leaves no literals to make a table from
		return nil
	}
	d, err := newDictionary(content)
	if err != nil {
		return nil
	}
	d.history = content[len(content)-len(history):]
	return d
}

// history returns the text of a dictionary for the first count values, without what base has.
func (s *Sample) history(count int, base []byte) []byte {
	free, segmentMin := dictionaryBytesMax, gramSize
	if len(base) > 0 {
		free, segmentMin = min(extensionBytesMax, grownBytesMax-len(base)), extensionSegmentMin
	}
	g := s.countGrams(count, base)
	queue := s.segments(count, g, segmentMin)
	heap.Init(&queue)
	var chosen [][]byte
	for len(queue) > 0 && free >= gramSize {
		best := &queue[0]
		score := g.score(best)
		switch size := best.size(); {
		case score == 0 || size > free:
			heap.Pop(&queue)
		case score < best.score:
			best.score = score
			heap.Fix(&queue, 0)
		default:
			chosen = append(chosen, s.text[best.from:int(best.from)+size])
			free -= size
			g.cover(best)
			heap.Pop(&queue)
		}
	}
	slices.Reverse(chosen) // the end of a dictionary has the shortest offsets
	return slices.Concat(chosen...)
}

// grams are the grams of a sample. A gram is named by the position in the text at which it first occurs.
type grams struct {
	at        []int32  // by position: the gram that begins there
	frequency []uint16 // by gram; 0 once it is covered
}

// countGrams finds the grams of the first count values, with an open-addressing hash table. Those of base are covered.
func (s *Sample) countGrams(count int, base []byte) grams {
	text := s.text[:s.start(count)]
	g := grams{at: make([]int32, len(text)), frequency: make([]uint16, len(text))}
	lastValue := make([]uint16, len(text)) // by gram: 1 + the last value that was counted for it
	tableBits := bits.Len(uint(len(text) + len(text)/4))
	table := make([]int32, 1<<tableBits) // 1 + a gram; 0: free
	find := func(gram []byte) (slot int) {
		word := binary.LittleEndian.Uint64(gram)
		slot = int(word * gramMultiplier >> (64 - tableBits))
		for table[slot] != 0 && binary.LittleEndian.Uint64(text[table[slot]-1:]) != word {
			slot = (slot + 1) & (len(table) - 1)
		}
		return slot
	}
	for i := range count {
		for at := s.start(i); at+gramSize <= s.ends[i]; at++ {
			slot := find(text[at:])
			if table[slot] == 0 {
				table[slot] = int32(at + 1)
			}
			gram := table[slot] - 1
			g.at[at] = gram
			if lastValue[gram] != uint16(i+1) {
				lastValue[gram] = uint16(i + 1)
				g.frequency[gram]++
			}
		}
	}
	for at := 0; at+gramSize <= len(base); at++ {
		if gram := table[find(base[at:])]; gram != 0 {
			g.frequency[gram-1] = 0
		}
	}
	return g
}

// segment is the grams that begin at the positions from .. to-1.
type segment struct {
	from, to int32
	score    float32 // when it was last computed
}

// size returns the length of the segment's text.
func (s *segment) size() int { return int(s.to-s.from) + gramSize - 1 }

// segments returns all segments of the first count values that have at least sizeMin bytes.
func (s *Sample) segments(count int, g grams, sizeMin int) (list segmentHeap) {
	for i := range count {
		end := int32(s.ends[i] - gramSize + 1)
		for at := int32(s.start(i)); at < end; {
			next := segment{from: at, to: at}
			for next.to < end && next.size() < segmentBytesMax && g.frequency[g.at[next.to]] >= SharedBy {
				next.to++
			}
			if next.size() >= sizeMin {
				next.score = g.score(&next)
				list = append(list, next)
			}
			at = max(next.to, at+1)
		}
	}
	return list
}

// score returns what a segment would add to the dictionary, per byte.
func (g grams) score(s *segment) float32 {
	sum, previous := 0, int32(-1)
	for _, gram := range g.at[s.from:s.to] {
		if gram != previous { // a run of one byte counts once
			sum += int(g.frequency[gram])
		}
		previous = gram
	}
	return float32(sum) / float32(s.size()+segmentCost)
}

// cover notes that the grams of a segment are in the dictionary.
func (g grams) cover(s *segment) {
	for _, gram := range g.at[s.from:s.to] {
		g.frequency[gram] = 0
	}
}

// segmentHeap has the segment with the highest score first.
type segmentHeap []segment

// Len implements heap.Interface.
func (h segmentHeap) Len() int { return len(h) }

// Less implements heap.Interface.
func (h segmentHeap) Less(i, j int) bool { return h[i].score > h[j].score }

// Swap implements heap.Interface.
func (h segmentHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

// Push implements heap.Interface.
func (h *segmentHeap) Push(x any) { *h = append(*h, x.(segment)) }

// Pop implements heap.Interface. Nobody needs the segment, so it returns nil and does not allocate.
func (h *segmentHeap) Pop() any {
	*h = (*h)[:len(*h)-1]
	return nil
}
