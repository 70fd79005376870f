package resp

import (
	"bytes"
	"fmt"
	"testing"
)

// A reply has the same bytes wherever it is cut, also if headers are filled in late.
func TestCutRepliesAreTheSame(t *testing.T) {
	for _, size := range []int{1, 5, 40, 1 << 20} {
		var plain, cut Writer
		for _, w := range []*Writer{&plain, &cut} {
			step := func() {
				if w == &cut {
					w.Cut(size)
				}
			}
			w.BulkString("before")
			step()
			outer := w.DeferLen()
			for i := range 30 {
				step()
				inner := w.DeferLen()
				for j := range i {
					w.BulkString(fmt.Sprint("member", j))
					step()
				}
				w.SetDeferredArray(inner, i)
			}
			w.SetDeferredArray(outer, 30)
			w.Int(7)
		}
		if plain.Size() != cut.Size() {
			t.Errorf("cut at %d: %d bytes, want %d", size, cut.Size(), plain.Size())
		}
		to := Writer{B: []byte("+OK\r\n")}
		to.Move(&cut)
		want := append([]byte("+OK\r\n"), plain.B...)
		if have := bytes.Join(to.Take(), nil); !bytes.Equal(have, want) {
			t.Errorf("cut at %d:\n%q\nwant\n%q", size, have, want)
		}
		if to.Size() != 0 || cut.Size() != 0 {
			t.Error("something is left")
		}
	}
}

// A long reply is made in pieces of bounded size, whatever method writes it, and has the same
// bytes as a short one.
func TestLongRepliesAreMadeInPieces(t *testing.T) {
	var plain Writer
	inPieces := Writer{InPieces: true}
	for _, w := range []*Writer{&plain, &inPieces} {
		list := w.DeferLen()
		for i := range 100_000 {
			w.BulkString(fmt.Sprint("member", i))
			w.Bulk([]byte("field"))
		}
		w.SetDeferredArray(list, 200_000)
	}
	pieces := inPieces.Take()
	for i, piece := range pieces {
		if cap(piece) > 2*PieceBytes {
			t.Errorf("piece %d has room for %d bytes", i, cap(piece))
		}
	}
	if !bytes.Equal(bytes.Join(pieces, nil), plain.B) {
		t.Error("the reply in pieces is another one")
	}
}

// A reply that is not wanted any more takes no memory, whatever method goes on writing.
func TestUnwantedReplyTakesNoMemory(t *testing.T) {
	const limit = 1 << 20
	notified := 0
	w := Writer{InPieces: true, Grown: func(size int) bool { notified = size; return size < limit }}
	outer := w.DeferLen()
	for range 100_000 {
		inner := w.DeferLen()
		w.BulkString("a member of a reply that is too long")
		w.SetDeferredArray(inner, 1)
	}
	w.SetDeferredArray(outer, 100_000)
	if !w.Unwanted() || notified < limit || notified > limit+2*PieceBytes {
		t.Errorf("unwanted: %v, last told size %d", w.Unwanted(), notified)
	}
	var to Writer
	to.BulkString("before")
	to.Move(&w)
	if pieces := to.Take(); !to.Unwanted() || len(pieces) != 1 || len(pieces[0]) > 0 {
		t.Errorf("%d pieces are left", len(pieces))
	}
}
