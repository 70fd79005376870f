package place

import (
	"crypto/md5"
	"encoding/binary"
	"hash/crc32"
	"math/bits"

	"kvorum/base/murmur"
)

// hash is one of the hash functions, as its place in [Hashes].
type hash uint8

const (
	oneAtATime hash = iota
	md5Start
	crc16
	crc32High
	crc32a
	fnv1x64
	fnv1ax64
	fnv1x32
	fnv1ax32
	hsieh
	murmur2
	jenkins
)

// Hashes returns the names of all hash functions.
func Hashes() []string {
	return []string{"one_at_a_time", "md5", "crc16", "crc32", "crc32a", "fnv1_64", "fnv1a_64",
		"fnv1_32", "fnv1a_32", "hsieh", "murmur", "jenkins"}
}

const (
	fnvPrime32 = 16777619
	fnvBegin32 = 2166136261
	fnvPrime64 = 0x1b3      // lower half of the prime for 64 bits: nutcracker uses only this half of the sum
	fnvBegin64 = 0x84222325 // lower half of the first value for 64 bits
)

// sum returns the hash of the part of a key that counts.
func (h hash) sum(key []byte) uint32 {
	if len(key) == 0 {
		return 0 // nutcracker does not call the function then
	}
	switch h {
	case fnv1ax64:
		return fnv1a(key, fnvBegin64, fnvPrime64)
	case fnv1ax32:
		return fnv1a(key, fnvBegin32, fnvPrime32)
	case fnv1x64:
		return fnv1(key, fnvBegin64, fnvPrime64)
	case fnv1x32:
		return fnv1(key, fnvBegin32, fnvPrime32)
	case md5Start:
		digest := md5.Sum(key)
		return binary.LittleEndian.Uint32(digest[:])
	case crc16:
		return sumCRC16(key)
	case crc32High:
		return crc32.ChecksumIEEE(key) >> 16 & 0x7fff
	case crc32a:
		return crc32.ChecksumIEEE(key)
	case oneAtATime:
		return sumOneAtATime(key)
	case hsieh:
		return sumHsieh(key)
	case murmur2:
		return murmur.Sum32(key, uint32(len(key))*0xdeadbeef)
	default:
		return sumJenkins(key)
	}
}

// signed returns a byte as C's char is on x86: bytes from 0x80 on are negative, and become numbers
// of 32 bits whose upper bits are set.
func signed(b byte) uint32 { return uint32(int32(int8(b))) }

func fnv1a(key []byte, h, prime uint32) uint32 {
	for _, b := range key {
		h = (h ^ signed(b)) * prime
	}
	return h
}

func fnv1(key []byte, h, prime uint32) uint32 {
	for _, b := range key {
		h = h*prime ^ signed(b)
	}
	return h
}

// sumOneAtATime is Bob Jenkins's one-at-a-time hash.
func sumOneAtATime(key []byte) uint32 {
	h := uint32(0)
	for _, b := range key {
		h += signed(b)
		h += h << 10
		h ^= h >> 6
	}
	h += h << 3
	h ^= h >> 11
	return h + h<<15
}

var crc16Table = makeCRC16Table()

// makeCRC16Table returns what each byte adds to a CRC16 with the polynomial 0x1021.
func makeCRC16Table() *[256]uint32 {
	t := new([256]uint32)
	for i := range t {
		c := uint16(i) << 8
		for range 8 {
			high := c >> 15
			c <<= 1
			if high != 0 {
				c ^= 0x1021
			}
		}
		t[i] = uint32(c)
	}
	return t
}

// sumCRC16 returns the CRC16 in the lower half. The upper half has the bits that were shifted out,
// and nutcracker uses them.
func sumCRC16(key []byte) uint32 {
	c := uint32(0)
	for _, b := range key {
		c = c<<8 ^ crc16Table[byte(c>>8)^b]
	}
	return c
}

// sumHsieh is Paul Hsieh's SuperFastHash, beginning with 0 instead of the length.
func sumHsieh(key []byte) uint32 {
	h := uint32(0)
	for ; len(key) >= 4; key = key[4:] {
		h += uint32(binary.LittleEndian.Uint16(key))
		h = h<<16 ^ uint32(binary.LittleEndian.Uint16(key[2:]))<<11 ^ h
		h += h >> 11
	}
	switch len(key) {
	case 3:
		h += uint32(binary.LittleEndian.Uint16(key))
		h ^= h << 16
		h ^= signed(key[2]) << 18
		h += h >> 11
	case 2:
		h += uint32(binary.LittleEndian.Uint16(key))
		h ^= h << 11
		h += h >> 17
	case 1:
		h += uint32(key[0])
		h ^= h << 10
		h += h >> 1
	}
	h ^= h << 3
	h += h >> 5
	h ^= h << 4
	h += h >> 17
	h ^= h << 25
	return h + h>>6
}

// sumJenkins is Bob Jenkins's lookup3, with 13 as its initial value.
func sumJenkins(key []byte) uint32 {
	a := 0xdeadbeef + uint32(len(key)) + 13
	b, c := a, a
	for ; len(key) > 12; key = key[12:] {
		a += binary.LittleEndian.Uint32(key)
		b += binary.LittleEndian.Uint32(key[4:])
		c += binary.LittleEndian.Uint32(key[8:])

		a = (a - c) ^ bits.RotateLeft32(c, 4)
		c += b
		b = (b - a) ^ bits.RotateLeft32(a, 6)
		a += c
		c = (c - b) ^ bits.RotateLeft32(b, 8)
		b += a
		a = (a - c) ^ bits.RotateLeft32(c, 16)
		c += b
		b = (b - a) ^ bits.RotateLeft32(a, 19)
		a += c
		c = (c - b) ^ bits.RotateLeft32(b, 4)
		b += a
	}
	a += tail(key[:min(4, len(key))])
	if len(key) > 4 {
		b += tail(key[4:min(8, len(key))])
	}
	if len(key) > 8 {
		c += tail(key[8:])
	}
	c = (c ^ b) - bits.RotateLeft32(b, 14)
	a = (a ^ c) - bits.RotateLeft32(c, 11)
	b = (b ^ a) - bits.RotateLeft32(a, 25)
	c = (c ^ b) - bits.RotateLeft32(b, 16)
	a = (a ^ c) - bits.RotateLeft32(c, 4)
	b = (b ^ a) - bits.RotateLeft32(a, 14)
	return (c ^ b) - bits.RotateLeft32(b, 24)
}

// tail returns up to four bytes as a number, the first byte lowest.
func tail(p []byte) uint32 {
	n := uint32(0)
	for i, b := range p {
		n |= uint32(b) << (8 * i)
	}
	return n
}
