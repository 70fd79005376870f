package cluster

import (
	"errors"
	"math"
	"slices"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/machine"
)

// The upper 32 bits of the current epoch are its generation, which only the promotion of a site raises. Epochs alone would not do: the
// old site would adopt the new ones, and outbid them at its next failover. So a packet counts only within one generation:
//
//	the packet is            the receiver
//	older                    answers a ping, and believes nothing
//	newer, of a known node   is fenced, and keeps its epoch. Its own packets name the fence, and so fence its siblings
//	newer, of another node   ignores it, unless it is itself joining a cluster: then it adopts the generation
//
// C7: nothing that a node of an older generation sends changes slots or data. C8: a fenced node serves nothing, and keeps its data.

const generationShift = 32

// GenerationMax keeps epochs within the signed numbers that clients parse.
const GenerationMax = math.MaxInt32

// FencedReason is what a fenced node tells clients.
const FencedReason = "This node is fenced, because a site was promoted without it. 'kvorum cluster site rejoin' adds it again"

// ErrNotFenced is the error of CLUSTER SITE RESET on any other node.
var ErrNotFenced = errors.New("This node is not fenced")

func generationOf(epoch uint64) uint32 { return uint32(epoch >> generationShift) }

func (m *Machine) generation() uint32 { return generationOf(m.epoch) }

// usesSites reports whether generations count. They also do on a node that has lost its cluster-site in a restart.
func (m *Machine) usesSites() bool { return slices.ContainsFunc(m.list, (*Node).hasSite) }

// passesFence reports whether the present packet counts. If not, it has been handled.
func (m *Machine) passesFence(l *busLink) bool {
	p := &m.packet
	l.outdated = Address{}
	own, theirs := m.generation(), generationOf(p.Epoch)
	ordinary := own == theirs && p.Fence == 0 && !m.isFenced()
	if ordinary || m.filter.noFence || !m.usesSites() {
		return true
	}

	sender, newest := m.nodes[p.Sender], max(theirs, p.Fence)
	inHandshake := l.node != nil && l.node.is(bus.Handshake)
	joins := p.Type == bus.Meet || inHandshake
	switch {
	case theirs > own && p.Fence == 0 && m.isUnattached():
		if joins || sender != nil {
			m.epoch = p.Epoch
			m.changed(0)
		}
		return true
	case newest > own && sender != nil:
		m.fence(newest, sender)
	case m.isFenced():
		// A fenced node neither admits nor corrects others.
	case newest > own:
		m.logStranger(l, newest)
	case inHandshake: // an empty node has adopted the generation by the next attempt
		m.hangUp(l)
	case p.Type == bus.Meet && sender == nil && *(*slot.Set)(p.Claims) == noSlots:
		m.welcome(l)
	case p.Fence != 0:
		l.outdated = Address{l.remote, p.Port}
		if len(p.From) > 0 {
			l.outdated.IP = string(p.From)
		}
	}

	if p.Type == bus.Ping || p.Type == bus.Meet {
		pong := m.header(bus.Pong, 0)
		bus.Withhold(pong)
		m.send(l, pong, machine.Unsaved)
	}
	return false
}

// isUnattached reports whether this node is a master that knows of no slots.
func (m *Machine) isUnattached() bool {
	return m.self.is(bus.Master) && !m.isFenced() && !slices.ContainsFunc(m.list, (*Node).votes)
}

func (m *Machine) fence(generation uint32, by *Node) {
	if generation <= m.site.fence {
		return
	}
	m.log(logx.LevelWarning, "Node %s reports the promotion of a site to generation %d. This node is fenced: it serves nothing, and keeps its data "+
		"until 'kvorum cluster site rejoin'.", by.describe(), generation)
	m.site.fence = generation
	m.setSiteRole(bus.SiteFenced)
}

func (m *Machine) logStranger(l *busLink, generation uint32) {
	if s := &m.site; s.loggedAt == 0 || m.now-s.loggedAt >= repeatLogMs {
		s.loggedAt = m.now
		m.log(logx.LevelWarning, "Ignoring the unknown node at %s, which has site generation %d. To join this cluster it needs CLUSTER RESET HARD.", l.remote, generation)
	}
}
