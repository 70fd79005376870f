// Package bootstrap makes a cluster of a list of nodes, and keeps it one while they get new addresses or lose their disks.
// kvorum cluster create, kvorum host install, the chart and the container image all use it.
//
//	Survey: what every node says ─► one step ─► Survey ─► ...
//
//	found    the masters of a new cluster take their slots
//	meet     nodes that do not know each other are introduced
//	replace  the slots of a lost node get a master, and the node is forgotten
//	follow   empty nodes become replicas
//
// B1: each step follows from the newest survey, so a caller may be killed at any moment, and several callers with the same list may
// run at once. B2: nodes take the slots of a new cluster only if all answer, and have nothing but their parts of that cluster. B3: an
// empty node gets the slots of its predecessor only if no replica has their keys. B4: nodes of different clusters are never introduced.
// B5: standbys, fenced nodes and those of an unfinished promotion are never changed, counted or forgotten.
//
// A Survey belongs to one goroutine. The package must not read variables or files.
package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/watch"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
	"kvorum/process"
)

// Cluster is what a cluster is to be.
type Cluster struct {
	Nodes    []string // HOST:PORT or HOST, in the same order for all callers. A host is a name or an IP address
	Port     int      // of the nodes that are listed without one
	Replicas int      // of each master

	Create        bool // empty nodes may form a new cluster
	Repair        bool // nodes whose places others have taken are failed over and forgotten
	DistinctHosts bool // a node stays without a shard rather than join one that has a node on its host
	Announced     bool // Nodes are all that there should be, and each node of kvorum has its host as cluster-announce-hostname

	// FirstIP, if set, is where the others meet the first node. Then the other addresses need not be valid between the nodes.
	FirstIP string
	// Layout, if set, is the layout that the user has accepted. Otherwise it follows from the hosts and zones of the nodes.
	Layout *plan.Layout

	// Emptied, if set, is told of a node that has taken slots, such as "0-99,200-299", whose keys are lost.
	Emptied func(node, slots string)

	Dialer func() (client.Dialer, error)    // called for each connection, also concurrently, because certificates may be renewed
	Logf   func(format string, args ...any) // gets a line for each change, and for each reason to wait
}

// Masters returns how many masters the cluster is to have.
func (c *Cluster) Masters() int { return len(c.Nodes) / (c.Replicas + 1) }

// Check returns an error if the nodes are too few for a cluster.
func (c *Cluster) Check() error {
	if c.Masters() < plan.MastersMin {
		return fmt.Errorf("a cluster needs %d masters at least: with %d replicas of each that makes %d nodes, and there are %d",
			plan.MastersMin, c.Replicas, plan.MastersMin*(c.Replicas+1), len(c.Nodes))
	}
	return nil
}

// ErrChanged is the result of a step that has changed a node. The next survey shows what has become of the change.
var ErrChanged = errors.New("the nodes are still changing")

// Form returns nil when all nodes have their places and the cluster serves keys; replicas may still be syncing. If ctx ends before, it
// returns what it has been waiting for: a *SilentError if nothing more can be done until that node answers.
func (c *Cluster) Form(ctx context.Context) error { return c.Repeat(ctx, c.Nodes, c.Step) }

// Step takes one step of Form, on a survey of Nodes.
func (c *Cluster) Step(s *Survey) error {
	if err := c.Check(); err != nil {
		return err
	}
	if err := s.oneCluster(); err != nil {
		return err
	}
	if err := c.place(s, s.Members); err != nil {
		return err
	}
	if s.Silent != nil {
		return s.Silent
	}
	if err := s.closedBus(s.Members); err != nil {
		return err
	}
	if err := nodetable.AgreeOnSlots(s.Tables()); err != nil {
		return err
	}
	for _, m := range s.Serving() {
		if state, err := client.AskClusterStatus(m.Conn.Do); err != nil || !state.OK {
			return cmp.Or(err, fmt.Errorf("%s does not report cluster_state:ok", m.Name))
		}
	}
	return nil
}

