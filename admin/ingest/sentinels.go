package ingest

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvorum/admin/wire"
	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/process"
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
	// sentinelsWaitMax is how much longer the rollback waits while Pool.Unsettled objects.
	sentinelsWaitMax = 10 * time.Second
)

// SeesSentinels reports whether a Sentinel is connected to an old server. Its name or its subscription shows it: either may be denied.
func (p *Pool) SeesSentinels() bool {
	return slices.Contains(topology.AskAll(p.Servers, func(s *Server) bool {
		c, err := wire.Dial(s.Host, s.Port, s.Login)
		if err != nil {
			return false // whatever needs the server reports the error
		}
		defer c.Close()
		if count, _ := topology.CountSentinels(c.Do); count > 0 {
			return true
		}
		v, _ := c.Do("CLIENT", "LIST") // an error has no names
		return strings.Contains(string(v.Str), " name=sentinel-")
	}), true)
}

// HadSentinels reports whether the migration, or an earlier rollback of it, has found Sentinels.
func (p *Pool) HadSentinels() bool { return p.entry.Origin.Sentinels }

// Relative is a running server outside the pool.
type Relative struct {
	move.Process
	Via string // address of the recorded server that replicates it; "" if the record knows the server itself
}

// String names the server for an operator.
func (r Relative) String() string {
	if r.Via == "" {
		return r.Address
	}
	return r.Address + ", the master of the former replica " + r.Via
}

// Silent is a server outside the pool that cannot be asked.
type Silent struct {
	Address string
	Err     error
}

// String names the server and the reason.
func (s Silent) String() string { return s.Address + ": " + logx.Reason(s.Err) }

// stopped reports whether nothing listens at the address.
func (s Silent) stopped() bool {
	var failed *client.ConnectError
	return errors.As(s.Err, &failed) && (errors.Is(failed.Err, syscall.ECONNREFUSED) || errors.Is(failed.Err, syscall.ENOENT))
}

// Relatives returns the servers outside the pool that the record knows as old masters or replicas, and those that these replicate now.
func (p *Pool) Relatives() (running []Relative, silent []Silent) {
	var asked, runIDs []string
	for _, own := range p.Probe() {
		asked, runIDs = append(asked, own.Address), append(runIDs, own.RunID)
	}
	via := map[string]string{}
	for next := move.Union(p.entry.Origin.Masters, p.entry.Origin.Replicas, p.Origin.Replicas); len(next) > 0; {
		addresses := slices.DeleteFunc(move.Union(next), func(a string) bool { return slices.Contains(asked, a) })
		answered, others := p.probeAddresses(addresses)
		asked, silent, next = append(asked, addresses...), append(silent, others...), nil
		for _, found := range answered {
			if found.IsNode || slices.Contains(runIDs, found.RunID) {
				continue
			}
			running, runIDs = append(running, Relative{found, via[found.Address]}), append(runIDs, found.RunID)
			if found.IsReplica && !found.Frozen && !slices.Contains(asked, found.Master) {
				next, via[found.Master] = append(next, found.Master), cmp.Or(via[found.Address], found.Address)
			}
		}
	}
	return running, silent
}

// probeAddresses asks the servers at some addresses, which all differ.
func (p *Pool) probeAddresses(addresses []string) (answered []move.Process, silent []Silent) {
	failures := make([]error, len(addresses))
	answered = move.Probe(addresses, func(address string) string { return address }, func(address string) (*client.Conn, error) {
		c, err := p.dialAddress(address)
		failures[slices.Index(addresses, address)] = err
		return c, err
	})
	for i, address := range addresses {
		if !slices.ContainsFunc(answered, func(found move.Process) bool { return found.Address == address }) {
			silent = append(silent, Silent{address, cmp.Or(failures[i], errors.New("it refuses INFO, or does not reply"))})
		}
	}
	return answered, silent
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

// OpenServers names the old servers and their Relatives that have keys and accept clients, and the Relatives that cannot be asked
// although they may be running.
func (p *Pool) OpenServers() (open, unchecked []string) {
	var all []Relative
	for _, own := range p.Probe() {
		all = append(all, Relative{Process: own})
	}
	relatives, silent := p.Relatives()
	for _, s := range append(all, relatives...) {
		if !s.IsReplica && s.HasKeys {
			open = append(open, s.String())
		}
	}
	for _, s := range silent {
		if !s.stopped() {
			unchecked = append(unchecked, s.String())
		}
	}
	return open, unchecked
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
			return wire.Failf("The server %s (%s) has become a replica during the rollback, as in a failover.", s.Name, s.Address)
		}
	}
	relatives, _ := m.Relatives()
	for _, s := range relatives {
		if !s.IsReplica && !slices.Contains(m.Unrelated, s.Address) {
			return wire.Failf("%s has become a master during the rollback, as in a failover.", s.Address)
		}
	}
	return nil
}

// outlast waits until a time, and then until the Sentinels that the pool's file names see healthy masters.
func (m *mover) outlast(settled time.Time) (err error) {
	process.Until(context.Background(), 100*time.Millisecond, max(time.Until(settled), 0)+sentinelsWaitMax, func() bool {
		if m.job.interrupted() != nil {
			return true
		}
		isOver := !time.Now().Before(settled)
		if isOver && m.Unsettled != nil {
			err = m.Unsettled()
		}
		return isOver && err == nil
	})
	return cmp.Or(m.job.interrupted(), err)
}
