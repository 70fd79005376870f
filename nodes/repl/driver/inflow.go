package driver

// inflow is the buffer for the part of a master's stream that has been read but not executed yet.
//
//	buf: | executed ... | waiting ....... | space to read into .... |
//	                    from              to
//
// If a command is larger than the buffer, the buffer grows: by half at least, and towards the end
// of the argument that is arriving. So the bytes of a large command are moved only a few times,
// however small the pieces are in which they come.
type inflow struct {
	buf      []byte
	from, to int
}

// growthMax limits the growth of the buffer to so many times the bytes that have come, because the
// length that the master announces may be wrong.
const growthMax = 8

// waiting returns the bytes that are not executed yet, borrowed until the next call of freeSpace.
func (f *inflow) waiting() []byte { return f.buf[f.from:f.to] }

// freeSpace returns free space behind the waiting bytes. need is how many bytes the waiting command has
// up to the end of the argument that is arriving; 0: unknown.
func (f *inflow) freeSpace(need int) []byte {
	have := f.to - f.from
	switch {
	case f.buf == nil || len(f.buf) > readSize && have < readSize/2 && need <= readSize:
		f.moveTo(make([]byte, readSize))
	case f.from > 0 && have <= f.from:
		f.moveTo(f.buf)
	case f.to == len(f.buf):
		f.moveTo(make([]byte, max(have+have/2, min(need, growthMax*have), readSize)))
	}
	return f.buf[f.to:]
}

// moveTo moves the waiting bytes to the front of buf, which becomes the new buffer.
func (f *inflow) moveTo(buf []byte) {
	f.to = copy(buf, f.waiting())
	f.buf, f.from = buf, 0
}

// took records that n bytes were read into the space that freeSpace returned.
func (f *inflow) took(n int) { f.to += n }

// executed records that the first n waiting bytes are executed.
func (f *inflow) executed(n int) { f.from += n }
