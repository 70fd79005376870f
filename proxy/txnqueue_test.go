package proxy

import (
	"bytes"
	"reflect"
	"strconv"
	"testing"

	"kvorum/resp"
)

func TestTransactionIsHeldOnce(t *testing.T) {
	var q txnQueue
	var want [][][]byte
	var encoded []byte
	for i := range 20_000 {
		size := i % 300
		if i%1000 == 7 || i > 19_900 && i%2 == 0 {
			size = 100_000
		}
		args := [][]byte{[]byte("SET"), {}, bytes.Repeat([]byte("\r\n*$"), size)}
		q.add(nil, args)
		want, encoded = append(want, args), resp.AppendCommand(encoded, args...)
	}
	count := 0
	for i, c := range q.all() {
		count++
		if !reflect.DeepEqual(c.args, want[i]) {
			t.Fatalf("command %d is %.80q", i, c.args)
		}
	}
	if count != len(want) || !bytes.Equal(bytes.Join(q.pieces, nil), encoded) || q.bytes() > len(encoded)*5/4 {
		t.Errorf("%d commands of %d bytes take %d", count, len(encoded), q.bytes())
	}
}

// The proxy leaves out the commands that it serves itself, and sends the others from where they are.
func TestTransactionIsSentWithoutACopy(t *testing.T) {
	const commands, leftOut = 20_000, 10_003
	var q txnQueue
	var want []byte
	for i := range commands {
		args := [][]byte{[]byte("SET"), []byte(strconv.Itoa(i)), make([]byte, 100)}
		q.add(nil, args)
		if i != leftOut {
			want = resp.AppendCommand(want, args...)
		}
	}
	var sent [][]byte
	for i, c := range q.all() {
		if i != leftOut {
			sent = appendRequest(sent, c.request)
		}
	}
	if !bytes.Equal(bytes.Join(sent, nil), want) {
		t.Error("other requests are sent")
	}
	if len(sent) > len(q.pieces)+1 || &sent[0][0] != &q.pieces[0][0] {
		t.Errorf("%d pieces are sent as %d, or from a copy", len(q.pieces), len(sent))
	}
}
