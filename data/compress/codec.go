// Package compress compresses small values with zstd and with dictionaries that it trains on the values themselves.
//
//	values ── Observe ──► sample ── Train ──► current dictionary ── Compress ──► data
//	                                          earlier dictionaries, while data refer to them
//
// A Store has the dictionaries of one keyspace. Any goroutine may call its methods; its locks are leaves.
//
// I1: a Dictionary never changes, and keeps its ID while it has a reference or the Store is held.
// I2: Compress returns only data that it has decompressed and compared with the value.
// I3: a dictionary is made of 8-byte sequences that at least SharedBy different values of different keys contain.
// I4: a Store has at most DictionariesMax dictionaries of grownBytesMax bytes, and one sample of sampleBytesMax bytes.
//
// The package knows nothing of records, reads no clock and starts no goroutine. Its data never leave the process.
package compress

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"

	"kvorum/internal/invariants"
)

// The data of a value are the content of one zstd block. The headers of the frame and the block would add ten bytes to the
// eighty of a typical value, so they are left out and rebuilt for the decoder. The caller keeps the size of the value and
// the ID of the dictionary. The size of the data tells their form:
//
//	the size of the value   the value as it is
//	1                       the byte that the value repeats
//	any other               a compressed block

const (
	// ValueBytesMax is the size of the largest value that is compressed. That takes less than a millisecond.
	ValueBytesMax = 32<<10 - 1

	level       = zstd.SpeedDefault
	windowBytes = 128 << 10 // covers a value and a dictionary that is not extended

	frameMagic         = 0xfd2fb528
	frameSingleSegment = 0x20 // in the frame header descriptor: the window is the content
	frameSize32        = 0x80 // the content size has four bytes
	frameDictionary8   = 0x01 // the dictionary ID has one byte
	frameDictionaryID  = 1    // each decoder knows one dictionary, so all have the same ID in frames

	blockHeaderSize = 3
	blockLast       = 1
	blockCompressed = 2 << 1
	blockSizeShift  = 3

	// decodeSlack is the spare capacity with which the decoder may copy in whole words.
	decodeSlack = 64
)

// Dictionary compresses and decompresses values. Any goroutine may use it.
type Dictionary struct {
	id      ID
	content []byte // in zstd's format; nil for NoDictionary
	history []byte // the end of content: the text that data refer to
	decoder *zstd.Decoder

	refs     atomic.Int64 // values and callers of Acquire that need the dictionary
	retiring atomic.Bool  // its values should be compressed again, so that its ID becomes free

	mu       sync.Mutex
	encoders []*zstd.Encoder // idle encoders, of some MB each
}

// Buffer is the working memory of one goroutine. The zero value is ready for use.
type Buffer struct{ encoded, frame, plain []byte }

// newDictionary loads a dictionary in zstd's format; content is nil for compression without one.
func newDictionary(content []byte) (*Dictionary, error) {
	options := []zstd.DOption{zstd.WithDecoderConcurrency(0), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(windowBytes)}
	if content != nil {
		options = append(options, zstd.WithDecoderDicts(content))
	}
	decoder, err := zstd.NewReader(nil, options...)
	if err != nil {
		return nil, fmt.Errorf("compress: loading a dictionary: %w", err)
	}
	return &Dictionary{content: content, decoder: decoder}, nil
}

// ID returns the number under which the Store has the dictionary.
func (d *Dictionary) ID() ID { return d.id }

// Compress returns the data of a value of 1 to ValueBytesMax bytes, borrowed until the next use of b. They are the value
// itself if it does not shrink.
func (d *Dictionary) Compress(b *Buffer, value []byte) (data []byte) {
	if len(value) == 0 || len(value) > ValueBytesMax {
		invariants.Fail("compress: a value of %d bytes", len(value))
	}
	if bytes.Equal(value[1:], value[:len(value)-1]) {
		return value[:1]
	}
	if SeemsRandom(value) {
		return value
	}
	encoder := d.takeEncoder()
	b.encoded = encoder.EncodeAll(value, b.encoded[:0])
	d.putEncoder(encoder)

	var h zstd.Header
	if err := h.Decode(b.encoded); err != nil || !h.FirstBlock.OK {
		return value
	}
	data = b.encoded[h.HeaderSize+blockHeaderSize:]
	if len(data) <= 1 || len(data) >= len(value) {
		return value
	}
	// The caller is about to free the only copy of the value, so the data are tested first (I2).
	if plain, err := d.decode(b, data, len(value)); err != nil || !bytes.Equal(plain, value) {
		return value
	}
	return data
}

