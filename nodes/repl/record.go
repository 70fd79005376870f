package repl

import (
	"cmp"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/lineage"
	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/config"
	"kvorum/persist/datadir"
	rules "kvorum/rules/repl"
)

// What a server remembers of replication over a restart, in the record of its data directory:
//
//	its identity                          others can tell it from an unrelated server (rules/repl/identity.go)
//	its replication IDs and replicas      a master recovers what its files lack (rules/repl/recovery.go)
//	a role that a failover has given it   a restart does not bring the configured role back, and discard writes
//	its address and its run IDs           a start can tell a copy of the directory from a move (rules/repl/start.go)
//
// The role is remembered from a FAILOVER or an election on, through all later changes, until it is the configured one again. REPLICAOF
// alone does not begin this: Kubernetes operators and scripts rely on a restart to undo it.

// recordWait is how long a change waits for the record to reach the disk. Replication goes on if the disk hangs.
const recordWait = 250 * time.Millisecond

// record is the node's part of the record.
type record struct {
	last      datadir.Replication // what the last run has left
	clustered bool                // nodes.conf has the role
	// restored says that kvorum restore has filled a directory without an identity. The server stands in for a lost master, so it
	// records none, which would make it unrelated after a restart, until it has a replica or a master.
	restored bool

	shown   atomic.Pointer[datadir.Replication] // a copy of now
	address atomic.Pointer[string]              // this server's address on its newest replication connection; nil before the first

	mu         sync.Mutex // guards the following fields
	now        datadir.Replication
	unwritten  bool   // now has not been written in this run
	master     string // address of the present master, "" for none
	configured string // that of the configured one
	resolved   string // the IP address and port at which the configured one was reached
	swaps      int    // rules.Machine.Swaps at the last check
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

// beginRecord makes the record of this run from that of the last one, and from the decision of the start.
func (r *Node) beginRecord(last datadir.Replication) {
	c, facts, d := &r.record, &r.startup.facts, r.startup.decision
	if d.Verdict == rules.Copied { // the rest concerns the original
		last = datadir.Replication{Identity: last.Identity, Position: last.Position}
	}
	c.last, c.now, c.unwritten = last, last, true
	c.clustered, c.configured, c.master = facts.Clustered, facts.Configured, d.Master
	c.restored = facts.Files != rules.FilesUnrecorded && last.Identity == lineage.Identity{}

	c.now.Runs = append(slices.Clone(last.Runs[max(len(last.Runs)+1-runsMax, 0):]), r.opts.RunID)
	if d.Verdict != rules.AsConfigured && d.Verdict != rules.Remembered {
		c.now.Role = nil
	}
	if d.Resigns {
		c.now.Resigned = last.Position
	} else if d.Master == "" {
		c.now.Resigned = lineage.Position{}
	}
	c.shown.Store(new(c.now))
}

// published returns the present record without taking its lock, which is held while the machine is asked.
func (c *record) published() *datadir.Replication {
	return cmp.Or(c.shown.Load(), &datadir.Replication{})
}

// peerHosts returns the hosts of the master and of the replicas, one of which a failover makes the master.
func (r *Node) peerHosts() []string {
	c := &r.record
	c.mu.Lock()
	defer c.mu.Unlock()
	return append(resolve.HostsOf(c.now.Replicas...), resolve.HostOf(c.master))
}

// self implements rules.Config.Self.
func (r *Node) self() rules.Self {
	now := r.record.published()
	s := rules.Self{Runs: now.Runs, Stopping: r.opts.Stopping(), Sentinels: r.opts.Sentinels()}
	if role := now.Role; role != nil && !r.group.On() {
		s.Promoted, s.Revertible = role.Master == "", role.Configured == ""
	}
	return s
}

// Restore implements persist.Replication.
func (r *Node) Restore(id string, offset int64, replicas []string) (saved string) {
	r.lost.lastWrite.reset(r.eng, offset)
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
	r.replID.Store(&saved)
	return saved
}

// Loaded implements persist.Replication.
func (r *Node) Loaded() {
	if !r.startup.recalled {
		r.recall(rules.LastRun{})
	}
}

// recall tells the machine about the last run when the data are loaded. run counts if there is no record.
func (r *Node) recall(run rules.LastRun) {
	last, s := &r.record.last, &r.startup
	s.recalled = true
	s.facts.Files = r.fileOrigin() // the load may have found an edit
	switch {
	case !s.facts.Decide(s.answers).Recovers:
		run = rules.LastRun{}
	case s.facts.Files == rules.FilesOwn:
		run = rules.LastRun{Position: last.Position, Stopped: last.Stopped, Complete: r.files.Origin().Complete, Replicas: last.Replicas}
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
	if address := c.address.Load(); address != nil {
		now.Address = *address
	}
	if link.Synced {
		now.Resigned = lineage.Position{}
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
		if changed && master != c.configured {
			c.now.Resigned = lineage.Position{}
		}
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

// noteOwnAddress notes where peers know this server, given its end of a replication connection. Any goroutine.
func (r *Node) noteOwnAddress(ip string, port int) {
	if set := r.settings.Load(); set.announcedIP != "" {
		ip, port = set.announcedIP, set.announcedPort
	}
	r.record.address.Store(new(client.Address(ip, port)))
}

// noteLink notes both ends of the link to the master. FAILOVER names servers by IP addresses, and after a failback the configured host
// name is the better one.
func (r *Node) noteLink(conn net.Conn) {
	if local, ok := conn.LocalAddr().(*net.TCPAddr); ok {
		r.noteOwnAddress(local.IP.String(), r.settings.Load().announcedPort)
	}
	c, address := &r.record, conn.RemoteAddr().String()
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
	if !c.unwritten && sameRecord(&before, &c.now) {
		c.mu.Unlock()
		return
	}
	c.unwritten = false
	c.shown.Store(new(c.now))
	written := r.files.Remember(c.now)
	c.mu.Unlock()
	r.front.Resolver.Prefetch(r.peerHosts()...)

	select {
	case <-written:
	case <-time.After(recordWait):
	}
}

func sameRecord(a, b *datadir.Replication) bool {
	sameData := a.Identity == b.Identity && a.Position.ID == b.Position.ID && a.Stopped == b.Stopped
	samePlace := a.Watched == b.Watched && a.Role == b.Role && slices.Equal(a.Replicas, b.Replicas)
	sameSelf := a.Address == b.Address && a.Resigned.ID == b.Resigned.ID
	return sameData && samePlace && sameSelf
}
