package rdb

import (
	"cmp"
	"encoding/binary"
	"slices"

	"kvorum/data/object"
	"kvorum/data/object/stream"
	"kvorum/internal/invariants"
)

// A group of a stream is staged with one list of its pending entries: each entry once, with a
// reference to its consumer. An RDB file has this list without the references, and after it the
// ids of the pending entries of each consumer. The Finisher sorts them by consumer, without a lock.
//
//	group:    | group frame | name | version 1, last id 16, read 8, pending 8, consumers 8 |
//	          | consumer, ... | entries, ... |
//	consumer: | name | ref 8, seen 8, active 8 |
//	entries:  | n times: id 16, stamp 8, deliveries 8, ref of the consumer 8 |   in any order
//
// The ref of a released entry is 0. In versions without released entries a consumer has this ref.

const (
	groupSize    = 1 + idSize + 3*wordSize
	consumerSize = 3 * wordSize
	pendingSize  = idSize + 3*wordSize
	// pendingFrame is the largest number of pending entries in one frame.
	pendingFrame = 1024
)

// stageGroup appends the frames of a group.
func (f *Form) stageGroup(dst []byte, g stream.Group) []byte {
	dst = f.stageGroupHead(dst, g)
	all := g.AllPending()
	for c := all.Seek(stream.ID{}); c.Valid(); {
		var start int
		dst, start = openRaw(dst)
		for n := 0; n < pendingFrame && c.Valid(); n++ {
			p := c.Pending()
			dst = appendWords(appendID(dst, p.ID()), p.Stamp(), p.Count(), int64(p.Consumer().Ref()))
			c.Next()
		}
		dst = f.part(closeRaw(dst, start))
	}
	return dst
}

// stageGroupHead appends the frames of a group without its pending entries.
func (f *Form) stageGroupHead(dst []byte, g stream.Group) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, frameMax)
	dst = appendString(dst, g.Name())
	dst = binary.LittleEndian.AppendUint32(dst, groupSize)
	dst = appendID(append(dst, byte(f.Version)), g.Last())
	count, substitute := g.ConsumerCount(), f.Version < VersionStreams && g.ReleasedCount() > 0
	if substitute {
		count++
	}
	dst = appendWords(dst, g.Read(), int64(g.PendingCount()), int64(count))
	consumers := g.Consumers()
	for c := consumers.First(); c.Valid(); c.Next() {
		one := c.Consumer()
		dst = stageConsumer(dst, one.Name(), int64(one.Ref()), one.Seen(), one.Active())
	}
	if substitute {
		dst = stageConsumer(dst, substituteName(g), 0, f.NowMs, stream.NeverActive)
	}
	return dst
}

func stageConsumer(dst, name []byte, ref, seen, active int64) []byte {
	dst = binary.LittleEndian.AppendUint32(appendString(dst, name), consumerSize)
	return appendWords(dst, ref, seen, active)
}

// substituteName returns the name of the consumer that has the released entries of a group in older
// versions, where XAUTOCLAIM and XCLAIM can take them.
func substituteName(g stream.Group) []byte {
	for name := []byte("XNACK"); ; name = append(name, '+') {
		if _, taken := g.Consumer(name); !taken {
			return name
		}
	}
}

// StageClaim appends the frame of one pending entry of a group.
func (f *Form) StageClaim(dst []byte, c object.Claim) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, pendingSize)
	return appendWords(appendID(dst, stream.ID{Ms: c.Ms, Seq: c.Seq}), c.Stamp, c.Count, int64(c.Consumer))
}

func appendWords(dst []byte, a, b, c int64) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(a))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(b))
	return binary.LittleEndian.AppendUint64(dst, uint64(c))
}

func wordAt(b []byte, i int) int64 { return int64(binary.LittleEndian.Uint64(b[i*wordSize:])) }

// stagedGroup is a group that is being read from frames.
type stagedGroup struct {
	version   int
	name      []byte
	last      stream.ID
	read      int64
	pending   int // number of pending entries
	left      int // pending entries that have not been read yet
	consumers []stagedConsumer
	byRef     map[int64]int // index in consumers by the consumer's ref
	released  []stagedRelease
}

// stagedRelease is a released entry.
type stagedRelease struct {
	id           stream.ID
	stamp, count int64
}

