// Package object defines the record: the block of memory that holds one key
// with its metadata and its value, or the root of its value.
//
//	| header 8 | expiry 8, optional | key length 4, optional | key | payload |
//
//	header, little endian:
//	bits 0-4 type, 5-10 encoding, 11-15 flags, 16-17 use (compressed.go), 18-44 access (LRU or LFU),
//	45-52 key length (if it fits in a byte), 53-63 payload length (of inline strings)
//	expiry:
//	bits 0-55 expiry time in Unix milliseconds, 56-63 the stamp of the record's
//	valid timer in the expiry wheel (package keyspace)
//
// Exactly one table slot refers to a record, so a record can be moved: copy it and
// change this slot.
//
// I1: FlagVolatile implies FlagExpiry. A record with FlagExpiry alone has lost its TTL,
// but still has a timer in the wheel. If the key gets a new TTL that is not earlier, it
// needs no new timer.
// I2: the block of a record belongs to the arena of its shard's group. The other blocks of
// the value may belong to another arena after RENAME, which does not move them.
// I3: the payload of an integer string is 8 bytes, that of a string in a blob 16 (handle
// and length), that of other types 8 (handle of the root block). Compressed records have their own.
//
// The functions take handles of records; the caller must hold the lock of the key's
// shard. Returned bytes are borrowed until the lock is released or the record is
// rewritten.
package object

