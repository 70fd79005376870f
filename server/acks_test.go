package server_test

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"kvorum/resp"
	"kvorum/server/servertest"
)

// WAIT covers everything that its client has written, even if it is much and only a part of it is
// in the stream yet: a replica that lacks the end does not count.
func TestWaitCoversAllThatWasWritten(t *testing.T) {
	t.Parallel()
	const sets, members, taken = 16, 101, 100
	in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-ping-replica-period 3600")
	c := in.Dial()
	pad := strings.Repeat("m", 1000)
	for i := range sets {
		words := []string{"SADD", "s" + strconv.Itoa(i)}
		for j := range members {
			words = append(words, pad+strconv.Itoa(j))
		}
		c.Want(":"+strconv.Itoa(members), words...)
	}
	r := askFull(t, in, true)
	r.begin()
	r.payload()
	r.online()
	await(t, func() bool { return strings.Contains(c.Info("slave0"), "state=online") })
	offset, err := strconv.Atoi(c.Info("master_repl_offset"))
	if err != nil {
		t.Fatal(err)
	}

	// Short requests with large effects, sent in one write.
	requests := resp.AppendCommandStrings(nil, "CLIENT", "REPLY", "OFF")
	for i := range sets {
		requests = append(requests, resp.AppendCommandStrings(nil, "SPOP", "s"+strconv.Itoa(i), strconv.Itoa(taken))...)
	}
	requests = append(requests, resp.AppendCommandStrings(nil, "CLIENT", "REPLY", "ON")...)
	c.Write(append(requests, resp.AppendCommandStrings(nil, "WAIT", "1", "300")...))
	stream := servertest.NewConn(t, &buffered{r.conn, r.in})
	for last := []byte("s" + strconv.Itoa(sets-1)); ; {
		v := stream.Read()
		if len(v.Elems) > 1 && bytes.Equal(v.Elems[1].Str, last) {
			break
		}
		offset += len(v.AppendWire(nil))
		r.ack(offset)
	}
	if v := c.Read(); v.Text() != "+OK" {
		t.Fatalf("%.100s", v.Text())
	}
	if v := c.Read(); v.Int != 0 {
		t.Errorf("%d replicas have a write that none has", v.Int)
	}
}
