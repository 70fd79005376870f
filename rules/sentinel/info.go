package sentinel

import (
	"strconv"
	"strings"

	"kvorum/base/logx"
	"kvorum/resp"
)

const (
	urgentInfoMs = 1000  // period of INFO while something changes that only INFO shows
	joiningMs    = 20000 // after one replica of a master has joined, others may follow for so long
)

// infoPeriod returns the time between two INFO requests to a server.
func (n *Node) infoPeriod() int64 {
	w := n.watch
	m, f := w.machine, &w.failover
	period := m.timing.InfoPeriod
	if n.promises { // CKQUORUM and EXPLAIN repeat what a member says about its group
		period = min(period, urgentInfoMs)
	}
	since := int64(0)
	switch {
	case n == w.master && n.lostHistory != "": // the replicas come back as soon as the master has loaded its data
		return tickMs
	case n == w.master && (len(w.replicas) == 0 || m.now-w.joinedAt < joiningMs): // more may be connecting
		return min(period, urgentInfoMs)
	case n == w.master:
		return period
	case n.promoted && f.state == failoverWaitPromotion:
		since = f.since
	case n.reconf == reconfSent || n.reconf == reconfInProgress:
		since = n.reconfAt
	case !n.saysReplica, n.masterDownFor != 0, w.master.health.downSince != 0, f.state != failoverNone:
		return min(period, urgentInfoMs)
	default:
		return period
	}
	return min(period, urgentInfoMs, max(redialMin, (m.now-since)/4))
}

// parseInfo reads the fields of an INFO reply that a Sentinel uses, and the addresses of the replicas that a master
// names. The run ID and the addresses outlive the next reply, so they are copies: a substring would keep the whole text in memory.
func parseInfo(info string) (r report, runID string, replicas []Address) {
	r.priority = defaultPriority
	var slaveOffset, masterOffset int64
	for line := range strings.SplitSeq(info, "\n") {
		key, value, ok := strings.Cut(strings.TrimSuffix(line, "\r"), ":")
		if !ok {
			continue
		}
		switch key {
		case "run_id":
			runID = strings.Clone(value)
		case "role":
			r.saysReplica = value == "slave"
		case "master_host":
			r.masterHost = value
		case "master_port":
			r.masterPort, _ = strconv.Atoi(value)
		case "master_link_status":
			r.masterUp = value == "up"
		case "master_link_down_since_seconds":
			seconds, _ := strconv.ParseInt(value, 10, 64)
			r.masterDownFor = seconds * 1000
		case "master_sync_in_progress":
			r.syncing = value == "1"
		case "loading":
			r.loading = value == "1"
		case "slave_priority":
			r.priority, _ = strconv.Atoi(value)
		case "replica_diverged_reason":
			r.diverged = true
		case "replica_announced":
			r.unannounced = value == "0"
		case "slave_repl_offset":
			slaveOffset, _ = strconv.ParseInt(value, 10, 64)
		case "master_repl_offset":
			masterOffset, _ = strconv.ParseInt(value, 10, 64)
		case "master_replid":
			r.replID = value
		case "master_replid2":
			if strings.Trim(value, "0") != "" {
				r.olderID = value
			}
		case "sync_promise":
			r.promises = true
		case "sync_promise_reason":
			r.promiseTrouble = value
		case "sync_group":
			r.group = value
		case "sync_members":
			r.members, _ = strconv.Atoi(value)
		case "sync_replicas_needed":
			r.needed, _ = strconv.Atoi(value)
		case "sync_warning":
			r.syncWarning = value
		case "sync_failover_possible":
			r.noElection = value == "0"
		case "second_repl_offset":
			r.olderTo, _ = strconv.ParseInt(value, 10, 64)
		default:
			if a, ok := parseSlave(key, value); ok {
				a.Host = strings.Clone(a.Host)
				replicas = append(replicas, a)
			}
			r.hasKeys = r.hasKeys || strings.HasPrefix(key, "db") && strings.HasPrefix(value, "keys=")
		}
	}
	r.offset = masterOffset
	if r.saysReplica {
		r.offset = slaveOffset
		replicas = nil
	}
	return r, runID, replicas
}

// parseSlave reads a line that names a replica: "slave0:ip=HOST,port=PORT,...", or "slave0:HOST,PORT,..." of servers
// before Redis 2.8.
func parseSlave(key, value string) (a Address, ok bool) {
	number, ok := strings.CutPrefix(key, "slave")
	if !ok || number == "" || number[0] < '0' || number[0] > '9' {
		return a, false
	}
	fields := strings.Split(value, ",")
	if !strings.Contains(value, "ip=") {
		if len(fields) < 3 {
			return a, false
		}
		a.Host = fields[0]
		a.Port, _ = strconv.Atoi(fields[1])
		return a, a.Port > 0
	}
	for _, f := range fields {
		if host, ok := strings.CutPrefix(f, "ip="); ok {
			a.Host = host
		} else if port, ok := strings.CutPrefix(f, "port="); ok {
			a.Port, _ = strconv.Atoi(port)
		}
	}
	return a, a.Host != "" && a.Port > 0
}

// readInfo takes over what a data server says about itself.
func (n *Node) readInfo(info string) {
	w := n.watch
	m := w.machine
	r, runID, replicas := parseInfo(info)
	before := n.report
	if n.infoAt == 0 {
		before.replID = ""
	}
	if before.masterHost != r.masterHost || before.masterPort != r.masterPort {
		n.masterChanged = m.now
	}
	n.report, n.info, n.infoAt = r, info, m.now
	if runID != "" && runID != n.RunID {
		n.identify(runID, &before)
	}
	n.noteReplicated()
	if n == w.master {
		if !r.saysReplica && r.members > 1 { // a sole master may have lost its files
			w.group = r.group
		}
		for _, a := range replicas {
			w.addReplica(a)
		}
	}
	if before.saysReplica != r.saysReplica {
		n.roleChanged()
	}
	if r.saysReplica {
		n.stray = false
	}
	if m.tiltedAt != 0 {
		return
	}
	n.act()
	if n == w.master && !n.saysReplica {
		w.forgetOne(replicas)
	}
	w.judgeRestart()
	m.wake(&w.timer)
}

