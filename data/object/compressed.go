package object

import (
	"kvorum/data/compress"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// A compressed record has a string, a listpack, an intset or JSON text in compressed form. It is one block, whatever its type. Its
// encoding is EncCompressed; type, key, expiry and access field are those of the plain record.
//
//	payload:                      | sizes 4 | only for JSON: bytes of the blocks that the document had 4 | data |
//	sizes:                        bits 0-14 plain size, 15-29 size of the data, 30-31 plain encoding; that of JSON follows from its size
//	payload length in the header: bits 0-4 dictionary, 5-6 reads, 7-10 the period in which they were counted
//
// The functions that read or change a value fail on a compressed record, so nobody can mistake the data for the value.
// So does Free, because the record has a reference to its dictionary. Package keyspace makes plain records of it.

const (
	sizesSize     = 4
	footprintSize = 4
	sizeBits      = 15
	sizeMask      = 1<<sizeBits - 1

	dictionaryMask = 1<<compress.IDBits - 1
	readsShift     = compress.IDBits
	readsMax       = 3
	periodShift    = readsShift + 2
	periodMask     = 15

	_ uint = sizeMask - compress.ValueBytesMax // does not compile if a size does not fit
)

// plainEncodings are the encodings that can be compressed, by their number in a compressed record. Hashes with TTLs on
// fields cannot: expiry reads their root block.
var plainEncodings = [...]Encoding{EncRaw, EncEmbstr, EncListpack, EncIntset}

// Use says what the sweep that compresses idle values knows about a record. It is the CLOCK algorithm's reference bit.
type Use uint8

// The states of a record.
const (
	Used           Use = iota // new, or accessed since the last sweep
	Idle                      // not accessed since the last sweep
	Incompressible            // idle, and compression was tried in vain
	Temporary                 // a plain copy of a compressed record, in no table
)

const (
	useShift        = 16
	useMask  Header = 3 << useShift
)

// Use returns the state of the record.
func (d Header) Use() Use { return Use(d & useMask >> useShift) }

// WithUse returns the header with another state.
func (d Header) WithUse(u Use) Header { return d&^useMask | Header(u)<<useShift }

// Compressed reports whether the record is compressed.
func (d Header) Compressed() bool { return d.Encoding() == EncCompressed }

// compressedHead returns how many bytes of a compressed payload come before the data.
func (d Header) compressedHead() int {
	if d.Type() == JSON {
		return sizesSize + footprintSize
	}
	return sizesSize
}

// mustBePlain fails for a compressed record.
func (d Header) mustBePlain() {
	if d.Compressed() {
		failCompressed(d)
	}
}

//go:noinline
func failCompressed(d Header) {
	invariants.Fail("object: a compressed %s is used as a plain one: header %#x", d.Type().Name(), uint64(d))
}

// Compressible returns the bytes that compression would replace, borrowed from the record or from scratch. It returns nil if the
// record is compressed already, or cannot be.
func Compressible(h mem.Handle, scratch *[]byte) (value []byte) {
	d := Load(h)
	if d&FlagCut != 0 {
		return nil
	}
	switch d.Encoding() {
	case EncRaw, EncEmbstr:
		value = StringView(h, nil)
	case EncListpack, EncIntset:
		value = PackedBytes(h)
	case EncJSONText:
		value = jsondoc.Piece(Root(h)).Text()
	case EncJSONTree:
		if isSmallJSON(h) {
			*scratch = JSONOf(h).Value().Append((*scratch)[:0])
			value = *scratch
		}
	}
	if len(value) == 0 || len(value) > compress.ValueBytesMax {
		return nil
	}
	return value
}

// CompressedValue is the content of a compressed record.
type CompressedValue struct {
	Data       []byte // borrowed
	Size       int    // bytes of the plain value
	Encoding   Encoding
	Dictionary compress.ID
}

// CompressedOf returns the content of the compressed record h.
func CompressedOf(h mem.Handle) CompressedValue {
	d := Load(h)
	if !d.Compressed() {
		invariants.Fail("object: header %#x is not that of a compressed record", uint64(d))
	}
	at := d.payload(h)
	sizes := mem.Load32(h, at)
	at += d.compressedHead()
	v := CompressedValue{
		Data: mem.View(h, at+int(sizes>>sizeBits&sizeMask))[at:], Size: int(sizes & sizeMask),
		Encoding: plainEncodings[sizes>>(2*sizeBits)], Dictionary: compress.ID(d.inlineLen() & dictionaryMask),
	}
	if d.Type() == JSON {
		v.Encoding = jsonEncoding(jsondoc.Doc{Tree: jsondoc.NeedsTree(v.Size)})
	}
	return v
}

// PlainEncoding returns the encoding that clients see, whether or not the record is compressed.
func PlainEncoding(h mem.Handle) Encoding {
	if d := Load(h); !d.Compressed() {
		return d.Encoding()
	}
	return CompressedOf(h).Encoding
}

// CompressedFootprint returns the Footprint that the record h would have with data of so many bytes.
func CompressedFootprint(h mem.Handle, dataSize int) int {
	d := Load(h)
	return mem.RoundSize(d.payload(h) + d.compressedHead() + dataSize)
}

// NewCompressed makes a compressed record in the place of like, which stays as it is. like is Compressible or compressed;
// data are those of its value of size bytes.
func NewCompressed(a *mem.Arena, like mem.Handle, data []byte, size int, dictionary compress.ID) mem.Handle {
	d := Load(like)
	at := d.payload(like)
	dataAt := at + d.compressedHead()
	h := a.Alloc(dataAt+len(data), mem.KindRecord)
	number := 0
	if d.Type() == JSON {
		mem.Store32(h, at+sizesSize, uint32(jsonFootprint(like)))
	} else {
		for enc := PlainEncoding(like); plainEncodings[number] != enc; {
			number++
		}
	}
	copy(mem.View(h, at), mem.View(like, at))
	(d &^ FlagBlob).WithEncoding(EncCompressed).withInlineLen(int(dictionary)).Store(h)
	mem.Store32(h, at, uint32(size|len(data)<<sizeBits|number<<(2*sizeBits)))
	copy(mem.View(h, dataAt+len(data))[dataAt:], data)
	return h
}

// NewPlain makes a plain record in the place of the compressed record like, which stays as it is. value is its value.
func NewPlain(a *mem.Arena, like mem.Handle, value []byte, use Use) mem.Handle {
	d := Load(like).WithEncoding(PlainEncoding(like)).withInlineLen(0).WithUse(use)
	at := d.payload(like)
	var h mem.Handle
	switch {
	case d.Type() == JSON:
		var editor jsondoc.Editor
		root := editor.New(a, value).Root
		h = a.Alloc(at+rootSize, mem.KindRecord)
		mem.Store64(h, at, uint64(root))
	case d.Type() != String:
		root := a.Alloc(max(len(value), packedFirst), mem.KindNode)
		copy(mem.View(root, len(value)), value)
		h = a.Alloc(at+rootSize, mem.KindRecord)
		mem.Store64(h, at, uint64(root))
	case len(value) > InlineMax:
		d |= FlagBlob
		h = a.Alloc(at+blobRefSize, mem.KindRecord)
		mem.Store64(h, at, uint64(newBlob(a, value)))
		mem.Store64(h, at+8, uint64(len(value)))
	default:
		d = d.withInlineLen(len(value))
		h = a.Alloc(at+len(value), mem.KindRecord)
		copy(mem.View(h, at+len(value))[at:], value)
	}
	copy(mem.View(h, at), mem.View(like, at))
	d.Store(h)
	return h
}

// PlainFootprint is Footprint, except that a compressed record counts as the record that NewPlain would make. It is the
// measure for the work of reading a value.
func PlainFootprint(h mem.Handle) (size int, known bool) {
	d := Load(h)
	if !d.Compressed() {
		return Footprint(h)
	}
	at, n := d.payload(h), CompressedOf(h).Size
	switch {
	case d.Type() == JSON: // a tree that is rebuilt may differ a little from the one that edits have left
		return mem.RoundSize(at+rootSize) + jsonFootprint(h), true
	case d.Type() != String:
		return mem.RoundSize(at+rootSize) + mem.RoundSize(max(n, packedFirst)), true
	case n > InlineMax:
		return mem.RoundSize(at+blobRefSize) + mem.RoundSize(blobHeader+n), true
	}
	return mem.RoundSize(at + n), true
}

// CountRead counts a read of the compressed record h, and returns how many it has had in this period, 3 at most. Periods
// are numbered by the caller.
func CountRead(h mem.Handle, period int64) (reads int) {
	d := Load(h)
	field, now := d.inlineLen(), int(period&periodMask)
	if field>>periodShift == now {
		reads = field >> readsShift & readsMax
	}
	reads = min(reads+1, readsMax)
	d.withInlineLen(field&dictionaryMask | reads<<readsShift | now<<periodShift).Store(h)
	return reads
}
