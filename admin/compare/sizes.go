package compare

import (
	"slices"

	"kvorum/client"
)

// A server buffers the replies to a round trip, and Redis and Valkey count them towards maxmemory: a cache evicts keys to make room for
// them. So the size of each value is asked for before the value, and a round trip takes only the steps that fit into ExchangeBytes.
// One element that is larger has a round trip for itself.

const (
	sizeSamples     = "128"   // elements that MEMORY USAGE weighs; it extrapolates beyond them
	shortReplyBytes = 64      // a number, or a pending entry
	assumedBytes    = 8 << 10 // assumed for a value whose size the server does not tell
	sizesAtOnce     = 2048
)

func (r *Reader) askMemoryUsage(key string) {
	r.request("MEMORY", "USAGE", key, "SAMPLES", sizeSamples)
}

// refusesSize takes the next reply if it says that MEMORY USAGE is forbidden or unknown. The server is then not asked again.
func (r *Reader) refusesSize() bool {
	line := r.in.peek()
	if line[0] != '-' || !client.IsReply(&client.ReplyError{Text: string(line[1:])}, "NOPERM", "ERR") {
		return false
	}
	r.in.take()
	r.withholdsSizes = true
	return true
}

// takeSize reads the reply of STRLEN or MEMORY USAGE, which is null for a missing key.
func (r *Reader) takeSize() int64 {
	if r.in.peek()[0] == '$' {
		r.in.text()
		return 0
	}
	return r.in.number()
}

// Sizes returns about how many bytes each value has; 0 if the key is missing, or if the server does not tell.
func (r *Reader) Sizes(keys []string) ([]int64, error) {
	sizes := make([]int64, len(keys))
	rest := sizes
	for some := range slices.Chunk(keys, sizesAtOnce) {
		if r.withholdsSizes {
			break
		}
		for _, key := range some {
			r.askMemoryUsage(key)
		}
		err := r.exchange(func() {
			for i := range some {
				r.passAsking()
				if !r.refusesSize() && r.in.refusal() == nil {
					rest[i] = r.takeSize()
				}
			}
		})
		if err != nil {
			return nil, err
		}
		rest = rest[len(some):]
	}
	return sizes, nil
}

// afterSize returns the step that follows valueSize.
func (r *Reader) afterSize(w *walk, bytes int64) step {
	w.bytes = bytes
	if bytes > r.ExchangeBytes && w.first != stringPiece && w.first != wholePart {
		return valueLength
	}
	return w.first
}

// takeLength fits the first piece of a large collection to the mean size of its elements.
func (r *Reader) takeLength(w *walk) step {
	w.meanBytes = w.bytes / max(r.in.number(), 1)
	w.bytes = 0
	r.fitPiece(w, firstElements, 0)
	return w.first
}

// fitPiece chooses the number of elements of the next piece. seenBytes is the mean size of those of the last one.
func (r *Reader) fitPiece(w *walk, limit, seenBytes int64) {
	each := max(w.meanBytes, seenBytes, 1)
	w.size = max(1, min(limit, elementsMax, r.ExchangeBytes/each))
	w.pieceBytes = w.size * each
}

// replyBytes returns about how long the reply to the walk's step will be.
func (w *walk) replyBytes() int64 {
	switch w.step {
	case keyExpiry, valueSize, valueLength:
		return shortReplyBytes
	case stringPiece:
		if w.at > w.bytes { // it has grown since STRLEN
			return w.size
		}
		return shortReplyBytes + min(w.bytes-w.at, w.size)
	case hashTTLs:
		return shortReplyBytes * int64(len(w.names))
	case streamPending:
		return shortReplyBytes * elementsMax
	}
	return max(w.bytes, w.pieceBytes)
}

// fitting returns the first walks whose steps fit into one round trip, and at least one.
func (r *Reader) fitting(walks []walk) []walk {
	var bytes int64
	for i := range walks {
		bytes += walks[i].replyBytes()
		if i > 0 && bytes > r.ExchangeBytes {
			return walks[:i]
		}
	}
	return walks
}
