//go:build linux

package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/client"
)

// A large cluster on one machine. Each master has one replica.

// clusterNode is a node with an open connection, so that watching it costs little.
type clusterNode struct {
	*launch.Server
	conn *load.Client
}

func manyNodes(r *run) {
	size, killed := 100, 16
	if r.quick {
		size, killed = 20, 3
	}
	r.compare(fmt.Sprintf("%d nodes", size), longRuns, r.kvorumAnd(r.peer("Valkey")), func(s *side) metrics {
		nodes := make([]clusterNode, size)
		for i := range nodes {
			srv := r.start(s.Program, "--cluster-enabled", "yes", "--cluster-port", r.freePort(), "--cluster-node-timeout", "5000")
			nodes[i] = clusterNode{srv, r.dial(srv)}
		}
		seen := metrics{cost("create", timed(func() { r.createCluster(s, nodes) }), "s")}
		replicaOf := r.awaitReplicas(nodes)
		r.pause(5 * time.Second) // within a node timeout, all know the offsets of the replicas
		seen = append(seen, r.idleCost(nodes)...)
		seen = append(seen, r.clusterInfoCost(nodes[0]))
		return append(seen, r.killMasters(s, nodes, replicaOf, killed))
	})
}

func (r *run) askNode(n clusterNode, command string) client.Info {
	reply, err := n.conn.Do(strings.Fields(command)...)
	r.check(err)
	return client.ParseInfo(reply)
}

// awaitField waits until a field of a command's reply has a value on each node.
func (r *run) awaitField(nodes []clusterNode, command, field, value string) {
	for _, n := range nodes {
		for r.askNode(n, command)[field] != value {
			r.pause(50 * time.Millisecond)
		}
	}
}

// createCluster runs the side's own tool, and waits until all nodes serve.
func (r *run) createCluster(s *side, nodes []clusterNode) {
	program, args := s.Binary, []string{"cluster", "create"}
	if s.IsRedis() {
		program, args[0] = filepath.Join(filepath.Dir(s.Binary), "valkey-cli"), "--cluster"
	}
	for _, n := range nodes {
		args = append(args, n.Addr)
	}
	r.output(r.command(program, append(args, "--cluster-replicas", "1", "--cluster-yes")...))
	r.awaitField(nodes, "CLUSTER INFO", "cluster_state", "ok")
}

// awaitReplicas returns the replicas by the ports of their masters, when each is in sync and has been sent a write.
func (r *run) awaitReplicas(nodes []clusterNode) map[string]clusterNode {
	replicaOf := map[string]clusterNode{}
	for _, n := range nodes {
		if port := r.askNode(n, "INFO replication")["master_port"]; port != "" {
			r.awaitField([]clusterNode{n}, "INFO replication", "master_link_status", "up")
			replicaOf[port] = n
		}
	}
	r.require(2*len(replicaOf) == len(nodes), "only %d masters have a replica", len(replicaOf))
	for _, n := range nodes {
		if _, isMaster := replicaOf[n.Port]; isMaster {
			r.askNode(n, "FLUSHALL")
		}
	}
	return replicaOf
}

func (r *run) idleCost(nodes []clusterNode) metrics {
	var cpu, packets float64 // per second, of all nodes
	type sample struct {
		at           time.Time
		cpu, packets float64
	}
	take := func(n clusterNode) sample {
		sent := r.askNode(n, "CLUSTER INFO").Number("cluster_stats_messages_sent")
		return sample{time.Now(), r.cpu(n.Server), float64(sent)}
	}
	var before []sample
	for _, n := range nodes {
		before = append(before, take(n))
	}
	r.pause(5 * time.Second)
	for i, n := range nodes {
		now := take(n)
		seconds := now.at.Sub(before[i].at).Seconds()
		cpu += (now.cpu - before[i].cpu) / seconds
		packets += (now.packets - before[i].packets) / seconds
	}
	count := float64(len(nodes))
	return metrics{cost("CPU of an idle node", 100*cpu/count, "% of a core"), cost("packets sent by an idle node", packets/count, "per second")}
}

func (r *run) clusterInfoCost(n clusterNode) metric {
	const calls, depth = 5000, 50
	before := r.cpu(n.Server)
	for range calls / depth {
		r.check(n.conn.Pipeline(slices.Repeat([][]string{{"CLUSTER", "INFO"}}, depth)...))
	}
	return cost("CPU per CLUSTER INFO", 1e6*(r.cpu(n.Server)-before)/calls, "µs")
}

var markedAsFailing = regexp.MustCompile(`Marking node (\w+)`)

// killMasters measures the time until all survivors serve again. It fails if kvorum has marked a healthy node as failed since its start.
func (r *run) killMasters(s *side, nodes []clusterNode, replicaOf map[string]clusterNode, count int) metric {
	var victims, successors, survivors []clusterNode
	dead := map[string]bool{}
	for _, n := range nodes {
		if successor, isMaster := replicaOf[n.Port]; isMaster && len(victims) < count {
			victims, successors = append(victims, n), append(successors, successor)
			dead[r.do(n.Server, "CLUSTER", "MYID")] = true
		} else {
			survivors = append(survivors, n)
		}
	}
	seconds := timed(func() {
		r.parallel(count, func(i int) { r.check(victims[i].Stop()) })
		r.awaitField(successors, "INFO replication", "role", "master")
		r.awaitField(survivors, "CLUSTER INFO", "cluster_state", "ok")
	})
	for _, n := range nodes {
		for _, match := range markedAsFailing.FindAllStringSubmatch(n.Log.Text(), -1) {
			r.require(dead[match[1]] || s.role != subject, "%s has marked the healthy node %s as failed", n.Addr, match[1])
		}
	}
	return cost("failover of "+strconv.Itoa(count)+" killed masters", seconds, "s")
}