// releases returns the released entries in the order of their release.
func (g *stagedGroup) releases() []stagedRelease {
	slices.SortFunc(g.released, func(a, b stagedRelease) int { return cmp.Compare(a.stamp, b.stamp) })
	return g.released
}

type stagedConsumer struct {
	name         []byte
	seen, active int64
	count        int    // number of the consumer's pending entries read so far
	ids          []byte // ids of these pending entries
}

// stagedPending is a pending entry.
type stagedPending struct {
	id          []byte // borrowed
	time, count int64
	with        *stagedConsumer // consumer that has the entry; nil: it is released
}

// readHead reads a group up to its pending entries. Its group frame has been read already.
func (g *stagedGroup) readHead(in *frames) {
	g.name = append(g.name[:0], in.bytes()...)
	b := in.bytes()
	g.version, g.last, b = int(b[0]), idAt(b[1:]), b[1+idSize:]
	g.read, g.pending = wordAt(b, 0), int(wordAt(b, 1))
	g.left = g.pending
	g.consumers = make([]stagedConsumer, wordAt(b, 2))
	g.byRef = make(map[int64]int, len(g.consumers))
	for i := range g.consumers {
		name := append([]byte(nil), in.bytes()...)
		b := in.bytes()
		g.consumers[i] = stagedConsumer{name: name, seen: wordAt(b, 1), active: wordAt(b, 2)}
		g.byRef[wordAt(b, 0)] = i
	}
}

// takePending reads the first entry in the content b of a frame of pending entries.
func (g *stagedGroup) takePending(b []byte) (p stagedPending, rest []byte) {
	w := b[idSize:]
	stamp, ref := wordAt(w, 0), wordAt(w, 2)
	p = stagedPending{id: b[:idSize], time: stream.TimeOf(stamp), count: wordAt(w, 1)}
	switch i, ok := g.byRef[ref]; {
	case ok:
		p.with = &g.consumers[i]
		p.with.count++
	case ref == 0 && g.version == VersionStreams:
		g.released = append(g.released, stagedRelease{idAt(b), stamp, p.count})
	default:
		invariants.Fail("rdb: %x is pending with nobody of %d", b[:idSize], len(g.consumers))
	}
	g.left--
	return p, b[pendingSize:]
}

// beginGroup appends the bytes of a group in an RDB file up to its pending entries.
func (fin *Finisher) beginGroup(dst []byte, in *frames, o Options) []byte {
	g := &fin.group
	g.readHead(in)
	dst = appendIDLen(fin.appendRDBString(dst, g.name, o), g.last)
	if g.version >= versionListpacks {
		dst = appendLen(dst, uint64(g.read))
	}
	dst = appendLen(dst, uint64(g.pending))
	if g.left == 0 {
		dst = fin.endGroup(dst, o)
	}
	return dst
}

// addPending appends pending entries of the group that is being written.
func (fin *Finisher) addPending(dst []byte, in *frames, o Options) []byte {
	g := &fin.group
	for b := in.bytes(); len(b) > 0; {
		var p stagedPending
		p, b = g.takePending(b)
		dst = binary.LittleEndian.AppendUint64(append(dst, p.id...), uint64(p.time))
		dst = appendLen(dst, uint64(p.count))
		if p.with != nil {
			p.with.ids = append(p.with.ids, p.id...)
		}
	}
	if g.left == 0 {
		dst = fin.endGroup(dst, o)
	}
	return dst
}

// endGroup appends the consumers and released entries of the group that is being written, and ends it.
func (fin *Finisher) endGroup(dst []byte, o Options) []byte {
	g := &fin.group
	dst = appendLen(dst, uint64(len(g.consumers)))
	for i := range g.consumers {
		c := &g.consumers[i]
		dst = fin.appendRDBString(dst, c.name, o)
		dst = binary.LittleEndian.AppendUint64(dst, uint64(c.seen))
		if g.version >= versionSetListpack {
			dst = binary.LittleEndian.AppendUint64(dst, uint64(c.active))
		}
		dst = append(appendLen(dst, uint64(c.count)), c.ids...)
	}
	if g.version == VersionStreams {
		dst = appendLen(dst, uint64(len(g.released)))
		for _, r := range g.releases() {
			dst = appendID(dst, r.id)
		}
	}
	fin.group = stagedGroup{}
	return dst
}
