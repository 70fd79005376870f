package hll

import (
	"bytes"

	"golang.org/x/sys/cpu"
)

// The loops over all registers use AVX2 if the processor has it. The functions that end in Words are their portable versions.

//go:noescape
func mergeAVX2(r *Registers, from *denseRegisters)

//go:noescape
func storeAVX2(r *Registers, to *denseRegisters)

// denseRegisters is a dense string without its header.
type denseRegisters [DenseSize - HeaderSize]byte

func (r *Registers) mergeDense(b []byte) {
	if !cpu.X86.HasAVX2 {
		r.mergeWords(b)
		return
	}
	mergeAVX2(r, (*denseRegisters)(b[HeaderSize:]))
}

func (r *Registers) storeDense(b []byte) {
	if !cpu.X86.HasAVX2 {
		r.storeWords(b)
		return
	}
	storeAVX2(r, (*denseRegisters)(b[HeaderSize:]))
}

func (h *histogram) addDense(b []byte) {
	if !cpu.X86.HasAVX2 {
		h.addDenseWords(b)
		return
	}
	var r Registers
	r.mergeDense(b)
	h.addUnion(&r)
}

// addUnion makes one pass for each rank up to the highest, which is about log2 of the cardinality. bytes.Count compares 32
// registers with one instruction, so that all passes together are faster than one that looks at each register.
func (h *histogram) addUnion(r *Registers) {
	if !cpu.X86.HasAVX2 {
		h.addUnionWords(r)
		return
	}
	for rank, left := 0, RegisterCount; left > 0; rank++ {
		n := bytes.Count(r[:], []byte{byte(rank)})
		h[rank] += n
		left -= n
	}
}
