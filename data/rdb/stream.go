package rdb

import (
	"encoding/binary"
	"fmt"

	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/stream"
)

// streamCodec is the codec of streams.
type streamCodec struct{}

func (streamCodec) typeOf(f Form, rec mem.Handle) byte {
	f = f.ofStream(rec)
	switch {
	case f.Version == VersionStreams:
		return typeStream5
	case f.Version >= versionSetListpack:
		return typeStream3
	case f.Version >= versionListpacks:
		return typeStream2
	}
	return typeStream1
}

// ofStream returns the form for one stream: its Version is VersionStreams only if the stream needs it.
//
// COMPAT: older-streams: else producers are left out, and released entries get a consumer.
func (f Form) ofStream(rec mem.Handle) Form {
	if !f.OlderStreams && f.Version < VersionValkeyMin && object.NewerStream(rec) {
		f.Version = VersionStreams
	} else {
		f.Version = min(f.Version, VersionMax)
	}
	return f
}

// digest mixes, for each entry, its id as "ms.seq", and its fields and values. Consumer groups do
// not count.
func (streamCodec) digest(d *Digest, rec mem.Handle) {
	var s stream.Stream
	var buf []byte
	var digits [24]byte
	s.Open(rec, &buf)
	for at := s.Seek(stream.ID{}); at.Valid(); at.Next() {
		d.Mix(fmt.Appendf(nil, "%d.%d", at.ID().Ms, at.ID().Seq))
		for range at.Fields() {
			field, value := at.Pair()
			d.Mix(field.Bytes(digits[:]))
			d.Mix(value.Bytes(digits[:]))
		}
	}
}

func (streamCodec) stage(f Form, dst []byte, rec mem.Handle) []byte {
	var s stream.Stream
	var buf []byte
	s.Open(rec, &buf)
	f = f.ofStream(rec)
	dst = appendLenFrame(dst, s.NodeCount()-emptiedNodes(rec))
	for c := s.Nodes(stream.ID{}); c.Valid(); c.Next() {
		dst = f.part(f.StageStreamNode(dst, c))
	}
	return f.stageTail(dst, &s)
}

// emptiedNodes returns how many nodes of a value have only deleted stream entries: at most the first one (I2 of package stream).
//
// COMPAT: emptied-node: such a node is not written, because Redis 8.8 rejects it.
func emptiedNodes(rec mem.Handle) int {
	if object.Load(rec).Type() == object.Stream && stream.BeginsEmptied(rec) {
		return 1
	}
	return 0
}

// StageStreamNode appends the frames of the node of a stream that the cursor is on, unless all its entries are deleted.
func (f *Form) StageStreamNode(dst []byte, c stream.NodeCursor) []byte {
	base, lp := c.Node()
	if stream.Emptied(lp) {
		return dst
	}
	dst = binary.LittleEndian.AppendUint32(dst, frameString|idSize)
	dst = appendID(dst, base)
	return appendString(dst, lp)
}

func appendID(dst []byte, id stream.ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.Ms), id.Seq)
}

func appendIDLen(dst []byte, id stream.ID) []byte { return appendLen(appendLen(dst, id.Ms), id.Seq) }

// stageTail appends the frames of what follows the nodes of a stream: its counters, groups and producers.
func (f *Form) stageTail(dst []byte, s *stream.Stream) []byte {
	dst = f.stageCounters(dst, s)
	groups := s.Groups()
	for c := groups.First(); c.Valid(); c.Next() {
		dst = f.part(f.stageGroup(dst, c.Group()))
	}
	if f.Version == VersionStreams {
		dst = stageProducers(dst, s)
	}
	return dst
}

// StageFollow returns what follows the nodes of a stream when its pending entries are staged one by
// one: first the frames of the counters, then for each group its frames without pending entries,
// then perhaps those of the producers. The pending entries of a group (StageClaim) have to follow the
// frames of the group. For a JSON document it returns the frame after its text.
func (f *Form) StageFollow(rec mem.Handle) [][]byte {
	if object.Load(rec).Type() == object.JSON {
		return [][]byte{appendModuleEnd(nil)}
	}
	form := f.ofStream(rec)
	var s stream.Stream
	var buf []byte
	s.Open(rec, &buf)
	out := [][]byte{form.stageCounters(nil, &s)}
	groups := s.Groups()
	for c := groups.First(); c.Valid(); c.Next() {
		out = append(out, form.stageGroupHead(nil, c.Group()))
	}
	if form.Version == VersionStreams {
		out = append(out, stageProducers(nil, &s))
	}
	return out
}

func (f *Form) stageCounters(dst []byte, s *stream.Stream) []byte {
	dst, start := openRaw(dst)
	dst = appendIDLen(appendLen(dst, s.Len()), s.LastID())
	if f.Version >= versionListpacks {
		dst = appendIDLen(appendIDLen(dst, s.FirstID()), s.MaxDeleted())
		dst = appendLen(dst, s.Added())
	}
	return closeRaw(appendLen(dst, uint64(s.GroupCount())), start)
}

var streamCommands = rewriter{"", (*Commander).beginStream, 2, (*Commander).streamNode}

func (c *Commander) beginStream() {
	c.empty = true
	c.beginElements()
	if c.left == 0 {
		c.at = atCounters
	}
}

func (c *Commander) streamNode() {
	base := idAt(c.in.bytes())
	c.entries(base, c.in.bytes())
}
