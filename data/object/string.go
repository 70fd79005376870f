package object

import (
	"kvorum/base/num"
	"kvorum/data/mem"
)

const (
	// InlineMax is the length in bytes of the longest string that is kept in its record. A
	// longer string is in a block of its own, a blob, so that the record is cheap to move.
	InlineMax = 1024
	// EmbstrMax is the longest string that OBJECT ENCODING calls embstr.
	EmbstrMax = 44

	blobHeader = 8       // bytes before the string in a blob, for walks that read it: see cuttext.go
	growDouble = 1 << 20 // below this size a growing string gets twice the capacity
)

// StringEncoding returns the encoding that a value gets when it is set, and the integer if the
// encoding is EncInt.
func StringEncoding(value []byte) (Encoding, int64) {
	if len(value) <= 20 {
		if n, ok := num.ParseInt64(value); ok {
			return EncInt, n
		}
	}
	return TextEncoding(len(value)), 0
}

// TextEncoding returns the encoding that a value of size bytes gets when it is set and must not be
// stored as an integer.
func TextEncoding(size int) Encoding {
	if size <= EmbstrMax {
		return EncEmbstr
	}
	return EncRaw
}

// StringPayload returns the size of the payload of a string of n bytes.
func StringPayload(enc Encoding, n int) int {
	switch {
	case enc == EncInt:
		return intSize
	case n > InlineMax:
		return blobRefSize
	}
	return n
}

// IntAt returns the value of the integer string at h.
func IntAt(h mem.Handle) int64 { return int64(mem.Load64(h, Load(h).payload(h))) }

// StringInt returns the string at h as an integer; ok is false if it is not an integer.
func StringInt(h mem.Handle) (n int64, ok bool) {
	if Load(h).Encoding() == EncInt {
		return IntAt(h), true
	}
	return num.ParseInt64(StringView(h, nil))
}

// SetIntAt changes the value of the integer string at h in place.
func SetIntAt(h mem.Handle, v int64) { mem.Store64(h, Load(h).payload(h), uint64(v)) }

// StringLen returns the length of the string at h in bytes.
func StringLen(h mem.Handle) int {
	d := Load(h)
	d.mustBePlain()
	switch {
	case d.Encoding() == EncInt:
		var buf [24]byte
		return len(num.AppendInt(buf[:0], IntAt(h)))
	case d&FlagBlob != 0:
		return int(mem.Load64(h, d.payload(h)+8))
	}
	return d.inlineLen()
}

// StringView returns the bytes of the string at h, borrowed. Those of an integer are written into
// scratch, which must have a capacity of 20 bytes.
func StringView(h mem.Handle, scratch []byte) []byte {
	d := Load(h)
	d.mustBePlain()
	at := d.payload(h)
	switch {
	case d.Encoding() == EncInt:
		return num.AppendInt(scratch[:0], int64(mem.Load64(h, at)))
	case d&FlagBlob != 0:
		n := int(mem.Load64(h, at+8))
		return mem.View(mem.Handle(mem.Load64(h, at)), blobHeader+n)[blobHeader:]
	}
	n := d.inlineLen()
	return mem.View(h, at+n)[at:]
}

// WriteString writes the record of a string into the block h. n is the value if enc is EncInt. The
// block must be new, or that of a record whose value was freed; key must not lie in it.
func WriteString(a *mem.Arena, h mem.Handle, key, value []byte, enc Encoding, n int64, access uint32, expiry bool) {
	d := newHeader(String, enc, access)
	switch {
	case enc == EncInt:
		at := Begin(h, key, d, expiry)
		mem.Store64(h, at, uint64(n))
	case len(value) > InlineMax:
		at := Begin(h, key, d|FlagBlob, expiry)
		mem.Store64(h, at, uint64(newBlob(a, value)))
		mem.Store64(h, at+8, uint64(len(value)))
	default:
		at := Begin(h, key, d.withInlineLen(len(value)), expiry)
		copy(mem.View(h, at+len(value))[at:], value)
	}
}

// OverwriteString replaces the value of the inline or integer string at h in place. The block must
// have room for the new value. The key, the expiry field and the access field stay as they are.
func OverwriteString(h mem.Handle, value []byte, enc Encoding, n int64) {
	d := Load(h)
	d.mustBePlain()
	d = d.WithEncoding(enc)
	at := d.payload(h)
	if enc == EncInt {
		d.withInlineLen(0).Store(h)
		mem.Store64(h, at, uint64(n))
		return
	}
	d.withInlineLen(len(value)).Store(h)
	copy(mem.View(h, at+len(value))[at:], value)
}

