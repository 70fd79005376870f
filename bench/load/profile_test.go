//go:build linux

package load

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvorum/internal/child"
	"kvorum/programs/loadgen/drive"
	"kvorum/server/servertest"
)

// BenchmarkServer is for `make profile`: it sends usual loads to a whole server in this process, so that the event loop, the
// frontend, eviction and the encoding of snapshots count as hot code.
func BenchmarkServer(b *testing.B) {
	for _, c := range []struct {
		name       string
		size       int
		keys       uint64
		saves      bool
		directives []string
	}{
		{name: "small", size: 32, keys: 100_000},
		{name: "evicting", size: 1024, keys: 100_000_000, directives: []string{"maxmemory 50mb", "maxmemory-policy allkeys-lru"}},
		{name: "saving", size: 100, keys: 500_000, saves: true},
	} {
		b.Run(c.name, func(b *testing.B) {
			port, release, err := child.ReservePort()
			if err != nil {
				b.Fatal(err)
			}
			defer release()
			addr := fmt.Sprint("127.0.0.1:", port)
			control := servertest.Start(b, append(c.directives, "bind 127.0.0.1", fmt.Sprint("port ", port))...).Dial()
			key, keys := "key:"+drive.Random, drive.Keys{Count: c.keys}
			for b.Loop() {
				keys.Seed++
				for _, request := range [][]string{{"SET", key, strings.Repeat("x", c.size)}, {"GET", key}} {
					l := &Load{Addr: addr, Conns: 10, Depth: 64, Request: request, Keys: keys, Duration: 100 * time.Millisecond}
					if _, err := l.Run(b.Context()); err != nil {
						b.Fatal(err)
					}
				}
				if c.saves {
					control.Want("+OK", "SAVE")
				}
			}
		})
	}
}
