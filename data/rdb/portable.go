package rdb

import (
	"encoding/binary"
	"slices"

	"kvorum/base/checksum"
	"kvorum/data/mem"
)

// A server rejects a payload of a version that it does not know, whatever the value is, and a replica or an AOF then goes on without
// the key. Only the versions up to VersionMax are common to Redis and Valkey. So a payload that is propagated gets such a version:
//
//	old enough                           stays as it is
//	newer, but the value's type is old   copied, with another version and checksum
//	all others                           written anew from the record
//
// A payload with an ambiguous listpack is written anew whatever its version is: some readers would crash on it.

// Portable returns a payload for the record rec, which was built from payload, that all readers of f.Version can load; nil if payload
// is one. f.Version is at most VersionMax. The result has no TTLs of hash fields, and a stream gets VersionStreams if f.ofStream says so.
// ambiguous is what Builder.Ambiguous said of payload, and pause is that of DumpParts.
func (fin *Finisher) Portable(payload []byte, ambiguous bool, rec mem.Handle, f Form, o Options, pause func()) (out []byte) {
	if payload[0] <= newestType(f.Version) && emptiedNodes(rec) == 0 && !ambiguous {
		return Restamp(payload, f.Version, pause)
	}
	f.noFieldTTLs = true
	out = make([]byte, 0, len(payload))
	fin.DumpParts(rec, f, o, func(part []byte) { out = append(out, part...) }, pause)
	return out
}

// newestType returns the highest number of a type in a version up to VersionMax.
func newestType(version int) byte {
	switch {
	case version >= versionSetListpack:
		return typeStream3
	case version >= versionListpacks:
		return typeStream2
	}
	return typeStream1
}

// Restamp returns a copy of a payload with a lower version, nil if its version is not above the given one. The caller knows that the
// content is valid there. pause is called between two parts of a long payload.
func Restamp(payload []byte, version int, pause func()) []byte {
	if payloadVersion(payload) <= version {
		return nil
	}
	out, sum := make([]byte, 0, len(payload)), uint64(0)
	for part := range slices.Chunk(payload[:len(payload)-footerSize], pauseBytes) {
		out, sum = append(out, part...), checksum.CRC64(sum, part)
		pause()
	}
	body := len(out)
	out = binary.LittleEndian.AppendUint16(out, uint16(version))
	return binary.LittleEndian.AppendUint64(out, checksum.CRC64(sum, out[body:]))
}
