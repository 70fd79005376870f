//go:build linux

package main

import (
	"fmt"
	"path/filepath"
	"strings"

	"kvorum/bench/launch"
	"kvorum/programs/loadgen/drive"
)

// JSON and Bloom filters, for which the peers need modules.

// withModule returns the sides of kvorum and of a peer that loads the file which an option names.
func (r *run) withModule(peer, name, file, option string) []*side {
	r.require(file != "", "%s must name the library of %s", option, name)
	file, err := filepath.Abs(file)
	r.check(err)
	return r.kvorumAnd(launch.Program{Name: name, Binary: r.peer(peer).Binary, Flags: []string{"--loadmodule", file}})
}

// jsonUser returns an object of about 160 bytes.
func jsonUser(id string) string {
	return `{"id":"` + id + `","name":"user ` + id + `","active":true,"score":12.5,"tags":["a","b","c"],"address":{"city":"Berlin","zip":"10115"},"visits":1,"plan":"free"}`
}

// jsonUsers returns an object of about so many bytes, whose members are k0, k1 and so on.
func jsonUsers(size int) string {
	var members []string
	for ; size > 0; size -= len(members[len(members)-1]) {
		members = append(members, fmt.Sprintf(`"k%d":%s`, len(members), jsonUser(fmt.Sprintf("%012d", len(members)))))
	}
	return "{" + strings.Join(members, ",") + "}"
}

func jsonDocuments(r *run) {
	sides := r.startAll(r.withModule("Valkey", "valkey-json", r.jsonModule, "-json-module"))
	set := func(document string) []string { return append(request("JSON.SET key:# $"), document) }
	small := set(`{"a":` + jsonUser(drive.Same) + `,"b":` + jsonUser(drive.Same) + `,"note":"` + strings.Repeat("x", 65) + `"}`)
	for _, c := range []struct {
		size string
		set  []string
		keys int
	}{{"400 B", small, usualKeys}, {"40 KB", set(jsonUsers(40 << 10)), 1000}} {
		r.prepare(sides, func(s *side) { r.fill(s.srv, c.set, c.keys) })
		r.compareRate("JSON.SET of "+c.size, sides, c.set, 16, c.keys)
		r.compareRate("JSON.GET of "+c.size, sides, request("JSON.GET key:#"), 16, c.keys)
	}
	r.prepare(sides, func(s *side) { r.do(s.srv, "JSON.SET", "large", "$", jsonUsers(1<<20)) })
	r.compareRate("JSON.GET of one path in 1 MB", sides, request("JSON.GET large $.k4000.visits"), 16, 1)
	r.compareRate("JSON.NUMINCRBY of one path in 1 MB", sides, request("JSON.NUMINCRBY large $.k4000.visits 1"), 16, 1)
	r.compareMemory("memory per document of 400 B, 500 000 documents", sides, small, 500_000)
}

func bloomFilters(r *run) {
	const items = 1_000_000
	sides := r.prepare(r.startAll(r.withModule("Redis", "RedisBloom", r.bloomModule, "-bloom-module")), func(s *side) {
		r.fill(s.srv, request("BF.INSERT filter CAPACITY 2000000 ITEMS item:#"), items)
	})
	r.compareRate("BF.ADD", sides, request("BF.ADD filter new:#"), 16, items)
	r.compareRate("BF.EXISTS", sides, request("BF.EXISTS filter item:#"), 16, items)
	r.compare("MEMORY USAGE of that filter, for 2 M items", once, sides, func(s *side) metrics {
		return metrics{cost("", float64(r.number(s.srv, "MEMORY", "USAGE", "filter"))/1e6, "MB")}
	})
}
