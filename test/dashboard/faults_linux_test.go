package dashboard

// The faults of TestFirstRemedyWorks.

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"kvorum/certs"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/programs/cmdline/link"
	"kvorum/test/deploy"
	"kvorum/test/netns"
	"kvorum/test/peer"
)

// longTimeoutMs is a failure timeout that no overloaded machine reaches.
const longTimeoutMs = 60_000

func (in *incident) write(path string, content []byte) string {
	in.must(os.WriteFile(path, content, 0o600))
	return path
}

func (in *incident) connects(c link.Connection, s *server) {
	in.asks(s, "--connection", in.write(filepath.Join(in.TempDir(), "admin.connection"), []byte(c.Text())))
}

func (s *server) awaitInfo(line string) {
	s.t.Helper()
	wait.For(s.t, "INFO has "+line, func() bool { return strings.Contains(s.ask("INFO"), line) })
}

// replicaOf starts a replica, and waits for its link.
func (in *incident) replicaOf(master *server, args ...string) *server {
	replica := startServer(in, here, true, append(args, "--replicaof", master.host, master.port)...)
	replica.awaitInfo("master_link_status:up")
	return replica
}

// nodeOn starts a cluster node on an address of loopback.
func (in *incident) nodeOn(host string, timeoutMs int, args ...string) deploy.Node {
	return deploy.Spec{Ours: true, Host: host}.Server(in, slices.Concat(deploy.InCluster(in, timeoutMs), []string{"--bind-source-addr", host}, args)...)
}

// The operator names the dead host, so the others are found through the connection file.
func deadHost(in *incident) {
	named := []string{"--cluster-announce-hostname", "localhost"}
	a, b := in.nodeOn(here, longTimeoutMs, named...), in.nodeOn(machine(1), longTimeoutMs)
	replica := in.nodeOn(here, longTimeoutMs, named...)
	deploy.Form([][]deploy.Node{{b, a, replica}})
	in.must(a.Kill())
	in.must(replica.Kill())

	byName := asServer(a)
	byName.host = "localhost"
	in.connects(link.Connection{Addresses: []string{byName.address(), asServer(b).address()}}, byName)
	out := awaitStatus(in.T, strings.Join(in.args, " "), 1, "Host localhost appears to be down", "- Replica "+byName.address()+" is unreachable")
	if strings.Count(string(out), "\n[") != 1 || strings.Contains(string(out), here+":") {
		in.Errorf("want one problem, and no IP address of that host:\n%s", out)
	}
	// One shard survives no host's loss. That is another problem, unless all nodes share a machine.
	b.Must("CONFIG", "SET", "cluster-physical-host", "one")
	in.advice, in.byHand = "start its services", func() {
		in.must(a.StartAgainWith("--cluster-physical-host", "one"))
		in.must(replica.StartAgainWith("--cluster-physical-host", "one"))
	}
}

// Each shard loses a member: one its master, and the others a replica.
func powerLoss(in *incident) {
	start := func() deploy.Node {
		return in.nodeOn(here, 3000, "--min-sync-replicas", "1", "--appendonly", "yes", "--cluster-allow-replica-migration", "no")
	}
	shards := [][]deploy.Node{{start(), start(), start()}, {start(), start(), start()}, {start(), start(), start()}}
	deploy.Form(shards)
	someoneReplies := func(shard []deploy.Node, reply string, words ...string) {
		wait.For(in, reply, func() bool {
			return slices.ContainsFunc(shard, func(n deploy.Node) bool { return n.Ask(words...) == reply })
		})
	}
	someoneReplies(shards[0], "OK", "SET", nightKey, "kept")
	var lost []string
	for i, shard := range shards {
		lost = append(lost, shard[i].Ask("CLUSTER", "MYID"))
	}
	for _, n := range slices.Concat(shards...) {
		in.must(n.Pause()) // so that none outlives the others
	}
	for _, n := range slices.Concat(shards...) {
		in.must(n.Kill())
	}
	for i := range shards {
		shards[i] = slices.Delete(shards[i], i, i+1)
	}
	survivors := slices.Concat(shards...)
	for _, n := range survivors {
		in.must(n.StartAgain())
	}

	in.asks(asServer(survivors[0]))
	in.advice, in.then = "before you add replacements", func() {
		someoneReplies(shards[0], "kept", "GET", nightKey)
		deploy.AwaitSettled(in, survivors...)
		for _, n := range survivors {
			for _, id := range lost {
				n.Ask("CLUSTER", "FORGET", id) // another node may have told it already
			}
		}
		for _, shard := range shards {
			added := start()
			added.Join(survivors...)
			wait.For(in, "the replacement follows", func() bool {
				return slices.ContainsFunc(shard, func(n deploy.Node) bool { return added.Ask("CLUSTER", "REPLICATE", n.Ask("CLUSTER", "MYID")) == "OK" })
			})
		}
	}
}

