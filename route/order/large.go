package order

// appendLarge does what append does, but doubles a large buffer. append adds a quarter, and so would copy a reply of many megabytes that
// comes in pieces five times over, while the event loop's other clients wait.
func appendLarge(to, b []byte) []byte {
	if size := len(to) + len(b); size > cap(to) && size > giveMin {
		to = append(make([]byte, 0, max(size, 2*len(to))), to...)
	}
	return append(to, b...)
}

// roomFor returns an empty buffer that can take all answers and a header, which is dst if that is large enough.
func roomFor(dst []byte, answers [][]byte) []byte {
	size := headMax
	for _, answer := range answers {
		size += len(answer)
	}
	if size > cap(dst) && size > mergedKept {
		return make([]byte, 0, size)
	}
	return dst[:0]
}
