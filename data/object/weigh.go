package object

import (
	"kvorum/data/ds/table"
	"kvorum/data/mem"
)

// Weigh returns how many bytes of memory the record at h and its value take. For a hash or a
// set with a table it measures so many samples and estimates the other elements from them; if
// samples is 0, it measures all elements. A compressed value counts as a plain one: its size would tell
// clients about the contents of other values.
func Weigh(h mem.Handle, samples int) (bytes int) {
	add := func(b mem.Handle) { bytes += mem.BlockSize(b) }
	d := Load(h)
	if d.Compressed() {
		bytes, _ = PlainFootprint(h)
		return bytes
	}
	if d.Type() == String || d.Encoding() != EncHashtable || samples == 0 {
		Blocks(h, add)
		return bytes
	}
	root := Root(h)
	t := table.Load(root)
	if t.Len() <= samples {
		Blocks(h, add)
		return bytes
	}
	var w table.Walker
	for range samples {
		e, _ := t.Next(&w)
		elementBlocks(e, add)
	}
	bytes = int(float64(bytes) / float64(samples) * float64(t.Len()))
	add(h)
	add(root)
	return bytes + t.Bytes()
}
