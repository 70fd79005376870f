package enginetest

import (
	"math"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/rules/cluster"
)

// NewNode is New for a node of a cluster, which serves the slots that SetView says. There are no other nodes.
func NewNode(t testing.TB, families ...[]*command.Spec) *Server {
	t.Helper()
	return NewNodeAt(t, systemClock(), families...)
}

// NewNodeAt is NewNode on another clock.
func NewNodeAt(t testing.TB, c clock.Clock, families ...[]*command.Spec) *Server {
	t.Helper()
	return newServer(t, c, keyspace.NewBySlot(1), families, (*Server).record)
}

// SetView says which slots the node serves.
func (s *Server) SetView(v *cluster.View) {
	s.host.Cluster = node{view: v}
	s.Engine.ServeUntil(math.MaxInt64)
	s.Engine.SetView(v)
}

// node is what the handlers see of a cluster. The embedded host is nil: a command that asks for more has no place
// in these tests.
type node struct {
	command.ClusterHost
	view *cluster.View
}

// View implements command.ClusterHost.
func (n node) View() *cluster.View { return n.view }

// Endpoint implements command.ClusterHost.
func (n node) Endpoint(p *cluster.Place) string { return p.IP }

// Publish implements command.ClusterHost.
func (n node) Publish(*command.Session, cluster.Message) <-chan struct{} { return nil }
