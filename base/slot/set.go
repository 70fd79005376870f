package slot

import (
	"encoding/binary"
	"math/bits"
)

// Set is a set of slots, in the form that packets of the cluster bus have: slot i is bit i%8 of
// byte i/8.
type Set [Count / 8]byte

// Has reports whether the set contains a slot.
func (s *Set) Has(slot int) bool { return s[slot>>3]>>(slot&7)&1 != 0 }

// Add adds a slot.
func (s *Set) Add(slot int) { s[slot>>3] |= 1 << (slot & 7) }

// AddAll adds the slots of another set.
func (s *Set) AddAll(other *Set) {
	for i := range s {
		s[i] |= other[i]
	}
}

// Remove removes a slot.
func (s *Set) Remove(slot int) { s[slot>>3] &^= 1 << (slot & 7) }

// Len returns the number of slots in the set.
func (s *Set) Len() int {
	n := 0
	for i := 0; i < len(s); i += 8 {
		n += bits.OnesCount64(binary.LittleEndian.Uint64(s[i:]))
	}
	return n
}

// Next returns the first slot of the set from the given one on, Count if there is none.
func (s *Set) Next(from int) int {
	for i := from &^ 63; i < Count; i += 64 {
		word := binary.LittleEndian.Uint64(s[i>>3:])
		if i < from {
			word &= ^uint64(0) << (from - i)
		}
		if word != 0 {
			return i + bits.TrailingZeros64(word)
		}
	}
	return Count
}

// End returns the first slot from the given one on that the set does not have, Count if there is none.
func (s *Set) End(from int) int {
	for i := from &^ 63; i < Count; i += 64 {
		word := ^binary.LittleEndian.Uint64(s[i>>3:])
		if i < from {
			word &= ^uint64(0) << (from - i)
		}
		if word != 0 {
			return i + bits.TrailingZeros64(word)
		}
	}
	return Count
}

// Range is a range of slots with both its ends.
type Range struct{ First, Last int }

// Ranges returns the set as the fewest ranges, in ascending order.
func (s *Set) Ranges() []Range {
	var out []Range
	for first := s.Next(0); first < Count; {
		end := s.End(first)
		out = append(out, Range{first, end - 1})
		first = s.Next(end)
	}
	return out
}
