package rdb

import (
	"slices"

	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/list"
	"kvorum/internal/invariants"
)

// listCodec is the codec of lists.
type listCodec struct{}

func (listCodec) typeOf(f Form, rec mem.Handle) byte {
	if f.Version < versionListpacks || object.Load(rec).Encoding() == object.EncListpack && ambiguous(rec) {
		return typeList
	}
	return typeQuicklist2
}

// digest mixes the elements into the digest, in order.
func (listCodec) digest(d *Digest, rec mem.Handle) {
	var l list.List
	var buf []byte
	var digits [24]byte
	l.Open(rec, list.Limits{}, &buf)
	var at list.Cursor
	for l.At(0, &at); at.Valid(); at.Next() {
		d.Mix(at.Value().Bytes(digits[:]))
	}
}

func (c listCodec) stage(f Form, dst []byte, rec mem.Handle) []byte {
	var l list.List
	var buf []byte
	l.Open(rec, list.Limits{}, &buf)
	if c.typeOf(f, rec) == typeList {
		f.Version = VersionMin // in which nodes are staged as their elements
		dst = appendLenFrame(dst, l.Len())
	} else {
		dst = appendLenFrame(dst, l.NodeCount())
	}
	l.Blocks(func(block []byte) { dst = f.part(f.stageListBlock(dst, block)) })
	return dst
}

// StageListNode appends the frames of a list node, given as its listpack lp.
func (f *Form) StageListNode(dst, lp []byte) []byte {
	if f.Version >= versionListpacks {
		container, content := listNodeContent(lp)
		return appendString(append(dst, 1, 0, 0, 0, container), content)
	}
	var digits [24]byte
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		var v listpack.Value
		v, p = listpack.At(lp, p)
		dst = appendString(dst, v.Bytes(digits[:]))
	}
	return dst
}

// listNodeContent returns the kind and the bytes, borrowed, that a file has for a list node. A node with an ambiguous entry has no
// other entries (I2 of package list), so it can be a plain node, which all servers read alike.
func listNodeContent(lp []byte) (container byte, content []byte) {
	if !listpack.Ambiguous(lp) {
		return nodePacked, lp
	}
	v, next := listpack.At(lp, listpack.HeaderSize)
	if next != listpack.End(lp) {
		invariants.Fail("rdb: a list node of %d bytes has %d entries", len(lp), listpack.Count(lp))
	}
	return nodePlain, v.Str
}

// stageListBlock is StageListNode for a block, which may be compressed.
func (f *Form) stageListBlock(dst, block []byte) []byte {
	if !list.Compressed(block) {
		return f.StageListNode(dst, listpack.Open(block))
	}
	size := list.NodeSize(block)
	if f.Version < versionListpacks || size >= listpack.AmbiguousSizeMin {
		lp := make([]byte, size)
		list.ReadNode(lp, block)
		return f.StageListNode(dst, lp)
	}
	dst = appendStringFrame(append(dst, 1, 0, 0, 0, nodePacked), size)
	start := len(dst)
	dst = slices.Grow(dst, size)[:start+size]
	list.ReadNode(dst[start:], block)
	return dst
}

// listBatch is about how many bytes of entries are appended to a list at once.
const listBatch = list.NodeBytes

func (b *Builder) openList(to target) mem.Handle {
	rec := list.New(to.arena, to.key, to.access)
	b.views.list.Open(rec, b.Limits.List, &b.buf)
	return rec
}

func (b *Builder) buildList(in *input, to target, _ byte) mem.Handle {
	n := in.count()
	if in.err != nil {
		return 0
	}
	rec := b.openList(to)
	b.pack.reset()
	for ; n > 0; n-- {
		b.pause()
		s := in.element()
		if in.err != nil {
			return rec
		}
		b.pack.add(listpack.Of(s))
		if len(b.pack.b) >= listBatch {
			b.views.list.AppendPacked(b.pack.done())
			b.pack.reset()
		}
	}
	b.views.list.AppendPacked(b.pack.done())
	return rec
}

func (b *Builder) buildListZiplist(in *input, to target, _ byte) mem.Handle {
	z := in.element()
	if in.err != nil {
		return 0
	}
	rec := b.openList(to)
	if !b.pack.fromZiplist(z) {
		in.corrupt("List ziplist integrity check failed.")
		return rec
	}
	b.views.list.AppendPacked(b.pack.done())
	b.refuseEmpty(in, b.views.list.Len())
	return rec
}

func (b *Builder) buildQuicklist(in *input, to target, t byte) mem.Handle {
	n := in.count()
	if in.err != nil {
		return 0
	}
	rec := b.openList(to)
	for ; n > 0 && in.err == nil; n-- {
		b.pause()
		container := uint64(nodePacked)
		if t == typeQuicklist2 {
			container = in.length()
		}
		s := in.element()
		switch {
		case in.err != nil:
			return rec
		case t == typeQuicklist:
			if !b.pack.fromZiplist(s) {
				in.corrupt("Ziplist integrity check failed.")
				return rec
			}
		case container == nodePlain:
			if len(s) == 0 || len(s) > packedMax {
				in.corrupt("a node of %d bytes", len(s))
				return rec
			}
			b.pack.reset()
			b.pack.add(listpack.Of(s))
		case container != nodePacked:
			in.corrupt("Quicklist integrity check failed.")
			return rec
		case !b.pack.fromListpack(s):
			in.corrupt("Listpack integrity check failed.")
			return rec
		}
		b.mendCount()
		b.views.list.AppendPacked(b.pack.done())
	}
	b.refuseEmpty(in, b.views.list.Len())
	return rec
}

var (
	listCommands      = rewriter{"RPUSH", (*Commander).beginElements, 2, (*Commander).listNode}
	plainListCommands = rewriter{"RPUSH", (*Commander).beginElements, 1, (*Commander).member}
)

func (c *Commander) listNode() {
	if container := c.in.bytes(); container[0] == nodePlain {
		c.member()
	} else {
		c.packed(c.in.bytes())
	}
}
