package bootstrap

import (
	"errors"
	"testing"

	"kvorum/client/topology/nodetable"
)

// The only master that lacks a replica has not answered, or has answered just before it took its slots. The empty node must not
// conclude that nobody needs it.
func TestEmptyNodeWaitsForEveryOwner(t *testing.T) {
	for _, silent := range []bool{true, false} {
		nodes, err := nodetable.Parse(`a 127.0.0.1:1@2 master - 0 0 1 connected 0-5000
b 127.0.0.1:1@2 master - 0 0 2 connected 5001-10000
c 127.0.0.1:1@2 master - 0 0 3 connected 10001-16383
d 127.0.0.1:1@2 slave b 0 0 2 connected
e 127.0.0.1:1@2 slave c 0 0 3 connected
f 127.0.0.1:1@2 master - 0 0 4 connected
`)
		if err != nil {
			t.Fatal(err)
		}
		s := &Survey{}
		for _, n := range nodes {
			s.Listed = append(s.Listed, &Member{Node: n, Name: n.ID, Table: nodes})
		}
		s.Members = s.Listed
		s.Listed[0].Slots = nodes[5].Slots
		if silent {
			s.Members, s.Silent = s.Listed[1:], errors.New("a does not answer")
		}
		c := &Cluster{Nodes: make([]string, len(nodes)), Replicas: 1, Logf: t.Logf}
		if c.join(s, 5) == nil {
			t.Errorf("silent %t: the node stays a master without slots", silent)
		}
	}
}

// A host in the list now serves another cluster. No member has a connection here, so any command would end the test.
func TestDifferentClustersAreNotMerged(t *testing.T) {
	s := &Survey{}
	for _, line := range []string{"a 127.0.0.1:1@2 master - 0 0 1 connected 0-16383", "b 127.0.0.2:1@2 master - 0 0 2 connected 0-99", "c 127.0.0.3:1@2 master - 0 0 0 connected"} {
		nodes, err := nodetable.Parse(line + "\n")
		if err != nil {
			t.Fatal(err)
		}
		s.Members = append(s.Members, &Member{Node: nodes[0], Name: nodes[0].ID, Table: nodes})
	}
	s.Listed = s.Members
	c := &Cluster{Nodes: make([]string, len(s.Members)), Create: true, Logf: t.Logf}
	for i, placed := range []bool{true, true, false} {
		if err := c.join(s, i); (err == nil) != placed {
			t.Errorf("%s: %v", s.Members[i].Name, err)
		}
	}
}

// A node of a new cluster misses one survey. No member has a connection here, so any command would end the test.
func TestNewClusterAssignsNoReplicaWithoutASlowNode(t *testing.T) {
	nodes, err := nodetable.Parse(`a 127.0.0.1:1@2 master - 0 0 1 connected 0-5000
b 127.0.0.2:1@2 master - 0 0 2 connected 5001-10000
c 127.0.0.3:1@2 master - 0 0 3 connected 10001-16383
d 127.0.0.1:3@4 master - 0 0 4 connected
e 127.0.0.2:3@4 master - 0 0 5 connected
f 127.0.0.3:3@4 master - 0 0 6 connected
`)
	if err != nil {
		t.Fatal(err)
	}
	s := &Survey{Silent: errors.New("f does not answer")}
	for _, n := range nodes[:5] {
		s.Members = append(s.Members, &Member{Node: n, Name: n.ID, Table: nodes})
	}
	c := &Cluster{Nodes: make([]string, len(nodes)), Replicas: 1, Create: true, Logf: t.Logf}
	if err := c.assign(s, s.Members[3:]); !errors.Is(err, s.Silent) {
		t.Errorf("the result is %v", err)
	}
	nodes[5].Connected = false
	if s.missesNewNode() {
		t.Error("the others wait for a node that is down")
	}
}
