package rdb

import (
	"crypto/sha1"
	"encoding/binary"

	"kvorum/data/mem"
	"kvorum/data/object"
)

// Digest is computed as Redis does it, so that the data of two servers, also of a Redis and a
// kvorum, can be compared by 40 characters.
//
//	add(x):  digest ^= SHA1(x)                      order does not matter
//	mix(x):  digest ^= SHA1(x); digest = SHA1(digest)    order matters
//
//	key:      mix key, mix type, then by type
//	          string: mix it
//	          list: mix each element
//	          set: add each member
//	          hash, sorted set: add, for each field or member, its digest
//	          (mix field, mix value, with a TTL add "!!hexpire!!"; mix member, mix score)
//	          stream: for each entry mix "ms.seq", each field and its value
//	          and with a TTL add "!!expire!!"
//	dataset:  for each database that has keys: mix its number, add each key's
//
// Numbers are 32 bits, big endian. Source: DEBUG DIGEST of 7.2, checked by
// comparison.
type Digest [sha1.Size]byte

// Add adds bytes whose order among others does not matter.
func (d *Digest) Add(x []byte) {
	for i, b := range sha1.Sum(x) {
		d[i] ^= b
	}
}

// Mix adds bytes whose order matters.
func (d *Digest) Mix(x []byte) {
	d.Add(x)
	*d = sha1.Sum(d[:])
}

// MixNumber is Mix for a number.
func (d *Digest) MixNumber(n int) {
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], uint32(n))
	d.Mix(b[:])
}

var (
	expireMark      = []byte("!!expire!!")
	fieldExpireMark = []byte("!!hexpire!!")
)

// MixValue mixes type, value and TTL of a record.
func (d *Digest) MixValue(rec mem.Handle) {
	row := &codecs[object.Load(rec).Type()]
	d.MixNumber(row.redisType)
	row.digest(d, rec)
	if object.Expiry(rec) >= 0 {
		d.Add(expireMark)
	}
}
