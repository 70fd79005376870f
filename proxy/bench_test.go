package proxy_test

import (
	"fmt"
	"testing"

	"kvorum/proxy"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// BenchmarkPipelines sends pipelines through a proxy to three servers. `make profile` tells the compiler by it which code of the proxy is hot.
func BenchmarkPipelines(b *testing.B) {
	const keys, keysOfMGET, value = 1000, 100, "0123456789abcdef0123456789abcdef"
	r := startRig(b, proxy.PoolOptions{Place: placesOf(servertest.Start(b), servertest.Start(b), servertest.Start(b)), SlowerThan: -1})
	var sets, gets, mgets []byte
	mget := []string{"MGET"}
	for i := range keys {
		key := fmt.Sprintf("key:%012d", i)
		sets, gets = resp.AppendCommandStrings(sets, "SET", key, value), resp.AppendCommandStrings(gets, "GET", key)
		if mget = append(mget, key); len(mget) > keysOfMGET {
			mgets, mget = resp.AppendCommandStrings(mgets, mget...), mget[:1]
		}
	}
	for _, pipeline := range []struct {
		name     string
		requests []byte
		replies  int
	}{{"SET", sets, keys}, {"GET", gets, keys}, {"MGET", mgets, keys / keysOfMGET}} {
		b.Run(pipeline.name, func(b *testing.B) {
			conn, in := proxy.DialProxy(b, r.proxy.Addresses()[0]), make([]byte, 0, 1<<20)
			for b.Loop() {
				if _, err := conn.Write(pipeline.requests); err != nil {
					b.Fatal(err)
				}
				var cutter resp.ReplyCutter
				for left, rest := pipeline.replies, in; left > 0; {
					n, ended, err := cutter.Next(rest)
					rest = rest[n:]
					if ended {
						left--
					} else if err == nil {
						n, err = conn.Read(rest[len(rest):cap(rest)])
						rest = rest[:len(rest)+n]
					}
					if err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}
