// Package hidden finds the keys of an RDB file or an AOF that clients of its server did not see.
//
// During an atomic slot migration the target hides the slots until it owns them, and then the source hides them until it has deleted
// its keys. The files of both nodes have these keys all the same: a replica or a restarted node continues from them, and may come
// to serve the slots. For every other reader they are partial, outdated copies of another node's keys.
package hidden

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"strconv"
	"strings"

	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/data/aof"
	"kvorum/data/rdb"
)

// auxName is the aux field in which persist/rdbfile lists the hidden slots, such as "0-9 20-20". It precedes all keys.
const auxName = "kvorum-hidden-slots"

// Slots are the hidden slots of one file. The zero value has none.
type Slots struct {
	set   slot.Set
	count int
}

// Len returns the number of hidden slots.
func (s *Slots) Len() int { return s.count }

// Hides reports whether a key is in a hidden slot.
func (s *Slots) Hides(key []byte) bool { return s.count > 0 && s.set.Has(slot.Of(key)) }

// Visible returns those of some slots that are not hidden.
func (s *Slots) Visible(slots slot.Set) *slot.Set {
	for i := range slots {
		slots[i] &^= s.set[i]
	}
	return &slots
}

// Note takes the hidden slots from an item of an RDB file, if it is the one that lists them.
func (s *Slots) Note(it *rdb.Item) {
	if it.Kind != rdb.KindAux || string(it.Name) != auxName {
		return
	}
	for _, part := range strings.Fields(string(it.Text)) {
		first, last, _ := strings.Cut(part, "-")
		s.change(first, last, true)
	}
}

// change hides a range of slots, or shows it. What is no range is ignored.
func (s *Slots) change(first, last string, hide bool) {
	from, err1 := strconv.Atoi(first)
	to, err2 := strconv.Atoi(last)
	if err1 != nil || err2 != nil || from < 0 || to >= slot.Count {
		return
	}
	for number := from; number <= to; number++ {
		if hide {
			s.set.Add(number)
		} else {
			s.set.Remove(number)
		}
	}
	s.count = s.set.Len()
}

// AfterAOF returns the slots that are hidden at the end of an AOF, whose files are given in their order. The end of ctx ends the
// reading with an error.
func AfterAOF(ctx context.Context, paths []string) (*Slots, error) {
	s := &Slots{}
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		stop := context.AfterFunc(ctx, func() { _ = f.Close() }) // the next read fails
		err = s.readAOF(f, len(paths) == 1)
		stop()
		_ = f.Close() // it was only read
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

// readAOF reads one file of an AOF: RDB data, commands, or first the one and then the other. alone says that no file follows,
// whose commands could complete a slot import of Valkey.
func (s *Slots) readAOF(f io.ReaderAt, alone bool) error {
	start, head := int64(0), make([]byte, rdb.HeadSize)
	n, err := f.ReadAt(head, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if rdb.IsFile(head[:n]) {
		in := rdb.NewScanner(from(f, 0), false)
		for ended := false; !ended; {
			it, err := next(in)
			if err != nil {
				return err
			}
			s.Note(it)
			if imported := it.Kind == rdb.KindKey && it.Moving; imported && alone && !s.Hides(it.Key) {
				s.set.Add(slot.Of(it.Key))
				s.count++
			}
			ended = it.Kind == rdb.KindEnd
		}
		start = in.Offset()
	}
	commands := aof.NewReader(from(f, start), start)
	for {
		args, _, err := commands.Next()
		if errors.Is(err, io.EOF) || errors.Is(err, aof.ErrTruncated) { // a server may be writing the last command
			return nil
		}
		if err != nil {
			return err
		}
		if len(args) == 0 || !bytes.EqualFold(args[0], []byte(command.SlotsMarker)) {
			continue
		}
		for i := 2; i+1 < len(args); i += 2 {
			s.change(string(args[i]), string(args[i+1]), bytes.EqualFold(args[1], []byte("HIDE")))
		}
	}
}

// from returns a reader of a file from an offset on.
func from(f io.ReaderAt, offset int64) io.Reader {
	return io.NewSectionReader(f, offset, math.MaxInt64-offset)
}

// next reads the next item to its end.
func next(in *rdb.Scanner) (*rdb.Item, error) {
	it, err := in.Next()
	if err == nil && it.Large() {
		err = in.PassLarge(it)
	}
	return it, err
}
