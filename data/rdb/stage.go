package rdb

import (
	"encoding/binary"

	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/invariants"
)

// Track says which part of a key's access field is written.
type Track uint8

// Redis writes only the part that its eviction policy uses.
const (
	TrackNone Track = iota
	TrackIdle       // seconds without access
	TrackFreq       // the counter of accesses
)

// Form says in which form keys are written.
type Form struct {
	Version      int   // VersionMin to VersionMax, VersionTimed, VersionStreams or VersionValkey
	NowMs        int64 // Unix time, for idle times
	Track        Track
	DecayMinutes int // lfu-decay-time, for TrackFreq
	// OlderStreams has streams written without what needs VersionStreams, as it is in Valkey's versions.
	OlderStreams bool
	noFieldTTLs  bool // hashes are written without the TTLs of their fields

	// Part is called between two elements or nodes of a large value, if it is not nil. It takes the
	// whole frames that are staged so far, and returns those that are left, to continue behind
	// them.
	Part func(staged []byte) (left []byte)
}

// part calls Part if it is set.
//
//kvorum:inline
func (f *Form) part(dst []byte) []byte {
	if f.Part != nil {
		return f.Part(dst)
	}
	return dst
}

// StageKey appends the frames of a key: TTL, access, type, name and value. The caller holds the
// lock of the key's shard.
func (f *Form) StageKey(dst []byte, rec mem.Handle) []byte {
	dst = f.stageStart(dst, rec, f.typeOf(rec))
	dst = appendString(dst, object.Key(rec))
	return f.StageValue(dst, rec)
}

// StageHead appends the frames of a key before the parts of its value, which must be one that can
// be split. items is the number of elements, or of bytes of a string or JSON text; nodes is the number of nodes
// of a list or a stream. The bytes of a string follow without frames.
func (f *Form) StageHead(dst []byte, rec mem.Handle, items, nodes int) []byte {
	d := object.Load(rec)
	if d.Type() == object.String {
		dst = appendString(f.stageStart(dst, rec, typeString), object.Key(rec))
		return appendLongFrame(dst, items)
	}
	t := f.typeOf(rec)
	dst = f.stageStart(dst, rec, t)
	dst = appendString(dst, object.Key(rec))
	switch {
	case d.Type() == object.JSON:
		return appendLongFrame(appendJSONStart(dst), items)
	case t == typeHashExpiry:
		dst = appendWordFrame(dst, baseParted)
	case d.Type() == object.Stream:
		items = nodes - emptiedNodes(rec)
	case t == typeQuicklist2:
		items = nodes
	}
	return appendLenFrame(dst, items)
}

// stageStart appends what precedes the name of a key whose value has type t.
func (f *Form) stageStart(dst []byte, rec mem.Handle, t byte) []byte {
	dst, start := openRaw(dst)
	if expiry := object.Expiry(rec); expiry >= 0 {
		dst = binary.LittleEndian.AppendUint64(append(dst, opExpireMs), uint64(expiry))
	}
	access := object.Load(rec).Access()
	switch f.Track {
	case TrackIdle:
		dst = appendLen(append(dst, opIdle), uint64(idleSeconds(access, f.NowMs)))
	case TrackFreq:
		dst = append(dst, opFreq, f.frequency(access))
	}
	return closeRaw(append(dst, TypeNumber(t)), start)
}

// typeOf returns the RDB type in which a value is written.
func (f *Form) typeOf(rec mem.Handle) byte {
	of := object.Load(rec).Type()
	if object.Load(rec).Compressed() {
		invariants.Fail("rdb: a compressed %s is written as a plain one", of.Name())
	}
	t := codecs[of].typeOf(*f, rec)
	if formats[t].build == nil {
		invariants.Fail("rdb: a %s is written as type %d, which could not be loaded: it has no row in types.go", of.Name(), t)
	}
	return t
}

// asListpack reports whether a value is a listpack that can be written as it is, which is so from a version on.
func (f *Form) asListpack(rec mem.Handle, version int) bool {
	return object.Load(rec).Encoding() == object.EncListpack && f.Version >= version && !ambiguous(rec)
}

// ambiguous reports whether a value that is one listpack has an entry that older and newer servers read differently. The version of a
// file does not tell who will read it, so such a value is written element by element.
//
// COMPAT: ambiguous-entries: streams have no such form, and are written as Redis 7 does it.
func ambiguous(rec mem.Handle) bool { return listpack.Ambiguous(object.PackedBytes(rec)) }

// Versions that brought new types of values.
const (
	versionListpacks   = 10 // hashes, sorted sets and lists as listpacks
	versionSetListpack = 11 // sets as listpacks; active times of a stream's consumers
)

// StageValue appends the frames of a record's value, without type and name.
func (f *Form) StageValue(dst []byte, rec mem.Handle) []byte {
	return codecs[object.Load(rec).Type()].stage(*f, dst, rec)
}

// StageElement appends the frames of an element of a hash, a set or a sorted set. timed says that
// fields of the hash had TTLs when StageHead was called.
func (f *Form) StageElement(dst []byte, t object.Type, timed bool, elem mem.Handle) []byte {
	switch t {
	case object.Hash:
		name, value := object.ElementPair(elem)
		if timed {
			return f.appendTimed(dst, name, value, object.ElementExpiry(elem), baseParted)
		}
		return appendString(appendString(dst, name), value)
	case object.ZSet:
		return appendScored(dst, object.ElementName(elem), object.ElementScore(elem))
	case object.Set:
		return appendString(dst, object.ElementName(elem))
	}
	invariants.Fail("rdb: the elements of a %s cannot be staged one by one", t.Name())
	return nil
}
