// Package codis has what the programs of Codis 3.2 agree on: the slot of a key, the documents that they exchange, and how they call each other.
//
//	codis-dashboard ── PUT /api/proxy/fillslots ──► proxy ── Slot table ──► codis-server
//	       ▲── Dashboard: Online, Overview, DisableMoves ── proxy, import
//
// The package must not know the clients of the proxy, or keep any state.
package codis

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"net"
	"slices"
	"strings"
)

// SlotCount is the number of slots.
const SlotCount = 1024

// SlotOf returns the slot of a key. Unlike in a cluster, an empty hash tag counts, too.
func SlotOf(key []byte) int {
	if open := bytes.IndexByte(key, '{'); open >= 0 {
		if n := bytes.IndexByte(key[open+1:], '}'); n >= 0 {
			key = key[open+1 : open+1+n]
		}
	}
	return int(crc32.ChecksumIEEE(key) % SlotCount)
}

// The values of Slot.Method: how a request finds its key while the slot moves.
const (
	Sync      = 0 // the key is moved first
	SemiAsync = 1 // the former master executes the request if it still has the key
)

// Slot is what the dashboard tells a proxy about a slot.
type Slot struct {
	ID        int        `json:"id"`
	Locked    bool       `json:"locked,omitempty"`       // requests wait
	Master    string     `json:"backend_addr,omitempty"` // "" for a slot that is offline
	Group     int        `json:"backend_addr_group_id,omitempty"`
	From      string     `json:"migrate_from,omitempty"` // the former master, while the slot moves
	FromGroup int        `json:"migrate_from_group_id,omitempty"`
	Method    int        `json:"forward_method,omitempty"`
	Replicas  [][]string `json:"replica_groups,omitempty"` // servers that answer reads, the nearest ones first
}

// Check returns what is wrong with a slot.
func (s *Slot) Check() error {
	switch {
	case s == nil || s.ID < 0 || s.ID >= SlotCount:
		return errors.New("use of invalid slot id")
	case s.Method != Sync && s.Method != SemiAsync:
		return errors.New("use of invalid forwarder method")
	}
	for _, address := range slices.Concat(append([][]string{{s.Master, s.From}}, s.Replicas...)...) {
		if _, _, err := net.SplitHostPort(address); address != "" && err != nil {
			return fmt.Errorf("slot %d: %q is not HOST:PORT", s.ID, address)
		}
	}
	return nil
}

// Placement returns a text that is the same for tables that have each slot on the same master.
func Placement(table []*Slot) string {
	var all []byte
	for _, s := range table {
		all = append(all, s.Master+" "+s.From+"\n"...)
	}
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(all))
}

// Masters returns the addresses of the masters in a table, sorted.
func Masters(table []*Slot) []string {
	all := map[string]bool{}
	for _, s := range table {
		if s.Master != "" {
			all[s.Master] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// Proxy is how a proxy describes itself, and how the dashboard remembers it.
type Proxy struct {
	Token      string `json:"token"`
	StartTime  string `json:"start_time"`
	Admin      string `json:"admin_addr"`
	Network    string `json:"proto_type"`
	Address    string `json:"proxy_addr"`
	JodisPath  string `json:"jodis_path,omitempty"`
	Product    string `json:"product_name"`
	Pid        int    `json:"pid"`
	Dir        string `json:"pwd"`
	System     string `json:"sys"` // operating system; the text begins with OurSystem if the proxy is kvorum's
	Hostname   string `json:"hostname"`
	Datacenter string `json:"datacenter"`
}

// OurSystem begins Proxy.System of a proxy that is kvorum's.
const OurSystem = "kvorum "

// Token returns the name by which the dashboard knows the proxy that listens on two addresses of this machine. It is the one that codis-proxy
// has there, so a proxy that takes its place needs no new entry.
func Token(product, proxyAddress, adminAddress string) string {
	var hardware []string
	interfaces, _ := net.Interfaces() // without them the addresses alone tell proxies apart
	for _, i := range interfaces {
		if text := i.HardwareAddr.String(); text != "" {
			hardware = append(hardware, text)
		}
	}
	slices.Sort(hardware)
	return fmt.Sprintf("%x", md5.Sum(fmt.Appendf(nil, "Codis-Token@%v-{%s}-{%s}-{%s}", hardware, product, proxyAddress, adminAddress)))
}

// Auth returns the part of a URL that lets a caller in: for the dashboard it is made of the product's name, and for a proxy of that name, the
// product's password and the proxy's token.
func Auth(parts ...string) string {
	sum := sha256.Sum256([]byte("Codis-XAuth-[" + strings.Join(parts, "]-[") + "]"))
	return fmt.Sprintf("%x", sum[:16])
}
