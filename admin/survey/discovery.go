package survey

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"kvorum/admin/reach"
)

const (
	membersMax = 2000
	missedFor  = 24 * time.Hour // a silent server that nobody names any more is shown for so long
)

// alias says that an address leads to a server that is watched under another one, as localhost does for 127.0.0.1.
type alias struct {
	member *member
	runID  string // the alias holds until the server restarts: addresses may be given out anew then
}

// canonical returns the address under which the server at an address is watched.
func (s *Survey) canonical(address string) string {
	if a := s.aliases[address]; a != nil {
		return a.member.address
	}
	return address
}

// want returns the member with an address, which is watched from now on. It returns nil for "", and if there are too many.
func (s *Survey) want(address string, sentinel bool) *member {
	address = s.canonical(address)
	if m := s.members[address]; m != nil || address == "" || len(s.members) >= membersMax {
		return m
	}
	ctx, stop := context.WithCancel(s.ctx)
	m := &member{address: address, stop: stop, state: Asked, since: time.Now()}
	s.members[address] = m
	p := &probe{s: s, member: m, address: address, sentinel: sentinel}
	s.running.Go(func() { p.run(ctx) })
	return m
}

func (s *Survey) drop(address string) {
	if m := s.members[address]; m != nil {
		m.stop()
		m.followed, m.waitedFor = nil, nil // its successor may still point to it, and would keep the chain of all earlier masters alive
		delete(s.members, address)
	}
}

// find begins to watch the servers that others name, and ends the watching of those that are gone.
func (s *Survey) find() []*ring {
	s.mergeAliases()
	s.dropRetired()
	s.sort()
	for _, m := range s.sorted {
		m.named = false
	}
	name := func(address string, managed, sentinel bool) {
		if m := s.want(address, sentinel); m != nil {
			m.named, m.managed = true, m.managed || managed
		}
	}
	rings := s.rings()
	s.hasSentinels.Store(len(rings) > 0)
	for _, r := range rings {
		for _, i := range append(r.replicas, r.master) {
			name(i.address, true, false)
		}
		for _, i := range r.sentinels {
			name(i.address, true, true)
		}
	}
	if s.view != nil {
		for i := range s.view.lines {
			name(addressOf(&s.view.lines[i]), true, false)
		}
	}
	anybody := false
	for _, m := range s.sorted {
		if m.state == Answers {
			anybody = true
			name(witnessOf(&m.info), true, false)
			if s.leftOut(m) != "" { // the cluster has forgotten it
				m.named = true
			}
			stale := m.at.Add(-m.took).Before(s.forgotAt) // the answer may name a server that has been removed since
			for _, address := range m.neighbours() {
				if !stale || s.members[s.canonical(address)] != nil {
					name(address, false, false)
				}
			}
		}
	}
	if s.needsFallback(rings) {
		for _, address := range s.options.Fallback {
			name(address, false, false)
		}
	}
	if !anybody { // at the start, and when all servers may have got new addresses
		for _, seed := range s.options.Seeds {
			delete(s.aliases, seed)
			name(seed, false, false)
		}
	} else if s.view != nil {
		s.mergeHostnames()
	}
	for _, m := range s.sorted {
		given := slices.Contains(s.options.Seeds, m.address)
		neverSeen := m.fields == nil && !m.heard
		gone := m.state == Silent && (neverSeen || time.Since(m.since) > missedFor)
		dispensable := m.managed || (!given && gone)
		if !m.named && dispensable {
			s.drop(m.address)
		}
	}
	s.sort()
	return rings
}

// needsFallback reports whether the first seed is silent, and neither a cluster nor Sentinels have been found in another way.
func (s *Survey) needsFallback(rings []*ring) bool {
	if len(s.options.Fallback) == 0 || s.view != nil || len(rings) > 0 {
		return false
	}
	first := s.members[s.canonical(s.options.Seeds[0])]
	return first != nil && first.state == Silent
}

