package gather

import (
	"net"
	"testing"
	"time"

	"kvorum/admin/bootstrap"
	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
	"kvorum/resp"
)

// Five masters are wanted. Three serve slots, the fourth is empty, and the only replica follows the empty one.
func TestReplicaOfAnEmptyMasterBecomesAMaster(t *testing.T) {
	nodes, err := nodetable.Parse(`a 127.0.0.1:1@2 master - 0 0 1 connected 0-5000
b 127.0.0.1:1@2 master - 0 0 2 connected 5001-10000
c 127.0.0.1:1@2 master - 0 0 3 connected 10001-16383
d 127.0.0.1:1@2 master - 0 0 4 connected
e 127.0.0.1:1@2 slave d 0 0 4 connected
`)
	if err != nil {
		t.Fatal(err)
	}
	s := &bootstrap.Survey{}
	for _, n := range nodes {
		s.Members = append(s.Members, &bootstrap.Member{Node: n, Name: n.ID})
	}
	near, far := net.Pipe()
	defer near.Close()
	s.ByID("e").Conn = &wire.Conn{Conn: client.New(near, time.Minute)}
	go func() {
		defer far.Close()
		if request, err := resp.NewReplyReader(far).Read(); err == nil && string(request.Elems[1].Str) == "RESET" {
			_, _ = far.Write([]byte("+OK\r\n")) // without this reply the test fails
		}
	}()
	r := &resizing{Cluster: &bootstrap.Cluster{Nodes: make([]string, len(nodes)), Logf: t.Logf}}
	if err := r.moreMasters(s, s.Members); err != bootstrap.ErrChanged {
		t.Errorf("the replica is not reset: %v", err)
	}
}