// Join is Form for Nodes[index] alone. In a cluster that exists, it does not wait for nodes that this one can do without.
func (c *Cluster) Join(ctx context.Context, index int) error {
	return c.Repeat(ctx, c.Nodes, func(s *Survey) error { return c.join(s, index) })
}

// JoinTogether is Join for count consecutive Nodes, such as those of a host. Separate calls could choose the same shard for them.
func (c *Cluster) JoinTogether(ctx context.Context, index, count int) error {
	return c.Repeat(ctx, c.Nodes, func(s *Survey) (err error) {
		if members := s.Listed[index : index+count]; !slices.Contains(members, nil) && s.oneCluster() == nil {
			return c.place(s, members)
		}
		for i := index; i < index+count && err == nil; i++ {
			err = c.join(s, i)
		}
		return err
	})
}

// Unite is Meet for all members of a survey, unless they belong to different clusters.
func (c *Cluster) Unite(s *Survey) error {
	if err := s.oneCluster(); err != nil {
		return err
	}
	return c.Meet(s, s.Members)
}

func (c *Cluster) join(s *Survey, index int) error {
	m := s.Listed[index]
	if m == nil && errors.Is(s.reasons[index], errNotActive) {
		return nil
	}
	if m == nil {
		return s.reasons[index]
	}
	err := s.oneCluster()
	switch {
	case err == nil:
		return c.place(s, []*Member{m})
	case m.Unassigned():
		return err
	}
	c.Logf("%s stays as it is: %v", m.Name, err)
	return s.Reunite(m)
}

// Tend finishes what Join could not, if Nodes[index] thinks that another node is down: nodes that were away then may still know its
// predecessor, or its former address. Callers repeat it.
func (c *Cluster) Tend(index int) {
	own, err := c.Ask(c.Nodes[index])
	if err != nil {
		return
	}
	own.Conn.Close()
	if !slices.ContainsFunc(own.Table, func(n nodetable.Node) bool { return failed(&n) }) {
		return
	}
	s := c.Survey(c.Nodes)
	defer s.Close()
	if m := s.Listed[index]; m != nil && s.Reunite(m) == nil {
		_ = c.replace(s, []*Member{m}) // the next call goes on
	}
}

const (
	surveyEvery = 300 * time.Millisecond
	quietFor    = 3 * time.Second // a reason to wait is logged when it has lasted so long
)

// Repeat takes surveys of some nodes and calls step with each, until step returns nil or ctx ends. It returns the last result of step,
// which says what it waits for.
func (c *Cluster) Repeat(ctx context.Context, nodes []string, step func(*Survey) error) (err error) {
	logged, since := "", time.Time{}
	for range process.Polls(ctx, surveyEvery, process.Forever) {
		s := c.Survey(nodes)
		err = step(s)
		s.Close()
		switch {
		case err == nil || ctx.Err() != nil || errors.Is(err, errOnlyStandby):
			return err
		case err == ErrChanged || err.Error() == logged:
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > quietFor:
			logged, since = err.Error(), time.Time{}
			c.Logf("Waiting for the cluster: %s", logged)
		}
	}
	return err
}

// Warn logs risks, about which nobody could be asked.
func (c *Cluster) Warn(findings plan.Findings) {
	for _, f := range findings {
		c.Logf("[WARNING] %s", f)
	}
}

// Change sends a node a command. If that succeeds, it logs why, and returns ErrChanged.
func (c *Cluster) Change(m *Member, why string, words ...string) error {
	// The check of admin.Execute: a replica that was promoted since the survey must not be reset or moved.
	if err := watch.Recheck(plan.Seen(m.Name, m.Info), m.Conn.Do); err != nil {
		return err
	}
	if _, err := m.Conn.Do(words...); err != nil {
		return err
	}
	c.Logf("%s %s.", m.Name, why)
	return ErrChanged
}
