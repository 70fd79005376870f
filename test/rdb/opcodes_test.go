package rdb

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"kvorum/base/checksum"
	"kvorum/internal/seed"
	"kvorum/test/peer"
)

// In an RDB file several fields about a key stand before it, in any order. Both servers must read
// the same expiry time and frequency for each key.
func TestOperationsInAnyOrder(t *testing.T) {
	flags := []string{"--maxmemory-policy", "allkeys-lfu", "--lfu-decay-time", "0"}
	ours, theirs := peer.StartKvorum(t, flags...), peer.StartOracle(t, flags...)
	const keys = 300
	file := shuffledFile(rand.New(rand.NewPCG(seed.Of(t), 1)), keys)
	var have [2][]string
	for i, s := range []*peer.Server{ours, theirs} {
		if err := os.WriteFile(dumpFile(s), file, 0o644); err != nil {
			t.Fatal(err)
		}
		if err := s.Restart(); err != nil {
			t.Fatalf("%s: %v\n%s", s, err, s.Log())
		}
		c := dial(t, s)
		for db := range 3 {
			c.Must("SELECT", itoa(int64(db)))
			for k := range keys {
				name := itoa(int64(k))
				expiry := c.Must("PEXPIRETIME", name).Int
				have[i] = append(have[i], fmt.Sprintf("db %d key %s due %d freq %v", db, name, expiry, c.Try("OBJECT", "FREQ", name)))
			}
		}
	}
	for i, want := range have[1] {
		if have[0][i] != want {
			t.Errorf("ours %s, theirs %s", have[0][i], want)
		}
	}
}

// shuffledFile returns a file with the given number of strings and random fields before each.
func shuffledFile(r *rand.Rand, keys int) []byte {
	text := func(s string) string { return string([]byte{0x40 | byte(len(s)>>8), byte(len(s))}) + s }
	out, libraries := []byte("REDIS0010"), 0
	operations := []func(){
		func() { // the expiry time in milliseconds: none, passed, or far in the future
			expiry := []int64{-1, -2, -1 << 63, 0, 1, 4e12, 4e12 + r.Int64N(1e12)}[r.IntN(7)]
			out = binary.LittleEndian.AppendUint64(append(out, 0xfc), uint64(expiry))
		},
		func() { // the expiry time in seconds
			expiry := []int32{-1, -1 << 31, 0, 1, 1<<31 - 1}[r.IntN(5)]
			out = binary.LittleEndian.AppendUint32(append(out, 0xfd), uint32(expiry))
		},
		func() { out = append(out, 0xf9, byte(r.IntN(256))) },
		func() { out = append(out, 0xf8, byte(r.IntN(64))) },
		func() { out = append(out, 0xfe, byte(r.IntN(3))) },
		func() { out = append(out, 0xfb, 5, 5) },
		func() { out = append(append(out, 0xfa), text("mvcc-tstamp")+text("1784012345")...) },
		func() {
			libraries++
			code := fmt.Sprintf("#!lua name=l%d\nredis.register_function('f%d', function() return 1 end)", libraries, libraries)
			out = append(append(out, 0xf5), text(code)...)
		},
	}
	for k := range keys {
		for range r.IntN(6) {
			operations[r.IntN(len(operations))]()
		}
		out = append(append(out, 0), text(itoa(int64(k)))+text("v")...)
	}
	out = append(out, 0xff)
	return binary.LittleEndian.AppendUint64(out, checksum.CRC64(0, out))
}
