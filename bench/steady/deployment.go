package steady

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
)

// replyTimeout limits each wait for a server.
const replyTimeout = time.Minute

// Role is what a process was when it was discovered.
type Role string

// The roles.
const (
	Master   Role = "master"
	Replica  Role = "replica"
	Sentinel Role = "Sentinel"
)

// Process is a server or a Sentinel.
type Process struct {
	Role    Role
	Address string
}

// Deployment is a single server, a master with its replicas and Sentinels, or a cluster. After Discover it does not change.
type Deployment struct {
	ServerDialer, SentinelDialer client.Dialer
	MasterName                   string // by which the Sentinels know the master; may be "" before Discover if they know only one

	Masters, Replicas, Sentinels []Process
	slots                        []int // the index in Masters for each slot; nil without a cluster
}

// Processes returns the masters, the replicas and the Sentinels.
func (d *Deployment) Processes() []Process { return slices.Concat(d.Masters, d.Replicas, d.Sentinels) }

// Dial connects to a process, and logs in.
func (d *Deployment) Dial(ctx context.Context, p Process) (*client.Conn, error) {
	dialer := d.ServerDialer
	if p.Role == Sentinel {
		dialer = d.SentinelDialer
	}
	dialer.Timeout = replyTimeout
	return dialer.Dial(ctx, p.Address)
}

func (d *Deployment) masterOf(key string) int {
	if d.slots == nil {
		return 0
	}
	return d.slots[slot.Of([]byte(key))]
}

// Discover finds all processes from the address of a master, a Sentinel or a cluster node. It logs in there as at a server.
func (d *Deployment) Discover(ctx context.Context, address string) error {
	c, err := d.Dial(ctx, Process{Master, address})
	if err != nil {
		return err
	}
	defer c.Close()
	info, err := client.AskInfo(c.Call, "server")
	if err != nil {
		return err
	}
	switch info["redis_mode"] + info["server_mode"] { // Valkey has the second name
	case "cluster":
		return d.discoverCluster(c)
	case "sentinel":
		return d.discoverFromSentinel(ctx, c, address)
	}
	return d.discoverFromMaster(ctx, address)
}

func (d *Deployment) discoverCluster(c *client.Conn) error {
	nodes, err := topology.AskNodes(c.Call)
	if err != nil {
		return err
	}
	d.slots = make([]int, slot.Count)
	for _, node := range nodes.Known() {
		if node.IsReplica() {
			d.Replicas = append(d.Replicas, Process{Replica, node.Address()})
			continue
		}
		for number := range slot.Count {
			if node.Slots.Has(number) {
				d.slots[number] = len(d.Masters)
			}
		}
		d.Masters = append(d.Masters, Process{Master, node.Address()})
	}
	return nil
}

func (d *Deployment) discoverFromSentinel(ctx context.Context, c *client.Conn, address string) error {
	master, names, err := topology.AskMonitored(c.Call, d.MasterName)
	if err != nil {
		return err
	}
	if master == nil {
		return fmt.Errorf("the connection file must name one of the Sentinel's masters: %s", strings.Join(names, ", "))
	}
	others, err := c.Call("SENTINEL", "SENTINELS", master.Name)
	if err != nil {
		return err
	}
	d.MasterName = master.Name
	d.Sentinels = []Process{{Sentinel, address}}
	for _, other := range topology.ParseInstances(others) {
		d.Sentinels = append(d.Sentinels, Process{Sentinel, other.Address()})
	}
	return d.discoverFromMaster(ctx, master.Address())
}

func (d *Deployment) discoverFromMaster(ctx context.Context, address string) error {
	d.Masters = []Process{{Master, address}}
	c, err := d.Dial(ctx, d.Masters[0])
	if err != nil {
		return err
	}
	defer c.Close()
	info, err := client.AskInfo(c.Call, "replication")
	for _, replica := range info.Numbered("slave") {
		d.Replicas = append(d.Replicas, Process{Replica, net.JoinHostPort(replica["ip"], replica["port"])})
	}
	return err
}

// DeleteKeys deletes all keys that begin with KeyPrefix.
func (d *Deployment) DeleteKeys(ctx context.Context) error {
	for _, master := range d.Masters {
		if err := d.deleteKeysOf(ctx, master); err != nil {
			return err
		}
	}
	return nil
}

func (d *Deployment) deleteKeysOf(ctx context.Context, master Process) error {
	c, err := d.Dial(ctx, master)
	if err != nil {
		return err
	}
	defer c.Close()
	p := newPipeline(ctx, d)
	defer p.close()
	for cursor := "0"; ; {
		reply, err := c.Call("SCAN", cursor, "MATCH", KeyPrefix+"*", "COUNT", "5000")
		if err != nil {
			return fmt.Errorf("%s: SCAN: %w", master.Address, err)
		}
		for _, key := range reply.Elems[1].Elems {
			p.add(string(key.Str), anySize, "DEL", string(key.Str))
		}
		cursor = string(reply.Elems[0].Str)
		if _, err := p.flush(); err != nil || cursor == "0" {
			return err
		}
	}
}
