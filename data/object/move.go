package object

import "kvorum/data/mem"

// MoveValue moves blocks of the value of the record h out of spans that package mem is
// evacuating. One call looks at no more than max(1, budget) buckets or nodes. It begins at
// from, which is 0 for the first call, and returns next for the following call, or 0 when it
// has looked at the whole value. It also returns how many bytes it moved and how many buckets
// or nodes it looked at. The value may change between the calls; then some blocks may be left
// out. A string moves to the arena a, blocks of a collection stay in their arena.
func MoveValue(a *mem.Arena, h mem.Handle, from, budget int) (bytes, examined, next int) {
	d := Load(h)
	if d.Compressed() {
		return 0, 0, 0
	}
	if d.Type() != String {
		if c := CutOf(h); c.On() {
			return 0, 0, 0 // see cut.go, I1
		}
		return d.Encoding().structure().move(h, from, budget)
	}
	if d&FlagBlob == 0 {
		return 0, 0, 0
	}
	at := d.payload(h)
	return moveBlob(a, h, at), 0, 0
}

// ValueArena returns the arena of the blocks of the value of the record h, or nil if the value lies in the record.
func ValueArena(h mem.Handle) *mem.Arena {
	switch d := Load(h); {
	case d.Compressed():
		return nil
	case d.Type() != String:
		return mem.ArenaOf(Root(h))
	case d&FlagBlob != 0:
		return mem.ArenaOf(mem.Handle(mem.Load64(h, d.payload(h))))
	}
	return nil
}

// moveBlob moves the blob whose handle is at the offset at of the block h, if its span is being
// evacuated. It returns the size of a moved blob, else 0.
func moveBlob(a *mem.Arena, h mem.Handle, at int) (bytes int) {
	old := mem.Handle(mem.Load64(h, at))
	if !mem.Evacuating(old) || cutsOfBlob(old) != 0 {
		return 0 // see cut.go, I1
	}
	blob, bytes := moveBlock(a, old, mem.KindBlob)
	mem.Store64(h, at, uint64(blob))
	return bytes
}

// moveBlock moves the block h if its span is being evacuated. It returns the handle of the block
// now, and the size of a moved block, else 0.
func moveBlock(a *mem.Arena, h mem.Handle, kind mem.Kind) (to mem.Handle, bytes int) {
	if !mem.Evacuating(h) {
		return h, 0
	}
	size := mem.BlockSize(h)
	to = a.Alloc(size, kind)
	copy(mem.View(to, size), mem.View(h, size))
	mem.Free(h, kind)
	return to, size
}

// moveRoot moves the root block of the record h in the first call of MoveValue, where from is 0. It
// returns what moveBlock returns.
func moveRoot(h mem.Handle, from int) (root mem.Handle, bytes int) {
	root = Root(h)
	if from != 0 {
		return root, 0
	}
	root, bytes = moveBlock(mem.ArenaOf(root), root, mem.KindNode)
	if bytes > 0 {
		SetRoot(h, root, Load(h).Encoding())
	}
	return root, bytes
}
