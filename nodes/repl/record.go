package repl

import (
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"kvorum/base/lineage"
	"kvorum/client"
	"kvorum/config"
	"kvorum/persist/datadir"
	rules "kvorum/rules/repl"
)

// What a server remembers of replication over a restart, in the record of its data directory:
//
//	its identity                          others can tell it from an unrelated server (rules/repl/identity.go)
//	its replication IDs and replicas      a master recovers what its files lack (rules/repl/recovery.go)
//	a role that a failover has given it   a restart does not bring the configured role back, and discard writes
//
// The role is remembered from a FAILOVER or an election on, through all later changes, until it is the configured one again. REPLICAOF
// alone does not begin this: Kubernetes operators and scripts rely on a restart to undo it.
//
// COMPAT: repl-role: Redis has the configured role after every restart.

// recordWait is how long a change waits for the record to reach the disk. Replication goes on if the disk hangs.
const recordWait = 250 * time.Millisecond

// record is the node's part of the record.
type record struct {
	last      datadir.Replication // what the last run has left
	clustered bool                // nodes.conf has the role
	// restored says that kvorum restore has filled a directory without an identity. The server stands in for a lost master, so it
	// records none, which would make it unrelated after a restart, until it has a replica or a master.
	restored bool
	recalled bool // recall has run; only the load uses it

	mu         sync.Mutex // guards the following fields
	now        datadir.Replication
	master     string // address of the present master, "" for none
	configured string // that of the configured one
	resolved   string // the IP address and port at which the configured one was reached
	swaps      int    // rules.Machine.Swaps at the last look
}

func masterAddress(host string, port int) string {
	if host == "" {
		return ""
	}
	return client.Address(host, port)
}

func configuredMaster(cfg *config.Config) string {
	host, port, _ := cfg.ReplicaOf()
	return masterAddress(host, port)
}

// Prepare gives the server the role and the identity with which it starts. It is called when the hooks of the configuration have run.
func (r *Node) Prepare() {
	c := &r.record
	c.last, c.clustered, c.configured = r.files.Recalled(), r.cfg.Bool("cluster-enabled"), configuredMaster(r.cfg)
	c.now, c.master = c.last, c.configured
	c.restored = r.files.Origin().Recorded && c.last.Identity == lineage.Identity{}
	host, port, _ := r.cfg.ReplicaOf()
	switch role := c.last.Role; {
	case role == nil:
	case role.Configured != c.configured || c.clustered:
		c.now.Role = nil
		r.log.Noticef("The configured replicaof has changed, so this server forgets the role that it had after its last failover.")
	case r.group.On(): // the group file has the role
	case role.Master == "" && r.hasSucceeded(host, port, c.last.Position):
		c.now.Role = nil
		r.log.Noticef("Another server has been promoted since, so this one is a replica of %s again, as configured.", c.configured)
	default:
		c.master = role.Master
		r.resumeRole(role.Master)
	}

	if host, port, ok := r.cfg.ReplicaOf(); ok {
		r.driver.Change(func(m *rules.Machine) { m.Follow(host, port) })
	}
	r.restoreIdentity(true) // clients see the server before the end of the load only if that takes a while
}

// restoreIdentity gives the machine the recorded identity.
func (r *Node) restoreIdentity(hasKeys bool) {
	last := &r.record.last
	identity := last.Identity
	identity.Established = hasKeys
	r.driver.Change(func(m *rules.Machine) {
		m.RestoreIdentity(identity, last.Watched == masterAddress(m.Link().Host, m.Link().Port))
	})
}

// resumeRole puts a remembered role into the configuration.
func (r *Node) resumeRole(master string) {
	host, number, _ := net.SplitHostPort(master) // no address, no master
	port, _ := strconv.Atoi(number)
	r.cfgMu.Lock()
	r.cfg.SetReplicaOf(host, port)
	r.opts.RoleKnown()
	r.cfgMu.Unlock()

	role := "a master"
	if host != "" {
		role = "a replica of " + master
	}
	r.log.Warningf("This server has been %s since a failover, and keeps that role although its configuration says otherwise. "+
		"To change it, use FAILOVER, REPLICAOF or REPLICAOF NO ONE.", role)
}

// Restore implements persist.Replication.
func (r *Node) Restore(id string, offset int64, replicas []string) (saved string) {
	now := r.NowMs()
	r.driver.Change(func(m *rules.Machine) {
		m.Restore(now, id, offset, r.record.last.Position)
		r.eng.Feed.DropMessages(!m.IsReplica())
	})
	var unrecorded rules.LastRun
	if len(replicas) > 0 {
		unrecorded = rules.LastRun{Position: lineage.Position{ID: id}, Replicas: replicas}
	}
	r.recall(unrecorded)

	r.driver.Ask(func(m *rules.Machine) { saved = m.Saved() })
	r.history.Store(&saved)
	return saved
}

