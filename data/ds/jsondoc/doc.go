// Package jsondoc stores JSON documents outside Go's heap, as canonical text: the bytes that JSON.GET replies
// and that RDB files hold. Canonical text has no white space, no duplicate names, and one spelling for each string
// and number. A Parser makes it from any JSON text.
//
// A document of up to flatMax bytes is one piece. A larger one is a tree: each array or object above flatMax bytes
// is a node, whose items (elements, or members with their names) lie in runs of about runMax bytes.
//
//	{"id":7,"tags":["a","b"],"rows":[{...},{...}, ... ,{...}],"done":true}
//
//	top ── object ─┬─ "id":7,"tags":["a","b"]
//	               ├─ "rows": array ─┬─ {...},{...},{...}
//	               │                 ├─ ...
//	               │                 └─ {...},{...}
//	               └─ "done":true
//
// An element is found by a binary search over the runs, a member through the hash index of its node; then one
// run is scanned. A change rewrites one run. The runs of a long container hang in a B-tree (section.go), so adding or
// removing an item takes logarithmic time. node.go has the layouts.
//
// I1: all stored text is canonical, so the code that reads it checks nothing.
// I2: a container that is stored as text has at most flatMax bytes, and so has a run of several items.
// I3: a piece that a snapshot holds never changes; its last holder frees it.
// I4: members keep the order of their insertion, except that the last one takes the place of a deleted one, as in
// Redis. So a deletion changes the position of only one other member in the index.
//
// Not safe for concurrent use: the caller holds the lock of the shard. Values are borrowed until the next change
// of their document.
package jsondoc

import "kvorum/data/mem"

const (
	// DepthMax is how many arrays and objects may be nested, as in Redis.
	DepthMax = 127
	// SizeMax is the largest size of a document's canonical text, in bytes.
	SizeMax = 1<<pieceLenBits - 1

	flatMax = 1024 // bytes of the largest container that is stored as text
	runMax  = 512  // bytes up to which runs are filled
)

// Doc is a stored document. A change may alter both fields.
type Doc struct {
	Root mem.Handle // a block of mem.KindNode; the root of a tree stays the same block through all changes
	Tree bool       // Root is the top node of a tree; otherwise it is the document's only block
}

// Step leads from a container to one of its items.
type Step struct {
	Name  []byte // the name of a member as canonical text, with its quotes; nil for an element
	Index int    // the position of an element
}

// Value returns the whole document.
func (d Doc) Value() Value {
	if !d.Tree {
		return Value{text: Piece(d.Root).Text()}
	}
	_, v := node(d.Root).item(0, 0)
	return v
}
