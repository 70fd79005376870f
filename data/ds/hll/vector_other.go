//go:build !amd64 && !arm64

package hll

func (r *Registers) mergeDense(b []byte)   { r.mergeWords(b) }
func (r *Registers) storeDense(b []byte)   { r.storeWords(b) }
func (h *histogram) addDense(b []byte)     { h.addDenseWords(b) }
func (h *histogram) addUnion(r *Registers) { h.addUnionWords(r) }
