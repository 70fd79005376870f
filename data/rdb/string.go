package rdb

import (
	"kvorum/data/mem"
	"kvorum/data/object"
)

// stringCodec is the codec of strings.
type stringCodec struct{}

func (stringCodec) typeOf(Form, mem.Handle) byte { return typeString }

func (stringCodec) digest(d *Digest, rec mem.Handle) {
	var digits [24]byte
	d.Mix(object.StringView(rec, digits[:]))
}

func (stringCodec) stage(_ Form, dst []byte, rec mem.Handle) []byte {
	var digits [24]byte
	return appendString(dst, object.StringView(rec, digits[:]))
}

func (b *Builder) buildString(in *input, to target, _ byte) mem.Handle {
	if in.src != nil {
		return buildLongString(in, to)
	}
	s := in.string()
	if in.err != nil {
		return 0
	}
	enc, n := object.StringEncoding(s)
	h := to.arena.Alloc(object.Size(len(to.key), object.StringPayload(enc, len(s)), to.expiry), mem.KindRecord)
	if b.Pause != nil && len(s) > pauseBytes {
		object.WriteLongString(to.arena, h, to.key, s, to.access, to.expiry, b.Pause)
	} else {
		object.WriteString(to.arena, h, to.key, s, enc, n, to.access, to.expiry)
	}
	return h
}

// buildLongString reads a string that Scanner.LeaveLongStrings has left in the file, part by part.
func buildLongString(in *input, to target) mem.Handle {
	size := int(in.length())
	if in.err != nil {
		return 0
	}
	h := object.NewString(to.arena, to.key, nil, size, size, to.access, to.expiry)
	for at := 0; at < size && in.err == nil; at += readChunk {
		part := in.next(min(readChunk, size-at))
		copy(object.WritableRange(h, at, at+len(part)), part)
	}
	return h
}

var stringCommands = rewriter{"", (*Commander).beginText, 0, nil}
