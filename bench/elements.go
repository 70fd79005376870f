//go:build linux

package main

import (
	"fmt"
	"strings"

	"kvorum/bench/launch"
)

// Commands that work on many elements of one value, so that the data structure counts and not the network.

// numbered repeats a format with each number below count, in a scattered order.
func numbered(format string, count int) string {
	const prime = 7919
	var words strings.Builder
	for i := range count {
		fmt.Fprintf(&words, " "+format, i*prime%count)
	}
	return words.String()
}

func manyElements(r *run) {
	fields, scored := numbered("field:%d", 50), numbered("0.%[1]d1415926535897 member:%[1]d", 100)
	long := strings.Repeat("x", 1000)
	sides := r.prepare(r.startAll(r.withDefaultPeers()), func(s *side) {
		for _, command := range []string{
			"PFADD monday" + numbered("a%d", 10_000),
			"PFADD tuesday" + numbered("b%d", 10_000),
			"SETRANGE bits 1000000 x",
			"HSETEX timed EX 3600 FIELDS 50" + numbered("field:%d value", 50),
			"SADD hundred" + numbered("member:%d", 100),
			"SADD ten" + numbered("other:%d", 10),
			"ZADD small" + scored,
			"ZADD large" + numbered("%[1]d member:%[1]d", 2000),
			"ZADD other" + numbered("%[1]d.5 other:%[1]d", 300),
			"ZADD tied" + numbered("0 "+long+"%d", 2000),
			"RPUSH numbers" + numbered("1%d", 1000),
			"XGROUP CREATE stream group 0 MKSTREAM",
			"RPUSH list" + numbered("element:%d", 10_000),
		} {
			r.do(s.srv, request(command)...)
		}
		for range 100 {
			r.do(s.srv, request("XADD stream * field value")...)
		}
		r.do(s.srv, request("XREADGROUP GROUP group consumer STREAMS stream >")...)
	})
	for _, c := range []struct{ title, command string }{
		{"PFMERGE of 2 keys", "PFMERGE week monday tuesday"},
		{"BITCOUNT of 1 MB", "BITCOUNT bits"},
		{"HSET of 50 fields", "HSET hash" + numbered("field:%d value", 50)},
		{"HTTL of 50 fields", "HTTL timed FIELDS 50" + fields},
		{"HGETEX of 50 fields", "HGETEX timed PERSIST FIELDS 50" + fields},
		{"SSCAN of 100 members", "SSCAN hundred 0"},
		{"SUNION of 100 and 10 members", "SUNION hundred ten"},
		{"ZADD of 100 members to a new key", "ZADD new:#" + scored},
		{"ZSCAN of 100 members", "ZSCAN small 0"},
		{"ZRANGESTORE of 2000 members", "ZRANGESTORE copy large 0 -1 REV"},
		{"ZUNIONSTORE of 400 members", "ZUNIONSTORE union 2 small other"},
		{"ZRANK among equal scores", "ZRANK tied " + long + "1234"},
		{"RPUSH of 50 elements to a new key", "RPUSH pushed:#" + fields},
		{"LRANGE of 100 integers", "LRANGE numbers 0 99"},
		{"LPOS among 10 000 elements", "LPOS list absent"},
		{"SORT of 1000 numbers", "SORT numbers"},
		{"XREADGROUP of 100 pending entries", "XREADGROUP GROUP group consumer STREAMS stream 0"},
	} {
		r.compare(c.title, bursts, sides, func(s *side) metrics {
			const depth, keys = 10, 1_000_000_000
			l := r.burst(s.srv, request(c.command), depth, keys)
			l.Conns = 8
			return r.rateAndCPU([]*launch.Server{s.srv}, l)[1:]
		})
	}
}
