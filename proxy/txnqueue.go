package proxy

import (
	"iter"

	"kvorum/resp"
)

// txnQueue has the commands of a transaction, as they are sent. A bulk load makes it tens of megabytes long, so it is never copied: it
// grows by pieces, which a connection shares, and arguments are found again when they are needed.
type txnQueue struct {
	pieces [][]byte // each has whole commands
	rules  []*rule
	size   int // bytes of the pieces
	grown  int // size of the last piece, if it is for several commands
}

// queued is a command of a transaction.
type queued struct {
	rule    *rule
	args    [][]byte
	request []byte // the command in its piece
}

// The least and the most bytes of a piece for several commands.
const txnPieceMin, txnPiece = 256, 256 << 10

// add appends a command. args are borrowed.
func (q *txnQueue) add(r *rule, args [][]byte) {
	last, needed := len(q.pieces)-1, resp.CommandSizeMax(args)
	if last < 0 || cap(q.pieces[last])-len(q.pieces[last]) < needed {
		size := needed
		if needed < txnPiece/8 {
			size = min(max(2*q.grown, needed, txnPieceMin), txnPiece)
			q.grown = size
		} else { // it would leave much of a piece unused, and so would a small command between two such
			q.grown = 0
		}
		q.pieces, q.size, last = append(q.pieces, make([]byte, 0, size)), q.size+size, last+1
	}
	q.pieces[last] = resp.AppendCommand(q.pieces[last], args...)
	q.rules = append(q.rules, r)
}

// bytes returns the memory of the queue.
func (q *txnQueue) bytes() int { return q.size + 8*cap(q.rules) }

// all yields the commands with their numbers. The list of arguments is valid until the next one, and their bytes must not be changed.
func (q *txnQueue) all() iter.Seq2[int, queued] {
	return func(yield func(int, queued) bool) {
		var args [][]byte
		at := 0
		for _, piece := range q.pieces {
			for ; len(piece) > 0; at++ {
				var count, size int
				request := piece
				count, piece = cutHead(piece)
				args = args[:0]
				for range count {
					size, piece = cutHead(piece)
					args, piece = append(args, piece[:size:size]), piece[size+len("\r\n"):]
				}
				if !yield(at, queued{q.rules[at], args, request[:len(request)-len(piece)]}) {
					return
				}
			}
		}
	}
}

// appendRequest adds a request to a list of pieces without a copy. If it follows the last piece in memory, that piece grows.
func appendRequest(pieces [][]byte, request []byte) [][]byte {
	if len(pieces) > 0 {
		last := &pieces[len(pieces)-1]
		if after := (*last)[len(*last):cap(*last)]; len(after) >= len(request) && &after[0] == &request[0] {
			*last = (*last)[:len(*last)+len(request)]
			return pieces
		}
	}
	return append(pieces, request)
}

// cutHead returns the number in the head of an array or a bulk string that the proxy has written, and what follows the head.
func cutHead(b []byte) (n int, rest []byte) {
	i := 1
	for ; b[i] != '\r'; i++ {
		n = 10*n + int(b[i]-'0')
	}
	return n, b[i+len("\r\n"):]
}
