package sentinel

import (
	"strconv"
	"strings"
)

// Field is a name and a value as replies show them.
type Field struct{ Name, Value string }

// fields collects the fields of one instance.
type fields []Field

func (f *fields) text(name, value string)    { *f = append(*f, Field{name, value}) }
func (f *fields) int(name string, n int64)   { f.text(name, strconv.FormatInt(n, 10)) }
func (f *fields) uint(name string, n uint64) { f.text(name, strconv.FormatUint(n, 10)) }
func (f *fields) age(name string, now, t int64) { // 0 if t is 0: it has not happened
	if t == 0 {
		f.int(name, 0)
		return
	}
	f.int(name, max(now-t, 0))
}

// Names returns the names of the masters.
func (m *Machine) Names() []string {
	names := make([]string, len(m.watches))
	for i, w := range m.watches {
		names[i] = w.Name
	}
	return names
}

// Monitors reports whether a name is that of a master.
func (m *Machine) Monitors(name string) bool { return m.watch(name) != nil }

// Masters returns the fields of all masters: the reply to SENTINEL MASTERS.
func (m *Machine) Masters(nowMs int64) [][]Field {
	list := make([][]Field, len(m.watches))
	for i, w := range m.watches {
		list[i] = m.nodeFields(w.master, nowMs)
	}
	return list
}

// Master returns the fields of one master; ok is false if the name is unknown.
func (m *Machine) Master(nowMs int64, name string) (list []Field, ok bool) {
	w := m.watch(name)
	if w == nil {
		return nil, false
	}
	return m.nodeFields(w.master, nowMs), true
}

// Replicas returns the fields of the replicas of a master, except those that do not want to be
// announced.
func (m *Machine) Replicas(nowMs int64, name string) (list [][]Field, ok bool) {
	w := m.watch(name)
	if w == nil {
		return nil, false
	}
	for _, n := range w.replicas {
		if !n.unannounced {
			list = append(list, m.nodeFields(n, nowMs))
		}
	}
	return list, true
}

// Sentinels returns the fields of the other Sentinels that watch a master.
func (m *Machine) Sentinels(nowMs int64, name string) (list [][]Field, ok bool) {
	w := m.watch(name)
	if w == nil {
		return nil, false
	}
	for _, p := range w.peers {
		list = append(list, m.peerFields(p, nowMs))
	}
	return list, true
}

// MasterAddress returns the address that clients should use for a master: that of the new master as
// soon as it has been promoted. There is none while an unrelated server answers there.
func (m *Machine) MasterAddress(name string) (host, port string, ok bool) {
	w := m.watch(name)
	if w == nil || (w.current().unrelated != "" && w.current().commands.open) {
		return "", "", false
	}
	a := w.current().Addr
	return m.shown(a), strconv.Itoa(a.Port), true
}

func (m *Machine) nodeFields(n *Node, now int64) []Field {
	w, f := n.watch, make(fields, 0, 32)
	isMaster := n == w.master
	if isMaster {
		f.text("name", w.Name)
	} else {
		f.text("name", hostPort(m.shown(n.Addr), n.Addr.Port))
	}
	f.text("ip", m.shown(n.Addr))
	f.int("port", int64(n.Addr.Port))
	f.text("runid", n.RunID)
	f.text("flags", n.flags())
	f.int("link-pending-commands", int64(len(n.commands.waiting)))
	f.int("link-refcount", 1)
	if isMaster && w.failover.state != failoverNone {
		f.text("failover-state", w.failover.state.String())
	}
	f.health(&n.health, now)
	if n.health.downSince != 0 {
		f.age("s-down-time", now, n.health.downSince)
	}
	if n.votedDownSince != 0 {
		f.age("o-down-time", now, n.votedDownSince)
	}
	f.int("down-after-milliseconds", w.DownAfter)
	f.age("info-refresh", now, n.infoAt)
	if n.saysReplica {
		f.text("role-reported", "slave")
	} else {
		f.text("role-reported", "master")
	}
	f.int("role-reported-time", max(now-n.saysSince, 0))
	if isMaster {
		f.watch(w)
	} else {
		f.replica(n)
	}
	return f
}

// health adds the ages of the last PING without a reply, and of the last replies.
func (f *fields) health(h *health, now int64) {
	f.age("last-ping-sent", now, h.pingSent)
	f.int("last-ok-ping-reply", max(now-h.lastValid, 0))
	f.int("last-ping-reply", max(now-h.lastReply, 0))
}

func (f *fields) watch(w *Watch) {
	f.uint("config-epoch", w.ConfigEpoch)
	f.int("num-slaves", int64(len(w.replicas)))
	f.int("num-other-sentinels", int64(len(w.peers)))
	f.int("quorum", int64(w.Quorum))
	f.int("failover-timeout", w.FailoverTimeout)
	f.int("parallel-syncs", int64(w.ParallelSyncs))
	if w.NotifyScript != "" {
		f.text("notification-script", w.NotifyScript)
	}
	if w.ReconfigScript != "" {
		f.text("client-reconfig-script", w.ReconfigScript)
	}
}

