package server

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"kvorum/base/clock"
	"kvorum/config"
	"kvorum/feed"
	"kvorum/rules/repl"
)

// connectedClients returns the number of clients that are not replicas. As in Redis, the link to
// the master counts as a client. So does an observer.
func (r *report) connectedClients() int64 {
	n := r.s.front.Stats().Clients
	r.s.repl.Ask(func(m *repl.Machine) { n -= int64(len(m.Peers())) })
	if r.s.repl.MasterLink() != nil {
		n++
	}
	return max(n, 0)
}

// linkField is a row about the link to the master; only a replica has it.
func linkField(name string, value func(link repl.MasterLink, nowMs int64) any) field {
	return field{name, func(r *report) (v any) {
		now := r.s.repl.NowMs()
		r.s.repl.Ask(func(m *repl.Machine) {
			if m.IsReplica() {
				v = value(m.Link(), now)
			}
		})
		return v
	}}
}

// troubleField is a row about failed synchronizations of this server's replicas.
func troubleField(name string, value func(t repl.Trouble) any) field {
	return field{name, func(r *report) (v any) {
		r.s.repl.Ask(func(m *repl.Machine) { v = value(m.Trouble()) })
		return v
	}}
}

// replication writes the section Replication of INFO.
func (r *report) replication() {
	if r.s.group.IsWitness() {
		r.witnessReplication()
		return
	}
	node := r.s.repl
	r.s.eng.Feed.Settle() // the offset must count every write before INFO: clients wait until a replica has reached it
	now, st := node.NowMs(), r.s.eng.Feed.Stats()
	// Read the configuration before Ask: a goroutine that changes the configuration holds its
	// lock and waits for the goroutine that runs Ask.
	priority := r.setting(func(c *config.Config) any { return c.Int("replica-priority") })
	if r.s.shutdown.RefusesPromotion() {
		priority = 0 // Sentinels, also those of Redis, never choose such a replica
	}
	announced := r.setting(func(c *config.Config) any { return oneIf(c.Bool("replica-announced")) })
	noFailover := r.setting(func(c *config.Config) any { return oneIf(c.Bool("cluster-replica-no-failover")) })
	backlog := r.setting(func(c *config.Config) any { return c.Memory("repl-backlog-size") })
	replicasMin, lagMax, readOnly := node.Limits()
	node.Ask(func(m *repl.Machine) {
		link := m.Link()
		if m.IsReplica() {
			r.line("role", "slave")
			r.masterLines(link, now, st)
			r.line("slave_priority", priorityOf(link, priority))
			r.line("slave_read_only", oneIf(readOnly))
			r.line("replica_announced", announced)
			if link.Diverged != "" {
				r.line("replica_diverged_reason", link.Diverged)
			}
		} else {
			r.line("role", "master")
		}
		r.line("connected_slaves", len(m.Peers()))
		if replicasMin > 0 && lagMax > 0 {
			r.line("min_slaves_good_slaves", m.Good(now, lagMax*clock.MsPerSec))
		}
		for n, p := range m.Peers() {
			lag := int64(0)
			if p.State == repl.PeerOnline {
				lag = max(now-p.AckMs, 0) / clock.MsPerSec
			}
			ip, port := p.Address()
			r.line("slave"+strconv.Itoa(n), fmt.Sprintf("ip=%s,port=%d,state=%s,offset=%d,lag=%d", ip, port, p.Stage(), p.Ack, lag))
		}
		r.line("master_failover_state", m.FailoverState())
		id, id2, id2To := m.ReplIDs()
		r.line("master_replid", id)
		r.line("master_replid2", id2)
		r.line("master_repl_offset", st.End)
		r.line("second_repl_offset", id2To)
		r.line("repl_backlog_active", oneIf(m.Kept()))
		r.line("repl_backlog_size", backlog)
		first, length := int64(0), int64(0)
		if m.Kept() {
			start := node.Reach(&st)
			first, length = start+1, st.End-start
		}
		r.line("repl_backlog_first_byte_offset", first)
		r.line("repl_backlog_histlen", length)
		r.line("connected_observers", m.Observers())
		r.identityLines(m)
		r.lagLines(m, now)
		if m.IsReplica() && r.s.cluster != nil {
			r.line("replica_no_failover", noFailover)
		}
	})
	r.groupLines()
}

