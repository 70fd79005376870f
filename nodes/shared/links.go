package shared

import (
	"slices"
	"time"

	"kvorum/client"
	"kvorum/command"
	"kvorum/command/sharedcmd"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/repl"
	rules "kvorum/rules/shared"
)

// replicasKept is for how long the result of a scan of all clients is used while the replicas stay the same.
const replicasKept = 30 * time.Second

// linker finds the peers of the server. Node.mu guards it.
type linker struct {
	o           *Options
	online      []string // addresses of the online replicas at the last scan
	eligible    []string // those of them that are peers
	refreshedAt time.Time
}

func (l *linker) expire() { l.refreshedAt = time.Time{} }

// list returns the other nodes of the cluster, or else the master and the replicas. serving says that the event loops run.
func (l *linker) list(serving bool) (links []rules.Link) {
	if host := l.o.Host.Cluster; host != nil {
		host.Read(func(m *cluster.Machine, _ int64, _ cluster.ServerView) {
			if m.IsCopy() {
				return
			}
			for _, n := range m.Others() {
				if at := m.AddressOf(n); at.IP != "" && at.Port != 0 {
					links = append(links, rules.Link{Address: client.Address(at.IP, at.Port), Relation: rules.Cluster, Up: n.Flags&(bus.MaybeDown|bus.Down) == 0})
				}
			}
		})
		return links
	}
	l.o.Repl.Ask(func(m *repl.Machine) {
		if link := m.Link(); followsMaster(m) && link.Host != "" && link.Port != 0 {
			links = append(links, rules.Link{Address: client.Address(link.Host, link.Port), Relation: rules.Master, Up: link.State == repl.LinkConnected})
		}
	})
	if serving {
		for _, address := range l.replicas(l.o.Repl.Role().Replicas) {
			links = append(links, rules.Link{Address: address, Relation: rules.Replica, Up: true})
		}
	}
	return links
}

// followsMaster reports whether the server is a replica. A master that recovers its last writes from a replica is none: it must not
// adopt the entries that this replica has changed while it was detached.
func followsMaster(m *repl.Machine) bool { return m.IsReplica() && !m.Recovering() }

// replicas returns the addresses of the replicas that run kvorum and have authenticated as a user who may change shared entries. A
// user with nothing but PSYNC could otherwise announce a port, and hand out administrators there.
func (l *linker) replicas(all []command.ReplicaRole) []string {
	var online []string
	for _, r := range all {
		if r.Port != 0 {
			online = append(online, client.Address(r.IP, r.Port))
		}
	}
	if slices.Equal(online, l.online) && time.Since(l.refreshedAt) < replicasKept {
		return l.eligible
	}
	l.online, l.eligible, l.refreshedAt = online, nil, time.Now()
	if online == nil {
		return nil
	}
	l.o.Host.Clients.EachClient(func(s *command.Session) {
		if s.Flags&command.Replica == 0 || !s.Replica.Kvorum || s.Peer == nil {
			return
		}
		peer := repl.Peer{Info: repl.PeerInfo{Addr: s.Peer.RemoteAddr(), IP: s.Replica.IP, Port: s.Replica.Port}}
		address, limits := client.Address(peer.Address()), s.User.Limits()
		if slices.Contains(online, address) && (limits == nil || limits.Passes(sharedcmd.MergeSpec.ID, nil)) && sharedcmd.Trusts(l.o.Engine.Table, limits, "merge") {
			l.eligible = append(l.eligible, address)
		}
	})
	return l.eligible
}

// standing returns the server's role and replication ID. Unlike the other methods it needs no lock.
func (l *linker) standing() (role rules.Role, replID string) {
	l.o.Repl.Ask(func(m *repl.Machine) {
		replID, _, _ = m.ReplIDs()
		switch {
		case !followsMaster(m):
			role = rules.IsMaster
		case m.Link().State == repl.LinkConnected:
			role = rules.IsReplica
		default:
			role = rules.IsConnecting
		}
	})
	return role, replID
}

// isUnjoined reports whether the server is a cluster node that has neither slots nor peers.
func (l *linker) isUnjoined() (alone bool) {
	host := l.o.Host.Cluster
	if host == nil || host.View().HasSlots() {
		return false
	}
	host.Read(func(m *cluster.Machine, _ int64, _ cluster.ServerView) { alone = len(m.Others()) == 0 })
	return alone
}

// knows reports whether the server's cluster has a node with an ID.
func (l *linker) knows(id string) (known bool) {
	if host := l.o.Host.Cluster; host != nil {
		host.Read(func(m *cluster.Machine, _ int64, _ cluster.ServerView) { known = m.Find([]byte(id)) != nil })
	}
	return known
}