// dropRetired ends the watching of masters that were taken out of a proxy's pool, with their replicas. Clients no longer see their keys.
func (s *Survey) dropRetired() {
	used := map[*member]bool{}
	for _, seed := range s.options.Seeds {
		used[s.members[s.canonical(seed)]] = true
	}
	var pooled []*member
	for _, proxy := range s.members {
		if !isProxy(proxy.info) {
			continue
		}
		backends := proxy.backends
		if proxy.pooled == nil || proxy.info.PoolKind == "cluster" {
			proxy.pooled = map[string]time.Time{}
		}
		for address := range backends {
			proxy.pooled[address], used[s.members[s.canonical(address)]] = time.Now(), true
		}
		for address, listedAt := range proxy.pooled {
			m := s.members[s.canonical(address)]
			switch {
			case m == nil && time.Since(listedAt) > missedFor:
				delete(proxy.pooled, address)
			case m == nil || len(backends) == 0: // a proxy that has just started may not know its masters yet
			case m.info.Link.Up: // a failover may make it the master again
				delete(proxy.pooled, address)
			default:
				pooled = append(pooled, m)
			}
		}
	}
	for _, m := range pooled {
		if used[m] || !m.info.IsMaster() {
			continue
		}
		family := []*member{m}
		for i := 0; i < len(family); i++ {
			for _, address := range family[i].neighbours() {
				if other := s.members[s.canonical(address)]; other != nil && !slices.Contains(family, other) {
					family = append(family, other)
				}
			}
		}
		if !slices.ContainsFunc(family, func(f *member) bool { return used[f] || f.managed }) {
			for _, f := range family {
				s.drop(f.address)
			}
		}
	}
}

func (s *Survey) sort() {
	s.sorted = slices.SortedFunc(maps.Values(s.members), func(a, b *member) int { return compareAddresses(a.address, b.address) })
	s.memberCount.Store(int64(len(s.sorted)))
}

// compareAddresses puts 10.0.0.9 before 10.0.0.10, and the port 7000 before 26379.
func compareAddresses(a, b string) int {
	hostA, portA := reach.Split(a)
	hostB, portB := reach.Split(b)
	return cmp.Or(cmp.Compare(len(hostA), len(hostB)), cmp.Compare(hostA, hostB), cmp.Compare(len(portA), len(portB)), cmp.Compare(portA, portB))
}

// neighbours returns the addresses that INFO names: the servers of a proxy, or the master and the replicas of a server.
func (m *member) neighbours() (addresses []string) {
	if m.info.Clustered {
		for _, address := range m.info.Site.FencedPeers { // CLUSTER NODES names all others
			addresses = append(addresses, reach.Join(reach.Split(address)))
		}
		return append(addresses, reach.Join(reach.Split(m.info.CopyOf)))
	}
	if m.info.Keys() == 0 { // replicas that keep their data do not stay connected to an empty master
		for _, address := range m.info.Unsynced {
			addresses = append(addresses, reach.Join(reach.Split(address)))
		}
	}
	addresses = append(addresses, reach.At(m.info.Link.Host, m.info.Link.Port))
	for _, replica := range m.info.Replicas {
		addresses = append(addresses, reach.At(replica.Host, replica.Port))
	}
	for address := range m.backends {
		addresses = append(addresses, reach.Join(reach.Split(address)))
	}
	return addresses
}

// mergeAliases keeps one member for a server that has answered under two addresses: the one that other servers use.
func (s *Survey) mergeAliases() {
	maps.DeleteFunc(s.aliases, func(_ string, a *alias) bool {
		return s.members[a.member.address] != a.member || a.member.info.RunID != a.runID
	})
	rank := func(m *member) (n int) {
		for _, counts := range []bool{m.managed, m.named, !slices.Contains(s.options.Seeds, m.address)} {
			n *= 2
			if counts {
				n++
			}
		}
		return n
	}
	byRunID := map[string]*member{}
	for _, m := range s.sorted {
		runID := m.info.RunID
		if runID == "" || isProxy(m.info) || m.state != Answers || s.members[m.address] != m { // a proxy repeats the ID of a master
			continue
		}
		if other := byRunID[runID]; other != nil {
			if rank(other) >= rank(m) {
				m, other = other, m
			}
			s.drop(other.address)
			s.aliases[other.address] = &alias{m, runID}
		}
		byRunID[runID] = m
	}
}

// mergeHostnames is mergeAliases for cluster nodes that tell no run ID, neither at their address nor under their announced host name.
func (s *Survey) mergeHostnames() {
	fails := func(m *member) bool { return m != nil && (m.state == Silent || m.state == Refuses) }
	for i := range s.view.lines {
		line := &s.view.lines[i]
		listed, byName := s.members[addressOf(line)], s.members[reach.At(line.Hostname, line.Port)]
		if listed != byName && fails(listed) && fails(byName) {
			s.drop(byName.address)
			s.aliases[byName.address] = &alias{listed, listed.info.RunID}
		}
	}
}
