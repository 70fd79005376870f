package bootstrap

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"

	"kvorum/client/topology/nodetable"
)

// BusOffset is how far the bus port of a node is above its port, unless it is configured.
const BusOffset = 10000

// MeetCommand returns the command that introduces a node to another one, at an IP address: CLUSTER MEET takes no names.
func MeetCommand(other *nodetable.Node, ip string) []string {
	words := []string{"CLUSTER", "MEET", ip, strconv.Itoa(other.Port)}
	if other.BusPort != 0 && other.BusPort != other.Port+BusOffset {
		words = append(words, strconv.Itoa(other.BusPort))
	}
	return words
}

// Meet introduces some members to all others. It returns nil if they know these already, at their present addresses.
func (c *Cluster) Meet(s *Survey, members []*Member) (waiting error) {
	for _, m := range members {
		for _, other := range s.Members {
			if m.Table.ByID(other.ID) != nil && !m.hasOldAddress(other) {
				continue
			}
			waiting = ErrChanged
			var err error
			if c.FirstIP == "" {
				err = s.introduce(m, other)
			} else if other == s.Listed[0] {
				_, err = m.Conn.Do(MeetCommand(&other.Node, c.FirstIP)...)
			}
			if err != nil {
				return err
			}
		}
	}
	if waiting == nil {
		return nil
	}
	return cmp.Or(s.closedBus(members), waiting)
}

// Reunite introduces a member to those that it knows at a former address. It returns nil if there are none.
func (s *Survey) Reunite(m *Member) (result error) {
	for _, other := range all(s.Members, m.hasOldAddress) {
		result = cmp.Or(s.introduce(m, other), ErrChanged)
	}
	return result
}

// hasOldAddress reports whether m knows another member, and looks for it in vain at another address.
func (m *Member) hasOldAddress(other *Member) bool {
	known := m.Table.ByID(other.ID)
	return known != nil && known.Host != other.Host && !m.reaches(other)
}

func (m *Member) reaches(other *Member) bool {
	known := m.Table.ByID(other.ID)
	return known != nil && known.Connected && !failed(known)
}

func (s *Survey) introduce(m, other *Member) error {
	// Debian resolves a host's own name to a loopback address, which is wrong on other hosts. Such a node introduces itself. It must
	// do so even if it knows m, which may have forgotten it.
	remote := func(n *Member) bool { return !net.ParseIP(n.Host).IsLoopback() }
	if !remote(other) && slices.ContainsFunc(s.Members, remote) {
		if !remote(m) || other.Table.ByID(m.ID) == nil {
			return nil
		}
		m, other = other, m
	}
	_, err := m.Conn.Do(MeetCommand(&other.Node, other.Host)...)
	return err
}

// closedBus names the bus port that most of some members do not reach. It returns nil if they reach all.
func (s *Survey) closedBus(members []*Member) (err error) {
	largest := 0
	for _, other := range s.Members {
		if cut := all(members, func(m *Member) bool { return !m.reaches(other) }); len(cut) > largest {
			largest = len(cut)
			err = fmt.Errorf("%s has not reached %s at its cluster bus port %d, which must be open to all nodes", cut[0].Name, other.Name, other.BusPort)
		}
	}
	return err
}
