package hll

// Registers are merged and stored with NEON, which Go itself requires. The functions that end in Words are the portable versions.

//go:noescape
func mergeNEON(r *Registers, from *denseRegisters)

//go:noescape
func storeNEON(r *Registers, to *denseRegisters)

// denseRegisters is a dense string without its header.
type denseRegisters [DenseSize - HeaderSize]byte

func (r *Registers) mergeDense(b []byte)   { mergeNEON(r, (*denseRegisters)(b[HeaderSize:])) }
func (r *Registers) storeDense(b []byte)   { storeNEON(r, (*denseRegisters)(b[HeaderSize:])) }
func (h *histogram) addDense(b []byte)     { h.addDenseWords(b) }
func (h *histogram) addUnion(r *Registers) { h.addUnionWords(r) }
