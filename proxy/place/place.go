// Package place decides which server has a key, exactly as twemproxy (nutcracker 0.5.0) does, so
// that keys stay where they are when kvorum takes over from it.
//
//	key ──tag──► part that counts ──hash──► 32 bits ──distribution──► server
//
// A [Map] is made for a list of servers, and another one by [Map.Without] each time servers are
// ejected or come back. The proxy keeps the newest one behind an atomic pointer.
//
//  1. A Map never changes: any number of goroutines may use it without a lock.
//  2. Find allocates nothing. It takes as long for a thousand servers as for three.
//  3. Neither the order of the servers nor their addresses move a key, only their names, weights
//     and which of them are ejected.
//
// The package must not know connections, the time, or why a server is ejected.
package place

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Server is one line of the list `servers`.
type Server struct {
	Name   string // decides where the keys of the server are; [DefaultName] if the file gives none
	Host   string // host name, IP address, or path of a Unix socket
	Port   int    // 0 for a Unix socket
	Weight int    // share of the keys, at least 1
}

// DefaultName returns the name of a server that the file gives none: HOST:PORT, but only HOST for
// port 11211, as libmemcached has it, and PATH: for a Unix socket, whose port is "". The port is text
// because leading zeros are a part of the name.
func DefaultName(host, port string) string {
	if n, err := strconv.Atoi(port); err == nil && n == 11211 {
		return host
	}
	return host + ":" + port
}

// Options are what the place of a key depends on.
type Options struct {
	Servers      []Server
	Hash         string // one of [Hashes]; fnv1a_64 if empty
	Distribution string // one of [Distributions]; ketama if empty
	Tag          string // two bytes: only what is between them in a key counts. Empty: all of the key

	// Random returns a number from 0 to n-1. Only the distribution random asks for it, once for
	// each key. It must be safe for all goroutines that call Find.
	Random func(n int) int
}

// Distributions returns the names of all distributions.
func Distributions() []string { return []string{"ketama", "modula", "random"} }

// Map knows the server of each key.
type Map struct {
	servers []Server
	order   []int // numbers of all servers, sorted by name as nutcracker does
	live    []int // numbers of the servers that are not ejected, in the same order

	hash         hash
	distribution string
	random       func(n int) int // nil except for the distribution random
	tag          string
	modulus      uint32 // sum of the weights for modula, else 0
	ring         ring   // for ketama and modula, if at least two servers are live
}

// New returns the Map with all servers live. An error says what is wrong with the options.
func New(o Options) (*Map, error) {
	m := &Map{servers: slices.Clone(o.Servers), tag: o.Tag}
	h := slices.Index(Hashes(), cmp.Or(o.Hash, "fnv1a_64"))
	if h < 0 {
		return nil, fmt.Errorf("unknown hash %q: choose one of %s", o.Hash, strings.Join(Hashes(), ", "))
	}
	m.hash = hash(h)
	m.distribution = cmp.Or(o.Distribution, "ketama")
	if !slices.Contains(Distributions(), m.distribution) {
		return nil, fmt.Errorf("unknown distribution %q: choose one of %s", o.Distribution, strings.Join(Distributions(), ", "))
	}
	if m.distribution == "random" {
		m.random = o.Random
		if m.random == nil {
			return nil, errors.New("the distribution random needs a source of random numbers")
		}
	}
	if len(o.Tag) != 0 && len(o.Tag) != 2 {
		return nil, fmt.Errorf("the hash tag %q must have two characters", o.Tag)
	}
	if err := m.sortServers(); err != nil {
		return nil, err
	}
	return m.Without(nil), nil
}

// sortServers checks the servers and sets their order.
func (m *Map) sortServers() error {
	if len(m.servers) == 0 {
		return errors.New("there are no servers")
	}
	total := 0
	for i, s := range m.servers {
		if s.Weight < 1 || s.Weight > math.MaxUint32-total {
			return fmt.Errorf("the weight %d of server %q is out of range: weights must be at least 1, and their sum at most %d", s.Weight, s.Name, uint32(math.MaxUint32))
		}
		total += s.Weight
		m.order = append(m.order, i)
	}
	slices.SortFunc(m.order, func(a, b int) int { return CompareNames(m.servers[a].Name, m.servers[b].Name) })
	for i, n := range m.order[1:] {
		if name := m.servers[n].Name; name == m.servers[m.order[i]].Name {
			return fmt.Errorf("two servers are called %q: give them different names", name)
		}
	}
	return nil
}

// CompareNames compares names as nutcracker sorts them: shorter ones come first.
func CompareNames(a, b string) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b))
}

// Without returns the Map for the same servers while some of them are ejected: ejected[i] is true for
// server i. Servers beyond the end of ejected are live. Ketama takes some 20 µs per server for it.
func (m *Map) Without(ejected []bool) *Map {
	w := *m
	w.live = nil
	for _, i := range m.order {
		if i >= len(ejected) || !ejected[i] {
			w.live = append(w.live, i)
		}
	}
	switch {
	case len(w.live) < 2: // Find needs no ring
	case m.distribution == "ketama":
		w.ring = ketama(w.servers, w.live)
	case m.distribution == "modula":
		w.ring, w.modulus = modula(w.servers, w.live)
	}
	return &w
}

// Find returns the server that has a key, as its number in [Options], or -1 if all are ejected.
func (m *Map) Find(key []byte) int {
	switch {
	case len(m.live) == 0:
		return -1
	case len(m.live) == 1:
		return m.live[0]
	case m.random != nil:
		return m.live[m.random(len(m.live))]
	}
	if m.tag != "" {
		key = tagged(key, m.tag[0], m.tag[1])
	}
	h := m.hash.sum(key)
	if m.modulus != 0 {
		h %= m.modulus
	}
	return m.ring.find(h)
}

// tagged returns the bytes of a key that count: those between the first opening character and the
// next closing one, or the whole key if there is nothing between two such characters.
func tagged(key []byte, opening, closing byte) []byte {
	start := bytes.IndexByte(key, opening) + 1
	if start > 0 {
		if n := bytes.IndexByte(key[start:], closing); n > 0 {
			return key[start : start+n]
		}
	}
	return key
}
