package conformance

import (
	"bytes"
	"strings"

	"kvorum/test/peer"
)

// Transactions in streams. EXEC has the replies of all queued requests in one, so each of them is compared by the
// rule of its own command.

// transaction returns a MULTI with requests and its end, in one write.
func (g *generator) transaction(w *words, conn, batch int) (ops []op) {
	add := func(args ...string) { ops = append(ops, op{conn: conn, batch: batch, args: args}) }
	add("MULTI")
	for range w.IntN(8) {
		// A request that only one of the servers accepts would end the transaction there.
		if args := g.request(w); !standsAlone(args) && !known(g.srv, args) && !abortsTransaction(g.srv, args) {
			add(args...)
		}
	}
	if w.chance(6) {
		add("DISCARD")
	} else {
		add("EXEC")
	}
	return ops
}

// queues are the requests that the other server has queued, by connection.
type queues [connCount][][]string

// note is told of each reply of the other server. It returns the queued requests if this is the reply to their EXEC.
func (q *queues) note(o op, reply []byte) (executed [][]string) {
	list := &q[o.conn]
	switch {
	case string(reply) == "+QUEUED\r\n":
		*list = append(*list, o.args)
	case strings.EqualFold(o.args[0], "exec"):
		executed, *list = *list, nil
	case strings.EqualFold(o.args[0], "discard"), strings.EqualFold(o.args[0], "reset"), isQuit(o.args):
		*list = nil
	}
	return executed
}

// sameExec compares the replies to EXEC.
func sameExec(oracle *peer.Server, queued [][]string, ours, theirs []byte) bool {
	a, b := elements(ours), elements(theirs)
	if len(a) != len(queued) || len(b) != len(queued) {
		return bytes.Equal(ours, theirs)
	}
	for i := range queued {
		if !same(oracle, queued[i], a[i], b[i]) {
			return false
		}
	}
	return true
}

// elements cuts the reply to EXEC into those of its requests.
func elements(reply []byte) (list [][]byte) {
	head := bytes.Index(reply, []byte("\r\n"))
	if head < 0 || reply[0] != '*' {
		return nil
	}
	for rest := reply[head+2:]; len(rest) > 0; {
		size, err := peer.Span(rest)
		if err != nil {
			return nil
		}
		list, rest = append(list, rest[:size]), rest[size:]
	}
	return list
}
