package mem

// Sizes of blocks are rounded up to size classes: one every 8 bytes up to 128,
// four per doubling up to 1 KiB, eight per doubling up to 64 KiB. The worst
// rounding is 25 % just above 128 bytes and 12.5 % above 1 KiB. Larger blocks
// are whole pages.
//
// The number of pages of a span is chosen so that its unused tail stays under
// 2 %; a span has at least 64 KiB and four blocks, at most 512 KiB. A class that is
// small in its arena gets smaller spans, at most a sixteenth of what it holds: compaction
// frees only whole spans, and the newest one is half empty on average.

const (
	fineMax    = 128      // up to this size: a class every 8 bytes
	quarterMax = 1024     // up to this size: four classes per doubling
	smallMax   = 64 << 10 // up to this size: eight classes per doubling
	classCount = 16 + 12 + 48
	classLarge = 0xff // class of a span that is one block of whole pages

	fineStepShift   = 3 // classBySize8 has one entry for every 8 bytes of size
	coarseStepShift = 7 // classBySize128 has one entry for every 128 bytes of size

	spanPagesMin  = 8  // pages of a full-sized span, at least
	spanPagesMax  = 64 // pages of a full-sized span, at most
	spanBlocksMin = 4  // blocks of a full-sized span, at least
	spanShare     = 16 // a span is at most this part of its class in the arena, unless it has the smallest size
)

// class describes one size class.
type class struct {
	size       uint32 // usable bytes of a block
	stride     uint32 // units from one block to the next
	pages      uint32 // pages of a full-sized span
	firstPages uint32 // pages of the smallest span
}

// spanPages returns the size of a new span, if the class has so many pages in the arena.
func (c *class) spanPages(held uint32) uint32 {
	if held/spanShare >= c.pages {
		return c.pages
	}
	return max(held/spanShare/c.firstPages, 1) * c.firstPages
}

// classTables are the size classes, and two tables that find the class of a size.
type classTables struct {
	classes        [classCount]class
	classBySize8   [quarterMax>>fineStepShift + 1]uint8 // by size/8, rounded up
	classBySize128 [smallMax>>coarseStepShift + 1]uint8 // by size/128, rounded up
}

// tab holds the size classes. It is computed once, from the rules on top of this
// file, and never changes.
var tab = buildClasses()

func buildClasses() *classTables {
	t := new(classTables)
	n, size := 0, 0
	for size < smallMax {
		switch {
		case size < fineMax:
			size += 8
		case size < quarterMax:
			size += pow2Below(size) / 4
		default:
			size += pow2Below(size) / 8
		}
		t.classes[n] = makeClass(size)
		n++
	}
	c := 0
	for i := range t.classBySize8 {
		for int(t.classes[c].size) < i<<fineStepShift {
			c++
		}
		t.classBySize8[i] = uint8(c)
	}
	c = 0
	for i := range t.classBySize128 {
		for int(t.classes[c].size) < i<<coarseStepShift {
			c++
		}
		t.classBySize128[i] = uint8(c)
	}
	return t
}

// makeClass chooses the span sizes for blocks of size bytes.
func makeClass(size int) class {
	stride := size + redZone(size)
	waste := func(pages int) int { // unused tail of a span of so many pages, in per mille
		return pages * pageSize % stride * 1000 / (pages * pageSize)
	}
	pages := max(spanPagesMin, (spanBlocksMin*stride+pageSize-1)/pageSize)
	best := pages
	for ; pages <= spanPagesMax; pages++ {
		if waste(pages) < waste(best) {
			best = pages
		}
		if waste(best) <= 20 {
			break
		}
	}
	first := (stride + pageSize - 1) / pageSize
	for first < best && waste(first) > 125 {
		first++
	}
	return class{
		size:       uint32(size),
		stride:     uint32(stride >> unitShift),
		pages:      uint32(best),
		firstPages: uint32(first),
	}
}

// pow2Below returns the largest power of two that is <= n.
func pow2Below(n int) int {
	p := 1
	for p*2 <= n {
		p *= 2
	}
	return p
}

// classOf returns the size class of a block of size bytes, 1 <= size <= smallMax.
func classOf(size int) uint8 {
	if size <= quarterMax {
		return tab.classBySize8[(size+7)>>fineStepShift]
	}
	return tab.classBySize128[(size+127)>>coarseStepShift]
}

// RoundSize returns the BlockSize of the block that Alloc(size) would return,
// for 1 <= size <= MaxBlock. It reads no block and takes no lock: it is cheap
// enough to find out before each write whether a value still fits its block.
//
//kvorum:inline
func RoundSize(size int) int {
	if size <= smallMax {
		return int(tab.classes[classOf(size)].size)
	}
	return (size + pageSize - 1) &^ (pageSize - 1)
}
