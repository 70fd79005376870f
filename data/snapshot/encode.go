package snapshot

import "encoding/binary"

// Run hands all keys of the snapshot to the sink, and returns when the last one has come: the
// calling goroutine is the encoder. It returns the first error of the sink, or the reason given to
// Cancel; the snapshot is cancelled then. Run is called once.
func (s *Snapshot) Run(sink Sink) error {
	s.setRunning(true)
	defer s.unhold()
	defer s.setRunning(false)
	var x expander
	open := false // the newest frames were not the last part of their key
	for {
		b, part, closed, err := s.next(open)
		switch {
		case err != nil:
			return err
		case b == nil && closed:
			return nil
		case b == nil:
			<-s.wake
			continue
		}
		open, err = s.give(sink, b, &x)
		s.recycle(b, part)
		if err != nil {
			s.Cancel(err)
			return err
		}
	}
}

// next takes a chunk from the queues, or returns nil if none is there. open says that a large key
// has been handed over in part: only its remaining parts may come next. part says that the chunk is
// from the queue of parts. closed says that no more chunks will come.
func (s *Snapshot) next(open bool) (b []byte, part, closed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := &s.queue
	if len(s.parts) > 0 {
		q = &s.parts
	} else if open || len(s.queue) == 0 {
		return nil, false, s.closed, s.reason
	}
	b = (*q)[0]
	(*q)[0] = nil
	*q = (*q)[1:]
	return b, q == &s.parts, false, s.reason
}

// give hands the keys of a chunk to the sink. open reports that the last key continues in another
// chunk.
func (s *Snapshot) give(sink Sink, b []byte, x *expander) (open bool, err error) {
	for len(b) > 0 {
		word := binary.LittleEndian.Uint32(b)
		n := binary.LittleEndian.Uint64(b[4:])
		open = word&moreBit != 0
		frames := b[head : head+n]
		if word&compressedBit != 0 {
			frames = x.expand(s.ks.Dictionaries(), frames)
		}
		err = sink.Keys(int(word&^(moreBit|compressedBit)), frames, open)
		if err != nil {
			break
		}
		b = b[head+n:]
	}
	return open, err
}

// recycle returns a chunk that has been handed over to the spare buffers.
func (s *Snapshot) recycle(b []byte, part bool) {
	s.queued.Add(-int64(len(b)))
	if part {
		s.inParts.Add(-int64(len(b)))
	}
	s.mu.Lock()
	if len(s.spares) < sparesMax && cap(b) < 2*chunkBytes {
		s.spares = append(s.spares, b)
	}
	s.mu.Unlock()
	if s.waiting() < walkAhead/2 {
		signal(s.drained)
	}
}

// empty drops all chunks in the queues.
func (s *Snapshot) empty() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.queue {
		s.queued.Add(-int64(len(b)))
	}
	for _, b := range s.parts {
		s.queued.Add(-int64(len(b)))
		s.inParts.Add(-int64(len(b)))
	}
	s.queue, s.parts, s.spares = nil, nil, nil
	signal(s.drained)
}
