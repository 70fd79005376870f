package proxy

import (
	"bytes"
	"reflect"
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
		if count++; !reflect.DeepEqual(c.args, want[i]) {
			t.Fatalf("command %d is %.80q", i, c.args)
		}
	}
	if count != len(want) || !bytes.Equal(bytes.Join(q.pieces, nil), encoded) || q.bytes() > len(encoded)*5/4 {
		t.Errorf("%d commands of %d bytes take %d", count, len(encoded), q.bytes())
	}
}
