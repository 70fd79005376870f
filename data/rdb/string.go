package rdb

import (
	"kvorum/data/mem"
	"kvorum/data/object"
)

func (b *Builder) buildString(in *input, to target) mem.Handle {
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
