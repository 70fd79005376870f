package snapshot

import (
	"encoding/binary"

	"kvorum/data/compress"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// A compressed value is copied as it is, and the encoder decompresses it. Its key has compressedBit in its head, and in place
// of its frames:
//
//	| frames without the bytes of the value | data | size of the data 2 | size of the value 2 | dictionary 1 | bytes of frames after the value 1 |
//
// The snapshot holds all dictionaries from Begin to the end of Run, because the key may be gone by then. A snapshot that is
// cancelled before Run gives them up at once: Run may never be called.

const (
	compressedBit  = 1 << 30
	compressedTail = 6
)

// stageCompressed appends a key whose record is compressed, with its head.
func (s *Snapshot) stageCompressed(b []byte, db int, rec mem.Handle) []byte {
	from := len(b)
	b, trailer, ok := s.stager.StageCompressed(appendHead(b, db|compressedBit), rec)
	if !ok {
		b = appendHead(b[:from], db)
		s.ks.WithPlain(rec, func(plain mem.Handle) { b = s.stager.StageKey(b, plain) })
		return b
	}
	v := object.CompressedOf(rec)
	b = append(b, v.Data...)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(v.Data)))
	b = binary.LittleEndian.AppendUint16(b, uint16(v.Size))
	return append(b, byte(v.Dictionary), byte(trailer))
}

// unhold ends the snapshot's hold of the dictionaries, unless it has ended or Run is under way.
func (s *Snapshot) unhold() {
	s.mu.Lock()
	ends := s.holds && !s.running
	s.holds = s.holds && !ends
	s.mu.Unlock()
	if ends {
		s.ks.Dictionaries().Unhold()
	}
}

// setRunning tells that Run begins or ends.
func (s *Snapshot) setRunning(on bool) {
	s.mu.Lock()
	s.running = on
	s.mu.Unlock()
}

// expander is the encoder's working memory for compressed values.
type expander struct {
	buffer compress.Buffer
	frames []byte
}

// expand returns the frames of a key that stageCompressed has appended, borrowed until the next call.
func (x *expander) expand(dictionaries *compress.Store, staged []byte) []byte {
	staged, tail := staged[:len(staged)-compressedTail], staged[len(staged)-compressedTail:]
	dataAt := len(staged) - int(binary.LittleEndian.Uint16(tail))
	size := int(binary.LittleEndian.Uint16(tail[2:]))
	value := dictionaries.Get(compress.ID(tail[4])).Decompress(&x.buffer, staged[dataAt:], size)
	valueAt := dataAt - int(tail[5])
	x.frames = append(append(x.frames[:0], staged[:valueAt]...), value...)
	x.frames = append(x.frames, staged[valueAt:dataAt]...)
	return x.frames
}
