package compress

// When a Store trains, and which dictionaries it adopts:
//
//	collect a sample ──► ready ── Train ──► watch the compression ratio, window by window
//	       ▲                                   │
//	       └───── the ratio has drifted, or the sample was not full
//
// A new dictionary is trained on seven eighths of the sample, and adopted if it beats the current one on the rest. After a
// training in vain the windows become longer, so that data whose ratio merely fluctuates cost little.

const (
	sampleValuesMin = 32 // fewer values are compressed without a dictionary
	heldOutShare    = 8
	adoptBelow      = 0.92 // size with the new dictionary, relative to the current one

	windowBytesMin = 1 << 20
	windowShiftMax = 4
	driftFactor    = 1.15
	// windowsMax is the number of windows after which a sample is taken anyway: other data may have the same ratio by chance.
	windowsMax = 32
	// poorFactor is by how much the ratio of a value must exceed the usual one before a new dictionary is tried on it.
	poorFactor = 1.5

	// Under stress, samples double from stressValuesMin to stressValuesMax values.
	stressValuesMin = 8
	stressValuesMax = 1024
)

// learner is the state of the diagram above. The zero value collects the first sample.
type learner struct {
	sample     Sample
	watching   bool // no sample is being collected
	lastValues int  // number of values of the last sample; 0 before the first training
	stress     bool // the sample was declared ready by Stress
	training   bool // Train is working on the last sample
	saturated  bool // the last extension was in vain

	expected    float64 // compressed size divided by plain size, as of the last training
	observed    float64 // the same in the last window
	plain, data int     // bytes of the window so far, or of the values offered for an extension
	windows     int     // windows since the last training
	windowShift int     // a window has windowBytesMin<<windowShift bytes
}

// Observe tells the store of a value that was compressed to dataSize bytes; dataSize is 0 if it was not tried. keyHash
// identifies its key.
func (s *Store) Observe(keyHash uint64, value []byte, dataSize int) {
	if (dataSize == 0 || dataSize == len(value)) && SeemsRandom(value) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used.Store(true)
	l := &s.learner
	if s.growing.Load() {
		s.offerLocked(keyHash, value, dataSize)
		return
	}
	if l.watching {
		l.watch(len(value), dataSize)
		return
	}
	l.sample.Add(keyHash, value)
	if l.sample.Full() {
		s.ready.Store(true)
	}
}

// watch adds a value to the window, and begins a sample if the window shows that the data have changed.
func (l *learner) watch(plainSize, dataSize int) {
	if dataSize == 0 {
		return
	}
	l.plain += plainSize
	l.data += dataSize
	if l.plain < windowBytesMin<<l.windowShift {
		return
	}
	l.observed = float64(l.data) / float64(l.plain)
	l.plain, l.data = 0, 0
	l.windows++
	drifted := l.observed > l.expected*driftFactor || l.observed < l.expected/driftFactor
	if drifted || l.windows == windowsMax {
		l.watching = false
	}
}

// EndSample says that the sweep has no more values to offer. A sample that is not full becomes ready for training if it has
// at least twice as many values as the last one.
func (s *Store) EndSample() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := &s.learner; l.sample.Len() >= max(sampleValuesMin, 2*l.lastValues) && !s.growing.Load() {
		s.ready.Store(true)
	}
}

// Stress trains after every few values, and adopts each result. It is for tests, and called after Observe.
func (s *Store) Stress() {
	s.mu.Lock()
	l := &s.learner
	l.watching = false
	ready := l.sample.Full() || l.sample.Len() >= min(max(stressValuesMin, 2*l.lastValues), stressValuesMax)
	if ready {
		l.stress = true
		s.ready.Store(true)
	}
	s.mu.Unlock()
	if ready {
		s.Train()
	}
}

// SampleReady reports whether somebody should call Train. It takes no lock.
func (s *Store) SampleReady() bool { return s.ready.Load() }

// Untrained reports whether there has been no training since the start or the last Reset.
func (s *Store) Untrained() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.learner.lastValues == 0
}

// PoorAbove returns the ratio of compressed to plain size above which a value may do better with the current dictionary.
func (s *Store) PoorAbove() float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.learner.expected * poorFactor
}

// Train waits for a training that is under way, and then trains a dictionary if a sample is ready. That takes about a
// tenth of a second, in which others go on compressing with the current dictionary.
func (s *Store) Train() {
	s.training.Lock()
	defer s.training.Unlock()

	s.mu.Lock()
	if !s.ready.Load() {
		s.mu.Unlock()
		return
	}
	sample, stress, resets := s.learner.sample, s.learner.stress, s.resets
	s.learner.sample, s.learner.stress, s.learner.watching = Sample{}, false, true
	s.learner.training = true
	growing := s.growing.Load()
	s.ready.Store(false)
	s.mu.Unlock()

	count := sample.Len() - sample.Len()/heldOutShare
	heldOut := sample.values(count, sample.Len())
	current := s.Acquire()
	before := current.ratio(heldOut)
	current.Release()
	after := before
	var base []byte
	if growing && !current.full() {
		base = current.history
	}
	d := sample.train(count, base)
	if d != nil {
		after = d.ratio(heldOut)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.trained++
	if s.resets != resets {
		return // the values of the sample were flushed
	}
	l := &s.learner
	l.training = false
	if growing {
		if after >= before*adoptGrownBelow {
			d = nil
		}
		s.endGrowthLocked(d, current)
		return
	}
	l.lastValues, l.watching, l.saturated = sample.Len(), sample.Full(), false
	l.plain, l.data, l.windows = 0, 0, 0
	if d != nil && (stress || after < before*adoptBelow) && s.adoptLocked(d) {
		l.expected, l.observed, l.windowShift = after, 0, 0
		return
	}
	l.expected, l.windowShift = before, min(l.windowShift+1, windowShiftMax)
	if l.observed > 0 { // the sample may differ from the windows: it has no duplicates and no long values
		l.expected = l.observed
	}
}

// ratio returns the compressed size of values, relative to their plain size.
func (d *Dictionary) ratio(values [][]byte) float64 {
	var b Buffer
	plain, data := 0, 0
	for _, v := range values {
		plain += len(v)
		data += len(d.Compress(&b, v))
	}
	return float64(data) / float64(max(plain, 1))
}