func changedAddresses(announced bool) func(*incident) {
	return func(in *incident) {
		shards := [][]deploy.Node{{in.nodeOn(machine(1), 3000)}, {in.nodeOn(machine(2), 3000)}, {in.nodeOn(machine(3), 3000)}}
		deploy.Form(shards)
		for _, shard := range shards {
			shard[0].Must("CLUSTER", "SAVECONFIG")
			in.must(shard[0].Kill())
		}
		var moved []string
		for i, shard := range shards {
			s := asServer(shard[0])
			s.host = machine(4 + i)
			args := []string{"--bind", s.host, "--bind-source-addr", s.host}
			if announced {
				args = append(args, "--cluster-announce-ip", s.host)
			}
			in.must(s.StartAgainWith(args...))
			moved = append(moved, s.address())
		}
		in.args, in.addresses = moved[:1], strings.Join(moved[1:], " ")
	}
}

// network returns hosts from 1 on. The operator is on host 0.
func (in *incident) network(hosts int) (*netns.Network, func(host int) deploy.Spec) {
	n := netns.New(in, 1, 1+hosts)
	in.statusOn = n.Enter(0)
	return n, func(host int) deploy.Spec { return deploy.Spec{Ours: true, Under: n.Enter(host), Host: n.Host(host)} }
}

func (in *incident) cuts(way *netns.Way) {
	way.Blocked.Store(true)
	in.advice, in.byHand = "Repair the network", func() { way.Blocked.Store(false) }
}

func cutClusterLink(in *incident) {
	network, on := in.network(3)
	var shards [][]deploy.Node
	for host := 1; host <= 3; host++ {
		shards = append(shards, []deploy.Node{on(host).Server(in, deploy.InCluster(in, 2000)...)})
	}
	deploy.Form(shards)
	in.cuts(network.Way(1, 2))
	in.asks(asServer(shards[2][0]))
}

// The Sentinel takes the master for dead.
func cutSentinelLink(in *incident) {
	network, on := in.network(2)
	master := on(1).Server(in)
	replica := on(1).Server(in, "--replicaof", master.Host, strconv.Itoa(master.Port), "--replica-priority", "0")
	deploy.AwaitSettled(in, master, replica)
	sentinel := asServer(on(2).Sentinel(in, deploy.Monitor(masterName, master.Host, master.Port, 1, "down-after-milliseconds 2000")...))
	sentinel.awaitInfo("slaves=1")
	in.cuts(network.Way(1, 2))
	in.asks(sentinel)
}

func protectedReplica(in *incident) {
	network, on := in.network(2)
	master := asServer(on(1).Server(in))
	asServer(on(2).Server(in, "--replicaof", master.host, master.port, "--protected-mode", "yes", "--bind", "*")).awaitInfo("master_link_status:up")
	in.asks(master)
	in.advice, in.commandOn = "run on host "+network.Host(2), network.Enter(2)
}

func clonedNode(in *incident) {
	dir, copied := in.TempDir(), in.TempDir()
	original := in.nodeOn(here, longTimeoutMs, "--dir", dir, "--cluster-announce-ip", here)
	deploy.Form([][]deploy.Node{{original}})
	original.Must("SET", nightKey, "kept")
	original.Must("SAVE")
	original.Must("CLUSTER", "SAVECONFIG")
	in.must(original.Pause()) // no file is renamed during the copy
	in.must(os.CopyFS(copied, os.DirFS(dir)))
	in.must(original.Resume())
	clone := in.nodeOn(here, longTimeoutMs, "--dir", copied)
	in.asks(asServer(clone))
	in.advice, in.then = "kvorum cluster add-node", func() {
		in.must(exec.Command(peer.Binary(in), "cluster", "add-node", asServer(clone).address(), asServer(original).address()).Run())
		asServer(original).want("kept", "GET", nightKey)
	}
}

func unassignedSlot(in *incident) {
	n := in.nodeOn(here, longTimeoutMs)
	deploy.Form([][]deploy.Node{{n}})
	n.Must("CLUSTER", "DELSLOTS", "7")
	in.asks(asServer(n))
}

// A certificate is valid from an hour ago, so its last six minutes are in its last tenth.
func oldCertificate(expired bool) func(*incident) {
	return func(in *incident) {
		dir := in.TempDir()
		ca, caKey, err := certs.NewAuthority("test")
		in.must(err)
		issue := func(left time.Duration) {
			cert, key, err := certs.Issue(ca, caKey, time.Now().Add(left))
			in.must(err)
			in.write(dir+"/host.key", key)
			in.write(dir+"/host.crt", cert)
		}
		if expired {
			issue(-time.Minute)
		} else {
			issue(6 * time.Minute)
		}
		port := strconv.Itoa(peer.ReservePort(in))
		s := startServer(in, here, true, "--tls-port", port, "--tls-cert-file", dir+"/host.crt", "--tls-key-file", dir+"/host.key", "--tls-auth-clients", "no")
		s.port = port
		in.asks(s, "--tls", "--cacert", in.write(dir+"/ca.crt", ca))
		in.advice, in.byHand = "Replace the certificate files", func() { issue(1000 * time.Hour) }
	}
}

