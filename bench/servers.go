//go:build linux

package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/proc"
	"kvorum/client"
	"kvorum/internal/child"
)

// Starting processes, and asking them. All that is started here ends with the current scope.

// own takes the result of a function of package launch.
func (r *run) own(srv *launch.Server, err error) *launch.Server {
	r.check(err)
	r.cleanup(func() { warn(srv.Stop()) })
	return srv
}

// warn prints an error of a cleanup, which spoils no result.
func warn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
	}
}

func (r *run) start(p launch.Program, flags ...string) *launch.Server {
	return r.own(launch.StartServer(r.ctx, p, flags))
}

// startAll gives each side an empty server.
func (r *run) startAll(sides []*side, flags ...string) []*side {
	for _, s := range sides {
		s.srv = r.start(s.Program, flags...)
	}
	return sides
}

// startFilled gives each side a server with the usual keys.
func (r *run) startFilled(sides []*side, flags ...string) []*side {
	for _, s := range r.startAll(sides, flags...) {
		r.fill(s.srv, setRequest, usualKeys)
	}
	return sides
}

// startCluster gives a side a cluster without replicas.
func (r *run) startCluster(s *side, masters int, flags ...string) {
	r.startClusterWith(s, masters, func() ([]string, error) { return flags, nil })
}

// startClusterWith calls flags for each node.
func (r *run) startClusterWith(s *side, masters int, flags func() ([]string, error)) {
	cluster, err := launch.StartCluster(r.ctx, s.Program, masters, flags)
	r.check(err)
	r.cleanup(func() { warn(cluster.Stop()) })
	s.cluster, s.srv = cluster, cluster.Nodes[0]
}

// prepare calls work for all sides at the same time.
func (r *run) prepare(sides []*side, work func(*side)) []*side {
	r.parallel(len(sides), func(i int) { work(sides[i]) })
	return sides
}

// startGroup starts a master, which comes first, and two replicas.
func (r *run) startGroup(p launch.Program, flags ...string) []*launch.Server {
	master := r.start(p, flags...)
	return r.addReplicas(master, master.Port, p, flags...)
}

// addReplicas starts two replicas that reach a master at a port, and returns the group.
func (r *run) addReplicas(master *launch.Server, port string, p launch.Program, flags ...string) []*launch.Server {
	flags = slices.Concat(flags, []string{"--replicaof", "127.0.0.1", port})
	group := []*launch.Server{master, r.start(p, flags...), r.start(p, flags...)}
	r.awaitGroup(master, group[1], group[2])
	return group
}

// awaitGroup waits until both replicas are in sync, and members of the master's group if it has one.
func (r *run) awaitGroup(master, first, second *launch.Server) {
	r.await(func() bool {
		info := r.info(master, "replication")
		settled := info["sync_promise"] == "" || info["sync_members"] == "3" && info["sync_members_changing"] == "0"
		return settled && r.inSync(first) && r.inSync(second) && r.do(master, "WAIT", "2", "100") == "2"
	})
}

// follow makes a server a replica, and waits for the end of the full resync.
func (r *run) follow(replica, master *launch.Server) {
	r.do(replica, "REPLICAOF", "127.0.0.1", master.Port)
	r.await(func() bool { return r.inSync(replica) })
}

func (r *run) inSync(replica *launch.Server) bool {
	return r.info(replica, "replication")["master_link_status"] == "up"
}

func (r *run) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(r.ctx, program, args...)
	cmd.WaitDelay = time.Second
	return cmd
}

// output runs a program to its end.
func (r *run) output(cmd *exec.Cmd) string {
	out, err := cmd.CombinedOutput()
	r.require(err == nil, "%v: %v: %s", cmd, err, out[max(len(out)-1000, 0):])
	return string(out)
}

// daemon starts a program that is no Redis server.
func (r *run) daemon(cmd *exec.Cmd) *child.Process {
	p, err := child.Start(cmd, &child.Log{})
	r.check(err)
	r.cleanup(func() { _ = p.Kill() }) // fails if the process has ended
	return p
}

// tempDir makes a directory in parent, or in the default place if that is empty.
func (r *run) tempDir(parent string) string {
	dir, err := os.MkdirTemp(parent, "kvorum-bench-")
	r.check(err)
	r.cleanup(func() { warn(os.RemoveAll(dir)) })
	return dir
}

func (r *run) freePort() string {
	port, err := launch.FreePort()
	r.check(err)
	return port
}

// otherPort returns the same process as reached on the port that a directive names.
func (r *run) otherPort(srv *launch.Server, directive string) *launch.Server {
	_, port, _ := strings.Cut(r.do(srv, "CONFIG", "GET", directive), "\n")
	return &launch.Server{Process: srv.Process, Addr: "127.0.0.1:" + port, Port: port, InfoAddr: srv.InfoAddr}
}

func (r *run) dial(srv *launch.Server) *load.Client {
	c, err := load.Dial(srv.Addr)
	r.check(err)
	r.cleanup(c.Close)
	return c
}

func (r *run) do(srv *launch.Server, args ...string) string {
	reply, err := srv.Do(args...)
	r.check(err)
	return reply
}

func (r *run) number(srv *launch.Server, args ...string) int {
	n, err := strconv.Atoi(r.do(srv, args...))
	r.check(err)
	return n
}

func (r *run) info(srv *launch.Server, section string) client.Info {
	return client.ParseInfo(r.do(srv, "INFO", section))
}

// requireKeys checks the number of keys that some servers have together.
func (r *run) requireKeys(want int, servers ...*launch.Server) {
	have := 0
	for _, srv := range servers {
		have += r.number(srv, "DBSIZE")
	}
	r.require(have == want, "found %d keys instead of %d", have, want)
}

// resident returns the RSS of a server in bytes.
func (r *run) resident(srv *launch.Server) float64 {
	size, err := proc.Resident(srv.Pid())
	r.check(err)
	return float64(size)
}

// peakMB returns the largest RSS that a process has had.
func (r *run) peakMB(p *child.Process) float64 {
	size, err := proc.Peak(p.Pid())
	r.check(err)
	return float64(size) / 1e6
}

// peakGrowth returns the most bytes by which the RSS of a server grows during work.
func (r *run) peakGrowth(srv *launch.Server, work func()) float64 {
	var sizes []int64
	sample := func() {
		size, err := proc.ResidentFast(srv.Pid())
		r.check(err)
		sizes = append(sizes, size)
	}
	sample()
	stop := r.every(20*time.Millisecond, sample)
	work()
	stop()
	return float64(slices.Max(sizes) - sizes[0])
}
