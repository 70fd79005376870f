package slotmove

import (
	"errors"
	"fmt"
	"strings"

	"kvorum/base/ascii"
	"kvorum/base/num"
	"kvorum/base/slot"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
)

// Errors of requests. Texts and the order of the checks are those of Valkey 9.
var (
	errSyntax   = errors.New("syntax error")
	errBadSlot  = errors.New("Invalid or out of range slot")
	errReplica  = errors.New("Slot migration can only be used on primary nodes.")
	errManualIn = errors.New("Slots are being manually imported")
	errManual   = errors.New("Slots are being manually migrated")
)

// Order is a wish to move slots to another node.
type Order struct {
	Slots  []slot.Range
	Target bus.ID
}

// Offer is the wish of another node to give slots to this one.
type Offer struct {
	Name, Source bus.ID
	Slots        []slot.Range
}

// canStart returns why this node can neither give slots nor take them.
func canStart(m *cluster.Machine) error {
	if m.Self().IsReplica() {
		return errReplica
	}
	importing, migrating := m.Opened()
	switch {
	case importing:
		return errManualIn
	case migrating:
		return errManual
	}
	return nil
}

// ParseOrders reads the arguments of CLUSTER MIGRATESLOTS, those behind its name. moving reports whether
// another order moves a slot already.
func ParseOrders(m *cluster.Machine, args [][]byte, moving func(s int) bool) (orders []Order, err error) {
	if err := canStart(m); err != nil {
		return nil, err
	}
	var all slot.Set
	for len(args) > 0 {
		if !is(args[0], "slotsrange") {
			return nil, errSyntax
		}
		ranges, owner, rest, err := parseRanges(m, args[1:])
		if err != nil {
			return nil, err
		}
		if owner != m.Self() {
			return nil, errors.New("Slots are not served by this node.")
		}
		overlap := false
		for _, r := range ranges {
			for s := r.First; s <= r.Last; s++ {
				if moving(s) {
					return nil, fmt.Errorf("I am already migrating slot %d.", s)
				}
				overlap = overlap || all.Has(s)
				all.Add(s)
			}
		}
		if overlap {
			return nil, errors.New("Slot ranges in migrations overlap")
		}
		if len(rest) < 2 || !is(rest[0], "node") {
			return nil, errSyntax
		}
		target, err := findTarget(m, rest[1])
		if err != nil {
			return nil, err
		}
		orders = append(orders, Order{ranges, target})
		args = rest[2:]
	}
	return orders, nil
}

func findTarget(m *cluster.Machine, id []byte) (bus.ID, error) {
	if len(id) != len(bus.ID{}) {
		return bus.ID{}, fmt.Errorf("Invalid node name: %s", id)
	}
	n := m.Find(id)
	switch n {
	case nil:
		return bus.ID{}, fmt.Errorf("Unknown node name: %s", id)
	case m.Self():
		return bus.ID{}, errors.New("Target node can not be this node.")
	}
	return n.ID, nil
}

// parseRanges reads ranges of slots up to the first argument that is no number. All slots must belong to
// one node, owner.
func parseRanges(m *cluster.Machine, args [][]byte) (ranges []slot.Range, owner *cluster.Node, rest [][]byte, err error) {
	for len(args) > 0 {
		first, ok := num.ParseInt64(args[0])
		if !ok {
			break
		}
		if len(args) < 2 && first >= 0 && first < slot.Count {
			return nil, nil, nil, errors.New("No end slot for final slot range")
		}
		last := int64(-1)
		if len(args) >= 2 {
			if last, ok = num.ParseInt64(args[1]); !ok {
				last = -1
			}
		}
		if first < 0 || first >= slot.Count || last < 0 || last >= slot.Count {
			return nil, nil, nil, errBadSlot
		}
		r := slot.Range{First: int(first), Last: int(last)}
		if r.First > r.Last {
			return nil, nil, nil, fmt.Errorf("Start slot number %d is greater than end slot number %d.", r.First, r.Last)
		}
		for s := r.First; s <= r.Last; s++ {
			switch n := m.OwnerOf(s); {
			case n == nil:
				return nil, nil, nil, fmt.Errorf("Slot %d has no node served.", s)
			case owner == nil:
				owner = n
			case owner != n:
				return nil, nil, nil, errors.New("Requested slots span multiple shards")
			}
		}
		for _, have := range ranges {
			if r.First <= have.Last && have.First <= r.Last {
				return nil, nil, nil, fmt.Errorf("Slot range %d-%d overlaps with previous range %d-%d.", r.First, r.Last, have.First, have.Last)
			}
		}
		ranges = append(ranges, r)
		args = args[2:]
	}
	if len(ranges) == 0 {
		return nil, nil, nil, errors.New("No slot ranges specified")
	}
	return ranges, owner, args, nil
}

