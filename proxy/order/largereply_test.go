package order

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"testing"
)

// counted is an output that keeps nothing.
type counted struct {
	output
	bytes int
}

func (c *counted) SendNow(b []byte) { c.bytes += len(b) }
func (c *counted) Give(b []byte)    { c.bytes += len(b) }

// Large replies that come in pieces are copied once.
func TestLargePartsAreCopiedOnce(t *testing.T) {
	const size, parts = 7 << 20, 2
	calls, out := &Calls{HeldMax: 1 << 30}, &counted{}
	var cl Client
	cl.Init(calls, out, &player{})
	whole, conns := cl.Split(Elements, parts), make([]ConnQueue, parts)
	for i := range conns {
		conns[i].Init(calls, observer{})
		conns[i].ExpectPart(whole, &Request{Bytes: []byte("MGET k\r\n")})
		whole.Order = append(whole.Order, uint16(i))
	}
	reply := fmt.Appendf(nil, "*1\r\n$%d\r\n%s\r\n", size, bytes.Repeat([]byte("x"), size))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range conns {
		for piece := range slices.Chunk(reply, 64<<10) {
			if _, err := conns[i].Take(piece); err != nil {
				t.Fatal(err)
			}
		}
	}
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; out.bytes < parts*size || allocated > parts*size*5/4 {
		t.Errorf("%d bytes were allocated for a reply of %d", allocated, out.bytes)
	}
}
