package lua

import (
	"math"
	"math/bits"
	"unsafe"
)

// A table has a part for the keys 1 to len(array) and a part for all other keys: nodes in chains,
// where a new key that collides takes the highest free node. Sizes and places are those of Lua 5.1,
// because scripts show the order of pairs to others, for instance in JSON.
//
//	array  | 1 | 2 | 3 | nil |
//	nodes  | k v next | k v next | free | k v next |      a power of two
//	                                ▲ free: no node from here on is free
type Table struct {
	head
	ReadOnly bool // writes fail, also by rawset
	log      uint8
	absent   uint16 // bit of an event: the table, as a metatable, has no such metamethod
	free     int
	array    []Value
	nodes    []node
	meta     *Table
}

// node is an entry of the hash part.
type node struct {
	key, val Value
	next     int32 // distance to the next node of the chain; 0 at its end
}

const arrayLogMax = 26 // log2 of the largest array part

// NewTable returns a table with room for elements of an array and for other keys.
func NewTable(array, others int) *Table {
	t := &Table{head: head{KindTable}}
	if array > 0 {
		t.array = make([]Value, array)
	}
	t.setNodes(others)
	return t
}

// Fill makes the elements 1, 2, 3 ... of a table the given strings, and removes everything else.
func (t *Table) Fill(list []String) {
	if cap(t.array) < len(list) {
		t.array = make([]Value, len(list))
	}
	clear(t.array)
	t.array = t.array[:len(list)]
	for i := range list {
		t.array[i] = list[i].Value()
	}
	t.setNodes(0)
	t.meta, t.ReadOnly = nil, false
}

func (t *Table) setNodes(n int) {
	if n == 0 {
		t.nodes, t.log, t.free = nil, 0, 0
		return
	}
	t.log = uint8(bits.Len(uint(n - 1)))
	t.nodes = make([]node, 1<<t.log)
	t.free = len(t.nodes)
}

// place returns the node at which the chain of a key begins. There are nodes.
func (t *Table) place(k Value) int {
	mask := uint32(len(t.nodes) - 1)
	switch (*head)(k.p).kind {
	case KindString:
		return int(k.str().textHash() & mask)
	case KindNumber:
		if k.n == 0 {
			return 0
		}
		b := math.Float64bits(k.n)
		return int((uint32(b) + uint32(b>>32)) % (mask | 1))
	case KindBool:
		return int(uint32(k.n) & mask)
	}
	return int(uint32(uintptr(k.p)>>4) % (mask | 1))
}

// Get returns the value of a key without metamethods.
func (t *Table) Get(k Value) Value {
	switch {
	case k.p == unsafe.Pointer(&numberHead):
		return t.GetNumber(k.n)
	case k.p == nil:
		return Value{}
	case (*head)(k.p).kind == KindString:
		return t.getString(k.str())
	}
	if n := t.find(k); n != nil {
		return n.val
	}
	return Value{}
}

// GetText returns the value of a key that is a string.
func (t *Table) GetText(key string) Value {
	s := String{head: head{KindString}, s: key}
	return t.getString(&s)
}

// GetNumber returns the value of a key that is a number.
func (t *Table) GetNumber(f float64) Value {
	if i := int(f); float64(i) == f && uint(i-1) < uint(len(t.array)) {
		return t.array[i-1]
	}
	if len(t.nodes) == 0 {
		return Value{}
	}
	if n := t.find(Number(f)); n != nil {
		return n.val
	}
	return Value{}
}

func (t *Table) getString(s *String) Value {
	if at := t.textSlot(s); at != nil {
		return *at
	}
	return Value{}
}

// textSlot returns where the value of a key that is a string is, or nil.
func (t *Table) textSlot(s *String) *Value {
	if len(t.nodes) == 0 {
		return nil
	}
	h := s.textHash()
	i := int(h) & (len(t.nodes) - 1)
	for {
		n := &t.nodes[i]
		if n.key.p == unsafe.Pointer(s) {
			return &n.val
		}
		if n.key.p != nil && (*head)(n.key.p).kind == KindString {
			if k := n.key.str(); k.hash == h && k.s == s.s {
				return &n.val
			}
		}
		if n.next == 0 {
			return nil
		}
		i += int(n.next)
	}
}

