package jsondoc

import "bytes"

// Kind is the type of a value.
type Kind uint8

// The kinds of values.
const (
	Null Kind = iota
	Boolean
	Integer
	Float
	String
	Array
	Object
)

// Name returns what JSON.TYPE replies.
func (k Kind) Name() string {
	return [...]string{"null", "boolean", "integer", "number", "string", "array", "object"}[k]
}

// IsNumber reports whether k is Integer or Float.
func (k Kind) IsNumber() bool { return k == Integer || k == Float }

// IsContainer reports whether k is Array or Object.
func (k Kind) IsContainer() bool { return k == Array || k == Object }

// Value is a borrowed view of a value: canonical text, or a node of a tree.
type Value struct {
	text []byte
	node node
}

// Text returns the value whose canonical text is t.
func Text(t []byte) Value { return Value{text: t} }

// Kind returns the type of v.
func (v Value) Kind() Kind {
	if v.node != 0 {
		return v.node.kind()
	}
	switch v.text[0] {
	case '{':
		return Object
	case '[':
		return Array
	case '"':
		return String
	case 't', 'f':
		return Boolean
	case 'n':
		return Null
	}
	for _, c := range v.text {
		if c == '.' || c == 'e' {
			return Float
		}
	}
	return Integer
}

// Scalar returns the canonical text of a value that is not a container.
func (v Value) Scalar() []byte { return v.text }

// Bool returns the value of a Boolean.
func (v Value) Bool() bool { return v.text[0] == 't' }

// Size returns the length of the canonical text of v. O(1).
func (v Value) Size() int {
	if v.node != 0 {
		return v.node.size()
	}
	return len(v.text)
}

// Len returns the number of items of a container.
func (v Value) Len() (n int) {
	if v.node != 0 {
		return v.node.count()
	}
	for it := v.Items(); it.Next(); {
		n++
	}
	return n
}

// Child returns the item that a step leads to. ok is false if v has no such item, whatever its kind.
func (v Value) Child(s Step) (child Value, ok bool) {
	kind := v.Kind()
	switch {
	case !kind.IsContainer() || (kind == Object) != (s.Name != nil):
		return Value{}, false
	case v.node != 0:
		_, child, ok = v.node.find(s)
		return child, ok
	}
	for it := v.Items(); it.Next(); {
		if kind == Object && bytes.Equal(it.Name, s.Name) || kind == Array && it.Index == s.Index {
			return it.Value, true
		}
	}
	return Value{}, false
}

// At returns the value that a path leads to.
func (v Value) At(path []Step) (found Value, ok bool) {
	for _, s := range path {
		v, ok = v.Child(s)
		if !ok {
			return Value{}, false
		}
	}
	return v, true
}

// Iter walks over the items of a container. After Next it has the item, and the step to it.
type Iter struct {
	Step
	Value Value

	list   []byte // the items that are left of the present run
	object bool
	node   node
	leaf   node // node, or its section that is being read; 0 before the first item
	entry  int  // the next entry of leaf
}

// Items returns an iterator before the first item of v. A scalar has no items.
func (v Value) Items() Iter {
	kind := v.Kind()
	it := Iter{Step: Step{Index: -1}, object: kind == Object, node: v.node}
	if v.node == 0 && kind.IsContainer() {
		it.list = inside(v.text)
	}
	return it
}

// ItemsFrom returns an iterator before the item of a container at a position from 0 on.
func (v Value) ItemsFrom(position int) Iter {
	it := v.Items()
	it.Index = position - 1
	it.list = skipItems(it.list, it.object, position) // in a node, Next finds the position
	return it
}

// Next moves to the next item, and reports whether there is one.
func (it *Iter) Next() bool {
	it.Index++
	if len(it.list) == 0 {
		skipped := 0
		if it.leaf == 0 || it.entry == it.leaf.len() {
			if it.node == 0 || it.Index >= it.node.count() {
				return false
			}
			it.leaf, it.entry, skipped = it.node.leaf(it.Index)
		}
		e := it.leaf.entry(it.entry)
		it.entry++
		if e.count == 1 {
			it.Name, it.Value = it.leaf.item(it.entry-1, 0)
			return true
		}
		it.list = skipItems(e.piece.Text(), it.object, skipped)
	}
	it.Value.node = 0
	it.Name, it.Value.text, it.list = nextItem(it.list, it.object)
	return true
}

// Parts calls fn for the parts of the canonical text of v, in order, while it returns true.
func (v Value) Parts(fn func(part []byte) bool) bool {
	if v.node == 0 {
		return fn(v.text)
	}
	return v.node.pieces(func(before byte, p Piece) bool {
		return (before == 0 || fn(Punctuation(before))) && (p == 0 || fn(p.Text()))
	})
}

var punctuation = []byte(",[]{}")

// Punctuation returns a comma or a bracket as a slice, which must not be changed.
func Punctuation(c byte) []byte {
	i := bytes.IndexByte(punctuation, c)
	return punctuation[i : i+1]
}

// Append appends the canonical text of v.
func (v Value) Append(dst []byte) []byte {
	v.Parts(func(part []byte) bool {
		dst = append(dst, part...)
		return true
	})
	return dst
}

// Equal reports whether two values are equal. The order of members does not matter. An integer equals a double
// only if mixNumbers is set. a may be text of any length; members are looked up in b, which should be stored.
func Equal(a, b Value, mixNumbers bool) bool {
	kind := a.Kind()
	switch {
	case kind.IsNumber() && b.Kind().IsNumber():
		x, y := a.Number(), b.Number()
		if x.IsInt && y.IsInt {
			return x.Int == y.Int
		}
		return x.Float == y.Float && (mixNumbers || x.IsInt == y.IsInt)
	case kind != b.Kind():
		return false
	case !kind.IsContainer():
		return bytes.Equal(a.text, b.text)
	case !mixNumbers && a.Size() > 2*b.Size(): // saves scanning a long text for each short b
		return false
	}
	mine, others := a.Items(), b.Items()
	for mine.Next() {
		ok := others.Next()
		other := others.Value
		if ok && !bytes.Equal(mine.Name, others.Name) {
			other, ok = b.Child(mine.Step)
		}
		if !ok || !Equal(mine.Value, other, mixNumbers) {
			return false
		}
	}
	return !others.Next()
}
