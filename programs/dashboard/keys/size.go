package keys

import (
	"strconv"

	"kvorum/admin/reach"
	"kvorum/client"
)

// By default MEMORY USAGE extrapolates from five elements, which can be wrong a hundredfold in either direction. So that figure cannot
// even choose the candidates for the largest keys. Measuring all elements blocks a server for a time that grows with their number.
// Hence each key is measured with up to samplesMax elements, and the size of a key that has more is marked as an estimate.
//
// A command that counts elements also counts as a use of the key, for LRU and LFU. So only large keys are asked for their length.

const (
	samplesMax      = 50_000 // elements that a server measures for one batch of requests, in a few milliseconds
	elementBytesMin = 8      // an element that MEMORY USAGE visits takes at least a pointer, whichever elements were sampled
)

// Usage is the memory that a key takes.
type Usage struct {
	Memory    int64 `json:"memory,omitempty"`    // bytes; 0 if the person may not ask
	Estimated bool  `json:"estimated,omitempty"` // the server has measured only some of the elements
}

func usageCommand(key string) []string {
	return []string{"MEMORY", "USAGE", key, "SAMPLES", strconv.Itoa(samplesMax)}
}

// isCollection reports whether the length of a type is the number of elements that MEMORY USAGE samples from.
func isCollection(kind string) bool {
	t, known := client.KeyTypeOf(kind)
	return known && !t.Module && kind != "string"
}

// isSampled reports whether the reply to usageCommand is an estimate for a value of a type with up to so many elements.
func isSampled(kind string, elements int64) bool {
	if isCollection(kind) {
		return elements > samplesMax
	}
	t, _ := client.KeyTypeOf(kind)
	return kind != "string" && !t.Sketch // JSON divides the samples among its levels, and other modules do as they like
}

// measured is a key whose Usage is being improved.
type measured struct {
	*Found
	key      string
	elements int64 // an upper bound
}

// measure replaces the default estimates of some keys with better ones.
func measure(c *reach.Conn, list []measured) error {
	if err := countElements(c, list); err != nil {
		return err
	}
	for len(list) > 0 {
		batch := list[:batchLength(list)]
		list = list[len(batch):]
		commands := make([][]string, len(batch))
		for i, m := range batch {
			commands[i] = usageCommand(m.key)
		}
		replies, err := c.Batch(commands...)
		if err != nil {
			return err
		}
		for i, m := range batch {
			m.Usage = Usage{Memory: replies[i].Int, Estimated: isSampled(m.Type, m.elements)}
		}
	}
	return nil
}

// countElements sets the bounds of the numbers of elements.
func countElements(c *reach.Conn, list []measured) error {
	var large []*measured
	var commands [][]string
	for i := range list {
		m := &list[i]
		m.elements = m.Memory / elementBytesMin
		if t, _ := client.KeyTypeOf(m.Type); m.elements > samplesMax && isCollection(m.Type) {
			large, commands = append(large, m), append(commands, t.LengthFor(m.key))
		}
	}
	if large == nil {
		return nil
	}
	replies, err := c.Batch(commands...)
	for i, reply := range replies {
		if !reply.IsError() { // without the permission, the bound stays
			large[i].elements = reply.Int
		}
	}
	return err
}

// batchLength returns how many of the first keys are measured together, at least one. A server executes a batch without a pause.
func batchLength(list []measured) int {
	var elements int64
	for i, m := range list {
		elements += m.elements
		if elements > samplesMax {
			return max(i, 1)
		}
	}
	return len(list)
}
