package bus

import (
	"bytes"
	"strconv"

	"kvorum/base/num"
)

// Placement is where a node runs, and how it takes part in spreading the masters. Only nodes of kvorum get it.
//
//	| state 1 | host | 0 | zone | 0 | site | 0 | maxmemory in decimal | 0 |
type Placement struct {
	State PlacementState // 0: the node does not say
	Host  string         // cluster-physical-host; "": its IP address
	Zone  string
	Site  string // cluster-site

	MaxMemory int64
}

// PlacementState is a set of bits.
type PlacementState uint8

// The bits of a PlacementState.
const (
	Placed     PlacementState = 1 << iota // always set
	Spreads                               // cluster-spread-delay is not 0
	Avoided                               // maintenance is ahead
	Unsynced                              // a replica that lacks its master's data, its link, or a working disk
	Migrating                             // a master that imports or exports slots
	Attempting                            // the node has started a failover to spread the masters
	Delaying                              // the node asks all shards to do without cluster-spread-first-delay
	TooSmall                              // a replica without enough memory for its master's data
)

// Is reports whether one of some bits is set.
func (p *Placement) Is(bits PlacementState) bool { return p.State&bits != 0 }

func appendPlacement(b []byte, p *Placement) []byte {
	if !p.Is(Placed) {
		return b
	}
	value := append([]byte{byte(p.State)}, p.Host+"\x00"+p.Zone+"\x00"+p.Site+"\x00"...)
	value = append(strconv.AppendInt(value, p.MaxMemory, 10), 0)
	return appendExtension(b, extPlacement, value)
}

// parsePlacement reads a value that is not empty.
func parsePlacement(value []byte) Placement {
	host := text(value[1:])
	zone := text(value[min(len(host)+2, len(value)):])
	site := text(value[min(len(host)+len(zone)+3, len(value)):])
	limit := text(value[min(len(host)+len(zone)+len(site)+4, len(value)):])
	if bytes.ContainsFunc(site, notOfZone) { // it goes into nodes.conf
		site = nil
	}
	p := Placement{State: PlacementState(value[0]), Host: string(host), Zone: string(zone), Site: string(site)}
	p.MaxMemory, _ = num.ParseInt64(limit) // a damaged number is no limit
	return p
}