// lagLines writes the rows about replication lag. They are not part of slaveN, which tools match as a whole.
func (r *report) lagLines(m *repl.Machine, now int64) {
	for n, p := range m.Peers() {
		if ms, known := m.LagMs(p, now); known {
			ip, port := p.Address()
			r.line("replica_lag"+strconv.Itoa(n), fmt.Sprintf("ip=%s,port=%d,seconds=%.3f", ip, port, float64(ms)/clock.MsPerSec))
		}
	}
	r.line("repl_lag_target", m.LagTargetMs()/clock.MsPerSec)
	r.line("repl_paced_writes", r.s.front.Pacer.Delays())
}

// identityLines writes the rows by which Sentinels and tools tell whom they have reached.
func (r *report) identityLines(m *repl.Machine) {
	identity := m.Identity()
	r.line("master_recovering", oneIf(m.Recovering()))
	r.line("dataset_id", identity.Dataset)
	r.line("dataset_former_id", identity.Former)
	r.line("dataset_established", oneIf(identity.Established))
	if c := r.s.cluster; c != nil {
		r.line("cluster_node_id", c.Self().ID.String())
	}
}

// priorityOf returns the priority that a replica shows to Sentinels. One that has diverged shows the worst, so that Redis's
// Sentinels, too, promote it only if there is no other replica. 0 remains 0: never.
//
// COMPAT: repl-failed-write: in Redis the field is always replica-priority.
func priorityOf(link repl.MasterLink, configured any) any {
	if link.Diverged != "" && configured != int64(0) {
		return math.MaxInt32
	}
	return configured
}

// syncs returns one of three counts, by i: how many replicas were given all data (0), were given
// the rest of the stream (1), or asked for the rest and were refused (2).
func (r *report) syncs(i int) (n int64) {
	r.s.repl.Ask(func(m *repl.Machine) {
		full, partial, refused := m.Syncs()
		n = [...]int64{full, partial, refused}[i]
	})
	return n
}

// masterLines writes the rows of a replica about its master.
func (r *report) masterLines(link repl.MasterLink, now int64, st feed.Stats) {
	r.line("master_host", link.Host)
	r.line("master_port", link.Port)
	up := link.State == repl.LinkConnected
	status := "down"
	if up {
		status = "up"
	}
	r.line("master_link_status", status)
	ago := int64(-1)
	if up {
		ago = max(now-link.HeardMs, 0) / clock.MsPerSec
	}
	r.line("master_last_io_seconds_ago", ago)
	syncing := link.State == repl.LinkTransfer || link.State == repl.LinkPayload
	r.line("master_sync_in_progress", oneIf(syncing))
	offset := st.End
	if !link.Known {
		offset = 1
	}
	r.line("slave_read_repl_offset", offset+r.s.repl.HeldBack())
	r.line("slave_repl_offset", offset)
	if syncing {
		total, read := int64(-1), int64(0)
		if link.State == repl.LinkTransfer {
			total, read = r.s.repl.Transfer()
		}
		r.line("master_sync_total_bytes", total)
		r.line("master_sync_read_bytes", read)
		r.line("master_sync_left_bytes", total-read) // negative when the size is not known, as in Redis
		percent := 0.0
		if total > 0 {
			percent = 100 * float64(read) / float64(total)
		}
		r.line("master_sync_perc", fmt.Sprintf("%.2f", percent))
		r.line("master_sync_last_io_seconds_ago", max(now-link.HeardMs, 0)/clock.MsPerSec)
	}
	if !up {
		since := int64(-1)
		if link.DownSince > 0 {
			since = max(now-link.DownSince, 0) / clock.MsPerSec
		}
		r.line("master_link_down_since_seconds", since)
	}
}

// divergedDir returns the directory of the recent diverged-* files, "" if there are none or its name would break the line.
func (r *report) divergedDir() any {
	if d := r.s.repl.Diverged(); len(d.Recent) > 0 && !strings.ContainsAny(d.Dir, "\r\n") {
		return d.Dir
	}
	return ""
}