func (f *fields) replica(n *Node) {
	f.int("master-link-down-time", max(n.masterDownFor, 0))
	if n.masterUp {
		f.text("master-link-status", "ok")
	} else {
		f.text("master-link-status", "err")
	}
	if n.masterHost != "" {
		f.text("master-host", n.masterHost)
	} else {
		f.text("master-host", "?")
	}
	f.int("master-port", int64(n.masterPort))
	f.int("slave-priority", int64(n.priority))
	f.int("slave-repl-offset", n.offset)
	if n.unannounced {
		f.int("replica-announced", 0)
	} else {
		f.int("replica-announced", 1)
	}
}

func (m *Machine) peerFields(p *Peer, now int64) []Field {
	f := make(fields, 0, 20)
	f.text("name", p.RunID)
	f.text("ip", m.shown(p.Addr))
	f.int("port", int64(p.Addr.Port))
	f.text("runid", p.RunID)
	f.text("flags", p.flags())
	l := p.link
	if l == nil {
		l = &instanceLink{peers: []*Peer{p}}
	}
	f.int("link-pending-commands", int64(len(l.waiting)))
	f.int("link-refcount", int64(len(l.peers)))
	f.health(&l.health, now)
	if p.downSince != 0 {
		f.age("s-down-time", now, p.downSince)
	}
	f.int("down-after-milliseconds", p.watch.DownAfter)
	f.int("last-hello-message", max(now-p.helloAt, 0))
	if p.leader != "" {
		f.text("voted-leader", p.leader)
	} else {
		f.text("voted-leader", "?")
	}
	f.uint("voted-leader-epoch", p.epoch)
	return f
}

// flagList joins the names of the conditions that hold.
func flagList(flags ...flag) string {
	var names []string
	for _, f := range flags {
		if f.on {
			names = append(names, f.name)
		}
	}
	return strings.Join(names, ",")
}

type flag struct {
	on   bool
	name string
}

func (n *Node) flags() string {
	w := n.watch
	isMaster := n == w.master
	return flagList(
		flag{n.health.downSince != 0, "s_down"}, flag{n.votedDownSince != 0, "o_down"},
		flag{isMaster, "master"}, flag{!isMaster, "slave"},
		flag{!n.commands.open || !n.messages.open, "disconnected"},
		flag{isMaster && w.failover.state != failoverNone, "failover_in_progress"},
		flag{n.promoted, "promoted"},
		flag{n.reconf == reconfSent, "reconf_sent"}, flag{n.reconf == reconfInProgress, "reconf_inprog"}, flag{n.reconf == reconfDone, "reconf_done"},
		flag{isMaster && w.failover.forced, "force_failover"},
		flag{n.scriptKilled, "script_kill_sent"}, flag{n.rebooting, "master_reboot"},
	)
}

func (p *Peer) flags() string {
	return flagList(flag{p.downSince != 0, "s_down"}, flag{true, "sentinel"},
		flag{p.link == nil || !p.link.open, "disconnected"}, flag{p.saysDown, "master_down"})
}

// CachedInfo is the last INFO reply of a server.
type CachedInfo struct {
	AgeMs int64
	Text  string
	Known bool // false if the server has not answered INFO yet
}

// CachedInfos are those of a master, the first one, and its replicas.
type CachedInfos struct {
	Name  string
	Nodes []CachedInfo
}

// InfoCache returns the last INFO replies of the named masters and their replicas. Unknown names are
// left out.
func (m *Machine) InfoCache(nowMs int64, names []string) []CachedInfos {
	var list []CachedInfos
	seen := make(map[*Watch]bool)
	for _, name := range names {
		w := m.watch(name)
		if w == nil || seen[w] {
			continue
		}
		seen[w] = true
		infos := CachedInfos{Name: name}
		for _, n := range w.nodes() {
			c := CachedInfo{Text: n.info, Known: n.infoAt != 0}
			if c.Known {
				c.AgeMs = max(nowMs-n.infoAt, 0)
			}
			infos.Nodes = append(infos.Nodes, c)
		}
		list = append(list, infos)
	}
	return list
}

// InfoLines returns the lines of the section "Sentinel" of INFO. running and queued are the numbers
// of operators' scripts that run, and that run or wait.
func (m *Machine) InfoLines(nowMs int64, running, queued int) []Field {
	f := make(fields, 0, 6+len(m.watches))
	f.int("sentinel_masters", int64(len(m.watches)))
	if m.tiltedAt != 0 {
		f.int("sentinel_tilt", 1)
		f.int("sentinel_tilt_since_seconds", (nowMs-m.tiltedAt)/1000)
	} else {
		f.int("sentinel_tilt", 0)
		f.int("sentinel_tilt_since_seconds", -1)
	}
	f.int("sentinel_running_scripts", int64(running))
	f.int("sentinel_scripts_queue_length", int64(queued))
	f.int("sentinel_simulate_failure_flags", int64(m.crash))
	for i, w := range m.watches {
		status := "ok"
		if w.master.votedDownSince != 0 {
			status = "odown"
		} else if w.master.health.downSince != 0 {
			status = "sdown"
		}
		f.text("master"+strconv.Itoa(i), "name="+w.Name+",status="+status+
			",address="+m.shown(w.master.Addr)+":"+strconv.Itoa(w.master.Addr.Port)+
			",slaves="+strconv.Itoa(len(w.replicas))+",sentinels="+strconv.Itoa(len(w.peers)+1))
	}

	count := 0
	for _, w := range m.watches {
		for _, finding := range w.findings() {
			f.text("sentinel_finding"+strconv.Itoa(count), finding.String())
			count++
		}
	}
	return f
}
