package ingest

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/proxy/move"
)

// Sentinels fail over a master that is fenced, and replace the keys of every server that is not their master. So a rollback is undone if
// it fills a server that they have replaced, or are about to. A pool's file need not name them, or not all, so the servers are asked:
//
//	a failover has happened    a recorded server outside the pool is a master: see Relatives
//	one may be pending         a Sentinel is connected to an old server: the rollback waits for sentinelsSettle

const (
	// sentinelsSettle is the time after the end of a fence in which a Sentinel may still promote a replica because of it. It asks a master
	// for its role every 10 seconds, and an election that has begun by then takes at most 10 more.
	sentinelsSettle = 25 * time.Second
	// sentinelsMost is how much longer the rollback waits while Pool.Unsettled objects.
	sentinelsMost = 10 * time.Second
)

// SeesSentinels reports whether a Sentinel is connected to an old server. Its name or its subscription shows it: either may be denied.
func (p *Pool) SeesSentinels() bool {
	const hello = "__sentinel__:hello"
	return slices.Contains(topology.AskAll(p.Servers, func(s *Server) bool {
		c, err := wire.Dial(s.Host, s.Port, s.Login)
		if err != nil {
			return false // whatever needs the server reports the error
		}
		defer c.Close()
		if v, _ := c.Do("PUBSUB", "NUMSUB", hello); len(v.Elems) == 2 && v.Elems[1].Int > 0 { // an error has no elements
			return true
		}
		v, _ := c.Do("CLIENT", "LIST") // an error has no names
		return strings.Contains(string(v.Str), " name=sentinel-")
	}), true)
}

// HadSentinels reports whether the migration, or an earlier rollback of it, has found Sentinels.
func (p *Pool) HadSentinels() bool { return p.entry.Origin.Sentinels }

// Relatives returns the servers outside the pool that the record knows as old masters or replicas, and those that these replicate now.
// silent are the addresses that do not answer.
func (p *Pool) Relatives() (running []move.Process, silent []string) {
	var asked, runIDs []string
	for _, own := range p.Probe() {
		asked, runIDs = append(asked, own.Address), append(runIDs, own.RunID)
	}
	itself := func(address string) string { return address }
	for next := move.Union(p.entry.Origin.Masters, p.entry.Origin.Replicas, p.Origin.Replicas); len(next) > 0; {
		addresses := slices.DeleteFunc(move.Union(next), func(a string) bool { return slices.Contains(asked, a) })
		asked, silent, next = append(asked, addresses...), append(silent, addresses...), nil
		for _, found := range move.Probe(addresses, itself, p.dialAddress) {
			silent = slices.DeleteFunc(silent, func(a string) bool { return a == found.Address })
			if found.IsNode || slices.Contains(runIDs, found.RunID) {
				continue
			}
			running, runIDs = append(running, found), append(runIDs, found.RunID)
			if found.IsReplica && !found.Frozen {
				next = append(next, found.Master)
			}
		}
	}
	return running, silent
}

// dialAddress connects to an address that package move has joined, with the credentials of the old servers.
func (p *Pool) dialAddress(address string) (*client.Conn, error) {
	host, port, _ := net.SplitHostPort(address) // an empty host cannot be dialed
	number, _ := strconv.Atoi(port)
	c, err := wire.Dial(host, number, p.Login)
	if err != nil {
		return nil, err
	}
	return c.Conn, nil
}

// OpenServers returns the addresses of the old servers and their Relatives that have keys and accept clients.
func (p *Pool) OpenServers() (addresses []string) {
	relatives, _ := p.Relatives()
	for _, s := range append(p.Probe(), relatives...) {
		if !s.IsReplica && s.HasKeys {
			addresses = append(addresses, s.Address)
		}
	}
	return addresses
}

// awaitSentinels waits in a rollback until no failover can follow from the fence, and returns an error if one has happened. Clients still
// use the cluster.
func (m *mover) awaitSentinels() error {
	if !m.back {
		return nil
	}
	if m.Origin.Sentinels || m.SeesSentinels() {
		settled := m.unfenced.Add(sentinelsSettle)
		m.job.Out.Warn("*** Sentinels may still fail over the old servers, so clients stay on the cluster for another %s.\n",
			max(time.Until(settled), 0).Round(time.Second))
		if err := m.outlast(settled); err != nil {
			return err
		}
	}
	for _, s := range m.Probe() {
		if s.IsReplica {
			return fmt.Errorf("[ERR] The server %s (%s) has become a replica during the rollback, as in a failover.", s.Name, s.Address)
		}
	}
	relatives, _ := m.Relatives()
	for _, s := range relatives {
		if !s.IsReplica && !slices.Contains(m.Unrelated, s.Address) {
			return fmt.Errorf("[ERR] %s has become a master during the rollback, as in a failover.", s.Address)
		}
	}
	return nil
}

// outlast waits until a time, and then until the Sentinels that the pool's file names see healthy masters.
func (m *mover) outlast(settled time.Time) error {
	for end := time.Now().Add(max(time.Until(settled), 0) + sentinelsMost); ; time.Sleep(100 * time.Millisecond) {
		if err := m.job.interrupted(); err != nil {
			return err
		}
		if time.Now().Before(settled) {
			continue
		}
		if m.Unsettled == nil {
			return nil
		}
		if err := m.Unsettled(); err == nil || time.Now().After(end) {
			return err
		}
	}
}
