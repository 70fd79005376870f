package rdb

import (
	"strconv"

	"kvorum/data/object/stream"
)

// What a stream knows of idempotent producers stands at its end, in one raw frame:
//
//	seconds | most | n | n × (producer | m | m × (request | ms | seq)) | added | duplicates
//
// Producers and requests are strings, all else are lengths.

// stageProducers appends the frame of the producers of a stream.
func stageProducers(dst []byte, s *stream.Stream) []byte {
	dst, start := openRaw(dst)
	numbers := func(all ...int64) {
		for _, n := range all {
			dst = appendLen(dst, uint64(n))
		}
	}
	p, ok := s.Producers()
	if !ok {
		numbers(stream.DefaultRetention.Seconds, stream.DefaultRetention.Size, 0, 0, 0)
		return closeRaw(dst, start)
	}
	numbers(p.Retention().Seconds, p.Retention().Size, int64(p.Len()))
	p.Each(func(name []byte, requests int) {
		dst = appendLen(append(appendLen(dst, uint64(len(name))), name...), uint64(requests))
	}, func(name []byte, id stream.ID) {
		dst = appendIDLen(append(appendLen(dst, uint64(len(name))), name...), id)
	})
	numbers(p.Totals())
	return closeRaw(dst, start)
}

// readRetention reads the start of the producers.
func (in *input) readRetention() (r stream.Retention) {
	r.Seconds = int64(min(max(in.length(), 1), stream.RetentionSecondsMax))
	r.Size = int64(min(max(in.length(), 1), stream.RetentionSizeMax))
	return r
}

// readRequests calls fn for the requests of all producers. Names are borrowed.
func (in *input) readRequests(fn func(producer, request []byte, id stream.ID)) {
	var producer, request []byte
	for n := in.length(); n > 0 && in.err == nil; n-- {
		producer = append(producer[:0], in.element()...)
		for m := in.length(); m > 0 && in.err == nil; m-- {
			request = append(request[:0], in.element()...)
			id := stream.ID{Ms: in.length(), Seq: in.length()}
			if in.err == nil && len(producer) > 0 && len(request) > 0 {
				fn(producer, request, id)
			}
		}
	}
}

// producers reads the producers of a stream, without the requests that have expired. Redis writes
// them for every stream; one that has never used them gets none here.
func (r *streamReader) producers() {
	retention := r.readRetention()
	r.readRequests(func(producer, request []byte, id stream.ID) {
		r.b.pause()
		if retention.Expiry(id) > r.now {
			r.s.StartProducers(retention).Record(producer, request, id, r.now)
		}
	})
	added, duplicates := int64(r.length()), int64(r.length())
	if _, some := r.s.Producers(); some || added != 0 || retention != stream.DefaultRetention {
		r.s.StartProducers(retention).SetTotals(added, duplicates)
	}
}

// producers appends the commands for the producers of a stream, and ends the key.
func (c *Commander) producers() {
	in := input{buf: c.in.bytes(), mark: -1}
	r := in.readRetention()
	c.command([]string{"XCFGSET"}, []byte("IDMP-DURATION"), strconv.AppendInt(nil, r.Seconds, 10), []byte("IDMP-MAXSIZE"), c.int(r.Size))
	var buf [idText]byte
	in.readRequests(func(producer, request []byte, id stream.ID) {
		c.command([]string{"XIDMPRECORD"}, producer, request, id.Append(buf[:0]))
	})
	c.end()
}
