package sim

import (
	"fmt"
	"strconv"

	"kvorum/base/slot"
)

// keys are the data of a node of a cluster, as its stream tells them: the number in each slot that has one, and the slots that
// clients do not see. The stream has these commands, each with a slot; other bytes are writes that change no number.
//
//	+5  count up    =500ff  set    -5  delete    H5  hide the slot    S5  show it
type keys struct {
	counts map[int]int
	hidden slot.Set
	read   int // bytes of the stream that are known
}

// command is a change of the keys.
type command struct {
	op    byte
	slot  int
	value int // number that = sets
}

// encode returns the command as the stream has it.
func (c command) encode() []byte {
	b := []byte{c.op, '0' + byte(c.slot)}
	if c.op == '=' {
		b = fmt.Appendf(b, "%04x", c.value)
	}
	return b
}

// next returns the first command of a stream and its length.
func next(stream []byte) (c command, size int) {
	c.op = stream[0]
	switch c.op {
	case '+', '-', 'H', 'S':
		size = 2
	case '=':
		size = 6
		value, _ := strconv.ParseUint(string(stream[2:size]), 16, 32) // encode has written it
		c.value = int(value)
	default:
		return c, 1
	}
	c.slot = int(stream[1] - '0')
	return c, size
}

// keys returns the present keys.
func (n *node) keys() *keys {
	k := &n.known
	if k.counts == nil {
		k.counts = map[int]int{}
	}
	for k.read < len(n.log) {
		c, size := next(n.log[k.read:])
		k.read += size
		switch c.op {
		case '+':
			k.counts[c.slot]++
		case '=':
			k.counts[c.slot] = c.value
		case '-':
			delete(k.counts, c.slot)
		case 'H':
			k.hidden.Add(c.slot)
		case 'S':
			k.hidden.Remove(c.slot)
		}
	}
	return k
}
