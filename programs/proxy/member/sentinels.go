package member

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/proxy"
	"kvorum/proxy/codis"
)

// Sentinels know each group as PRODUCT-NUMBER. When they name another master of a group, the proxy changes its slots by itself, and they
// count as switched until the dashboard fills them again.

// sentinels is what a proxy knows of the Sentinels. Whoever changes it holds Member.filling, too.
type sentinels struct {
	mu       sync.Mutex
	servers  []string
	masters  map[int]string // what the Sentinels have said last, by group
	switched map[int]bool   // slots whose master the Sentinels have replaced since the dashboard filled them

	groups []int              // the groups that are followed
	stop   context.CancelFunc // ends the follower; nil if there has been none
}

func (s *sentinels) set(servers []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.servers = servers
}

// filled notes that the dashboard has told the masters of some slots.
func (s *sentinels) filled(list []*codis.Slot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, slot := range list {
		delete(s.switched, slot.ID)
	}
}

// sentinelStats is the part of the statistics that is about Sentinels.
type sentinelStats struct {
	Servers  []string       `json:"servers,omitempty"`
	Masters  map[int]string `json:"masters,omitempty"`
	Switched bool           `json:"switched,omitempty"`
}

func (s *sentinels) stats() sentinelStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return sentinelStats{s.servers, maps.Clone(s.masters), len(s.switched) > 0}
}

// watchSentinels follows the masters of the groups that have slots. With anew it forgets what the Sentinels have said. Member.filling is held.
func (m *Member) watchSentinels(anew bool) {
	s := &m.sentinels
	var groups []int
	for _, slot := range m.proxy.Slots() {
		groups = append(groups, slot.Group, slot.FromGroup)
	}
	slices.Sort(groups)
	if groups = slices.DeleteFunc(slices.Compact(groups), func(g int) bool { return g == 0 }); !anew && slices.Equal(groups, s.groups) {
		return
	}
	s.groups = groups
	if s.stop != nil {
		s.stop()
	}
	if anew {
		s.mu.Lock()
		s.masters = nil
		s.mu.Unlock()
	}
	if len(s.servers) == 0 || len(groups) == 0 {
		return
	}
	var ctx context.Context
	ctx, s.stop = context.WithCancel(m.ctx)
	o := topology.Options{Seeds: s.servers, Log: m.Log, Title: "Pool " + m.model.Product, DialSentinel: dialer(""), DialServer: dialer(m.file.Load().ProductAuth)}
	for _, g := range groups {
		o.Names = append(o.Names, m.model.Product+"-"+strconv.Itoa(g))
	}
	o.Changed = func(v *topology.View) {
		m.changeSlots(func() {
			if ctx.Err() == nil {
				m.switchMasters(groups, v)
			}
		})
	}
	topology.FollowSentinels(ctx, o)
}

// dialer returns a function that connects to a server or a Sentinel.
func dialer(password string) func(ctx context.Context, address string) (*client.Conn, error) {
	const timeout = 5 * time.Second
	access := proxy.Access{Password: password}
	return func(ctx context.Context, address string) (*client.Conn, error) {
		return access.Connect(ctx, address, timeout)
	}
}

// switchMasters gives the slots of groups the masters that the Sentinels have newly named. Member.filling is held.
func (m *Member) switchMasters(groups []int, v *topology.View) {
	s, updates := &m.sentinels, map[int]string{}
	var list []*codis.Slot
	s.mu.Lock()
	if s.masters == nil {
		s.masters = map[int]string{}
	}
	if s.switched == nil {
		s.switched = map[int]bool{}
	}
	for i, sh := range v.Shards {
		if address := sh.Master.Address; address != "" && address != s.masters[groups[i]] {
			s.masters[groups[i]], updates[groups[i]] = address, address
		}
	}
	for _, old := range m.proxy.Slots() {
		slot := *old
		if address := updates[slot.Group]; address != "" {
			slot.Master = address
		}
		if address := updates[slot.FromGroup]; address != "" {
			slot.From = address
		}
		if slot.Master != old.Master || slot.From != old.From {
			list, s.switched[slot.ID] = append(list, &slot), true
		}
	}
	s.mu.Unlock()
	if err := m.proxy.FillSlots(m.ctx, list); err != nil && m.ctx.Err() == nil {
		m.Log.Warningf("The masters that the Sentinels name cannot be used: %v", err)
	}
}
