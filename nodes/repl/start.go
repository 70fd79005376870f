package repl

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/persist/datadir"
	rules "kvorum/rules/repl"
)

// The start of a server: this file gathers the facts for rules.Start, and carries out its decision.

const (
	// runsMax is how many run IDs a record keeps. A copy is recognized until the original has restarted so often.
	runsMax = 32
	// A server that is a master although it remembers a failover repeats its questions every askAgainEvery, for askAgainFor.
	// Its peers may start later, and one whose link has broken silently notices that only after repl-timeout.
	askAgainEvery = time.Second
	askAgainFor   = 3 * time.Minute
	// startLookupMax is how long a start waits for DNS: enough to get past one silent name server.
	startLookupMax = 6 * time.Second
)

// Membership is what nodes.conf and the group file say about the server itself.
type Membership struct {
	Node, Member string
	Addresses    []string
}

// startup is how the server has started.
type startup struct {
	facts    rules.Start
	answers  []rules.Answer
	decision rules.Decision
	recalled bool // recall has run; only the load uses it
}

// Prepare gives the server the role and the identity with which it starts. It is called when the hooks of the configuration have run,
// and before the server listens.
func (r *Node) Prepare() {
	last, s := r.files.Recalled(), &r.startup
	s.facts = r.startFacts(&last)
	r.awaitPeerAddresses(&s.facts)
	s.answers = r.askPeers(context.Background(), s.facts.Questions())
	s.decision = s.facts.Decide(s.answers)
	r.logDecision(s.decision)
	r.beginRecord(last)

	if s.decision.Verdict == rules.Remembered {
		r.cfgMu.Lock()
		r.cfg.SetReplicaOf(splitAddress(s.decision.Master))
		r.opts.RoleKnown()
		r.cfgMu.Unlock()
	}
	if host, port, ok := r.cfg.ReplicaOf(); ok {
		r.driver.Change(func(m *rules.Machine) { m.Follow(host, port) })
	}
	r.restoreIdentity(true) // clients see the server before the end of the load only if that takes a while
}

// awaitPeerAddresses looks up the peers of the last run, and waits for those whose answers decide the role or bring back lost writes.
// A new process has no last addresses, and would take a slow name server for silent peers.
func (r *Node) awaitPeerAddresses(facts *rules.Start) {
	r.front.Resolver.Prefetch(resolve.HostOf(facts.Configured))
	r.front.Resolver.Prefetch(resolve.HostsOf(facts.Replicas...)...)
	if facts.Role != nil {
		r.front.Resolver.Prefetch(resolve.HostOf(facts.Role.Master))
	}

	needed := facts.Questions()
	if !facts.Stopped {
		needed = append(needed, facts.Replicas...)
	}
	ctx, cancel := context.WithTimeout(context.Background(), startLookupMax)
	defer cancel()
	r.front.Resolver.AwaitFirst(ctx, resolve.HostsOf(needed...)...)
}

// CopyOf returns the address of the running process that has this server's ID in its cluster or group, "" if none is known. It is valid
// after Prepare.
func (r *Node) CopyOf() string {
	if d := &r.startup.decision; d.Isolated {
		return d.Witness
	}
	return ""
}

func (r *Node) startFacts(last *datadir.Replication) rules.Start {
	member := r.opts.Membership()
	s := rules.Start{
		Configured: configuredMaster(r.cfg), Clustered: r.cfg.Bool("cluster-enabled"), Grouped: r.group.On(),
		Node: member.Node, Member: member.Member,
		Role: (*rules.RememberedRole)(last.Role), Runs: last.Runs, Position: last.Position, Stream: last.Position,
		Stopped: last.Stopped, Address: last.Address, Files: r.fileOrigin(), Empty: last.Role != nil && r.files.StartsEmpty(),
	}
	if host, port := splitAddress(s.Configured); slices.Contains([]string{"127.0.0.1", "::1", "localhost"}, host) {
		s.Placeholder = r.listensAt(client.Address("127.0.0.1", port))
	}
	s.NewNode = s.Clustered && r.opts.IsNewNode()
	for _, name := range last.Replicas {
		s.Replicas = append(s.Replicas, masterAddress(splitAddress(name)))
	}
	s.Vacated = slices.DeleteFunc(append(member.Addresses, last.Address), func(address string) bool {
		return address == "" || r.listensAt(address)
	})
	return s
}

func (r *Node) fileOrigin() rules.FileOrigin {
	switch origin := r.files.Origin(); {
	case origin.Own:
		return rules.FilesOwn
	case origin.Recorded:
		return rules.FilesRestored
	}
	return rules.FilesUnrecorded
}

// splitAddress takes an IPv6 address with or without brackets. It returns zero values for "".
func splitAddress(address string) (host string, port int) {
	colon := strings.LastIndexByte(address, ':')
	port, _ = strconv.Atoi(address[colon+1:]) // no address, no port
	return strings.Trim(address[:max(colon, 0)], "[]"), port
}