// WriteLongString is WriteString for a string longer than InlineMax. It calls pause between two parts of
// the value. Until it returns, the record must not be in any table.
func WriteLongString(a *mem.Arena, h mem.Handle, key, value []byte, access uint32, expiry bool, pause func()) {
	const part = 4 << 10
	b := a.Alloc(blobHeader+len(value), mem.KindBlob)
	mem.Store64(b, 0, wholeBlob)
	at := Begin(h, key, newHeader(String, EncRaw, access)|FlagBlob, expiry)
	mem.Store64(h, at, uint64(b))
	mem.Store64(h, at+8, uint64(len(value)))
	for to := mem.View(b, blobHeader+len(value))[blobHeader:]; len(value) > 0; pause() {
		n := copy(to, value[:min(part, len(value))])
		to, value = to[n:], value[n:]
	}
}

// newBlob returns a new blob that holds value.
func newBlob(a *mem.Arena, value []byte) mem.Handle {
	b := a.Alloc(blobHeader+len(value), mem.KindBlob)
	mem.Store64(b, 0, wholeBlob)
	mem.CopyIn(mem.View(b, blobHeader+len(value))[blobHeader:], value)
	return b
}

// rewriteBlob replaces the value in the blob b if a new blob for it would have the same size and no
// walk reads b. It reports whether it did.
func rewriteBlob(b mem.Handle, value []byte) bool {
	size := blobHeader + len(value)
	if mem.Load64(b, 0) != wholeBlob || mem.BlockSize(b) != mem.RoundSize(size) {
		return false
	}
	mem.CopyIn(mem.View(b, size)[blobHeader:], value)
	return true
}

// OverwriteBlob replaces the value of the string at h in place if a new blob for it would have the
// same size and no walk reads the old one. It reports whether it did. The string must be in a blob,
// and the new value longer than InlineMax.
func OverwriteBlob(h mem.Handle, value []byte) bool {
	d := Load(h)
	at := d.payload(h)
	if !rewriteBlob(mem.Handle(mem.Load64(h, at)), value) {
		return false
	}
	mem.Store64(h, at+8, uint64(len(value)))
	d.WithEncoding(EncRaw).Store(h)
	return true
}

// ResizeInPlace changes the length of the string at h to size bytes if the record need not move for
// it, and reports whether it did. It never does so for an integer. New bytes are zero; the encoding
// becomes raw.
func ResizeInPlace(a *mem.Arena, h mem.Handle, size int) bool {
	d := Load(h)
	d.mustBePlain()
	at := d.payload(h)
	switch {
	case d.Encoding() == EncInt:
		return false
	case d&FlagBlob != 0:
		resizeBlob(a, h, at, size)
	case size > InlineMax || at+size > mem.BlockSize(h):
		return false
	default:
		if old := d.inlineLen(); size > old {
			clear(mem.View(h, at+size)[at+old:])
		}
		d = d.withInlineLen(size)
	}
	d.WithEncoding(EncRaw).Store(h)
	return true
}

// resizeBlob changes the length of the string at h, which is in a blob, to size bytes. at is
// the offset of the payload. A blob that must grow gets room for more, as more is probably
// appended soon.
func resizeBlob(a *mem.Arena, h mem.Handle, at, size int) {
	old, oldLen := mem.Handle(mem.Load64(h, at)), int(mem.Load64(h, at+8))
	if blobHeader+size > mem.BlockSize(old) {
		b := a.Alloc(blobHeader+Headroom(size), mem.KindBlob)
		mem.Store64(b, 0, wholeBlob)
		copy(mem.View(b, blobHeader+oldLen)[blobHeader:], mem.View(old, blobHeader+oldLen)[blobHeader:])
		freeBlob(old)
		mem.Store64(h, at, uint64(b))
		old = b
	}
	if size > oldLen {
		if Load(h)&FlagCut != 0 {
			keepText(old, oldLen, size) // the string may have been longer when a walk began to read it
		}
		mem.Clear(mem.View(old, blobHeader+size)[blobHeader+oldLen:])
	}
	mem.Store64(h, at+8, uint64(size))
}

