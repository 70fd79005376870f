package hidden

import (
	"bufio"
	"io"
	"os"
	"strings"

	"kvorum/base/checksum"
	"kvorum/base/slot"
	"kvorum/data/rdb"
)

// Strip removes the hidden keys from an RDB file, so that any server loads from it only what clients saw. A file without hidden slots
// stays as it is. The file is rewritten in place, which needs no more disk space; after an error it is of no use.
func Strip(f *os.File) error { return strip(f, f, inHead(f)) }

// Split moves the keys of some slots from an RDB file into the empty file aside. It rewrites f as Strip does.
func Split(f, aside *os.File, slots *slot.Set) error {
	var others slot.Set
	for i := range others {
		others[i] = ^slots[i]
	}
	if err := strip(aside, f, &Slots{others, others.Len()}); err != nil {
		return err
	}
	return strip(f, f, &Slots{*slots, slots.Len()})
}

// strip writes f without the keys of some slots to dst, which may be f itself.
func strip(dst, f *os.File, slots *Slots) error {
	if slots.Len() == 0 && dst == f {
		return nil
	}
	// Bytes only move towards the start of the file, so the writer never overtakes the two readers.
	in, old := rdb.NewScanner(from(f, 0), true), bufio.NewReader(from(f, 0))
	file := &summed{to: io.NewOffsetWriter(dst, 0)}
	out := bufio.NewWriterSize(file, writeBytes)
	if _, err := io.CopyN(out, old, rdb.HeadSize); err != nil {
		return err
	}
	for done := int64(rdb.HeadSize); ; done = in.Offset() {
		it, err := next(in)
		if err != nil {
			return err
		}
		if it.Kind == rdb.KindEnd {
			break
		}
		to := io.Writer(out)
		if it.Kind == rdb.KindKey && slots.Hides(it.Key) || it.Kind == rdb.KindAux && isOutdated(string(it.Name)) {
			to = io.Discard
		}
		if _, err := io.CopyN(to, old, in.Offset()-done); err != nil { // includes the TTL in front of a key
			return err
		}
	}
	if _, err := out.Write(rdb.AppendEnd(nil)); err != nil {
		return err
	}
	if err := out.Flush(); err != nil {
		return err
	}
	if _, err := file.Write(rdb.AppendSum(nil, file.sum)); err != nil {
		return err
	}
	return dst.Truncate(file.size)
}

// writeBytes is the size of one write to the file.
const writeBytes = 256 << 10

// isOutdated reports whether an aux field is untrue without the hidden keys. So is the replication position: a replica that began
// with the file would get a partial resync, and never these keys.
func isOutdated(aux string) bool { return aux == auxName || strings.HasPrefix(aux, "repl-") }

// inHead returns the hidden slots of an RDB file. A file whose head cannot be read is not one of kvorum, and has none.
func inHead(f io.ReaderAt) *Slots {
	s, in := &Slots{}, rdb.NewScanner(from(f, 0), false)
	for {
		it, err := in.Next()
		if err != nil || it.Kind != rdb.KindAux {
			return s
		}
		s.Note(it)
	}
}

// summed keeps the checksum and the size of what is written through it.
type summed struct {
	to   io.Writer
	sum  uint64
	size int64
}

// Write implements io.Writer.
func (w *summed) Write(b []byte) (int, error) {
	w.sum, w.size = checksum.CRC64(w.sum, b), w.size+int64(len(b))
	return w.to.Write(b)
}
