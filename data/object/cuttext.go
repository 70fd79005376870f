package object

import "kvorum/data/mem"

// Cuts of long strings and of long values of fields, which are in blobs. See cut.go. A walk reads a
// blob in pages. A command that replaces the blob leaves the old one to the walks. A command that
// changes bytes in the blob first keeps a copy of each changed page that a walk has still to read.
//
//	blob:  | first cut of the blob, or wholeBlob if there is none, 8 | bytes |
//	cut:   | bytes read 8 | blob 8 | next cut of the blob 8 | pages 8 | size 8 | walk 8 |
//	pages: | copy of a page, or 0 if it was not kept, 8 | ... |
//
// The block of pages is made when the first page is kept.

const (
	// Offsets in a cut; the first two are cutPassed and cutRoot.
	textNext  = 16
	textPages = 24
	textSize  = 32 // length of the string when it was cut
	textWalk  = 40

	cutTextSize = 48

	// pageBytes is the size of a page: the part of a string that is read, or kept, at once.
	pageBytes = 32 << 10
	// bigText is the length above which a string is cut; a shorter one is copied.
	bigText = 2 * pageBytes

	wholeBlob  = 1       // first word of a blob that no walk reads
	orphanBlob = 1 << 63 // set beside the cut if the blob belongs to no record: the last walk frees it
)

// blobOf returns the blob of the string whose record is h, 0 if it has none.
func blobOf(h mem.Handle) mem.Handle {
	d := Load(h)
	if d&FlagBlob == 0 {
		return 0
	}
	return mem.Handle(mem.Load64(h, d.payload(h)))
}

// cutsOfBlob returns the first cut of a blob, 0 if there is none.
func cutsOfBlob(b mem.Handle) mem.Handle {
	w := mem.Load64(b, 0) &^ orphanBlob
	if w == wholeBlob {
		return 0
	}
	return mem.Handle(w)
}

// beginText is BeginCut for a string of size bytes in the blob b.
func beginText(b mem.Handle, size, walk int) (cut mem.Handle) {
	cut = mem.ArenaOf(b).Alloc(cutTextSize, mem.KindNode)
	clear(mem.View(cut, cutTextSize))
	mem.Store64(cut, cutRoot, uint64(b))
	mem.Store64(cut, textNext, uint64(cutsOfBlob(b)))
	mem.Store64(cut, textSize, uint64(size))
	mem.Store64(cut, textWalk, uint64(walk))
	mem.Store64(b, 0, uint64(cut))
	return cut
}

// beginValue cuts the value of the element e for a walk if the value is long, and returns the cut.
// Otherwise it returns 0.
func beginValue(e mem.Handle, walk int) (cut mem.Handle) {
	if mem.Load8(e, 0)&elemBlob == 0 {
		return 0
	}
	at := layoutOf(e).value
	size := int(mem.Load64(e, at+elemWord))
	if size <= bigText {
		return 0
	}
	return beginText(mem.Handle(mem.Load64(e, at)), size, walk)
}

// textCuts is CutOf for a string.
func textCuts(h mem.Handle) (c Cut) {
	b := blobOf(h)
	if b == 0 {
		return c
	}
	for cut := cutsOfBlob(b); cut != 0; cut = mem.Handle(mem.Load64(cut, textNext)) {
		c.of[mem.Load64(cut, textWalk)] = cut
	}
	return c
}

// CutText returns the length in bytes that a string had when it was cut.
func CutText(cut mem.Handle) int { return int(mem.Load64(cut, textSize)) }

// ReadText calls fn for the next page of a cut string, borrowed, and reports whether more pages are
// left. kept tells that the page is a kept copy, as the string has changed there.
func ReadText(cut mem.Handle, fn func(page []byte, kept bool)) (more bool) {
	from, size := int(mem.Load64(cut, cutPassed)), CutText(cut)
	to := min(from+pageBytes, size)
	if page := takePage(cut, from/pageBytes); page != 0 {
		fn(mem.View(page, to-from), true)
		mem.Free(page, mem.KindNode)
	} else {
		b := mem.Handle(mem.Load64(cut, cutRoot))
		fn(mem.View(b, blobHeader+to)[blobHeader+from:], false)
	}
	mem.Store64(cut, cutPassed, uint64(to))
	return to < size
}

