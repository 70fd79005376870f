package rdb

import (
	"encoding/binary"
	"fmt"
)

// AppendHead appends the start of a file: the magic word and the version.
func AppendHead(dst []byte, version int) []byte {
	if version >= VersionValkeyMin {
		return fmt.Appendf(dst, "%s%03d", magicValkey, version)
	}
	return fmt.Appendf(dst, "%s%04d", magic, version)
}

// AppendAux appends an aux field, which tells something about the file.
func (fin *Finisher) AppendAux(dst []byte, name, text string) []byte {
	dst = fin.appendRDBString(append(dst, opAux), []byte(name), Options{})
	return fin.appendRDBString(dst, []byte(text), Options{})
}

// AppendDB appends the number of a database, whose keys follow, and about how many keys it has:
// all, and those with a TTL.
func AppendDB(dst []byte, db int, keys, volatile int64) []byte {
	dst = appendLen(append(dst, opSelect), uint64(db))
	return appendLen(appendLen(append(dst, opResize), uint64(keys)), uint64(volatile))
}

// AppendFunction appends a library of functions, given by its code.
func (fin *Finisher) AppendFunction(dst, code []byte, o Options) []byte {
	return fin.appendRDBString(append(dst, opFunction), code, o)
}

// AppendEnd appends the end mark of a file. The checksum of all bytes up to and including the mark
// follows it (AppendSum).
func AppendEnd(dst []byte) []byte { return append(dst, opEOF) }

// AppendSum appends the checksum of the file; 0 means that it has none.
func AppendSum(dst []byte, sum uint64) []byte { return binary.LittleEndian.AppendUint64(dst, sum) }

// AppendKey appends a key that was read from a file, with its TTL. value is as for AppendPayload. The file that is written must have at
// least the version of that one, and both must be of Redis or both of Valkey.
func AppendKey(dst []byte, it *Item, value []byte) []byte {
	if it.Expiry >= 0 {
		dst = binary.LittleEndian.AppendUint64(append(dst, opExpireMs), uint64(it.Expiry))
	}
	dst = appendLen(append(dst, TypeNumber(it.Type)), uint64(len(it.Key)))
	return append(append(dst, it.Key...), value...)
}