// Headroom returns how many bytes to allocate for a string that has grown to size bytes: twice the
// size of a small string, a quarter more for a large one.
func Headroom(size int) int {
	if size < growDouble {
		return 2 * size
	}
	return size + size/4
}

// NewString makes the record of a string of size bytes with the raw encoding: first the bytes of
// start, then zeros. The string can grow to capacity bytes, at least size, before it must be moved.
func NewString(a *mem.Arena, key, start []byte, size, capacity int, access uint32, expiry bool) mem.Handle {
	d := newHeader(String, EncRaw, access)
	if size > InlineMax {
		h := a.Alloc(Size(len(key), blobRefSize, expiry), mem.KindRecord)
		at := Begin(h, key, d|FlagBlob, expiry)
		b := a.Alloc(blobHeader+capacity, mem.KindBlob)
		mem.Store64(b, 0, wholeBlob)
		fill(mem.View(b, blobHeader+size)[blobHeader:], start)
		mem.Store64(h, at, uint64(b))
		mem.Store64(h, at+8, uint64(size))
		return h
	}
	h := a.Alloc(Size(len(key), min(capacity, InlineMax), expiry), mem.KindRecord)
	at := Begin(h, key, d.withInlineLen(size), expiry)
	fill(mem.View(h, at+size)[at:], start)
	return h
}

// fill copies start to the beginning of dst and sets the rest of dst to zero.
func fill(dst, start []byte) { mem.Clear(dst[copy(dst, start):]) }

// Clone copies the record old to the arena a with another key, and with an empty expiry field if
// expiry is set. The other blocks of the value belong to the new record afterwards; the caller must
// free only the block of old.
func Clone(a *mem.Arena, old mem.Handle, key []byte, expiry bool) mem.Handle {
	h, _ := cloneRecord(a, old, key, Load(old), expiry)
	return h
}

// cloneRecord is Clone with the given header. It returns the offset of the payload too.
func cloneRecord(a *mem.Arena, old mem.Handle, key []byte, d Header, expiry bool) (h mem.Handle, at int) {
	from, n := d.payload(old), d.payloadLen(old)
	h = a.Alloc(Size(len(key), n, expiry), mem.KindRecord)
	at = Begin(h, key, d, expiry)
	copy(mem.View(h, at+n)[at:], mem.View(old, from+n)[from:])
	return h, at
}

// Copy is Clone with a copy of the whole value, so that old stays valid. It calls pause between any
// two elements of a collection. The value of old must not change or move until Copy returns, but a
// walk may begin or end a cut of it. O(size of the value).
func Copy(a *mem.Arena, old mem.Handle, key []byte, expiry bool, pause func()) mem.Handle {
	Load(old).mustBePlain()
	if d := Load(old); d.Type() != String {
		if d.Type() == TDigest {
			pause = func() {} // commands that read a t-digest rearrange it
		}
		root := d.Encoding().structure().copy(a, Root(old), pause)
		h, at := cloneRecord(a, old, key, Load(old)&^FlagCut, expiry)
		mem.Store64(h, at, uint64(root))
		return h
	}
	h, at := cloneRecord(a, old, key, Load(old)&^FlagCut, expiry)
	if Load(h)&FlagBlob != 0 {
		mem.Store64(h, at, uint64(newBlob(a, StringView(old, nil))))
	}
	return h
}

// Move moves the record at h to a new block of the arena a and returns this block. The other blocks
// of the value stay where they are.
func Move(a *mem.Arena, h mem.Handle) mem.Handle {
	n := RecordSize(h)
	to := a.Alloc(n, mem.KindRecord)
	copy(mem.View(to, n), mem.View(h, n))
	mem.Free(h, mem.KindRecord)
	return to
}

// WritableString returns the bytes of the string at h, borrowed, for changes in place. The
// string must not be an integer. To change a few bytes of a long string, use WritableRange: it
// costs less.
func WritableString(h mem.Handle) []byte {
	if Load(h)&FlagCut != 0 {
		return WritableRange(h, 0, StringLen(h))
	}
	return StringView(h, nil)
}

// WritableRange returns the bytes from .. to-1 of the string at h, borrowed, for changes in
// place. The string must not be an integer.
func WritableRange(h mem.Handle, from, to int) []byte {
	if Load(h)&FlagCut != 0 {
		keepText(blobOf(h), from, to)
	}
	return StringView(h, nil)[from:to:to]
}
