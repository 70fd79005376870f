package rdb

import (
	"slices"

	"kvorum/data/ds/lzf"
	"kvorum/internal/invariants"
)

// A long string reaches the Finisher in parts, and must not be collected: it may have gigabytes. But in a file the compressed length stands
// before the compressed bytes. So the string is compressed block by block, and only the results are held back until its end. LZF has no
// header and refers only backwards, so these results, one after the other, are a compressed form of the whole:
//
//	| LZF | compressed length | length | block 0, compressed | block 1, compressed | ...
//
// As soon as they exceed heldMax, or the length of the string, it is written as it is: first the held blocks, decompressed one at a time, and
// then the rest as it comes. No allocation or copy is larger than a block.
//
// COMPAT: rdb-long-strings: Redis compresses a string of any length at once.

const (
	blockBytes = 256 << 10
	// heldMax bounds the compressed bytes that are held back. It suffices for a sparse bitmap of 512 MB, as LZF shrinks at most 88 to 1.
	heldMax = 8 << 20
)

// longString is the string whose parts a Finisher is getting.
type longString struct {
	size, left int // its length, and the bytes that are still to come

	compresses bool
	held       [][]byte // the blocks so far, compressed
	heldBytes  int
	block      []byte // bytes of the next block so far
	scratch    []byte
}

// beginLong begins a long string with its first bytes b; left is how many are still to come.
func (fin *Finisher) beginLong(dst, b []byte, left int, o Options) []byte {
	s := &fin.long
	s.size, s.left = len(b)+left, len(b)+left
	s.compresses = o.mayCompress(s.size) && !(o.Sampled && fin.yields.of(s.size).skips())
	if !s.compresses {
		dst = appendLen(dst, uint64(s.size))
	}
	return fin.addLong(dst, b)
}

// addLong adds the next bytes of a long string.
func (fin *Finisher) addLong(dst, b []byte) []byte {
	s := &fin.long
	for len(b) > 0 {
		n := min(len(b), blockBytes-len(s.block))
		s.left -= n
		if s.compresses {
			s.block = append(s.block, b[:n]...)
			dst = fin.compressBlock(dst)
		} else {
			dst = fin.part(append(dst, b[:n]...))
		}
		b = b[n:]
	}
	return dst
}

// compressBlock compresses the next block if it is whole. After the last one, it appends the string.
func (fin *Finisher) compressBlock(dst []byte) []byte {
	s := &fin.long
	if len(s.block) < blockBytes && s.left > 0 {
		return dst
	}

	var fits bool
	s.scratch, fits = fin.packer.Append(s.scratch[:0], s.block, min(s.size-compressGain, heldMax)-s.heldBytes)
	if !fits {
		return fin.stopCompressing(dst)
	}
	s.held = append(s.held, slices.Clone(s.scratch))
	s.heldBytes += len(s.scratch)
	s.block = s.block[:0]
	if s.left > 0 {
		return dst
	}

	dst = appendCompressedHead(dst, s.heldBytes, s.size)
	for _, packed := range s.held {
		dst = fin.part(append(dst, packed...))
	}
	fin.endCompression(s.size - s.heldBytes)
	return dst
}

// stopCompressing appends the string so far as it is.
func (fin *Finisher) stopCompressing(dst []byte) []byte {
	s := &fin.long
	dst = appendLen(dst, uint64(s.size))
	for i, packed := range s.held {
		start := len(dst)
		dst = slices.Grow(dst, blockBytes)[:start+blockBytes]
		if !lzf.Unpack(dst[start:], packed) {
			invariants.Fail("rdb: block %d of a string of %d bytes cannot be decompressed", i, s.size)
		}
		dst = fin.part(dst)
	}
	dst = fin.part(append(dst, s.block...))
	fin.endCompression(0)
	return dst
}

// endCompression drops what was held back. saved is how many bytes the compression has saved.
func (fin *Finisher) endCompression(saved int) {
	s := &fin.long
	fin.yields.of(s.size).note(s.size, saved)
	s.compresses, s.held, s.heldBytes, s.block = false, nil, 0, s.block[:0]
}

// part calls Part if it is set.
func (fin *Finisher) part(dst []byte) []byte {
	if fin.Part != nil {
		return fin.Part(dst)
	}
	return dst
}
