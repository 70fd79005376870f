package compress

import "encoding/binary"

// Growth. A running server gets a dictionary for each period of its data, but a load brings the values of all periods mixed,
// and they may share more than one dictionary of the usual size holds. So while a load is short of memory, the current dictionary
// is extended by what the values share that it compresses worst, again and again until that gains nothing:
//
//	| third extension | second | first | the dictionary that was trained first |
//
// An extended dictionary is a new one (I1) that retires its base. The base stays at the end, where offsets are short, so no value
// does much worse than before. One large dictionary needs one encoder; a choice among many would need some MB for each.
//
// Of hundreds of kinds of values, a fair sample has too few of each to share anything SharedBy times. So the sample for an extension
// takes all values that resemble one that it has, and only some of the others. Values are compared by anchors: the grams whose
// hashes begin with anchorBits zeros.

const (
	extensionBytesMax = 96 << 10
	// grownBytesMax bounds an extended dictionary. The encoder's hash table forgets most of what lies further back.
	grownBytesMax = 480 << 10
	// extensionSegmentMin is the least size of a segment of an extension. Shorter ones are mostly variants of what the base has.
	extensionSegmentMin = 16
	adoptGrownBelow     = 0.97 // size with the extension, relative to the base
	// offeredBytesMax ends a sample that does not become full, because the values that compress worst are copies of a few.
	offeredBytesMax = 32 << 20

	anchorBits    = 4
	strangerShare = 16 // one in so many values that resemble none in the sample enters it
)

// Grow begins a sample for an extension of the current dictionary, unless another sample is being collected, the dictionary is
// full, or the last extension was in vain.
func (s *Store) Grow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := &s.learner; l.watching && !l.saturated && !l.training && !s.table[s.current].Load().full() {
		s.beginGrowthLocked()
	}
}

// GrowAnyway is Grow for a caller that offers all values again, and keeps their data unless they shrink. It drops a sample of
// another kind, and after a full dictionary it begins a new one.
func (s *Store) GrowAnyway() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := &s.learner; l.lastValues > 0 && !l.saturated && !l.training && !s.growing.Load() {
		s.beginGrowthLocked()
	}
}

// ExpectOtherData forgets that the last extension was in vain.
func (s *Store) ExpectOtherData() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.learner.saturated = false
}

// OfferedAll says that the store has seen every value since the sample for an extension began.
func (s *Store) OfferedAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endOffersLocked()
}

func (s *Store) endOffersLocked() {
	switch l := &s.learner; {
	case !s.growing.Load() || l.training:
	case l.sample.Len() >= sampleValuesMin:
		s.ready.Store(true)
	default:
		s.endGrowthLocked(nil, nil)
	}
}

// offerLocked adds a value to the sample for an extension if it compresses no better than the average of those before it.
func (s *Store) offerLocked(keyHash uint64, value []byte, dataSize int) {
	l := &s.learner
	if dataSize == 0 || l.training {
		return
	}
	l.plain += len(value)
	l.data += dataSize
	if float64(dataSize)/float64(len(value)) >= float64(l.data)/float64(l.plain) {
		l.sample.addRelated(keyHash, value)
	}
	if l.sample.Full() || l.plain >= offeredBytesMax {
		s.endOffersLocked()
	}
}

// addRelated is Add if the sample has half of the anchors of the value, and for one in strangerShare of the other values.
func (s *Sample) addRelated(keyHash uint64, value []byte) {
	value = value[:min(len(value), sampleValueBytesMax)]
	anchors, known := make([]uint64, 0, 256), 0
	for at := 0; at+gramSize <= len(value); at++ {
		if hash := binary.LittleEndian.Uint64(value[at:]) * gramMultiplier; hash>>(64-anchorBits) == 0 {
			anchors = append(anchors, hash)
			if s.anchors[hash] {
				known++
			}
		}
	}
	if 2*known < len(anchors) {
		s.strangers++
		if s.strangers%strangerShare != 1 {
			return
		}
	}
	before := s.Len()
	s.Add(keyHash, value)
	if s.Len() == before {
		return
	}
	if s.anchors == nil {
		s.anchors = map[uint64]bool{}
	}
	for _, hash := range anchors {
		s.anchors[hash] = true
	}
}

func (s *Store) beginGrowthLocked() {
	l := &s.learner
	l.sample, l.watching = Sample{}, false
	l.plain, l.data = 0, 0
	s.ready.Store(false)
	s.growing.Store(true)
}

// Growing reports whether the store wants to Observe values that are compressed already. It takes no lock.
func (s *Store) Growing() bool { return s.growing.Load() && !s.ready.Load() }

// full reports whether the dictionary has no room for an extension. d may be nil.
func (d *Dictionary) full() bool {
	return d != nil && len(d.history) > grownBytesMax-dictionaryBytesMax/4
}

// endGrowthLocked adopts the extension d of base if it is not nil, and ends the growth otherwise.
func (s *Store) endGrowthLocked(d, base *Dictionary) {
	l := &s.learner
	if l.plain > 0 {
		l.expected, l.observed = float64(l.data)/float64(l.plain), 0
	}
	l.sample, l.watching = Sample{}, true
	l.plain, l.data, l.windows = 0, 0, 0
	s.growing.Store(false)
	l.saturated = d == nil || !s.adoptLocked(d)
	if !l.saturated && !base.full() {
		base.retiring.Store(true)
	}
}