// Loaded implements persist.Replication.
func (r *Node) Loaded() {
	if !r.record.recalled {
		r.recall(rules.LastRun{})
	}
}

// recall tells the machine about the last run when the data are loaded. run counts if there is no record.
func (r *Node) recall(run rules.LastRun) {
	c, origin := &r.record, r.files.Origin()
	c.recalled = true
	switch {
	case c.clustered && r.opts.IsNewNode(): // the replicas of the last run refuse its new node ID
		run = rules.LastRun{}
	case origin.Own:
		run = rules.LastRun{Position: c.last.Position, Stopped: c.last.Stopped, Complete: origin.Complete, Replicas: c.last.Replicas}
	case origin.Recorded: // an operator wants these data
		run = rules.LastRun{}
	}
	r.eng.Exclusive(func() { run.Empty = r.ks.Len() == 0 })
	r.restoreIdentity(!run.Empty)

	view, waits := r.View(), false
	r.driver.Change(func(m *rules.Machine) {
		m.Recover(view, run)
		waits = m.Recovering()
	})
	if waits {
		r.PauseWrites() // at once, because the driver does not run when the first clients come
	}
}

// updateRecord records what has changed in the machine. stopped says that the server ends. The driver's goroutine calls it.
func (r *Node) updateRecord(stopped bool) {
	r.changeRecord(func(c *record) {
		swaps, end := c.swaps, r.eng.Feed.Offset()
		r.driver.Ask(func(m *rules.Machine) {
			if !m.Recovering() { // else another restart must find what the last run has left
				c.see(m)
				c.now.Stopped, c.now.Position.Offset = stopped, end
			}
		})
		if c.swaps != swaps {
			r.noteRoleLocked()
		}
	})
}

// see copies the state of a machine.
func (c *record) see(m *rules.Machine) {
	now, link := &c.now, m.Link()
	if !c.restored || len(m.Online()) > 0 || link.Synced {
		now.Identity = m.Identity()
	}
	now.Watched, c.swaps = "", m.Swaps()
	if link.Watched {
		now.Watched = masterAddress(link.Host, link.Port)
	}

	switch id := m.Saved(); {
	case id == "":
		now.Position = lineage.Position{}
	case id != now.Position.ID:
		now.Position = m.Position()
	}

	// Replicas that have lost their links still have the data, so they count for as long as the backlog is kept for them.
	if online := m.Online(); m.IsReplica() || !m.Kept() {
		now.Replicas = nil
	} else if len(online) > 0 {
		now.Replicas = online
	}
}

// recordMaster notes the present master. failover says that a failover has chosen it.
func (r *Node) recordMaster(master string, failover bool) {
	r.changeRecord(func(c *record) {
		changed := master != c.master
		c.master = master
		if changed && (failover || c.now.Role != nil) {
			r.noteRoleLocked()
		}
	})
}

// ConfigRewritten is called after CONFIG REWRITE, which makes a remembered role the configured one unless the command line has another.
func (r *Node) ConfigRewritten() {
	r.changeRecord(func(c *record) {
		if c.now.Role != nil {
			r.noteRoleLocked()
		}
	})
}

// noteRoleLocked remembers the present role if a restart would give the server another one.
func (r *Node) noteRoleLocked() {
	c := &r.record
	if c.clustered {
		return
	}
	if next := r.opts.NextConfig(); next != nil && configuredMaster(next) != c.configured {
		c.configured, c.resolved = configuredMaster(next), ""
	}
	c.now.Role = &datadir.Role{Master: c.master, Configured: c.configured}
	if c.master == c.configured || (c.master != "" && c.master == c.resolved) {
		c.now.Role = nil
	}
}

// noteLink notes the address at which a master has been reached. FAILOVER names servers by IP addresses, and after a failback the
// configured host name is the better one.
func (c *record) noteLink(address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.master != "" && c.master == c.configured {
		c.resolved = address
	}
}

// changeRecord calls change with the lock held, and writes the record if it differs afterwards.
func (r *Node) changeRecord(change func(c *record)) {
	if !r.files.Loaded() { // the server ends before it has seen its data
		return
	}
	c := &r.record
	c.mu.Lock()
	before := c.now
	change(c)
	if sameRecord(&before, &c.now) {
		c.mu.Unlock()
		return
	}
	written := r.files.Remember(c.now)
	c.mu.Unlock()

	select {
	case <-written:
	case <-time.After(recordWait):
	}
}

func sameRecord(a, b *datadir.Replication) bool {
	sameData := a.Identity == b.Identity && a.Position.ID == b.Position.ID && a.Stopped == b.Stopped
	samePlace := a.Watched == b.Watched && a.Role == b.Role && slices.Equal(a.Replicas, b.Replicas)
	return sameData && samePlace
}
