package cluster

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/resp"
)

// CLUSTER NODES shows an announced address as soon as CONFIG SET has replied.
func TestAnnouncedPortsCountAtOnce(t *testing.T) {
	t.Parallel()
	n := StartNode(t, true)
	for range 100 {
		for _, port := range []string{"1234", "4321"} {
			n.Must("CONFIG", "SET", "cluster-announce-port", port, "cluster-announce-bus-port", "1"+port)
			if line := n.Lines()[0]; !strings.Contains(line, ":"+port+"@1"+port+" ") {
				t.Fatalf("port %s is announced: %s", port, line)
			}
		}
	}
}

// The next command sees what CONFIG SET has announced, in a transaction and in a pipeline.
func TestAnnouncedPlacesCountAtOnce(t *testing.T) {
	t.Parallel()
	for _, ours := range []bool{true, false} {
		n := StartNode(t, ours)
		n.Must("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
		c, err := n.Dial()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for _, set := range [][2]string{
			{"cluster-announce-hostname", "one.example"}, {"cluster-announce-port", "1234"}, {"cluster-announce-ip", "10.1.2.3"},
			{"cluster-announce-hostname", "two.example"}, {"cluster-announce-port", "4321"}, {"cluster-announce-ip", "10.3.2.1"},
		} {
			change, query := resp.AppendCommandStrings(nil, "CONFIG", "SET", set[0], set[1]), resp.AppendCommandStrings(nil, "CLUSTER", "SLOTS")
			for _, requests := range [][][]byte{{change, query}, {resp.AppendCommandStrings(nil, "MULTI"), change, query, resp.AppendCommandStrings(nil, "EXEC")}} {
				n.Must("CONFIG", "SET", set[0], map[bool]string{true: "0", false: ""}[set[0] == "cluster-announce-port"])
				if err := c.Send(slices.Concat(requests...)); err != nil {
					t.Fatal(err)
				}
				var last []byte
				for range requests {
					if last, err = c.Reply(); err != nil {
						t.Fatal(err)
					}
				}
				if !strings.Contains(string(last), set[1]) {
					t.Errorf("kvorum %t: CLUSTER SLOTS after CONFIG SET %s %s: %q", ours, set[0], set[1], last)
				}
			}
		}
	}
}

// A node that DEBUG SLEEP stops counts as down for the others, as a real one does.
func TestSleepingNodeIsMissed(t *testing.T) {
	t.Parallel()
	c := Start(t, "krr", "")
	c.MissSoon()
	n, other := c.Masters[0], c.Masters[1]
	conn, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const sleep = 5 * time.Second // long enough to be missed, unless the machine is busy: then the node sleeps again
	var asleep time.Time
	c.Until("that the others miss a node that sleeps", func() bool {
		if time.Since(asleep) > sleep {
			if err := conn.Send(resp.AppendCommandStrings(nil, "DEBUG", "SLEEP", strconv.Itoa(int(sleep/time.Second)))); err != nil {
				t.Fatal(err)
			}
			asleep = time.Now()
		}
		return strings.Contains(other.Ask("CLUSTER", "NODES"), "master,fail ")
	})
	c.AwaitHealthy()
}

// Tests of the bus can break connections and drop packets.
func TestDebugDisturbsTheBus(t *testing.T) {
	t.Parallel()
	c := Start(t, "krk", "")
	n, other := c.Masters[0], c.Masters[1]
	if v := n.Ask("DEBUG", "CLUSTERLINK", "KILL", "ALL", "abc"); v != "ERR Unknown node abc" {
		t.Error(v)
	}
	n.Must("DEBUG", "CLUSTERLINK", "KILL", "ALL", other.ID)
	c.Until("that the connections are there again", func() bool {
		links := n.Must("CLUSTER", "LINKS")
		return strings.Count(links.Text(), other.ID) == 2
	})
	// Redis repeats an unanswered ping only on a new connection, and keeps the old one as long as the node sends anything.
	n.Must("DEBUG", "CLOSE-CLUSTER-LINK-ON-PACKET-DROP", "1")
	n.Must("DEBUG", "DROP-CLUSTER-PACKET-FILTER", "-2")
	c.Until("that a node that reads nothing misses others", func() bool { return strings.Contains(n.Ask("CLUSTER", "NODES"), "fail?") })
	n.Must("DEBUG", "DROP-CLUSTER-PACKET-FILTER", "-1")
	c.AwaitHealthy()
}
