//go:build linux

package launch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/base/slot"
	"kvorum/bench/load"
	"kvorum/client/topology/nodetable"
	"kvorum/resp"
)

// Cluster is a cluster.
type Cluster struct {
	Nodes []*Server // masters
	IDs   []string  // by which the nodes know the masters, in the order of Nodes
}

// StartCluster starts masters that have the same number of slots each. It calls args for the further arguments of each node.
func StartCluster(ctx context.Context, p Program, masters int, args func() ([]string, error)) (*Cluster, error) {
	r := &Cluster{}
	for range masters {
		extra, err := args()
		if err != nil {
			return nil, errors.Join(err, r.Stop())
		}
		s, err := startNode(ctx, p, extra)
		if err != nil {
			return nil, errors.Join(err, r.Stop())
		}
		r.Nodes = append(r.Nodes, s)
	}
	if err := r.join(ctx); err != nil {
		return nil, errors.Join(err, r.Stop())
	}
	return r, nil
}

// Grow adds a master without slots.
func (r *Cluster) Grow(ctx context.Context, p Program) error {
	s, err := startNode(ctx, p, nil)
	if err != nil {
		return err
	}
	r.Nodes = append(r.Nodes, s)
	id, err := s.Do("CLUSTER", "MYID")
	if err != nil {
		return err
	}
	r.IDs = append(r.IDs, id)
	if err := r.meet(s); err != nil {
		return err
	}
	return await(ctx, r.Nodes, "CLUSTER INFO", fmt.Sprintf("cluster_known_nodes:%d\r", len(r.Nodes)), "cluster_state:ok")
}

// Stop ends all nodes.
func (r *Cluster) Stop() (err error) {
	for _, s := range r.Nodes {
		err = errors.Join(err, s.Stop())
	}
	return err
}

// startNode starts a node that knows no other one.
func startNode(ctx context.Context, p Program, extra []string) (*Server, error) {
	return startDataServer(ctx, p, func(port, dir string) ([]string, error) {
		bus, err := FreePort()
		return p.CommandLine(port, dir, append([]string{"--cluster-enabled", "yes", "--cluster-port", bus}, extra...)), err
	})
}

// join gives the nodes their slots, introduces them to each other, and waits until the cluster works.
func (r *Cluster) join(ctx context.Context) error {
	for i, s := range r.Nodes {
		id, err := s.Do("CLUSTER", "MYID")
		if err != nil {
			return err
		}
		r.IDs = append(r.IDs, id)
		first, last := i*slot.Count/len(r.Nodes), (i+1)*slot.Count/len(r.Nodes)-1
		if _, err := s.Do("CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(first), strconv.Itoa(last)); err != nil {
			return err
		}
		if _, err := s.Do("CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1)); err != nil {
			return err
		}
		if i == 0 {
			continue
		}
		if err := r.meet(s); err != nil {
			return err
		}
	}
	return await(ctx, r.Nodes, "CLUSTER INFO", fmt.Sprintf("cluster_known_nodes:%d\r", len(r.Nodes)), "cluster_state:ok")
}

// meet introduces a node to the first one.
func (r *Cluster) meet(s *Server) error {
	bus, err := r.Nodes[0].busPort()
	if err == nil {
		_, err = s.Do("CLUSTER", "MEET", "127.0.0.1", r.Nodes[0].Port, bus)
	}
	return err
}

// await waits until the reply to a command contains all texts at every server.
func await(ctx context.Context, servers []*Server, command string, texts ...string) error {
	for _, s := range servers {
		for end := time.Now().Add(startTimeout); ; time.Sleep(10 * time.Millisecond) {
			reply, err := s.Do(strings.Fields(command)...)
			if err == nil && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(reply, text) }) {
				break
			}
			if err = errors.Join(err, ctx.Err()); err != nil || time.Now().After(end) {
				return fmt.Errorf("%s at %s has not %q: %s (%w)", command, s.Addr, texts, reply, err)
			}
		}
	}
	return nil
}

// Do sends a command on a connection of its own.
func (s *Server) Do(args ...string) (string, error) {
	c, err := load.Dial(s.Addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	return c.Do(args...)
}

// busPort returns the port on which a node talks to others.
func (s *Server) busPort() (string, error) {
	text, err := s.Do("CLUSTER", "NODES")
	if err != nil {
		return "", err
	}
	nodes, err := nodetable.Parse(text)
	for _, n := range nodes {
		if n.Is("myself") {
			return strconv.Itoa(n.BusPort), nil
		}
	}
	return "", errors.Join(errors.New("CLUSTER NODES does not name the node that was asked"), err)
}

// Fill stores count keys in the slots from first on that are below behind, and returns the keys. The server has to
// serve these slots.
func (s *Server) Fill(first, behind, count int, value string) (keys []string, err error) {
	c, err := load.Dial(s.Addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	const batch = 1000
	for i := 0; len(keys) < count; {
		var out []byte
		n := min(batch, count-len(keys))
		for found := 0; found < n; i++ {
			key := "key:" + strconv.Itoa(i)
			if at := slot.Of([]byte(key)); at >= first && at < behind {
				out = resp.AppendCommandStrings(out, "SET", key, value)
				keys = append(keys, key)
				found++
			}
		}
		if err := c.Conn.Send(out); err != nil {
			return nil, err
		}
		for range n {
			if line, err := c.Conn.Line(); err != nil || string(line) != "+OK" {
				return nil, fmt.Errorf("SET: %q, error %v", line, err)
			}
		}
	}
	return keys, nil
}
