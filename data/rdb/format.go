package rdb

import (
	"bytes"
	"cmp"
)

// Versions of the format.
const (
	// COMPAT: rdb-version: version 10 is written unless 11 is asked for, so that Redis 7.0 can read
	// it.
	//
	// VersionMin and VersionMax are the limits of what can be written. Every server from Redis 7.0
	// on reads VersionDefault.
	VersionMin     = 9
	VersionDefault = 10
	VersionMax     = 11
	// VersionFunctions is the first version that can contain libraries of functions.
	VersionFunctions = 10
	// VersionTimed is written for a hash with TTLs on fields, whatever version was chosen, because
	// no earlier version has a form for it. Valkey does not read this version.
	VersionTimed = 12
	// VersionStreams is written, in the same way, for a stream with released entries or idempotent
	// producers. It is that of Redis 8.8.
	VersionStreams = 14
	// VersionValkey is that of Valkey 9.0 and 9.1, for files that these servers are to read.
	VersionValkey = VersionValkeyMin
	// VersionRead is the newest version of Redis that can be read: that of Redis 8.12.
	VersionRead = 17
	// VersionValkeyMin and VersionValkeyRead are the limits of what can be read of the versions that
	// Valkey has for itself: those of Valkey 9.0 and 9.2. Older releases of Valkey write version 11.
	VersionValkeyMin  = 80
	VersionValkeyRead = 81
)

// HeadSize is the length of what every file begins with: a magic word and the version, as in REDIS0012 and VALKEY080.
const HeadSize = 9

const (
	magic       = "REDIS"
	magicValkey = "VALKEY"
	magicPacked = "VCS" // a whole file compressed by Valkey 9.2
)

// readable reports whether files and payloads of a version can be read.
func readable(version int) bool {
	return version >= 1 && version <= VersionRead || version >= VersionValkeyMin && version <= VersionValkeyRead
}

// IsFile reports whether a file that begins with these bytes is an RDB file. HeadSize bytes are enough.
func IsFile(head []byte) bool {
	return bytes.HasPrefix(head, []byte(magic)) || bytes.HasPrefix(head, []byte(magicValkey)) || bytes.HasPrefix(head, []byte(magicPacked))
}

// Types of values. Each has a row in formats.
const (
	typeString       = 0
	typeList         = 1
	typeSet          = 2
	typeZSet         = 3 // scores as text
	typeHash         = 4
	typeZSet2        = 5 // scores as 8 bytes
	typeModuleOld    = 6
	typeModule       = 7
	typeZipmap       = 9
	typeListZiplist  = 10
	typeIntset       = 11
	typeZSetZiplist  = 12
	typeHashZiplist  = 13
	typeQuicklist    = 14 // quicklist of ziplists
	typeStream1      = 15
	typeHashListpack = 16
	typeZSetListpack = 17
	typeQuicklist2   = 18 // quicklist of listpacks
	typeStream2      = 19
	typeSetListpack  = 20
	typeStream3      = 21

	// Hashes with TTLs on fields, as Redis 7.4 writes them. The "old" types are from its release
	// candidates.
	typeHashExpiryOld     = 22
	typeHashPackExpiryOld = 23
	typeHashExpiry        = 24
	typeHashPackExpiry    = 25

	// Types of Redis 8.
	typeStream4       = 26 // with the ids of idempotent producers
	typeStream5       = 27 // with pending entries that no consumer has
	typeArray         = 28
	typeNamedPack     = 29 // hash: names of all fields, then a listpack of their values
	typeNamedPackRef  = 30 // hash: listpack of the number of a template, which has the names, and the values
	typeNamed         = 31 // hash: names of all fields, then their values
	typeNamedRef      = 32 // hash: number of a template, which has the names, then the values
	typeBitmap        = 33
	typeSetPackExpiry = 34 // set with TTLs on members
	typeSetExpiry     = 35 // set with TTLs on members
	typeRate          = 36 // state of a rate limiter

	// ofValkey marks the types that Valkey numbers in its own way, from ownTypes on.
	ofValkey           = 1 << 7
	ownTypes           = typeHashExpiryOld
	typeHashExpiryLast = ofValkey | 22 // hash whose fields have their expiry times behind their values
	typePathHash       = ofValkey | 23
)

// typeOf returns the type that a number stands for in a file or payload of Redis or Valkey. ok is
// false if the number is unknown.
func typeOf(number byte, valkey bool) (t byte, ok bool) {
	t = number
	if valkey && number >= ownTypes {
		t |= ofValkey
	}
	return t, number < ofValkey && t != typeModuleOld && formats[t].name != ""
}

// typeName returns the name that redis-check-rdb or valkey-check-rdb prints for a type of values.
func typeName(t byte) string { return cmp.Or(formats[t].name, "unknown") }

// Opcodes: first bytes of what is not a key.
const (
	opUsed         = 107 // Redis Enterprise: when a key was used
	opSlot         = 121 // Redis Enterprise: slot of the keys that follow
	opKeep         = 241 // Redis: the next key must not be evicted
	opTemplate     = 242 // Redis: names of fields that several hashes share
	opCommand      = 242 // Valkey: a command that changes keys which were sent already
	opKeyMeta      = 243 // Redis: what modules keep with the next key
	opSlotImport   = 243 // Valkey: slots that were on their way to the server
	opSlotInfo     = 244
	opFunction     = 245
	opFunctionOld  = 246
	opModuleAux    = 247
	opIdle         = 248
	opFreq         = 249
	opAux          = 250
	opResize       = 251
	opExpireMs     = 252
	opExpire       = 253
	opSelect       = 254
	opEOF          = 255
	firstOperation = opKeep
)

// Opcodes of the parts of a module's value.
const (
	modEOF    = 0
	modInt    = 1
	modUint   = 2
	modFloat  = 3
	modDouble = 4
	modString = 5
)

// The first byte of a string or a length. Its two highest bits say how the length is written
// (len...), or that a special encoding of a string (enc...) follows in the other bits.
const (
	len6   = 0 << 6
	len14  = 1 << 6
	len32  = 0x80
	len64  = 0x81
	lenEnc = 3 << 6

	encInt8  = 0
	encInt16 = 1
	encInt32 = 2
	encLZF   = 3
)

// Kinds of nodes in a quicklist: one plain element, or a listpack.
const (
	nodePlain  = 1
	nodePacked = 2
)

// Values of the length byte of a text score that stand for a special score.
const (
	scoreNaN    = 253
	scorePosInf = 254
	scoreNegInf = 255
)
