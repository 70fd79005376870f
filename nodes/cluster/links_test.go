package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"

	"kvorum/base/logx"
	"kvorum/netloop/sock"
	rules "kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
)

// A packet is refused by the length that it announces, and takes memory only for the bytes that have come.
func TestSizeOfBusPackets(t *testing.T) {
	d := &Driver{o: Options{Log: logx.New(logx.Options{Stdout: io.Discard})}}
	for _, c := range []struct {
		kind            bus.Type
		announced, sent int
		want            string // part of the error
	}{
		{bus.Ping, bus.HeaderLen, bus.HeaderLen, ""},
		{bus.Publish, 9<<20 + 1, 9<<20 + 1, ""},
		{bus.Ping, 9 << 20, bus.HeaderLen, "exceeds the limit"},
		{bus.Publish, 2 << 30, bus.PrefixLen, "exceeds the limit"},
		{bus.Publish, 1 << 30, 100_000, "EOF"},
	} {
		packet := bytes.Repeat([]byte("x"), max(c.sent, bus.HeaderLen))
		copy(packet, "RCmb")
		binary.BigEndian.PutUint32(packet[4:], uint32(c.announced))
		binary.BigEndian.PutUint16(packet[12:], uint16(c.kind))
		ours, theirs := net.Pipe()
		sent := make(chan error)
		go func() {
			_, err := theirs.Write(packet[:c.sent])
			sent <- errors.Join(err, theirs.Close())
		}()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		have, err := d.readPacket(ours, nil)
		runtime.ReadMemStats(&after)
		if err := errors.Join(ours.Close(), <-sent); err != nil {
			t.Errorf("%+v: %v", c, err)
		}
		if c.want == "" && (err != nil || !bytes.Equal(have, packet)) || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %d bytes, error %v", c, len(have), err)
		}
		if taken := after.TotalAlloc - before.TotalAlloc; taken > uint64(10*c.sent+1<<20) {
			t.Errorf("%+v takes %d bytes", c, taken)
		}
	}
}

// Packets are written at once until the socket is full, and then by the writer, which may begin in the middle of one.
func TestPacketsKeepTheirOrderOnAFullSocket(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	ours, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	theirs, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()

	d := New(Options{Machine: rules.New(rules.Settings{Timeout: 1000}, 1)})
	l := &busConn{id: 1, conn: sock.Raw(ours)}
	d.links[l.id] = l
	var want []byte
	d.mu.Lock()
	for i := 0; len(l.queue) < 10; i++ {
		packet := bytes.Repeat([]byte{byte(i), byte(i >> 8), 'x'}, 3001)
		want = append(want, packet...)
		world{d}.send(l.id, packet)
	}
	d.mu.Unlock()

	in, have := sock.Raw(theirs), make([]byte, len(want))
	if _, err := io.ReadFull(in, have); err != nil || !bytes.Equal(have, want) {
		t.Errorf("other bytes have arrived; error %v", err)
	}
	d.mu.Lock()
	l.close()
	d.mu.Unlock()
	if n, err := in.Read(have); err != io.EOF {
		t.Errorf("at the end: %d bytes, error %v", n, err)
	}
}
