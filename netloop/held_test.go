package netloop

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"kvorum/internal/seed"
)

func TestHeldOutputKeepsItsOrderAndGivesItsMemoryBack(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 0))
	var l Loop
	var unsent outQueue
	var h Held
	var want, held []byte
	for range 500 {
		b := pattern(r.Uint64N(3), 1+r.IntN([]int{shareMin, 2 * chunkSize, 3 * blockSize}[r.IntN(3)]))
		switch r.IntN(6) {
		case 0:
			h.Add(&l, b)
		case 1:
			h.Give(&l, b)
		case 2:
			h.Share(&l, b, 1+r.IntN(2*ownersMany))
		case 3:
			h.Drop(&l)
			held, b = nil, nil
		case 4:
			unsent.takeOver(&l, h.queue(&l), r.IntN(2) == 0)
			want, h, held, b = append(want, held...), Held{}, nil, nil
		default:
			n := r.IntN(unsent.size + 1)
			unsent.advance(&l, n)
			want, b = want[n:], nil
		}
		held = append(held, b...)
		if !bytes.Equal(bytes.Join(h.Pieces(nil), nil), held) || !bytes.Equal(queuedBytes(&unsent), want) || unsent.size != len(want) {
			t.Fatal("the output has changed")
		}
	}
	h.Drop(&l)
	unsent.advance(&l, unsent.size)
	if l.BlockBytes() != 0 || unsent.capacity != 0 || unsent.blocks != 0 {
		t.Errorf("%d bytes of blocks, %d other bytes and %d blocks are left", l.BlockBytes(), unsent.capacity, unsent.blocks)
	}
}
