package object

import "kvorum/data/mem"

// RootHint returns the address of the root block of the collection whose record may be at h, for prefetching; 0 if there is none. Like
// table.Hint it needs no lock: the memory of arenas is always readable, and a wrong address does no harm.
func RootHint(h mem.Handle) uintptr {
	const reach = (headerSize+expirySize+shortKey)/8 + 2 // words of a record that are read at most
	if h == 0 || h >= mem.Limit()-reach {
		return 0
	}
	d := Load(h)
	if d.Type() == String || d&FlagLongKey != 0 {
		return 0
	}
	root := mem.Handle(mem.Load64(h, d.payload(h)))
	if root >= mem.Limit() {
		return 0
	}
	return uintptr(mem.Ptr(root))
}