// find returns the node of a key, or nil.
func (t *Table) find(k Value) *node {
	if i := t.index(k); i >= 0 {
		return &t.nodes[i]
	}
	return nil
}

// index returns the number of the node of a key, or -1.
func (t *Table) index(k Value) int {
	if len(t.nodes) == 0 || k.p == nil {
		return -1
	}
	i := t.place(k)
	for {
		n := &t.nodes[i]
		if Equal(n.key, k) {
			return i
		}
		if n.next == 0 {
			return -1
		}
		i += int(n.next)
	}
}

// slot returns where the value of an existing key is, or nil.
func (t *Table) slot(k Value) *Value {
	if k.IsNumber() {
		if i := int(k.n); float64(i) == k.n && uint(i-1) < uint(len(t.array)) {
			return &t.array[i-1]
		}
	}
	if n := t.find(k); n != nil {
		return &n.val
	}
	return nil
}

// Set gives a key a value without metamethods. The key is neither nil nor NaN.
func (t *Table) Set(k, v Value) {
	at := t.slot(k)
	if at == nil {
		at = t.insert(k)
	}
	*at = v
}

// SetText sets the value of a key that is a string.
func (t *Table) SetText(key string, v Value) { t.Set(Text(key), v) }

// SetIndex sets element i, counted from 1.
func (t *Table) SetIndex(i int, v Value) { t.Set(Number(float64(i)), v) }

// insert adds a key that the table does not have, and returns where its value belongs.
func (t *Table) insert(k Value) *Value {
	if len(t.nodes) == 0 {
		t.grow(k)
		return t.again(k)
	}
	at := t.place(k)
	if main := &t.nodes[at]; main.val.p != nil {
		free := t.freeNode()
		if free < 0 {
			t.grow(k)
			return t.again(k)
		}
		if other := t.place(main.key); other != at {
			// The node belongs to the chain of another place: it moves to the free node.
			for other+int(t.nodes[other].next) != at {
				other += int(t.nodes[other].next)
			}
			t.nodes[other].next = int32(free - other)
			t.nodes[free] = *main
			if main.next != 0 {
				t.nodes[free].next += int32(at - free)
				main.next = 0
			}
			main.val = Value{}
		} else {
			next := int32(0)
			if main.next != 0 {
				next = main.next + int32(at-free)
			}
			main.next = int32(free - at)
			t.nodes[free].next = next
			at = free
		}
	}
	n := &t.nodes[at]
	n.key = k
	if (*head)(k.p).kind == KindString {
		k.str().textHash() // getString compares the hashes of keys
	}
	return &n.val
}

// again returns the place of the value of a new key after the table has grown.
func (t *Table) again(k Value) *Value {
	if s := t.slot(k); s != nil {
		return s
	}
	return t.insert(k)
}

// freeNode returns a node that no key has ever used, or -1.
func (t *Table) freeNode() int {
	for t.free > 0 {
		t.free--
		if t.nodes[t.free].key.p == nil {
			return t.free
		}
	}
	return -1
}

// arrayIndex returns the number of a key that could be in the array part, else 0.
func arrayIndex(k Value) int {
	if !k.IsNumber() {
		return 0
	}
	if i := int(k.n); float64(i) == k.n && i > 0 && i <= 1<<arrayLogMax {
		return i
	}
	return 0
}

