package server

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"kvorum/client"
	clusternode "kvorum/nodes/cluster"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/outage"
)

// The server as a node of a cluster that spans two sites.

// beginSite puts the role of nodes.conf in force before replication and the group start.
func (c *clustering) beginSite() {
	state := c.machine.SiteState()
	c.s.eng.SetFenced(state.Role == bus.SiteFenced)
	c.s.repl.StartInSite(clusternode.ReplicationSite(state))
	c.s.group.Withdraw(state.Withdrawn())
}

// changeSite puts another role in force.
func (c *clustering) changeSite(state cluster.SiteState) {
	s, fenced := c.s, state.Role == bus.SiteFenced
	s.eng.SetFenced(fenced)
	if state.Suspended {
		c.moves.Interrupt(reasonFailover)
	}
	s.repl.ChangeSite(clusternode.ReplicationSite(state))
	s.cfgMu.RLock()
	s.group.Withdraw(state.Withdrawn())
	s.cfgMu.RUnlock()
	if fenced {
		s.front.CloseUnaware()
	}
	if state.Suspended { // the node may have the only copy of its data now
		s.eng.Exclusive(s.files.SaveSoon)
	}
}

// noteRefill tells the machine if the group has given keys to a node that had started without data.
func (c *clustering) noteRefill() {
	blank, hasKeys := false, false
	c.Read(func(m *cluster.Machine, _ int64, _ cluster.ServerView) { blank = m.MayBeBlank() })
	if blank {
		c.s.eng.Exclusive(func() { hasKeys = c.s.ks.Len() > 0 })
	}
	if hasKeys {
		_ = c.Change(func(m *cluster.Machine) error { m.Refilled(); return nil }, false) // the function returns no error
	}
}

// outageStandbys implements repl.Options.Standbys.
func (s *Server) outageStandbys() outage.Standbys { return s.cluster.latest.Load().Standbys }

func (c *clustering) siteInfo() (info *cluster.SiteInfo) {
	c.Read(func(m *cluster.Machine, nowMs int64, s cluster.ServerView) { info = m.SiteInfo(nowMs, s) })
	return info
}

// ChangeSite implements command.ClusterHost.
func (c *clustering) ChangeSite(fn func(m *cluster.Machine) error) error {
	c.siteMu.Lock()
	defer c.siteMu.Unlock()
	return c.changeDurably(fn)
}

func (c *clustering) changeDurably(fn func(m *cluster.Machine) error) error {
	done, err := c.ChangeSaved(fn)
	if done && err != nil {
		return fmt.Errorf("error saving the cluster node config: %w", err)
	}
	return err
}

// ResetFenced implements command.ClusterHost. The node stays fenced until its files are empty, so that a crash at any step leaves it
// either fenced or new.
func (c *clustering) ResetFenced() (path string, err error) {
	c.siteMu.Lock()
	defer c.siteMu.Unlock()
	s, info := c.s, c.siteInfo()
	if info == nil || info.Role != bus.SiteFenced {
		return "", cluster.ErrNotFenced
	}
	c.Settle()
	if path, err = c.saveFenced(info.Generation); err != nil {
		return "", fmt.Errorf("The data of this node cannot be saved, so it stays as it is: %w", err)
	}

	s.repl.ChangeMaster("", 0, false)
	worker := s.eng.NewWorker()
	worker.Do(s.eng.NewInternal(), []byte("FLUSHALL"))
	worker.Close()
	s.files.FlushAOF()
	var saveEmpty func()
	s.eng.Exclusive(func() { saveEmpty = s.files.Emptied() })
	if saveEmpty != nil {
		saveEmpty()
	}

	s.shared.ResetSoon()       // what the old site has changed meanwhile must not reach the new one
	defer s.shared.ResetSoon() // until the node has forgotten its siblings, they give the entries back
	return path, c.changeDurably((*cluster.Machine).ResetFenced)
}

// saveFenced writes all data to a file that is never deleted automatically. It keeps the file of an interrupted attempt, which may have more.
func (c *clustering) saveFenced(generation uint32) (path string, err error) {
	s, keys := c.s, int64(0)
	name := fmt.Sprintf("fenced-%d-%s.rdb", generation, c.Self().ID)
	if path, err = filepath.Abs(filepath.Join(s.files.Dir(), name)); err != nil {
		return "", err
	}
	if _, err := s.files.FS().Stat(path); err == nil {
		return path, nil
	}
	s.eng.Exclusive(func() { keys = s.ks.Len() })
	if keys == 0 {
		return "", nil
	}
	if err := s.files.WriteCopy(context.Background(), name, func() {}); err != nil {
		return "", err
	}
	s.log.Warningf("The %d keys of this fenced node are saved in %s.", keys, path)
	return path, nil
}

// siteLines writes the rows of INFO cluster about sites.
func (r *report) siteLines() {
	if r.s.cluster == nil {
		return
	}
	info := r.s.cluster.siteInfo()
	if info == nil {
		return
	}
	r.line("site_name", info.Name)
	r.line("site_role", info.Role.String())
	r.line("site_generation", int64(info.Generation))
	r.line("site_fenced_by", int64(info.FencedBy))
	r.line("site_replication_suspended", oneIf(info.Suspended))
	r.line("site_has_data", oneIf(info.HasData))
	r.line("site_caught_up_time", info.CaughtUpMs)
	r.line("site_lag_ms", info.LagMs)
	r.line("site_missing_slots", info.Missing)
	if info.Serves {
		r.line("site_standbys", info.Standbys)
		r.line("site_standbys_online", info.StandbysOnline)
	}
	var fenced []string
	for _, at := range info.FencedPeers {
		fenced = append(fenced, client.Address(at.IP, at.Port))
	}
	r.line("site_fenced_peers", strings.Join(fenced, ","))
	var awaited []string
	for _, standby := range info.Awaited {
		awaited = append(awaited, client.Address(standby.Host, standby.Port))
	}
	r.line("site_awaited_standbys", strings.Join(awaited, ","))
	r.line("site_wait_left_ms", info.WaitLeftMs)
}
