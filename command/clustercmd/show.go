package clustercmd

import (
	"fmt"

	"kvorum/command"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
)

// read calls fn with the machine. fn replies.
func read(c *command.Ctx, fn func(m *cluster.Machine, nowMs int64, s cluster.ServerView)) {
	c.Host.Cluster.Read(fn)
}

func nodes(c *command.Ctx) {
	read(c, func(m *cluster.Machine, nowMs int64, s cluster.ServerView) {
		c.W.Verbatim("txt", string(m.NodeLines(nowMs, s, c.Sess.Viewer())))
	})
}

func info(c *command.Ctx) {
	var more []byte
	if c.AsRedis8 {
		more = appendMigrationInfo(more, c)
	}
	c.Host.Cluster.Promise(func(name string, value any) { more = fmt.Appendf(more, "%s:%v\r\n", name, value) })
	read(c, func(m *cluster.Machine, _ int64, _ cluster.ServerView) {
		c.W.Verbatim("txt", string(append(m.Info(c.Host.Cluster.View()), more...)))
	})
}

func myid(c *command.Ctx) {
	read(c, func(m *cluster.Machine, _ int64, _ cluster.ServerView) { c.W.BulkString(m.Self().ID.String()) })
}

func myshardid(c *command.Ctx) {
	read(c, func(m *cluster.Machine, _ int64, _ cluster.ServerView) { c.W.BulkString(m.Self().Shard.String()) })
}

func replicas(c *command.Ctx) {
	read(c, func(m *cluster.Machine, nowMs int64, s cluster.ServerView) {
		lines, err := m.ReplicaLines(nowMs, s, c.Args[2], c.Sess.Viewer())
		if err != nil {
			c.Err("-ERR " + err.Error())
			return
		}
		c.W.Array(len(lines))
		for _, line := range lines {
			c.W.Bulk(line)
		}
	})
}

func failureReports(c *command.Ctx) {
	read(c, func(m *cluster.Machine, nowMs int64, _ cluster.ServerView) {
		n, err := m.Reports(nowMs, c.Args[2])
		if err != nil {
			c.Err("-ERR " + err.Error())
			return
		}
		c.W.Int(int64(n))
	})
}

func links(c *command.Ctx) {
	host := c.Host.Cluster
	var list []cluster.Connection
	read(c, func(m *cluster.Machine, nowMs int64, s cluster.ServerView) { list = m.Connections(nowMs, s) })
	c.W.Array(len(list))
	for _, l := range list {
		direction, events, waiting := "to", "r", host.Buffered(l.Link)
		if l.Inbound {
			direction = "from"
		}
		if waiting > 0 {
			events = "rw"
		}
		c.W.Map(6)
		c.W.BulkString("direction")
		c.W.BulkString(direction)
		c.W.BulkString("node")
		c.W.BulkString(l.Node.String())
		c.W.BulkString("create-time")
		c.W.Int(l.SinceMs)
		c.W.BulkString("events")
		c.W.BulkString(events)
		c.W.BulkString("send-buffer-allocated")
		c.W.Int(waiting)
		c.W.BulkString("send-buffer-used")
		c.W.Int(waiting)
	}
}

// slots replies from the View alone, as many clients may ask at once.
func slots(c *command.Ctx) {
	v := c.Host.Cluster.View()
	served, to := v.Served(), c.Sess.Viewer()
	c.W.Array(len(served))
	for i := range served {
		part := &served[i]
		c.W.Array(3 + len(part.Replicas))
		c.W.Int(int64(part.First))
		c.W.Int(int64(part.Last))
		place(c, v, part.Master, to)
		for _, r := range part.Replicas {
			place(c, v, r, to)
		}
	}
}

// place writes where clients find a node of v.
func place(c *command.Ctx, v *cluster.View, p *cluster.Place, to cluster.Viewer) {
	if p == v.Self {
		p = c.Host.Cluster.Self()
	}
	if p.Client != (bus.ClientAddress{}) {
		endpoint := p.For(to)
		p = &endpoint
	}
	host := c.Host.Cluster.Endpoint(p)
	c.W.Array(4)
	if host == "" && p.IP != "" {
		c.W.Null()
	} else {
		c.W.BulkString(host)
	}
	c.W.Int(int64(p.PortFor(c.Sess.Encrypted())))
	c.W.BulkString(p.ID.String())
	withIP, withName := host != p.IP, p.Hostname != "" && host != p.Hostname
	count := 0
	if withIP {
		count++
	}
	if withName {
		count++
	}
	withZone := c.AsValkey9 && p.Client.Zone != "" // some older clients reject fields that they do not know
	if withZone {
		count++
	}
	c.W.Map(count)
	if withIP {
		c.W.BulkString("ip")
		c.W.BulkString(p.IP)
	}
	if withName {
		c.W.BulkString("hostname")
		c.W.BulkString(p.Hostname)
	}
	if withZone {
		c.W.BulkString("availability-zone")
		c.W.BulkString(p.Client.Zone)
	}
}

func shards(c *command.Ctx) {
	var list []cluster.Shard
	read(c, func(m *cluster.Machine, nowMs int64, s cluster.ServerView) { list = m.Shards(nowMs, s) })
	c.W.Array(len(list))
	for _, shard := range list {
		c.W.Map(2)
		c.W.BulkString("slots")
		c.W.Array(2 * len(shard.Slots))
		for _, r := range shard.Slots {
			c.W.Int(int64(r.First))
			c.W.Int(int64(r.Last))
		}
		c.W.BulkString("nodes")
		c.W.Array(len(shard.Nodes))
		for i := range shard.Nodes {
			member(c, &shard.Nodes[i])
		}
	}
}

// member writes a node of a shard.
func member(c *command.Ctx, n *cluster.Member) {
	type field struct {
		name, text string
		number     int64
	}
	role := "master"
	if n.IsReplica {
		role = "replica"
	}
	n.Place = n.For(c.Sess.Viewer())
	fields := []field{{name: "id", text: n.ID.String()}}
	if n.Port != 0 {
		fields = append(fields, field{name: "port", number: int64(n.Port)})
	}
	if n.TLSPort != 0 {
		fields = append(fields, field{name: "tls-port", number: int64(n.TLSPort)})
	}
	fields = append(fields, field{name: "ip", text: n.IP}, field{name: "endpoint", text: c.Host.Cluster.Endpoint(&n.Place)})
	if n.Hostname != "" {
		fields = append(fields, field{name: "hostname", text: n.Hostname})
	}
	fields = append(fields, field{name: "role", text: role}, field{name: "replication-offset", number: n.Offset}, field{name: "health", text: n.Health})
	if c.AsValkey9 && n.Client.Zone != "" {
		fields = append(fields, field{name: "availability-zone", text: n.Client.Zone})
	}
	c.W.Map(len(fields))
	for _, f := range fields {
		c.W.BulkString(f.name)
		switch f.name {
		case "port", "tls-port", "replication-offset":
			c.W.Int(f.number)
		default:
			c.W.BulkString(f.text)
		}
	}
}
