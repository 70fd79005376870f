package bootstrap

import (
	"net"
	"strings"
	"testing"
	"time"

	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
)

// A removed host is added again. Its node still knows the others, and the installation there sees it at a loopback address.
func TestForgottenLocalNodeIntroducesItself(t *testing.T) {
	near, far := net.Pipe()
	request := make(chan string, 1)
	go func() {
		b := make([]byte, 256)
		n, _ := far.Read(b) // 0 if nothing is sent
		request <- string(b[:n])
		_, _ = far.Write([]byte("+OK\r\n")) // likewise
	}()
	local := &Member{Node: nodetable.Node{ID: "a", Host: "127.0.1.1", Port: 6379}, Conn: &wire.Conn{Conn: client.New(near, time.Minute)}}
	remote := &Member{Node: nodetable.Node{ID: "b", Host: "10.0.0.2", Port: 6379}}
	local.Table, remote.Table = nodetable.Table{local.Node, remote.Node}, nodetable.Table{remote.Node}

	waiting := new(Cluster).Unite(&Survey{Members: []*Member{local, remote}})
	near.Close()
	if got := <-request; waiting == nil || !strings.Contains(got, "MEET\r\n$8\r\n10.0.0.2") {
		t.Errorf("the node was sent %q; waiting for: %v", got, waiting)
	}
}
