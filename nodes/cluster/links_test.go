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