// Decompress returns the value of size bytes from which Compress made data. It is borrowed until the next use of b, and
// as long as data are.
func (d *Dictionary) Decompress(b *Buffer, data []byte, size int) (value []byte) {
	switch len(data) {
	case size:
		return data
	case 1:
		b.reserve(size)
		value = b.plain[:size]
		for i := range value {
			value[i] = data[0]
		}
		return value
	}
	value, err := d.decode(b, data, size)
	if err != nil || len(value) != size {
		invariants.Fail("compress: %d bytes with dictionary %d give %d bytes, not %d: %v", len(data), d.id, len(value), size, err)
	}
	return value
}

// decode puts a compressed block into a frame, and decodes the frame.
func (d *Dictionary) decode(b *Buffer, block []byte, size int) ([]byte, error) {
	frame := binary.LittleEndian.AppendUint32(b.frame[:0], frameMagic)
	if d.content != nil {
		frame = append(frame, frameSingleSegment|frameSize32|frameDictionary8, frameDictionaryID)
	} else {
		frame = append(frame, frameSingleSegment|frameSize32)
	}
	frame = binary.LittleEndian.AppendUint32(frame, uint32(size))
	header := len(block)<<blockSizeShift | blockCompressed | blockLast
	frame = append(frame, byte(header), byte(header>>8), byte(header>>16))
	b.frame = append(frame, block...)
	b.reserve(size)
	return d.decoder.DecodeAll(b.frame, b.plain[:0])
}

// reserve makes room for a value of size bytes.
func (b *Buffer) reserve(size int) {
	if cap(b.plain) < size+decodeSlack {
		b.plain = make([]byte, 0, 2*size+decodeSlack)
	}
}

// takeEncoder returns an encoder that nobody else uses until putEncoder.
func (d *Dictionary) takeEncoder() *zstd.Encoder {
	d.mu.Lock()
	if n := len(d.encoders); n > 0 {
		encoder := d.encoders[n-1]
		d.encoders[n-1] = nil
		d.encoders = d.encoders[:n-1]
		d.mu.Unlock()
		return encoder
	}
	d.mu.Unlock()
	window := windowBytes
	for window < len(d.history)+ValueBytesMax {
		window *= 2
	}
	options := []zstd.EOption{
		zstd.WithEncoderLevel(level), zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false), zstd.WithSingleSegment(true),
		zstd.WithWindowSize(window), zstd.WithLowerEncoderMem(true), zstd.WithAllLitEntropyCompression(true),
	}
	if d.content != nil {
		options = append(options, zstd.WithEncoderDict(d.content))
	}
	encoder, err := zstd.NewWriter(nil, options...)
	if err != nil { // the decoder has loaded the same dictionary
		invariants.Fail("compress: no encoder for dictionary %d: %v", d.id, err)
	}
	return encoder
}

func (d *Dictionary) putEncoder(encoder *zstd.Encoder) {
	d.mu.Lock()
	d.encoders = append(d.encoders, encoder)
	d.mu.Unlock()
}

// dropEncoders leaves the idle encoders to the garbage collector, except for keep of them.
func (d *Dictionary) dropEncoders(keep int) {
	d.mu.Lock()
	if len(d.encoders) > keep {
		clear(d.encoders[keep:])
		d.encoders = d.encoders[:keep]
	}
	d.mu.Unlock()
}

// SeemsRandom reports whether a value is probably encrypted or already compressed. It looks at some hundred bytes, and takes
// much less time than an attempt to compress them.
func SeemsRandom(value []byte) bool {
	const (
		window = 64
		// 64 random bytes have 57 different values on average. Text has about 25, and Base64 has 41.
		distinctMin = 49
	)
	if len(value) < window {
		return false
	}
	for _, from := range [...]int{0, (len(value) - window) / 2, len(value) - window} {
		var seen [256]uint8
		distinct := 0
		for _, c := range value[from : from+window] {
			distinct += int(1 - seen[c])
			seen[c] = 1
		}
		if distinct < distinctMin {
			return false
		}
	}
	return true
}