// identify takes over the run ID of a server, which changes when the server restarts.
func (n *Node) identify(runID string, before *report) {
	w := n.watch
	m := w.machine
	if n.RunID != "" {
		m.noticeOf(w, logx.LevelNotice, "+reboot", m.describe(n), "")
		if n == w.master && w.RebootDownAfter > 0 {
			n.rebooting, n.rebootedAt = true, m.now
			m.wake(&n.timer)
		}
		if n == w.master && !before.saysReplica {
			n.lostHistory = before.replID
			w.askReplicas()
		}
		n.stray = n != w.master && !n.saysReplica
	}
	n.RunID, n.foundAt, n.replicated = runID, m.now, false
}

// judgeRestart decides whether the master has restarted with less data than its replicas have. It counts as down then:
// a replica should take its place before the replicas copy what the master has left.
func (w *Watch) judgeRestart() {
	n := w.master
	if n.lostHistory == "" || n.loading || n.infoAt == 0 {
		return
	}
	kept := int64(0) // largest offset of the old data on a replica
	awaited := false // a replica may have got its first keys since its last INFO
	for _, other := range w.replicas {
		awaited = awaited || other.health.downSince == 0 && other.infoAt < n.foundAt
		if other.health.downSince == 0 && other.hasKeys && (other.replID == n.lostHistory || other.olderID == n.lostHistory) {
			kept = max(kept, other.offset)
		}
	}
	lost := kept > 1 && !n.hasKeys
	if n.replID == n.lostHistory || n.olderID == n.lostHistory {
		// A later offset of a replica may come from new writes. A member of a group fetches the end that it has lost, unless it was
		// restored from a backup, which a failover would undo.
		lost, awaited = kept > n.offset && n.members <= 1, false
	}
	if n.lostData != lost {
		n.lostData = lost
		w.machine.wake(&n.timer)
	}
	if !lost && (!awaited || n.hasKeys) {
		n.lostHistory = ""
	}
}

// askReplicas has the INFO of all replicas read at once.
func (w *Watch) askReplicas() {
	for _, n := range w.replicas {
		n.infoSent = 0
		w.machine.wake(&n.timer)
	}
}

// readRole handles the reply to ROLE, by which a Sentinel notices soon that a master has handed over its role, or that
// a replica has joined.
//
// COMPAT: sentinel-role: Redis sends no ROLE, and notices both with the next INFO.
func (n *Node) readRole(v *resp.Value) {
	if len(v.Elems) == 0 {
		n.noRole = v.IsError()
		return
	}
	isReplica := string(v.Elems[0].Str) == "slave"
	if isReplica != n.saysReplica && !n.infoWaits {
		n.askForInfo()
	}
	if isReplica || n != n.watch.master || len(v.Elems) < 3 {
		return
	}
	for _, replica := range v.Elems[2].Elems { // address, port, offset
		if len(replica.Elems) < 2 {
			return
		}
		port, _ := strconv.Atoi(string(replica.Elems[1].Str))
		if a := (Address{Host: string(replica.Elems[0].Str), Port: port}); a.Host != "" && port > 0 {
			n.watch.addReplica(a)
		}
	}
}

// successor returns the replica to which the master has handed over its role without a Sentinel, or nil: the master
// follows the replica, which is master and has all data.
func (w *Watch) successor() *Node {
	m, old := w.machine, w.master
	if !old.saysReplica || old.masterHost == "" || old.infoAt < old.saysSince {
		return nil
	}
	for _, n := range w.replicas {
		if !m.isAt(n.Addr, old.masterHost, old.masterPort) {
			continue
		}
		if n.infoAt < old.saysSince {
			if !n.infoWaits && n.commands.open {
				n.askForInfo()
			}
			return nil
		}
		follows := old.replID == "" || n.replID == old.replID || n.olderID == old.replID
		if !n.saysReplica && n.health.downSince == 0 && follows {
			return n
		}
	}
	return nil
}

// addReplica adds a replica that the master names, unless it is known.
func (w *Watch) addReplica(a Address) {
	m := w.machine
	a = m.address(a.Host, a.Port)
	if w.replicaAt(m, a) != nil || m.isAt(w.master.Addr, a.Host, a.Port) || m.isAsked(a.Host) {
		return
	}
	n := m.addNode(w, a)
	w.joinedAt = m.now
	m.noticeOf(w, logx.LevelNotice, "+slave", m.describe(n), "")
	m.version++
}

// roleChanged tells that a server reports another role than before.
func (n *Node) roleChanged() {
	m := n.watch.machine
	n.saysSince = m.now
	event, role := "-role-change", "master"
	if n.saysReplica {
		role = "slave"
		n.masterChanged = m.now
	}
	if n.saysReplica == (n != n.watch.master) {
		event = "+role-change"
	}
	m.noticeOf(n.watch, logx.LevelVerbose, event, m.describe(n), "new reported role is "+role)
	m.wake(&n.timer)
}

// act does what follows from the INFO reply of a replica.
func (n *Node) act() {
	w := n.watch
	switch f := &w.failover; {
	case n == w.master:
	case n.promoted && f.state == failoverWaitPromotion && !n.saysReplica:
		n.promotionSeen()
	case n.reconf == reconfSent || n.reconf == reconfInProgress:
		n.followReconfiguration()
	}
}
