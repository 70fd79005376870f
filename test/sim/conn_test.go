package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"kvorum/rules/repl"
)

// conn is a connection between a replica and its master. Each end notices the end of the
// connection at its own time.
type conn struct {
	id                  repl.PeerID
	replica, master     *node
	replicaUp, masterUp bool
	up, down            direction
	sent                int64
	streaming           bool
	ungrouped           bool // the replica has said that it belongs to no group
}

// direction is the messages on the way to one end of a connection.
type direction struct {
	queue   []item
	last    int64 // time at which the last message arrives
	ackedAt int64 // time at which the receiver's kernel was last heard
}

// dial connects to another server.
func (n *node) dial(a repl.Dial) {
	w := n.w
	w.conns++
	c := &conn{id: w.conns, replica: n}
	n.up = c
	n.later(w.delay(), func() {
		if n.up != c {
			return
		}
		to := w.server(a.Port)
		c.master = to
		if !w.reaches(n, to) || to.ip != a.Host || w.rejects(n.id, to.id) {
			n.up = nil
			n.step(repl.LinkDown{Reason: "Connection refused"})
			return
		}
		c.replicaUp, c.masterUp = true, true
		to.peers[c.id] = c
		n.step(repl.LinkUp{})
	})
}

// hangup closes the replica's end of its connection.
func (n *node) hangup() {
	c := n.up
	n.up, n.receive, n.loads, n.pending = nil, false, false, nil
	if c != nil && c.replicaUp {
		c.replicaUp = false
		c.master.later(n.w.delay(), func() { c.master.lose(c) })
	}
}

// endLink closes the replica's end of its connection. A payload that has arrived is loaded to its end.
func (n *node) endLink() (e repl.LinkEnded) {
	if p := n.pending; n.loads {
		e.Payload = n.loaded()
		defer func() { n.pending = p }()
	}
	n.hangup()
	return e
}

// loaded describes the payload that has been loaded.
func (n *node) loaded() repl.Loaded {
	count := func(log []byte) int64 {
		if n.group != nil && !hasKeys(log) {
			return 0
		}
		return int64(len(log))
	}
	return repl.Loaded{OK: true, Keys: count(n.pending.log), Kept: count(n.log)}
}

// lose lets the master notice the end of a connection.
func (n *node) lose(c *conn) {
	if c.masterUp && n.peers[c.id] == c {
		c.masterUp = false
		delete(n.peers, c.id)
		n.step(repl.PeerGone{Peer: c.id})
	}
}

// closePeer closes the master's end of a connection.
func (n *node) closePeer(id repl.PeerID) {
	c := n.peers[id]
	if c == nil {
		return
	}
	c.masterUp = false
	delete(n.peers, id)
	c.replica.later(n.w.delay(), func() { c.replica.linkLost(c) })
}

func (n *node) linkLost(c *conn) {
	if n.up == c && c.replicaUp {
		c.replicaUp = false
		n.up, n.receive, n.loads, n.pending = nil, false, false, nil
		n.step(repl.LinkDown{Reason: "closed"})
	}
}

// request sends a request of the replica to its master. If the master's end does not exist any more, the replica learns
// of it some time later: TCP waits longer and longer before it sends a packet again.
func (n *node) request(args []string) {
	if c := n.up; c != nil {
		n.w.carry(c, &c.up, func() {
			if c.masterUp {
				c.master.serve(c, args)
			} else {
				c.replica.later(int64(n.w.rnd.Intn(unnoticedMs)), func() { c.replica.linkLost(c) })
			}
		})
	}
}

// ask asks another server how much of the stream it has.
func (n *node) ask(a repl.AskReplica) {
	w, m := n.w, n.m
	n.later(w.delay(), func() {
		to := w.server(a.Port)
		answer := repl.ReplicaAnswered{Name: a.Name, Reason: "no answer"}
		switch {
		case !w.reaches(n, to) || to.frozen || to.ip != a.Host:
		case to.secretive:
			answer = repl.ReplicaAnswered{Name: a.Name, Reason: "NOPERM", Refused: true}
		default:
			id, _, _ := to.m.ReplIDs()
			answer = repl.ReplicaAnswered{Name: a.Name, ID: id, End: to.end(), Linked: to.m.Link().State == repl.LinkConnected}
		}
		n.later(w.delay(), func() {
			if n.m == m {
				n.step(answer)
			}
		})
	})
}

// carry delivers a message over one direction of a connection. As with TCP, messages stay in
// order, and they wait while the network is cut.
func (w *world) carry(c *conn, d *direction, run func()) {
	d.last = max(d.last, w.now+w.delay())
	d.queue = append(d.queue, item{at: d.last, run: run})
	w.after(d.last-w.now, func() { w.arrive(c, d) })
}