import (
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// Header is the first word of a record.
type Header uint64

// The flags of a header.
const (
	FlagExpiry   Header = 1 << 11 // the expiry field is present
	FlagVolatile Header = 1 << 12 // the key has a TTL
	FlagLongKey  Header = 1 << 13 // the key length has a field of its own, after the expiry
	FlagBlob     Header = 1 << 14 // the string's bytes are in a blob
)

const (
	headerSize  = 8
	expirySize  = 8
	longKeySize = 4

	typeBits     = 5
	encodingBits = 6
	typeMask     = 1<<typeBits - 1
	encodingMask = 1<<encodingBits - 1

	encodingShift = typeBits
	accessShift   = 18
	keyLenShift   = 45
	payloadShift  = 53

	_ Header = InlineMax << payloadShift // does not compile if the length of an inline string does not fit

	// AccessMask is the largest value of the access field, which has 27 bits.
	AccessMask = 1<<27 - 1
	shortKey   = 1<<8 - 1 // longest key whose length fits in the header

	expiryBits = 56
	// ExpiryMax is the latest expiry time that a record can hold, in Unix
	// milliseconds: the year 2 285 000 or so.
	ExpiryMax = 1<<expiryBits - 1
)

// newHeader returns a header without flags and lengths.
func newHeader(t Type, enc Encoding, access uint32) Header {
	return Header(t) | Header(enc)<<encodingShift | Header(access)<<accessShift
}

// Load returns the header of the record at h.
func Load(h mem.Handle) Header { return Header(mem.Load64(h, 0)) }

// Store writes the header of the record at h.
func (d Header) Store(h mem.Handle) { mem.Store64(h, 0, uint64(d)) }

// Type returns the record's type.
func (d Header) Type() Type { return Type(d & typeMask) }

// Encoding returns the record's encoding.
func (d Header) Encoding() Encoding { return Encoding(d >> encodingShift & encodingMask) }

// Access returns the 27-bit access field.
func (d Header) Access() uint32 { return uint32(d>>accessShift) & AccessMask }

// WithAccess returns the header with another access field.
func (d Header) WithAccess(v uint32) Header {
	return d&^(AccessMask<<accessShift) | Header(v&AccessMask)<<accessShift
}

// WithEncoding returns the header with another encoding.
func (d Header) WithEncoding(e Encoding) Header {
	return d&^(encodingMask<<encodingShift) | Header(e)<<encodingShift
}

// inlineLen returns the payload length field: the length of an inline string.
func (d Header) inlineLen() int { return int(d >> payloadShift) }

// withInlineLen returns the header with another payload length.
func (d Header) withInlineLen(n int) Header {
	return d&(1<<payloadShift-1) | Header(n)<<payloadShift
}

// key returns the offset of the key in the record at h, and the length of the key.
func (d Header) key(h mem.Handle) (at, n int) {
	at, n = headerSize, int(d>>keyLenShift&shortKey)
	if d&(FlagExpiry|FlagLongKey) == 0 {
		return at, n
	}
	if d&FlagExpiry != 0 {
		at += expirySize
	}
	if d&FlagLongKey != 0 {
		n = int(mem.Load32(h, at))
		at += longKeySize
	}
	return at, n
}

// payload returns the offset of the payload.
func (d Header) payload(h mem.Handle) int {
	at, n := d.key(h)
	return at + n
}

// Key returns the key of the record at h, borrowed.
func Key(h mem.Handle) []byte {
	at, n := Load(h).key(h)
	return mem.View(h, at+n)[at:]
}

// KeyEqual reports whether the record at h has this key.
func KeyEqual(h mem.Handle, key []byte) bool {
	at, n := Load(h).key(h)
	return n == len(key) && string(mem.View(h, at+n)[at:]) == string(key)
}

// Expiry returns when the record expires, in Unix milliseconds, or -1 when it has
// no TTL.
func Expiry(h mem.Handle) int64 {
	if Load(h)&FlagVolatile == 0 {
		return -1
	}
	return int64(mem.Load64(h, headerSize) & ExpiryMax)
}

// LastExpiry returns the last expiry time that the record had, whether or not the key still has a
// TTL: its timer in the wheel is due then or earlier. It returns 0 if there is no timer.
func LastExpiry(h mem.Handle) int64 {
	if Load(h)&FlagExpiry == 0 {
		return 0
	}
	return int64(mem.Load64(h, headerSize) & ExpiryMax)
}

// TimerStamp returns the 8 bits by which the record knows its valid timer. The record must
// have an expiry field.
func TimerStamp(h mem.Handle) uint8 { return uint8(mem.Load64(h, headerSize) >> expiryBits) }

// SetExpiry writes the expiry field, which must be present. volatile is true if the key has a
// TTL, false if it only has a timer in the wheel.
func SetExpiry(h mem.Handle, expiry int64, stamp uint8, volatile bool) {
	d := Load(h)
	if d&FlagExpiry == 0 || expiry < 0 || expiry > ExpiryMax {
		invariants.Fail("object: due %d for header %#x", expiry, uint64(d))
	}
	mem.Store64(h, headerSize, uint64(expiry)|uint64(stamp)<<expiryBits)
	if volatile {
		d |= FlagVolatile
	} else {
		d &^= FlagVolatile
	}
	d.Store(h)
}

// Size returns the size in bytes of a record with a key of keyLen bytes, a payload of so many
// bytes and, if expiry is set, an expiry field.
func Size(keyLen, payload int, expiry bool) int {
	n := headerSize + keyLen + payload
	if expiry {
		n += expirySize
	}
	if keyLen > shortKey {
		n += longKeySize
	}
	return n
}

// Begin writes the header d, an empty expiry field if expiry is set, and the key into the
// block h, and returns the offset of the payload. The block must have at least Size bytes,
// and key must not lie in it.
func Begin(h mem.Handle, key []byte, d Header, expiry bool) int {
	at := headerSize
	d &^= FlagExpiry | FlagVolatile | FlagLongKey | useMask | shortKey<<keyLenShift
	if expiry {
		d |= FlagExpiry
		mem.Store64(h, at, 0)
		at += expirySize
	}
	if len(key) > shortKey {
		d |= FlagLongKey
		mem.Store32(h, at, uint32(len(key)))
		at += longKeySize
	} else {
		d |= Header(len(key)) << keyLenShift
	}
	d.Store(h)
	copy(mem.View(h, at+len(key))[at:], key)
	return at + len(key)
}

// RecordSize returns how many bytes of its block the record at h uses.
func RecordSize(h mem.Handle) int {
	d := Load(h)
	return d.payload(h) + d.payloadLen(h)
}

// payloadLen returns the length of the payload inside the record at h.
func (d Header) payloadLen(h mem.Handle) int {
	switch {
	case d.Compressed():
		return d.compressedHead() + len(CompressedOf(h).Data)
	case d.Type() != String:
		return rootSize
	case d&FlagBlob != 0:
		return blobRefSize
	case d.Encoding() == EncInt:
		return intSize
	}
	return d.inlineLen()
}

// Sizes of payloads.
const (
	rootSize    = 8  // collection: handle of the root block
	intSize     = 8  // string that is an integer
	blobRefSize = 16 // string in a blob: handle and length
)

// Free frees the record at h and all other blocks of its value.
func Free(h mem.Handle) {
	FreeValue(h)
	mem.Free(h, mem.KindRecord)
}

// FreeValue frees the blocks of the value of the record at h, but not the record itself.
func FreeValue(h mem.Handle) {
	d := Load(h)
	d.mustBePlain()
	if d.Type() != String {
		for !freeCollection(h, freeStep) {
		}
		return
	}
	if d&FlagBlob != 0 {
		mem.Free(mem.Handle(mem.Load64(h, d.payload(h))), mem.KindBlob)
	}
}

// Footprint returns the size in bytes of the blocks of the record h, which is what Free gives back.
// known is false if the value is a collection that is not packed, or a large document: its blocks would have to be
// counted one by one.
func Footprint(h mem.Handle) (size int, known bool) {
	size = mem.BlockSize(h)
	d := Load(h)
	switch {
	case d&FlagBlob != 0:
		return size + mem.BlockSize(mem.Handle(mem.Load64(h, d.payload(h)))), true
	case d.Type() == String, d.Compressed():
		return size, true
	case isSmallJSON(h):
		return size + jsonFootprint(h), true
	case PackedBytes(h) != nil:
		return size + mem.BlockSize(Root(h)), true
	}
	return 0, false
}

// Blocks calls fn for every block of memory of the record at h.
func Blocks(h mem.Handle, fn func(mem.Handle)) {
	fn(h)
	d := Load(h)
	switch {
	case d.Compressed():
	case d.Type() != String:
		root := Root(h)
		fn(root)
		d.Encoding().structure().blocks(root, fn)
	case d&FlagBlob != 0:
		fn(mem.Handle(mem.Load64(h, d.payload(h))))
	}
}
