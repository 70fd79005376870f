//go:build linux

package launch

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/bench/load"
)

// StartSentinel starts a Sentinel that watches the first server of each group, under the names m0, m1 and so on.
func StartSentinel(ctx context.Context, p Program, groups [][]*Server, quorum, downAfterMs int) (*Server, error) {
	var conf strings.Builder
	for i, group := range groups {
		fmt.Fprintf(&conf, "sentinel monitor m%d 127.0.0.1 %s %d\n", i, group[0].Port, quorum)
		fmt.Fprintf(&conf, "sentinel down-after-milliseconds m%d %d\n", i, downAfterMs)
	}
	return StartSentinelWith(ctx, p, conf.String())
}

// StartSentinelWith starts a Sentinel with some lines of configuration.
func StartSentinelWith(ctx context.Context, p Program, conf string) (*Server, error) {
	return StartProcess(ctx, p, func(port, dir string) ([]string, error) {
		file := filepath.Join(dir, "sentinel.conf")
		text := "bind 127.0.0.1\nport " + port + "\ndir " + dir + "\n" + conf
		args := []string{file, "--sentinel"}
		if !p.IsRedis() {
			args = []string{"sentinel", file}
		}
		return args, os.WriteFile(file, []byte(text), 0o644)
	})
}

// AddReplicas gives each master a replica, and waits until all have their master's data.
func (r *Ring) AddReplicas(ctx context.Context, p Program) error {
	for range r.Nodes {
		s, err := startNode(ctx, p, nil)
		if err != nil {
			return err
		}
		r.Replicas = append(r.Replicas, s)
		if err := r.meet(s); err != nil {
			return err
		}
	}
	known := fmt.Sprintf("cluster_known_nodes:%d\r", 2*len(r.Nodes))
	if err := await(ctx, slices.Concat(r.Replicas, r.Nodes), "CLUSTER INFO", known); err != nil {
		return err
	}
	for i, s := range r.Replicas {
		if _, err := s.Do("CLUSTER", "REPLICATE", r.IDs[i]); err != nil {
			return err
		}
	}
	if err := await(ctx, r.Replicas, "INFO replication", "master_link_status:up"); err != nil {
		return err
	}
	// A master votes only for a node that it knows as a replica.
	var roles []string
	for i, id := range r.IDs {
		roles = append(roles, "slave "+id)
		if _, err := r.Nodes[i].Do("SET", r.keyOf(i), "v"); err != nil { // a replica at offset 0 may count as having no data
			return err
		}
	}
	if err := await(ctx, r.Nodes, "CLUSTER NODES", roles...); err != nil {
		return err
	}
	return await(ctx, r.Replicas, "CLUSTER INFO", "cluster_state:ok")
}

// ReplaceNext kills the first master that is still alive, and returns the time until its replica accepts a write.
func (r *Ring) ReplaceNext(ctx context.Context, limit time.Duration) (time.Duration, error) {
	i := slices.IndexFunc(r.Nodes, (*Server).Alive)
	key := r.keyOf(i)
	start := time.Now()
	if err := r.Nodes[i].Kill(); err != nil {
		return 0, err
	}
	took, err := load.FirstWritable([]string{r.Replicas[i].Addr}, key, start, limit)
	if err != nil {
		return 0, err
	}
	return took, await(ctx, slices.Concat(r.Nodes[i+1:], r.Replicas), "CLUSTER INFO", "cluster_state:ok")
}
