package cluster

import (
	"net"
	"strconv"
	"strings"
	"testing"

	connection "kvorum/client"
	"kvorum/test/peer"
)

// announceToClients gives a node an address for clients, and waits until the other node names it.
func announceToClients(c *Cluster, n, other *Node, ip, port string) {
	n.Must("CONFIG", "SET", "cluster-announce-client-ipv4", ip, "cluster-announce-client-port", port)
	raw, err := net.Dial("tcp", other.address()) // for Valkey a client of the Unix socket is none of IPv4
	if err != nil {
		c.T.Fatal(err)
	}
	defer raw.Close()
	conn := connection.New(raw, waitTimeout)
	c.Until("that the other node names the address", func() bool {
		v, err := conn.Do("CLUSTER", "NODES")
		return err == nil && strings.Contains(string(v.Str), ip+":"+port+"@")
	})
}

// Clients are told cluster-announce-client-*, while the nodes and their plain ports go on using the nodes' own addresses.
func TestAddressForClients(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kk", "")
	from, to := c.Masters[0], c.Masters[1]
	port := strconv.Itoa(peer.ReservePort(t)) // nobody listens there
	announceToClients(c, to, from, "127.0.0.9", port)
	for _, n := range c.Masters {
		for _, sub := range []string{"SLOTS", "SHARDS"} {
			v := n.Must("CLUSTER", sub)
			if have := string(v.AppendWire(nil)); !strings.Contains(have, "127.0.0.9") || !strings.Contains(have, ":"+port+"\r\n") {
				t.Errorf("CLUSTER %s: %q", sub, have)
			}
		}
	}
	to.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", from.ID)
	from.Must("CLUSTER", "SETSLOT", "0", "MIGRATING", to.ID)
	converse(t, from, `
		GET {a} => -MOVED 15495 127.0.0.9:`+port+`
		GET @a => -ASK 0 127.0.0.9:`+port)
	dialPlain(t, from).want(`
		SET {a} 1 => +OK
		SET {06S}new 1 => +OK`)
	to.Must("CONFIG", "SET", "cluster-announce-client-ipv4", "", "cluster-announce-client-port", "0")
	c.Until("that the node's own address is named again", func() bool { return strings.Contains(from.Ask("CLUSTER", "NODES"), to.address()+"@") })
}

// Nodes of kvorum and of Valkey tell each other their addresses for clients.
func TestAddressForClientsWithValkey(t *testing.T) {
	peer.UseValkey(t)
	c := Start(t, "kr", "")
	announceToClients(c, c.Masters[0], c.Masters[1], "127.0.0.9", "7777")
	announceToClients(c, c.Masters[1], c.Masters[0], "127.0.0.8", "8888")
}

// showsZone reports whether both CLUSTER SLOTS and CLUSTER SHARDS of a node name a zone.
func showsZone(n *Node, zone string) bool {
	for _, sub := range []string{"SLOTS", "SHARDS"} {
		v := n.Must("CLUSTER", sub)
		if !strings.Contains(string(v.AppendWire(nil)), "availability-zone\r\n$"+strconv.Itoa(len(zone))+"\r\n"+zone+"\r\n") {
			return false
		}
	}
	return true
}

func TestZonesAreShownFromTheAnnouncedVersionOn(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	a, b := c.Masters[0], c.Masters[1]
	a.Must("CONFIG", "SET", "availability-zone", "east-1a", "announce-version", "9.1.0")
	b.Must("CONFIG", "SET", "announce-version", "9.1.0")
	c.Until("that both nodes show the zone", func() bool { return showsZone(a, "east-1a") && showsZone(b, "east-1a") })
	b.Must("CONFIG", "SET", "announce-version", "7.2.4")
	if showsZone(b, "east-1a") {
		t.Error("a node that announces 7.2 shows the zone")
	}
}

func TestZonesWithValkey(t *testing.T) {
	peer.UseValkey(t)
	c := Start(t, "kr", "")
	ours, theirs := c.Masters[0], c.Masters[1]
	ours.Must("CONFIG", "SET", "availability-zone", "east", "announce-version", "9.1.0")
	theirs.Must("CONFIG", "SET", "availability-zone", "west")
	c.Until("that each node shows the other's zone", func() bool { return showsZone(ours, "west") && showsZone(theirs, "east") })
}
