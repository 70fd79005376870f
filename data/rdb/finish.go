package rdb

import (
	"encoding/binary"
	"math"
	"slices"

	"kvorum/base/checksum"
	"kvorum/base/num"
	"kvorum/data/ds/lzf"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Options say how strings are encoded.
type Options struct {
	Compress bool // rdbcompression: compress long strings if they become shorter
	Sampled  bool // compress only while it pays (compressyield.go); not for DUMP, whose payload depends only on its value

	atOnceMax int // length of the longest string that is compressed; 0: there is no limit
}

// mayCompress reports whether to try to compress a string of n bytes.
func (o Options) mayCompress(n int) bool {
	return o.Compress && n > compressMin && n <= math.MaxInt32 && (o.atOnceMax == 0 || n <= o.atOnceMax)
}

// Finisher turns frames into bytes of an RDB file. The zero value is ready to use. It belongs to
// one goroutine.
type Finisher struct {
	// Part is called after each block of a long string, if it is not nil. It takes the bytes that are finished so far, and returns those
	// that are left, to continue behind them. Without it, one call of Finish may append the whole string.
	Part func(finished []byte) (left []byte)

	packer lzf.Packer
	yields yields
	group  stagedGroup // group of a stream whose pending entries are still coming
	long   longString
}

const (
	digitsMax    = 11 // digits and sign of a 32-bit integer
	compressMin  = 20 // only longer strings are compressed
	compressGain = 4  // least number of bytes that compression has to save
)

// Finish appends to dst the bytes that the staged frames become in an RDB file. The rest of a long
// string, or of a group's pending entries, may come with the next call. No lock is needed, because
// the caller owns staged.
func (fin *Finisher) Finish(dst, staged []byte, o Options) []byte {
	in := frames{staged}
	if fin.long.left > 0 {
		dst = fin.addLong(dst, in.upTo(fin.long.left))
	}
	for len(in.b) > 0 {
		if fin.group.left > 0 {
			dst = fin.addPending(dst, &in, o)
			continue
		}
		switch b, kind, left := in.next(); {
		case kind == rawFrame:
			dst = append(dst, b...)
		case left > 0 || len(b) > blockBytes:
			dst = fin.beginLong(dst, b, left, o)
		case kind == stringFrame:
			dst = fin.appendRDBString(dst, b, o)
		default:
			dst = fin.beginGroup(dst, &in, o)
		}
	}
	return dst
}

// appendRDBString appends a string as an integer, compressed, or as it is.
func (fin *Finisher) appendRDBString(dst, s []byte, o Options) []byte {
	if len(s) <= digitsMax {
		if n, ok := num.ParseInt64(s); ok && n == int64(int32(n)) {
			return appendInt(dst, n)
		}
	}
	if o.mayCompress(len(s)) {
		if out, ok := fin.tryCompressed(dst, s, o); ok {
			return out
		}
	}
	return append(appendLen(dst, uint64(len(s))), s...)
}

func appendInt(dst []byte, n int64) []byte {
	switch {
	case n == int64(int8(n)):
		return append(dst, lenEnc|encInt8, byte(n))
	case n == int64(int16(n)):
		return append(dst, lenEnc|encInt16, byte(n), byte(n>>8))
	}
	return binary.LittleEndian.AppendUint32(append(dst, lenEnc|encInt32), uint32(n))
}

// tryCompressed is appendCompressed, unless Options.Sampled says that it would not pay.
func (fin *Finisher) tryCompressed(dst, s []byte, o Options) (out []byte, ok bool) {
	y := fin.yields.of(len(s))
	if o.Sampled && y.skips() {
		return dst, false
	}
	out, ok = fin.appendCompressed(dst, s)
	saved := 0
	if ok {
		saved = len(s) - (len(out) - len(dst))
	}
	y.note(len(s), saved)
	return out, ok
}

// appendCompressed appends a string in LZF-compressed form. Both lengths stand before the
// compressed bytes but are known only afterwards, so the bytes are moved to make room.
func (fin *Finisher) appendCompressed(dst, s []byte) (out []byte, ok bool) {
	start := len(dst)
	out, ok = fin.packer.Append(dst, s, len(s)-compressGain)
	if !ok {
		return dst, false
	}
	var buf [1 + 2*9]byte
	head := appendCompressedHead(buf[:0], len(out)-start, len(s))
	out = append(out, head...)
	copy(out[start+len(head):], out[start:])
	copy(out[start:], head)
	return out, true
}

// appendCompressedHead appends what stands before the bytes of a compressed string.
func appendCompressedHead(dst []byte, compressed, size int) []byte {
	return appendLen(appendLen(append(dst, lenEnc|encLZF), uint64(compressed)), uint64(size))
}

// footerSize is the size in bytes of the end of a DUMP payload: its version (2) and its checksum
// (8).
const footerSize = 10

// AppendDump appends the DUMP payload of a record's value: type, value, version and checksum.
// scratch is a buffer for the frames; it is returned for reuse. The caller holds the lock of the
// record's shard.
func (fin *Finisher) AppendDump(dst, scratch []byte, rec mem.Handle, f *Form, o Options) (out, again []byte) {
	start := len(dst)
	o.atOnceMax = dumpTextMax
	dst = f.appendType(dst, rec)
	scratch = f.StageValue(scratch[:0], rec)
	dst = f.appendVersion(fin.Finish(dst, scratch, o), rec)
	return binary.LittleEndian.AppendUint64(dst, checksum.CRC64(0, dst[start:])), scratch
}

func (f *Form) appendType(dst []byte, rec mem.Handle) []byte {
	return append(dst, TypeNumber(f.typeOf(rec)))
}

func (f *Form) appendVersion(dst []byte, rec mem.Handle) []byte {
	return binary.LittleEndian.AppendUint16(dst, uint16(versionOf(f.typeOf(rec), f.Version)))
}

const (
	// dumpPart is about how many bytes of frames DumpParts encodes at once.
	dumpPart = 16 << 10
	// dumpTextMax is the length of the longest string that payloads of DUMP have in compressed form:
	// compression cannot pause.
	dumpTextMax = 64 << 10
)

// DumpParts is AppendDump for a large value. emit gets the parts of the payload, borrowed, one
// after the other; pause is called between any two elements, and between parts of a long string. Until
// DumpParts returns, the value must neither change nor move.
func (fin *Finisher) DumpParts(rec mem.Handle, f Form, o Options, emit func(part []byte), pause func()) {
	var out []byte
	sum := uint64(0)
	o.atOnceMax = dumpTextMax
	flush := func() {
		sum = checksum.CRC64(sum, out)
		emit(out)
		out = out[:0]
	}
	f.Part = func(staged []byte) []byte {
		pause()
		if len(staged) < dumpPart {
			return staged
		}
		out = fin.Finish(out, staged, o)
		flush()
		return staged[:0]
	}
	out = f.appendType(out, rec)
	if object.Load(rec).Type() == object.String && object.StringLen(rec) > dumpTextMax {
		text := object.StringView(rec, nil)
		out = appendLen(out, uint64(len(text)))
		for part := range slices.Chunk(text, pauseBytes) {
			out = append(out, part...)
			flush()
			pause()
		}
	} else {
		out = fin.Finish(out, f.StageValue(nil, rec), o)
	}
	out = f.appendVersion(out, rec)
	flush()
	emit(binary.LittleEndian.AppendUint64(out, sum))
}

// ValueLength returns the size of a value in an RDB file as DEBUG OBJECT reports it: without the
// type, and without the expiry time in front of a hash with TTLs on fields.
func (fin *Finisher) ValueLength(rec mem.Handle, f *Form, o Options) int {
	n := len(fin.Finish(nil, f.StageValue(nil, rec), o))
	if t := f.typeOf(rec); t == typeHashExpiry || t == typeHashPackExpiry || t == typeHashExpiryLast {
		n -= wordSize
	}
	return n
}