// guardedPair starts a master with a password, its replica and a Sentinel.
func (in *incident) guardedPair(replicaArgs ...string) (master, replica *server) {
	master = startServer(in, here, true, "--requirepass", "sesame")
	replica = in.replicaOf(master, append(replicaArgs, "--masterauth", "sesame")...)
	deploy.Spec{Ours: true}.Sentinel(in, "sentinel monitor shop "+here+" "+master.port+" 1", "sentinel auth-pass shop sesame")
	in.asks(master, "-a", "sesame")
	return master, replica
}

func openReplica(in *incident) {
	master, replica := in.guardedPair()
	in.advice, in.byHand = "the same requirepass and masterauth", func() {
		for _, s := range []*server{master, replica} {
			s.want("OK", "CONFIG", "SET", "requirepass", "sesame", "masterauth", "sesame")
		}
	}
}

func masterWithoutCredentials(in *incident) {
	master, _ := in.guardedPair("--requirepass", "sesame")
	in.advice, in.byHand = "Set masterauth", func() { master.want("OK", "CONFIG", "SET", "masterauth", "sesame") }
}

func wrongMasterauth(in *incident) {
	master := startServer(in, here, true, "--requirepass", "sesame")
	replica := startServer(in, here, true, "--requirepass", "sesame", "--masterauth", "old", "--replicaof", master.host, master.port)
	in.asks(replica, "-a", "sesame")
	in.advice, in.byHand = "Set its masterauth", func() { replica.want("OK", "CONFIG", "SET", "masterauth", "sesame") }
}

func asynchronousReplacement(in *incident) {
	nodes := deploy.Group(in, "kkk", "--min-sync-replicas", "1")
	in.must(nodes[2].Kill())
	deploy.Spec{Ours: true, Port: nodes[2].Port, File: []string{"replicaof " + here + " " + strconv.Itoa(nodes[0].Port)}}.Server(in)
	in.asks(asServer(nodes[0]))
}

// The command needs the password of the connection file.
func tooFewReplicas(in *incident) {
	master := startServer(in, here, true, "--requirepass", "sesame", "--min-replicas-to-write", "1")
	in.connects(link.Connection{Password: "sesame"}, master)
	in.then = func() { master.want("OK", "SET", nightKey, "1") }
}

// The master has a new disk, and is the only server that the operator names.
func emptyMaster(in *incident) {
	master := startServer(in, here, true)
	master.want("OK", "SET", nightKey, "kept")
	replica := in.replicaOf(master)
	master.kill()
	in.must(master.StartAgainWith("--dir", in.TempDir()))
	in.asks(master)
	in.advice, in.byHand = "Promote that replica", func() {
		replica.want("OK", "REPLICAOF", "NO", "ONE")
		master.want("OK", "REPLICAOF", replica.host, replica.port)
		wait.For(in, "the key is back", func() bool { return master.ask("GET", nightKey) == "kept" })
	}
}

func failedSnapshot(in *incident) {
	s := startServer(in, here, true, "--save", "3600 1", "--rdbcompression", "no")
	s.awaitInfo("disk_available_bytes:")
	s.want("1000001", "SETRANGE", "large", "1000000", "x")
	limitFiles(s, 64<<10)
	s.ask("BGSAVE")
	in.asks(s)
	in.advice, in.byHand = "free disk space", func() { limitFiles(s, unix.RLIM_INFINITY) }
}

func exhaustedMemory(in *incident) {
	s := startServer(in, here, true)
	s.want("8000001", "SETRANGE", "large", "8000000", "x")
	s.want("OK", "CONFIG", "SET", "maxmemory", "4mb")
	in.asks(s)
}

// The host reboots, and the backup does not start again.
func stoppedBackup(in *incident) {
	dir, repository := in.TempDir(), in.TempDir()
	s := startServer(in, here, true, "--dir", dir)
	run := func() *child.Process {
		backup, err := child.Start(exec.Command(peer.Binary(in), "backup", "run", repository, "--from", s.address()), &child.Log{})
		in.must(err)
		in.Cleanup(func() { backup.End(time.Minute, true) })
		s.awaitInfo("backup_link:connected")
		return backup
	}
	awaitMarks := func(count int) {
		wait.For(in, "the mark of the backup", func() bool { marks, _ := filepath.Glob(dir + "/backup-*.seen"); return len(marks) == count })
	}
	run().End(time.Minute, false)
	s.awaitInfo("backup_link:gone")
	s.want("OK", "CONFIG", "RESETSTAT") // the other remedy
	s.awaitInfo("backup_link:none")
	awaitMarks(0)

	run().End(time.Minute, false)
	awaitMarks(1)
	s.kill()
	in.must(s.StartAgain())
	in.asks(s)
	in.advice, in.byHand = "Start kvorum backup run again", func() { run() }
}
