package sim

import (
	"slices"

	"kvorum/rules/cluster"
)

// cable is one end of a connection between two nodes.
type cable struct {
	owner   *member
	link    cluster.LinkID
	peer    *cable
	out     direction
	ended   bool
	refused bool
}

func (n field) dial(d cluster.Dial) {
	c := &cable{owner: n.member, link: d.Link}
	n.links[d.Link] = c
	until := n.r.now + 5000
	n.r.after(n.r.delay(), func() { n.connect(c, d.IP, d.Port-busPort, until) })
}

// connect connects a node to the host at an address, or with a name.
func (n *member) connect(c *cable, host string, to int, until int64) {
	r := n.r
	other := r.members[to]
	switch {
	case c.ended || !n.up:
	case host != other.ip && host != other.name:
		c.drop()
	case !r.open(n.id, to) || !r.open(to, n.id) || n.frozen:
		if r.now < until || n.frozen {
			r.after(resendMs, func() { n.connect(c, host, to, until) })
			return
		}
		c.drop()
	case !other.up || r.rejects(n.id, to):
		c.refused = true
		c.drop()
	default:
		other.accepted++
		c.peer = &cable{owner: other, link: other.accepted | cluster.Inbound, peer: c}
		other.links[c.peer.link] = c.peer
		other.step(cluster.Accepted{Link: c.peer.link, Local: other.ip, Remote: n.ip})
		n.step(cluster.LinkUp{Link: c.link, Local: n.ip, Remote: other.ip})
	}
}

func (n field) hangUp(link cluster.LinkID) {
	if c := n.links[link]; c != nil {
		delete(n.links, link)
		c.close()
	}
}

// close ends a connection from this end. The other end hears of it later.
func (c *cable) close() {
	c.ended = true
	if p := c.peer; p != nil {
		c.pass(func() { p.drop() })
	}
}

// drop tells a node that its connection has ended.
func (c *cable) drop() {
	if c.ended {
		return
	}
	c.ended = true
	if n := c.owner; n.links[c.link] == c {
		delete(n.links, c.link)
		n.step(cluster.LinkDown{Link: c.link, Reason: "closed", Refused: c.refused})
	}
}

func (n field) send(link cluster.LinkID, packet []byte) {
	c := n.links[link]
	if c == nil || c.peer == nil {
		return
	}
	n.checkVote(c, packet)
	if n.foreign || c.peer.owner.foreign { // neither writes these bytes nor reads them
		packet = slices.Clone(packet)
		clear(packet[unusedFrom:unusedTo])
	}
	c.pass(func() { c.peer.owner.step(&cluster.Received{Link: c.peer.link, Packet: packet}) })
}

// pass delivers something to the other end, in order.
func (c *cable) pass(run func()) {
	r := c.owner.r
	c.out.last = max(c.out.last, r.now+r.delay())
	c.out.queue = append(c.out.queue, item{at: c.out.last, run: run})
	r.after(c.out.last-r.now, c.come)
}

func (c *cable) come() {
	r, to := c.owner.r, c.peer.owner
	for len(c.out.queue) > 0 && c.out.queue[0].at <= r.now {
		if c.peer.ended || !to.up {
			return
		}
		r.acknowledge(&c.out, c.owner.id, to.id)
		if to.frozen || to.busStalled || !r.open(c.owner.id, to.id) {
			r.after(resendMs, c.come)
			return
		}
		it := c.out.queue[0]
		c.out.queue = c.out.queue[1:]
		it.run()
	}
}