// listensAt reports whether the configuration gives this server an IP address and port.
func (r *Node) listensAt(address string) bool {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return false
	}
	r.cfgMu.RLock()
	bind, ports := r.cfg.Bind(), []int64{r.cfg.Int("port"), r.cfg.Int("tls-port")}
	r.cfgMu.RUnlock()
	return slices.Contains(ports, int64(at.Port())) && r.front.Sockets.Binds(bind, at.Addr().Unmap())
}

// isElsewhere reports whether an address is known not to lead to this server. Any host name may, except one that it no longer announces.
func (r *Node) isElsewhere(host string, port int) bool {
	set, address := r.settings.Load(), client.Address(host, port)
	if set.announcedIP == host && set.announcedPort == port {
		return false
	}
	if _, err := netip.ParseAddr(host); err != nil {
		return address == r.startup.facts.Address
	}
	return !r.listensAt(address)
}

func (r *Node) logDecision(d rules.Decision) {
	role := "a master"
	if d.Master != "" {
		role = "a replica of " + d.Master
	}
	switch d.Verdict {
	case rules.AsConfigured:
		// An ordinary start is not worth a line in the log.
	case rules.Remembered:
		r.log.Warningf("This server has been %s since a failover, and keeps that role although its configuration says otherwise. "+
			"To change it, use FAILOVER, REPLICAOF or REPLICAOF NO ONE.", role)
	case rules.Reconfigured:
		r.log.Noticef("The configured replicaof has changed, so this server forgets the role that it had after its last failover.")
	case rules.Managed:
		r.log.Noticef("replicaof names this server itself, so it forgets the role that it had after its last failover, and waits for REPLICAOF.")
	case rules.Copied:
		if !d.Isolated { // else the cluster or the group says what follows
			r.log.Warningf("The data directory is a copy: its original runs at %s. This server forgets the role and the replicas of the "+
				"original, and is %s, as configured.", d.Witness, role)
		}
	case rules.Succeeded:
		r.log.Noticef("Another server has been promoted since, as %s shows. So this one is %s again, as configured.", d.Witness, role)
	case rules.Moved:
		r.log.Warningf("This server has been a master since a failover, but its replica %s still looks for it at its old address. They "+
			"return to their configured roles: this server is %s, which first recovers any writes that it lacks.", d.Witness, role)
	case rules.Unconfirmed:
		r.log.Noticef("This server has no data, and no other server confirms the role that it had after its last failover. "+
			"It is %s, as configured.", role)
	}
}

// restoreIdentity gives the machine the recorded identity.
func (r *Node) restoreIdentity(hasKeys bool) {
	last := &r.record.last
	identity := last.Identity
	identity.Established = hasKeys
	r.driver.Change(func(m *rules.Machine) {
		m.RestoreIdentity(identity, last.Watched == masterAddress(m.Link().Host, m.Link().Port))
		if d := r.startup.decision; d.Verdict == rules.Remembered && d.Master == masterAddress(m.Link().Host, m.Link().Port) {
			m.ExpectRememberedMaster()
		}
	})
}

// askAgain repeats the questions of a server that is a master because nobody has objected: it remembers that role, or has forgotten that
// of a replica. It ends when a replica has connected, the role has been set, or ctx ends.
func (r *Node) askAgain(ctx context.Context) {
	facts, first := r.startup.facts, r.startup.decision
	unopposed := first.Verdict == rules.Remembered || first.Verdict == rules.Unconfirmed
	if !unopposed || first.Master != "" {
		return
	}
	facts.Running, facts.Vacated = true, nil
	changes := r.eng.Counts().Dirty

	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(askAgainEvery):
		}
		answers := r.askPeers(ctx, facts.Questions())

		settled := r.roleOrdered.Load() || r.opts.Stopping() || r.group.On()
		r.driver.Call(rules.StreamMoved{}) // so that the machine sees the end of the stream
		r.driver.Ask(func(m *rules.Machine) {
			settled = settled || m.HasHadReplica()
			if now := m.Position(); !m.Recovering() && now.Offset > now.Parent().Offset {
				facts.Stream = now
			}
		})
		if settled {
			return
		}

		facts.Written = r.eng.Counts().Dirty != changes
		if d := facts.Decide(answers); d.Master != "" {
			r.logDecision(d)
			r.stepDown(d)
			return
		}
	}
}

// stepDown carries out a decision of askAgain.
func (r *Node) stepDown(d rules.Decision) {
	if d.Resigns {
		r.changeRecord(func(c *record) { c.now.Resigned = c.last.Position })
	}
	host, port := splitAddress(d.Master)
	r.ChangeMaster(host, port, true)
	r.changeRecord(func(*record) { r.noteRoleLocked() })
}
