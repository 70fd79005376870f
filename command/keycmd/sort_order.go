package keycmd

import (
	"bytes"
	"cmp"
	"math/bits"
	"slices"

	"kvorum/base/ascii"
)

// The order of SORT. Items are first divided by the bits of their keys, in place (MSD radix sort), which needs no calls and does
// not read their texts. Only few items, and those with equal keys, are compared.

const (
	// radixMin is the number of items from which on they are divided.
	radixMin = 8
	// radixStep is the number of items whose keys are looked at in one step.
	radixStep = 16
)

// sort sorts items that have been weighed. Its recursion is no deeper than a key has bits.
func (s *sorter) sort(items []sortItem) {
	for len(items) >= radixMin && !s.ended {
		differ, sorted := s.survey(items)
		if sorted {
			return
		}
		if differ == 0 {
			break
		}
		n := s.divide(items, uint(bits.Len64(differ)-1))
		s.sort(items[:n])
		items = items[n:]
	}
	slices.SortFunc(items, func(a, b sortItem) int { return s.compare(&a, &b) })
}

// flip returns the bits that are inverted in a key to make the order ascending.
func (s *sorter) flip() uint64 {
	if s.desc {
		return ^uint64(0)
	}
	return 0
}

// survey returns the bits in which the keys differ, and whether they are distinct and in order.
func (s *sorter) survey(items []sortItem) (differ uint64, sorted bool) {
	flip, ascents := s.flip(), uint64(1)
	for from := 1; from < len(items); from += radixStep {
		before := items[from-1].key ^ flip
		for i := from; i < min(from+radixStep, len(items)); i++ {
			key := items[i].key ^ flip
			_, ascent := bits.Sub64(before, key, 0)
			differ |= key ^ before
			ascents &= ascent
			before = key
		}
		s.rest()
	}
	return differ, ascents == 1
}

// divide moves the n items that one bit of their keys puts first to the front. It is Lomuto's partition without a branch, since the
// processor could not predict it.
func (s *sorter) divide(items []sortItem, bit uint) (n int) {
	first := ^s.flip()
	for from := 0; from < len(items); from += radixStep {
		for i := from; i < min(from+radixStep, len(items)); i++ {
			key := items[i].key
			items[i], items[n] = items[n], items[i]
			n += int((key ^ first) >> (bit & 63) & 1)
		}
		s.rest()
	}
	return n
}

// compare defines the order of the result.
//
// COMPAT: sort-ties: items of equal weight keep the order of the source, with LIMIT, too.
func (s *sorter) compare(a, b *sortItem) int {
	s.rest()
	if s.ended {
		return 0 // SortFunc cannot be stopped, but soon returns when all items are equal
	}
	c := cmp.Compare(a.key, b.key)
	if c == 0 {
		c = s.compareTexts(a, b)
	}
	if s.desc {
		c = -c
	}
	if c == 0 {
		c = cmp.Or(cmp.Compare(a.elem, b.elem), cmp.Compare(a.elemLen, b.elemLen)) // an empty element shares its place with the next
	}
	return c
}

// compareTexts compares items with equal keys.
//
// COMPAT: locale-collate: texts are compared by their bytes in every locale.
func (s *sorter) compareTexts(a, b *sortItem) int {
	switch {
	case !s.alpha:
		return bytes.Compare(s.elementOf(a), s.elementOf(b))
	case s.by == nil:
		return bytes.Compare(s.compared(s.elementOf(a)), s.compared(s.elementOf(b)))
	case a.weightLen < 0 || b.weightLen < 0:
		return cmp.Compare(min(a.weightLen, 0), min(b.weightLen, 0))
	}
	return bytes.Compare(s.compared(s.weightOf(a)), s.compared(s.weightOf(b)))
}

// compared returns the part of a text that counts with ALPHA: as in C, up to the first zero byte. For a result that is stored, all
// bytes count.
func (s *sorter) compared(text []byte) []byte {
	if s.nul && s.store == 0 {
		return ascii.CString(text)
	}
	return text
}