func (w *world) arrive(c *conn, d *direction) {
	for len(d.queue) > 0 && d.queue[0].at <= w.now {
		from, to := c.master, c.replica
		if d == &c.up {
			from, to = to, from
		}
		if from.dead || to.dead {
			return
		}
		if to.frozen || !w.open(from.id, to.id) || from == c.master && to.starved {
			w.after(resendMs, func() { w.arrive(c, d) })
			return
		}
		it := d.queue[0]
		d.queue = d.queue[1:]
		it.run()
	}
}

// serve answers a request like the commands of a server do.
func (n *node) serve(c *conn, args []string) {
	switch args[0] {
	case "PING":
		n.reply(c, "+PONG")
	case "REPLCONF":
		if args[1] == "ACK" {
			offset, _ := strconv.ParseInt(args[2], 10, 64)
			n.step(repl.Ack{Peer: c.id, Offset: offset, Synced: -1})
			return
		}
		if args[1] == "HAVE" {
			n.group.have(args)
			return
		}
		c.ungrouped = c.ungrouped || slices.Contains(args, repl.CapaUngrouped)
		if slices.Contains(args, repl.CapaIdentity) {
			n.reply(c, "+"+n.m.Introduction())
			return
		}
		n.reply(c, "+OK")
	case "PSYNC":
		if n.shares != nil && !n.shares() {
			n.reply(c, "-NOMASTERLINK Can't SYNC without a valid dataset")
			return
		}
		offset, _ := strconv.ParseInt(args[2], 10, 64)
		info := repl.PeerInfo{Addr: fmt.Sprintf("node%d:1", c.replica.id), IP: c.replica.ip, Port: n.w.ports + c.replica.id, EOF: true, PSYNC2: true}
		info.Bound = !c.ungrouped
		n.step(repl.Psync{Peer: c.id, Info: info, ID: args[1], Offset: offset, Failover: slices.Contains(args, "FAILOVER")})
	}
}

// deliver sends something from the master to its replica, in order.
func (n *node) deliver(c *conn, run func()) {
	n.w.carry(c, &c.down, func() {
		if c.replicaUp && c.replica.up == c {
			run()
		}
	})
}

func (n *node) reply(c *conn, line string) {
	n.deliver(c, func() { c.replica.step(repl.LinkLine{Line: line}) })
}

// ordered returns the connections of replicas, always in the same order.
func (n *node) ordered() []*conn {
	return slices.SortedFunc(maps.Values(n.peers), func(a, b *conn) int { return cmp.Compare(a.id, b.id) })
}

// pump sends a replica the part of the stream that it does not have.
func (n *node) pump(c *conn) {
	if !c.streaming || c.sent >= n.end() {
		return
	}
	at := c.sent
	data := bytes.Clone(n.log[at-n.base:])
	c.sent = n.end()
	n.streamMoves()
	n.deliver(c, func() { c.replica.apply(c, at, data) })
}

// snapshot makes a snapshot of the present data.
func (n *node) snapshot(number uint64) {
	w := n.w
	p, m := &payload{log: bytes.Clone(n.log), base: n.base, from: n.end()}, n.m
	n.later(0, func() {
		if n.m != m {
			return // the server was restarted
		}
		if n.end() != p.from { // a snapshot shows the data of the moment at which it was asked for, or is not made
			p.log, p.from = bytes.Clone(n.log), n.end()
		}
		n.snapshots[number] = p
		n.step(repl.SnapshotBegun{Snapshot: number, Offset: p.from})
		n.later(int64(w.rnd.Intn(payloadMs)), func() {
			if n.m == m {
				n.step(repl.SnapshotEnded{Snapshot: number, OK: w.fails == 0 || w.rnd.Intn(w.fails) > 0})
			}
		})
	})
}

// give sends a snapshot to a replica.
func (n *node) give(a repl.GiveSnapshot) {
	c, w := n.peers[a.Peer], n.w
	if c == nil {
		return
	}
	p := n.snapshots[a.Snapshot]
	n.reply(c, "$EOF:"+repl.NoID)
	n.later(int64(w.rnd.Intn(payloadMs)), func() {
		if c.masterUp {
			n.deliver(c, func() {
				c.replica.pending = p
				c.replica.takePayload()
			})
			n.step(repl.PayloadSent{Peer: c.id})
		}
	})
}

// takePayload loads the snapshot that has arrived, when the machine asks for it.
func (n *node) takePayload() {
	if !n.receive || n.pending == nil {
		return
	}
	n.receive, n.loads = false, true
	p := n.pending
	n.later(int64(n.w.rnd.Intn(loadMs)), func() {
		if n.loads && n.pending == p {
			n.loads = false
			n.step(n.loaded())
		}
	})
}
