//go:build linux

package main

import (
	"net"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

const (
	smallStrings = "string key of 16 B with a 32 B value, 5 M keys"
	listElements = "20 B element, in a list of 1 M"
)

func memory(r *run) {
	const keys, elements = 5_000_000, 1_000_000
	for _, c := range []struct {
		title, command string
		count          int
	}{
		{smallStrings, "SET key:# DATA", keys},
		{"the same with a TTL", "SET key:# DATA PXAT " + drive.Time, keys},
		{"hash of 4 small fields, 1 M hashes", "HSET key:# field0 value0 field1 value1 field2 value2 field3 value3", elements},
		{"20 B field with a 20 B value, in a hash of 1 M", "HSET hash element:# valuevaluevaluevalue", elements},
		{"20 B member, in a set of 1 M", "SADD set element:#", elements},
		{"20 B member, in a sorted set of 1 M", "ZADD board # element:=", elements},
		{listElements, "RPUSH list element:#", elements},
		{"entry of 2 small fields, in a stream of 1 M", "XADD stream * temperature 20 humidity 50", elements},
	} {
		r.compareMemory(c.title, r.withDefaultPeers(), request(c.command), c.count)
	}
	debian := launch.Program{Name: "Redis " + launch.Version("redis-server"), Binary: "redis-server"}
	r.compareMemory("the strings of the first row", against(r.kvorumAnd()[:1], &side{Program: debian}), setRequest, keys)
}

// compareMemory adds a row with the growth of a new server's RSS per request.
func (r *run) compareMemory(title string, sides []*side, words []string, count int) {
	const hourMs, keysPerLookup = 3_600_000, 16
	r.compareAtOnce(title, once, sides, func(s *side) metrics {
		srv := r.start(s.Program)
		r.pause(r.span(time.Second))
		empty := r.resident(srv)
		l := r.eachKey(srv, words, count)
		l.Keys.TimeFirst, l.Keys.TimeSpan = uint64(time.Now().UnixMilli())+hourMs, 24*hourMs
		r.send(l)
		if words[0] == "SET" { // lookups complete an incremental rehash
			l.Request, l.Total = request("EXISTS"+strings.Repeat(" key:#", keysPerLookup)), l.Total/keysPerLookup
			r.send(l)
		}
		r.pause(r.span(time.Second))
		return metrics{cost("", (r.resident(srv)-empty)/float64(r.size(count)), "B")}
	})
}

func connectionsMemory(r *run) {
	weigh := func(dial func(string) (net.Conn, error), srv *launch.Server, count int) metrics {
		before := r.resident(srv)
		r.idleClients(dial, srv, count)
		r.pause(r.span(4 * time.Second)) // servers free the buffers of a client that has been idle for two seconds
		return metrics{cost("", (r.resident(srv)-before)/1e6, "MB")}
	}
	plain := func(s *side) metrics { return weigh(load.DialPlain, s.srv, 10_000) }
	r.compare("10 000 idle connections", once, r.startFilled(r.withDefaultPeers()), plain)
	r.compareAtOnce("1000 idle TLS connections", once, r.startTLS(r.withAllPeers(), load.RSA), func(s *side) metrics {
		return weigh(load.DialTLS, r.otherPort(s.srv, "tls-port"), 1000)
	})
	r.compare("10 000 idle connections to `kvorum proxy`", once, r.startProxies(r.startBackends(r.peer("Redis"), 1)), plain)
}