// takePage takes the copy of page i out of the cut and returns it, or 0 if the page was not kept.
func takePage(cut mem.Handle, i int) (page mem.Handle) {
	pages := mem.Handle(mem.Load64(cut, textPages))
	if pages == 0 {
		return 0
	}
	page = mem.Handle(mem.Load64(pages, 8*i))
	mem.Store64(pages, 8*i, 0)
	return page
}

// pageCount returns the number of pages of a cut string.
func pageCount(cut mem.Handle) int { return (CutText(cut) + pageBytes - 1) / pageBytes }

// keepText must be called before the bytes from .. to-1 of a blob are changed: it keeps their
// pages for the walks that have still to read them.
func keepText(b mem.Handle, from, to int) {
	for cut := cutsOfBlob(b); cut != 0; cut = mem.Handle(mem.Load64(cut, textNext)) {
		size := CutText(cut)
		for i := max(from, int(mem.Load64(cut, cutPassed))) / pageBytes; i*pageBytes < min(to, size); i++ {
			keepPage(cut, b, i, min(pageBytes, size-i*pageBytes))
		}
	}
}

// keepPage keeps a copy of page i of the blob b, unless the cut has one. size is the size of
// the page.
func keepPage(cut, b mem.Handle, i, size int) {
	a := mem.ArenaOf(b)
	pages := mem.Handle(mem.Load64(cut, textPages))
	if pages == 0 {
		n := 8 * pageCount(cut)
		pages = a.Alloc(n, mem.KindNode)
		clear(mem.View(pages, n))
		mem.Store64(cut, textPages, uint64(pages))
	}
	if mem.Load64(pages, 8*i) != 0 {
		return
	}
	page := a.Alloc(size, mem.KindNode)
	at := blobHeader + i*pageBytes
	copy(mem.View(page, size), mem.View(b, at+size)[at:])
	mem.Store64(pages, 8*i, uint64(page))
}

// freeBlob frees a blob that belongs to no record any more. If walks have still to read it, the
// last of them frees it instead.
func freeBlob(b mem.Handle) {
	if cut := cutsOfBlob(b); cut != 0 {
		mem.Store64(b, 0, uint64(cut)|orphanBlob)
		return
	}
	mem.Free(b, mem.KindBlob)
}

// dropText is DropCut for a string.
func dropText(cut mem.Handle, budget int) (more bool) {
	at := int(mem.Load64(cut, cutPassed))
	for ; at < CutText(cut); at += pageBytes {
		budget--
		if budget < 0 {
			break
		}
		if page := takePage(cut, at/pageBytes); page != 0 {
			mem.Free(page, mem.KindNode)
		}
	}
	mem.Store64(cut, cutPassed, uint64(at))
	return at < CutText(cut)
}

// endText is EndCut for a string.
func endText(cut mem.Handle) {
	b, next := mem.Handle(mem.Load64(cut, cutRoot)), mem.Load64(cut, textNext)
	orphan := mem.Load64(b, 0) & orphanBlob
	switch first := cutsOfBlob(b); {
	case first != cut: // a blob has at most two cuts, so this is the second
		mem.Store64(first, textNext, next)
	case next != 0:
		mem.Store64(b, 0, next|orphan)
	case orphan != 0:
		mem.Free(b, mem.KindBlob)
	default:
		mem.Store64(b, 0, wholeBlob)
	}
	if pages := mem.Handle(mem.Load64(cut, textPages)); pages != 0 {
		mem.Free(pages, mem.KindNode)
	}
}

// textBlocks calls fn for the other blocks that the cut of a string owns. If the blob belongs to no
// record any more, its first cut owns it.
func textBlocks(cut mem.Handle, fn func(mem.Handle)) {
	b := mem.Handle(mem.Load64(cut, cutRoot))
	if mem.Load64(b, 0) == uint64(cut)|orphanBlob {
		fn(b)
	}
	pages := mem.Handle(mem.Load64(cut, textPages))
	if pages == 0 {
		return
	}
	fn(pages)
	for i := range pageCount(cut) {
		if page := mem.Handle(mem.Load64(pages, 8*i)); page != 0 {
			fn(page)
		}
	}
}
