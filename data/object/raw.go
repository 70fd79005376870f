package object

import "kvorum/data/mem"

// MakeRaw sets the encoding of the string at h to raw, as every change in place does in Redis. The
// string must not be an integer; its bytes stay as they are.
func MakeRaw(h mem.Handle) {
	if d := Load(h); d.Encoding() != EncRaw {
		d.mustBePlain()
		d.WithEncoding(EncRaw).Store(h)
	}
}
