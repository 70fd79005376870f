package netloop

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"kvorum/internal/seed"
)

func queuedBytes(q *outQueue) []byte { return bytes.Join(q.collect(nil), nil) }

func TestRestsOfOneReplyShareTheirBlocks(t *testing.T) {
	var l Loop
	reply := pattern(1, 5*blockSize+100)
	for _, written := range []int{0, 1, 101, 2*blockSize + 7} {
		var q outQueue
		q.addReply(&l, reply[written:])
		if !bytes.Equal(queuedBytes(&q), reply[written:]) || l.BlockBytes() != 5*blockSize {
			t.Errorf("after %d bytes: wrong output, or %d bytes of blocks", written, l.BlockBytes())
		}
	}
}

func TestBlocksWithOneChecksumStayApart(t *testing.T) {
	var s blockStore
	for seed := range uint64(2) {
		content := pattern(seed, blockSize-crc32.Size)
		content = binary.LittleEndian.AppendUint32(content, crc32.ChecksumIEEE(content)) // all such messages have the same CRC
		if !bytes.Equal(s.acquire(content, 0).bytes, content) || len(s.index) != 1 {
			t.Errorf("block %d has wrong bytes, or the checksums differ", seed)
		}
	}
}

func TestBlocksNeverChangeQueuedOutput(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 0))
	var l Loop
	var queues [4]outQueue
	var want [len(queues)][]byte
	reply := pattern(1, 3*blockSize)
	for range 200 {
		i := r.IntN(len(queues))
		q := &queues[i]
		if !bytes.Equal(queuedBytes(q), want[i]) {
			t.Fatal("queued output has changed")
		}
		switch {
		case q.size < len(reply):
			reply[r.IntN(len(reply))]++
			rest := reply[r.IntN(blockSize+1000):]
			q.addReply(&l, rest)
			want[i] = append(want[i], rest...)
		case r.IntN(4) == 0:
			q.retireBlocks(&l)
		default:
			n := r.IntN(q.size + 1)
			q.advance(&l, n)
			want[i] = want[i][n:]
		}
	}
	for i := range queues {
		l.putQueue(&queues[i])
	}
	if l.BlockBytes() != 0 || len(l.blocks.index) != 0 {
		t.Errorf("%d bytes and %d index entries are left", l.BlockBytes(), len(l.blocks.index))
	}
}
