package cluster

import (
	"errors"
	"fmt"
	"strings"

	"kvorum/base/logx"
)

// The methods in this file disturb the bus, for tests.

// dropAll is the type by which Drop means packets of all types.
const dropAll = -2

// filter says which packets are not read.
type filter struct {
	on      bool
	kind    int64 // type of packets, or dropAll
	hangUp  bool  // the connection that has brought such a packet is closed
	noFence bool  // see IgnoreGenerations
}

// IgnoreGenerations takes the rule of fence.go out, to show that the simulation notices it.
func (m *Machine) IgnoreGenerations() { m.filter.noFence = true }

// Drop has packets of a type ignored; -1: none, -2: all.
func (m *Machine) Drop(kind int64) { m.filter.on, m.filter.kind = kind != -1, kind }

// HangUpOnDrop chooses whether a connection is closed after a packet that Drop has ignored.
func (m *Machine) HangUpOnDrop(on bool) { m.filter.hangUp = on }

// drops reports whether the present packet is ignored.
func (m *Machine) drops(l *busLink) bool {
	f := &m.filter
	if !f.on || f.kind != dropAll && f.kind != int64(m.packet.Type) {
		return false
	}
	m.log(logx.LevelWarning, "Dropping packet that matches debug drop filter")
	if f.hangUp {
		m.log(logx.LevelWarning, "Closing link for matching packet type %d", uint16(m.packet.Type))
		m.hangUp(l)
	}
	return true
}

// ErrDirection means that Cut was asked for connections that are neither to nor from a node, nor all.
var ErrDirection = errors.New("the direction is none of to, from, all")

// Cut closes the connections to a node, from it, or all.
func (m *Machine) Cut(direction string, id []byte) error {
	n := m.Find(id)
	if n == nil {
		return fmt.Errorf("Unknown node %s", id)
	}
	to, from := strings.EqualFold(direction, "to"), strings.EqualFold(direction, "from")
	if strings.EqualFold(direction, "all") {
		to, from = true, true
	}
	if !to && !from {
		return ErrDirection
	}
	for _, l := range []*busLink{n.out, n.in} {
		if l != nil && (l.inbound() && from || !l.inbound() && to) {
			m.hangUp(l)
		}
	}
	return nil
}
