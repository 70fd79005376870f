package rdb

import (
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// StageCompressed is StageKey for a compressed record, except that it leaves out the bytes of the plain value, which belong before the
// last trailer bytes. So a snapshot can decompress them later, without a lock. ok is false, and nothing is appended, if the version
// may have no type that takes the value as it is.
func (f *Form) StageCompressed(dst []byte, rec mem.Handle) (out []byte, trailer int, ok bool) {
	v := object.CompressedOf(rec)
	var t byte
	since := versionListpacks
	switch of := object.Load(rec).Type(); {
	case of == object.String:
		t, since = typeString, VersionMin
	case of == object.JSON:
		dst = appendString(f.stageStart(dst, rec, typeModule), object.Key(rec))
		dst = appendStringFrame(appendJSONStart(dst), v.Size)
		out = appendModuleEnd(dst)
		return out, len(out) - len(dst), true
	case v.Encoding == object.EncIntset:
		t, since = typeIntset, VersionMin
	case v.Size >= listpack.AmbiguousSizeMin: // only its entries tell whether the listpack can be written
		return dst, 0, false
	case of == object.Set:
		t, since = typeSetListpack, versionSetListpack
	case of == object.Hash:
		t = typeHashListpack
	case of == object.ZSet:
		t = typeZSetListpack
	case of == object.List:
		t = typeQuicklist2
	default: // a new type that uses listpacks is staged by its codec
		return dst, 0, false
	}
	if f.Version < since {
		return dst, 0, false
	}
	dst = appendString(f.stageStart(dst, rec, t), object.Key(rec))
	if t == typeQuicklist2 {
		dst = append(appendLenFrame(dst, 1), 1, 0, 0, 0, nodePacked)
	}
	return appendStringFrame(dst, v.Size), 0, true
}
