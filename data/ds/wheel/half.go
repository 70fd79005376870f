package wheel

import "bytes"

// denseFrom is the number of timers from which a wheel's halves get a place for every slot. That takes 2 KB for each, which is too much
// for a server with thousands of wheels that hold a few timers.
const denseFrom = 128

// half is one round of a level: 256 slots, each a chain of blocks of timers. The bits of the tick that belong to the level choose the
// slot. A sparse half has places only for slots that hold timers, or did so lately. A dense half stays dense.
type half struct {
	chains []blockRef // dense: by slot
	slots  []uint8    // sparse: the slot of each of the chains, fewer than denseFrom
}

func (h *half) dense() bool { return len(h.chains) == slotCount }

// find returns the place of a slot's chain, nil if the slot has none. It is valid until the next call of place.
func (h *half) find(slot int) *blockRef {
	if h.dense() {
		return &h.chains[slot&slotMask]
	}
	if i := bytes.IndexByte(h.slots, uint8(slot)); i >= 0 {
		return &h.chains[i]
	}
	return nil
}

// place is find for a sparse half that gets a timer: it makes a place if there is none. timers is the count of the wheel.
func (h *half) place(slot, timers int) *blockRef {
	if timers >= denseFrom {
		all := make([]blockRef, slotCount)
		for i, s := range h.slots {
			all[s] = h.chains[i]
		}
		*h = half{chains: all}
	}
	if p := h.find(slot); p != nil {
		return p
	}
	for i, e := range h.chains {
		if e == 0 {
			h.slots[i] = uint8(slot)
			return &h.chains[i]
		}
	}
	h.slots = append(h.slots, uint8(slot))
	h.chains = append(h.chains, 0)
	return &h.chains[len(h.chains)-1]
}

// vacate notes that a slot has lost its last timer. A sparse half is dropped when it is empty.
func (r *rings) vacate(half, slot int) {
	r.used[half].clear(slot)
	if !r.halves[half].dense() && r.used[half].empty() {
		r.halves[half] = nil
	}
}