// grow chooses new sizes for both parts, with room for one more key: the array part is the largest
// power of two of which more than half is in use.
func (t *Table) grow(extra Value) {
	var counts [arrayLogMax + 1]int // keys above 2^(i-1), up to 2^i
	total := 1
	inArray := 0
	count := func(i int) {
		counts[bits.Len(uint(i-1))]++
		inArray++
	}
	for i := range t.array {
		if t.array[i].p != nil {
			count(i + 1)
			total++
		}
	}
	for i := range t.nodes {
		if t.nodes[i].val.p != nil {
			total++
			if k := arrayIndex(t.nodes[i].key); k > 0 {
				count(k)
			}
		}
	}
	if k := arrayIndex(extra); k > 0 {
		count(k)
	}
	size, used, sum := 0, 0, 0
	for i, limit := 0, 1; limit/2 < inArray; i, limit = i+1, limit*2 {
		if counts[i] > 0 {
			sum += counts[i]
			if sum > limit/2 {
				size, used = limit, sum
			}
		}
		if sum == inArray {
			break
		}
	}
	t.resize(size, total-used)
}

func (t *Table) resize(array, others int) {
	oldArray, oldNodes := t.array, t.nodes
	if array > len(oldArray) {
		t.array = make([]Value, array)
		copy(t.array, oldArray)
	} else {
		t.array = oldArray[:array:array]
	}
	t.setNodes(others)
	for i := array; i < len(oldArray); i++ {
		if oldArray[i].p != nil {
			t.Set(Number(float64(i+1)), oldArray[i])
		}
	}
	for i := len(oldNodes) - 1; i >= 0; i-- {
		if oldNodes[i].val.p != nil {
			t.Set(oldNodes[i].key, oldNodes[i].val)
		}
	}
}

// Shift moves the elements first to last by some places, up or down. Elements that are not overwritten
// stay where they are.
func (t *Table) Shift(first, last, by int) {
	if min(first, first+by) > 0 && max(last, last+by) <= len(t.array) && first <= last {
		copy(t.array[first+by-1:last+by], t.array[first-1:last])
		return
	}
	if by > 0 {
		for i := last; i >= first; i-- {
			t.SetIndex(i+by, t.GetNumber(float64(i)))
		}
		return
	}
	for i := first; i <= last; i++ {
		t.SetIndex(i+by, t.GetNumber(float64(i)))
	}
}

// Len returns a border of the table: the operator #.
func (t *Table) Len() int {
	n := len(t.array)
	if n > 0 && t.array[n-1].p == nil {
		low := 0
		for n-low > 1 {
			if m := (low + n) / 2; t.array[m-1].p == nil {
				n = m
			} else {
				low = m
			}
		}
		return low
	}
	if len(t.nodes) == 0 {
		return n
	}
	low, high := n, n+1
	for t.GetNumber(float64(high)).p != nil {
		low = high
		high *= 2
		if high > math.MaxInt32 {
			for low = 1; t.GetNumber(float64(low)).p != nil; low++ { // somebody made this table to confuse
			}
			return low - 1
		}
	}
	for high-low > 1 {
		if m := (low + high) / 2; t.GetNumber(float64(m)).p == nil {
			high = m
		} else {
			low = m
		}
	}
	return low
}

// Next returns the entry behind a key in the order of the table; the one of nil is the first. After
// the last entry key is nil. ok is false if the table does not have the key.
func (t *Table) Next(k Value) (key, val Value, ok bool) {
	i := 0
	if k.p != nil {
		if i = arrayIndex(k); i == 0 || i > len(t.array) {
			n := t.index(k)
			if n < 0 {
				return Value{}, Value{}, false
			}
			i = len(t.array) + 1 + n
		}
	}
	_, key, val = t.Entry(i)
	return key, val, true
}

// Entry returns the first entry of the table from place at on, and the place behind it; 0 if there is no
// entry. The first place is 0. Places are valid until a key is added.
func (t *Table) Entry(at int) (next int, key, val Value) {
	for i := at; i < len(t.array); i++ {
		if t.array[i].p != nil {
			return i + 1, Number(float64(i + 1)), t.array[i]
		}
	}
	for i := max(at-len(t.array), 0); i < len(t.nodes); i++ {
		if t.nodes[i].val.p != nil {
			return len(t.array) + i + 1, t.nodes[i].key, t.nodes[i].val
		}
	}
	return 0, Value{}, Value{}
}