// Format names the way in which the source sends keys and waits for answers. Other servers refuse the word,
// and so does this one where it is missing.
const Format = "kvorum-1"

// KeyByKey tells operators how slots move between nodes of different servers.
const KeyByKey = "Between kvorum and other servers slots are migrated key by key: with kvorum cluster reshard, or valkey-cli --cluster reshard without --cluster-use-atomic-slot-migration."

// ParseOffer reads the arguments of CLUSTER SYNCSLOTS ESTABLISH, those behind the word ESTABLISH.
func ParseOffer(m *cluster.Machine, args [][]byte) (o Offer, err error) {
	if err := canStart(m); err != nil {
		return o, err
	}
	var source, owner *cluster.Node
	format := ""
	for len(args) >= 2 {
		word := strings.ToLower(string(args[0]))
		if word == "slotsrange" {
			if o.Slots, owner, args, err = parseRanges(m, args[1:]); err != nil {
				return o, err
			}
			continue
		}
		switch word {
		case "source":
			if source = m.Find(args[1]); source == nil {
				return o, errors.New("Target node does not know the source node")
			}
			o.Source = source.ID
			if source == m.Self() {
				return o, errors.New("Source node is target node itself")
			}
		case "name":
			id, ok := bus.ParseID(args[1])
			if !ok {
				return o, errSyntax
			}
			o.Name = id
		case "format":
			format = string(args[1])
		default:
			return o, errSyntax
		}
		args = args[2:]
	}
	switch {
	case len(args) > 0, source == nil, o.Name == bus.ID{}, len(o.Slots) == 0:
		return o, errSyntax
	case format != Format:
		return o, errors.New("The target accepts slots only from kvorum nodes of a version that it knows. " + KeyByKey)
	case source != owner:
		return o, errors.New("Target node does not agree about current slot ownership")
	}
	return o, nil
}

// Message is what the source says to the target about a move, beside the data.
type Message struct {
	Kind  MessageKind
	Name  bus.ID // Outcome
	Slots []slot.Range
	Epoch uint64 // Take: the source's epoch
}

// MessageKind is the kind of a Message.
type MessageKind uint8

// The kinds of messages.
const (
	Ack     MessageKind = iota // has everything before been executed?
	Ready                      // has everything before been executed, and is it in the AOF?
	Take                       // the source grants the slots
	Outcome                    // on another connection: has the move of this name happened?
)

// ParseMessage reads the arguments of CLUSTER SYNCSLOTS other than ESTABLISH.
func ParseMessage(args [][]byte) (m Message, err error) {
	switch {
	case len(args) == 1 && is(args[0], "ack"):
		return Message{Kind: Ack}, nil
	case len(args) == 1 && is(args[0], "ready"):
		return Message{Kind: Ready}, nil
	case len(args) == 2 && is(args[0], "take"):
		if n, ok := num.ParseInt64(args[1]); ok && n >= 0 {
			return Message{Kind: Take, Epoch: uint64(n)}, nil
		}
	case len(args) >= 4 && is(args[0], "outcome"):
		m.Kind = Outcome
		name, ok := bus.ParseID(args[1])
		m.Name = name
		if !ok || len(args)%2 != 0 {
			return m, errSyntax
		}
		for i := 2; i < len(args); i += 2 {
			first, ok1 := num.ParseInt64(args[i])
			last, ok2 := num.ParseInt64(args[i+1])
			if !ok1 || !ok2 || first < 0 || first > last || last >= slot.Count {
				return m, errSyntax
			}
			m.Slots = append(m.Slots, slot.Range{First: int(first), Last: int(last)})
		}
		return m, nil
	}
	return m, errSyntax
}

// is compares an argument with a word of the syntax. The zero byte that valkey-cli 9.1 sends behind SLOTSRANGE does not
// count.
func is(arg []byte, word string) bool { return strings.EqualFold(string(ascii.CString(arg)), word) }
