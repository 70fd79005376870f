package proxy

import (
	"fmt"
	"net"
	"slices"

	"kvorum/proxy/move"
)

// A pool finds its migration record by its name. Under another name it would find none, and serve the outdated keys of its old servers.

func (m *Migration) decode() (move.Entry, error) {
	e, err := move.DecodeEntry(m.Entry, []byte(m.Origin))
	if err != nil {
		return e, fmt.Errorf("pool %s: %w", m.Pool, err)
	}
	return e, nil
}

// checkRenames returns an error if one of the next pools looks like a migrated pool under another name. Otherwise it returns the
// migrations that no pool follows any more, by which later lists are checked.
func checkRenames(migrations []Migration, next []PoolOptions) (removed []Migration, err error) {
	for _, m := range migrations {
		e, err := m.decode()
		if err != nil {
			return nil, err
		}
		if !e.InCluster {
			continue
		}
		// A cluster pool without moves_to follows no record, and so forgets the migration as a removed pool does.
		gone := !slices.ContainsFunc(next, func(o PoolOptions) bool { return o.Name == m.Pool && o.Move != nil })
		for i := range next {
			o := &next[i]
			if o.Kind == Cluster {
				continue
			}
			if o.Name == m.Pool {
				if m.Removed && o.Move == nil && e.Step != move.Final && m.hasServersOf(o) {
					return nil, fmt.Errorf("%w. After a rollback, restart the proxy", o.checkMoved())
				}
				continue
			}
			hasRecord := slices.ContainsFunc(migrations, func(own Migration) bool { return own.Pool == o.Name })
			mayBeReused := e.Step == move.Final && o.Move == nil // after --close the old servers are free for other data
			switch {
			case !m.Removed && sameAddress(o.Listen.Addr, m.Listen):
				return nil, fmt.Errorf("pool %s: %s is the address of pool %s, whose keys have moved to the cluster of moves_to: "+
					"keep that name, or make the pool one with cluster: true", o.Name, o.Listen.Addr, m.Pool)
			case gone && !hasRecord && !mayBeReused && m.hasServersOf(o):
				return nil, fmt.Errorf("pool %s: its servers are those of pool %s, whose keys have moved to the cluster of moves_to: "+
					"keep that name, or make the pool one with cluster: true. If the servers have other data now, restart the proxy", o.Name, m.Pool)
			}
		}
		if gone {
			m.Removed = true
			removed = append(removed, m)
		}
	}
	return removed, nil
}

// recall returns the record that a pool followed before it was removed or became a cluster pool, if it has moves_to and its old servers
// again. Otherwise it returns the zero Entry.
func recall(migrations []Migration, o *PoolOptions) move.Entry {
	for _, m := range migrations {
		e, err := m.decode()
		if err == nil && m.Removed && m.Pool == o.Name && o.Move != nil && e.Step != move.Final && m.hasServersOf(o) {
			return e
		}
	}
	return move.Entry{}
}

// hasServersOf reports whether a pool uses the same database as the migrated pool did, on one of the same servers.
func (m *Migration) hasServersOf(o *PoolOptions) bool {
	return m.DB == int(o.DB) && move.Overlap(m.Servers, move.IdentityOf(o.Place.Servers, o.Sentinels).Addresses)
}

// sameAddress reports whether two addresses to listen on are the same, however they are spelled.
func sameAddress(a, b string) bool {
	if a == b {
		return true
	}
	x, errX := net.ResolveTCPAddr("tcp", a)
	y, errY := net.ResolveTCPAddr("tcp", b)
	isAny := func(ip net.IP) bool { return ip == nil || ip.IsUnspecified() }
	return errX == nil && errY == nil && x.Port == y.Port && (x.IP.Equal(y.IP) || isAny(x.IP) || isAny(y.IP))
}
