package resp

// Replies of many megabytes are made in pieces. One buffer for all would be copied each time it
// doubles, and the last copy would take up to twice the memory. Worse, Go cannot interrupt the
// copying of a buffer: garbage collection waits for its end and occupies a processor meanwhile,
// so that with two processors no client is served.

// PieceBytes is the approximate size of the pieces of a long reply.
const PieceBytes = 128 << 10

// largeBulk is the size in bytes from which on a bulk string takes as long as many short ones.
const largeBulk = 16 << 10

// cutSpare sets how much of a new piece is reserve, size/cutSpare bytes: the end of a piece is
// found only at the next Cut, after more has been written.
const cutSpare = 8

// Cut ends the current piece if B holds at least size bytes, and goes on with an empty B. From
// then on B is only the end of the replies; Take returns all of them.
func (w *Writer) Cut(size int) {
	if len(w.B) >= size {
		w.putAside(size)
	}
}

// putAside makes B a finished piece and starts a new B with room for about size bytes.
func (w *Writer) putAside(size int) {
	w.piecesSize += len(w.B)
	if !w.unwanted {
		w.pieces = append(w.pieces, w.B)
		w.B = make([]byte, 0, size+size/cutSpare)
		w.notifyGrown(w.Size())
		return
	}
	w.B = w.B[:0]
}

// notifyGrown calls Grown with the size of the replies. If they are not wanted any more it drops
// the pieces.
func (w *Writer) notifyGrown(size int) {
	if w.Grown != nil && !w.unwanted && !w.Grown(size) {
		w.unwanted, w.pieces = true, nil
	}
}

// makeSpace returns B with space for n more bytes; if B is long it is put aside first and the
// result is a new buffer.
//
//go:noinline
func (w *Writer) makeSpace(n int) []byte {
	if n >= largeBulk && w.Large != nil {
		w.Large()
	}
	if w.InPieces && len(w.B) >= PieceBytes/2 && (len(w.B) >= w.Whole || w.piecesSize > 0) {
		w.putAside(PieceBytes)
	}
	return reserve(w.B, n)
}

// Unwanted reports whether Grown has said that the replies are not wanted any more. The command
// that writes them may stop, also in the middle of a reply; what it still writes takes no memory.
func (w *Writer) Unwanted() bool { return w.unwanted }

// AskWanted calls Grown although the replies may not have grown, and reports whether they are
// still wanted. It is for commands that work for a long time before they reply.
func (w *Writer) AskWanted() bool {
	w.notifyGrown(w.piecesSize)
	return !w.unwanted
}

// VerbatimParts appends one verbatim string, in RESP2 a bulk string, whose text is all parts
// joined. ext is its format, three letters. The replies are cut into pieces of about size bytes.
func (w *Writer) VerbatimParts(ext string, parts [][]byte, size int) {
	total := 0
	for _, part := range parts {
		total += len(part)
	}
	if w.Proto != 3 {
		w.B = appendHead(w.B, '$', int64(total))
	} else {
		w.B = append(append(appendHead(w.B, '=', int64(total+len(ext)+1)), ext...), ':')
	}
	for _, part := range parts {
		w.B = append(w.B, part...)
		w.Cut(size)
	}
	w.B = append(w.B, '\r', '\n')
}

// Size returns the bytes of all replies so far.
func (w *Writer) Size() int { return w.piecesSize + len(w.B) }

// Take returns the replies, in several pieces if they were cut, and leaves the Writer empty. The
// pieces belong to the caller. If the replies are not wanted any more Take returns one empty
// piece.
func (w *Writer) Take() (pieces [][]byte) {
	if w.unwanted {
		w.B = w.B[:0]
	}
	pieces = append(w.pieces, w.B)
	w.pieces, w.piecesSize, w.B = nil, 0, nil
	return pieces
}

// IsCut reports whether the replies are in several pieces.
//
//kvorum:inline
func (w *Writer) IsCut() bool { return w.piecesSize > 0 }

// Split leaves the first size bytes of the replies in w, and returns the replies behind them. cut is false if all
// replies are in one piece: then Split does nothing. The first size bytes were written before the first cut.
func (w *Writer) Split(size int) (rest Writer, cut bool) {
	if w.piecesSize == 0 {
		return Writer{}, false
	}
	rest = Writer{B: w.B, pieces: w.pieces, piecesSize: w.piecesSize - size}
	w.B = append([]byte(nil), w.pieces[0][:size]...)
	rest.pieces[0] = rest.pieces[0][size:]
	w.pieces, w.piecesSize = nil, 0
	return rest, true
}

// Rewind drops the replies behind the first size bytes, which were written before the first cut.
func (w *Writer) Rewind(size int) {
	if _, cut := w.Split(size); !cut {
		w.B = w.B[:size]
	}
}

// Move appends the replies of from and leaves from empty. If those are not wanted any more, the
// replies of w are not wanted either.
func (w *Writer) Move(from *Writer) {
	if from.unwanted && !w.unwanted {
		w.unwanted, w.pieces = true, nil
	}
	if from.piecesSize == 0 {
		w.B = append(w.B, from.B...)
		from.B = nil
		return
	}
	if len(w.B) > 0 {
		w.pieces = append(w.pieces, w.B)
		w.piecesSize += len(w.B)
	}
	w.pieces = append(w.pieces, from.pieces...)
	w.piecesSize += from.piecesSize
	w.B = from.B
	from.pieces, from.piecesSize, from.B = nil, 0, nil
	if w.unwanted {
		w.pieces = nil
	}
	w.notifyGrown(w.Size())
}

// setInPiece fills in a header whose place was reserved at byte at of the replies, in the
// finished piece that holds this byte.
func (w *Writer) setInPiece(at int, head []byte) {
	if w.unwanted {
		return
	}
	i, end := 0, len(w.pieces[0])
	for at >= end {
		i++
		end += len(w.pieces[i])
	}
	old := w.pieces[i]
	at -= end - len(old)
	chunk := make([]byte, 0, len(old)+len(head)-deferredSize)
	chunk = append(append(append(chunk, old[:at]...), head...), old[at+deferredSize:]...)
	w.pieces[i] = chunk
	w.piecesSize += len(chunk) - len(old)
}
