package rdb

import (
	"encoding/binary"
	"slices"

	"kvorum/base/checksum"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Recoder writes payloads of DUMP anew. Redis does not read those of Valkey 9, and Valkey 9 does not read those of Redis 7.4
// and later versions. The zero value is ready. One goroutine uses it, which must call Close at the end.
type Recoder struct {
	builder  Builder
	finisher Finisher
	arena    *mem.Arena
	frames   []byte
	out      []byte
}

// For returns a payload in a version that Valkey 9 reads, or one that Redis reads, if the version of the given one is the
// other's own. The new payload is good until the next call. A payload with a value that cannot be built stays as it is.
func (r *Recoder) For(valkey bool, payload []byte) []byte {
	if len(payload) < footerSize {
		return payload
	}
	from := payloadVersion(payload)
	if from < VersionTimed || valkey == (from >= VersionValkeyMin) {
		return payload
	}
	rec, err := r.build([]byte("value"), payload)
	if err != nil {
		return payload
	}
	form := Form{Version: VersionDefault}
	if valkey {
		form.Version = VersionValkey
	}
	r.out, r.frames = r.finisher.AppendDump(r.out[:0], r.frames, rec, &form, Options{Compress: true})
	object.Free(rec)
	return r.out
}

// Compressed returns a payload in which long strings and arrays are compressed, as in an RDB file; DUMP leaves them as they are. A
// payload that does not get shorter, or cannot be built, stays as it is.
func (r *Recoder) Compressed(payload []byte) []byte {
	if len(payload) <= footerSize || payload[0] != typeString && payload[0] != typeModule { // other types depend on the version
		return payload
	}
	rec, err := r.build([]byte("value"), payload)
	if err != nil {
		return payload
	}
	defer object.Free(rec)
	out, form := []byte{payload[0]}, Form{Version: VersionDefault}
	form.Part = func(staged []byte) []byte {
		out = r.finisher.Finish(out, staged, Options{Compress: true})
		return staged[:0]
	}
	form.Part(form.StageValue(nil, rec))
	out = binary.LittleEndian.AppendUint16(out, uint16(payloadVersion(payload)))
	if out = AppendSum(out, checksum.CRC64(0, out)); len(out) < len(payload) {
		return out
	}
	return payload
}

// Stream returns the payload of a stream in a version from VersionMin to VersionMax, and nil for a payload of another type. With newer,
// a stream that needs VersionStreams gets that version. The result is good until the next call.
func (r *Recoder) Stream(payload []byte, version int, newer bool) ([]byte, error) {
	if len(payload) <= footerSize || !slices.Contains([]byte{typeStream1, typeStream2, typeStream3, typeStream4, typeStream5}, payload[0]) {
		return nil, nil
	}
	rec, err := r.build([]byte("value"), payload)
	if err != nil {
		return nil, err
	}
	defer object.Free(rec)
	r.out, r.frames = r.finisher.AppendDump(r.out[:0], r.frames, rec, &Form{Version: version, OlderStreams: !newer}, Options{Compress: true})
	return r.out, nil
}

// AppendCommands appends the commands that give a key that does not exist the value in a payload, for servers that cannot read the payload.
func (r *Recoder) AppendCommands(dst, key, payload []byte) ([]byte, error) {
	rec, err := r.build(key, payload)
	if err != nil {
		return dst, err
	}
	defer object.Free(rec)
	form := Form{Version: VersionMax, OlderStreams: true}
	r.frames = form.StageKey(r.frames[:0], rec)
	return new(Commander).Append(dst, r.frames), nil
}

func (r *Recoder) build(key, payload []byte) (mem.Handle, error) {
	if r.arena == nil {
		r.arena = mem.NewArena()
		r.builder.Limits = DefaultLimits()
	}
	return r.builder.BuildPayload(r.arena, key, payload, 0, false)
}

// Close frees the memory outside of Go's heap.
func (r *Recoder) Close() {
	if r.arena != nil {
		r.arena.Close()
		r.arena = nil
	}
}
