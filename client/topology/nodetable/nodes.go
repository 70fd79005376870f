// Package nodetable reads the reply of CLUSTER NODES: what one node knows about its cluster. It also tells whether nodes agree.
//
// The package is pure, so that code which only decides can use it. Any goroutine may call its functions.
package nodetable

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/slot"
)

// Node is one line of CLUSTER NODES.
type Node struct {
	ID        string
	Host      string // IP address; empty if the node that was asked does not know it
	Port      int
	BusPort   int
	Hostname  string // empty if the node announces none
	Flags     []string
	MasterID  string // the master of a replica, else empty
	Epoch     uint64
	Connected bool // the node that was asked has a link to this one
	Slots     slot.Set
	Migrating []OpenSlot // slots on their way to another node; only the line of the asked node has them
	Importing []OpenSlot // slots on their way from another node; only the line of the asked node has them
}

// OpenSlot is a slot that is being moved.
type OpenSlot struct {
	Slot int
	Peer string // ID of the other node
}

// Is reports whether a node has a flag of CLUSTER NODES, such as "myself" or "fail".
func (n *Node) Is(flag string) bool { return slices.Contains(n.Flags, flag) }

// IsReplica reports whether the node is a replica.
func (n *Node) IsReplica() bool { return n.Is("slave") || n.MasterID != "" }

// Address returns HOST:PORT, the way in which clients reach the node.
func (n *Node) Address() string { return n.Host + ":" + strconv.Itoa(n.Port) }

// nodeFields is the number of words of a line before its slots.
const nodeFields = 8

// Parse reads the reply of CLUSTER NODES of any version since Redis 4.0.
func Parse(text string) (Table, error) {
	nodes := slices.Grow(Table(nil), strings.Count(text, "@")) // one for each address: a Node takes 2 KB
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if len(words) < nodeFields {
			return nil, fmt.Errorf("nodetable: a line of CLUSTER NODES has %d words instead of %d: %q", len(words), nodeFields, line)
		}
		n := Node{ID: words[0], Flags: strings.Split(words[2], ","), Connected: words[7] == "connected"}
		if err := n.parseAddress(words[1]); err != nil {
			return nil, err
		}
		if words[3] != "-" {
			n.MasterID = words[3]
		}
		var err error
		if n.Epoch, err = strconv.ParseUint(words[6], 10, 64); err != nil {
			return nil, fmt.Errorf("nodetable: the epoch %q of CLUSTER NODES is not a number", words[6])
		}
		for _, word := range words[nodeFields:] {
			if err := n.parseSlots(word); err != nil {
				return nil, err
			}
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

// parseAddress reads IP:PORT@BUSPORT,HOSTNAME. Old versions write only IP:PORT.
func (n *Node) parseAddress(word string) error {
	address, names, _ := strings.Cut(word, ",")
	n.Hostname, _, _ = strings.Cut(names, ",")
	address, busPort, hasBus := strings.Cut(address, "@")
	colon := strings.LastIndexByte(address, ':')
	if colon < 0 {
		return fmt.Errorf("nodetable: the address %q of CLUSTER NODES has no port", word)
	}
	port, err := strconv.Atoi(address[colon+1:])
	if err == nil && hasBus {
		n.BusPort, err = strconv.Atoi(busPort)
	}
	if err != nil {
		return fmt.Errorf("nodetable: the address %q of CLUSTER NODES has no valid port", word)
	}
	n.Host, n.Port = address[:colon], port
	return nil
}

// parseSlots reads 5, 0-100, [93->-ID] for a slot that moves away or [77-<-ID] for one that comes.
func (n *Node) parseSlots(word string) error {
	wrong := fmt.Errorf("nodetable: %q of CLUSTER NODES names no slots", word)
	if open, ok := strings.CutPrefix(word, "["); ok {
		number, rest, _ := strings.Cut(strings.TrimSuffix(open, "]"), "-")
		s, err := strconv.Atoi(number)
		if err != nil || s < 0 || s >= slot.Count || len(rest) < 3 {
			return wrong
		}
		if rest[0] == '>' {
			n.Migrating = append(n.Migrating, OpenSlot{s, rest[2:]})
		} else {
			n.Importing = append(n.Importing, OpenSlot{s, rest[2:]})
		}
		return nil
	}
	from, to, isRange := strings.Cut(word, "-")
	if !isRange {
		to = from
	}
	first, err := strconv.Atoi(from)
	last, err2 := strconv.Atoi(to)
	if err != nil || err2 != nil || first < 0 || last >= slot.Count {
		return wrong
	}
	for s := first; s <= last; s++ {
		n.Slots.Add(s)
	}
	return nil
}
