package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/admin/bootstrap"
	kvclient "kvorum/client"
	"kvorum/client/topology"
	"kvorum/internal/wait"
	"kvorum/programs/kube/reconfigure"
	"kvorum/rules/placement"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// site is a list of empty nodes on three loopback addresses, host after host.
type site struct {
	bootstrap.Cluster
	t     *testing.T
	ctx   context.Context
	nodes []deploy.Node
	args  [][]string
}

func startSite(t *testing.T, perHost int, args func(host string) []string) *site {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	s := &site{t: t, ctx: ctx, Cluster: bootstrap.Cluster{Replicas: perHost - 1, Create: true, Repair: true, Logf: t.Logf}}
	s.Dialer = func() (kvclient.Dialer, error) { return kvclient.Dialer{}, nil }
	for i := range 3 * perHost {
		host := fmt.Sprintf("127.0.0.%d", 1+i/perHost)
		s.args = append(s.args, append(deploy.InCluster(t, 5000), "--bind-source-addr", host))
		if args != nil {
			s.args[i] = append(s.args[i], args(host)...)
		}
		s.nodes = append(s.nodes, deploy.Spec{Ours: true, Host: host}.Server(t, s.args[i]...))
		s.Nodes = append(s.Nodes, kvclient.Address(host, s.nodes[i].Port))
	}
	return s
}

// replace starts an empty node at the address of one that was killed.
func (s *site) replace(i int) {
	s.nodes[i] = deploy.Spec{Ours: true, Host: s.nodes[i].Host, Port: s.nodes[i].Port}.Server(s.t, s.args[i]...)
}

func (s *site) step() error {
	survey := s.Survey(s.Nodes)
	defer survey.Close()
	return s.Step(survey)
}

// wantWhole checks that the cluster consists of the listed nodes, and that no host has two nodes of a shard.
func (s *site) wantWhole() {
	s.t.Helper()
	deploy.AwaitSettled(s.t, s.nodes...)
	survey := s.Survey(s.Nodes)
	defer survey.Close()
	for _, master := range survey.Serving() {
		hosts := map[string]bool{master.Host: true}
		for _, replica := range survey.ReplicasOf(master.ID) {
			hosts[replica.Host] = true
		}
		if len(hosts) != 1+s.Replicas || len(master.Table) != len(s.nodes) {
			s.t.Fatalf("the shard of %s:\n%s", master.Name, s.nodes[0].Ask("CLUSTER", "NODES"))
		}
	}
}

// All hosts run the bootstrap at once. Then the first host, which would found the cluster, is replaced by an empty one.
func TestBootstrapFormsOnceAndRefillsAReplacedHost(t *testing.T) {
	t.Parallel()
	named := func(host string) []string { return []string{"--cluster-announce-hostname", host} }
	for name, tc := range map[string]struct {
		perHost int
		args    func(string) []string
	}{
		"nameless": {2, nil},
		"named":    {2, named},
		"synchronous": {3, func(host string) []string {
			return append(named(host), "--min-sync-replicas", "1", "--appendonly", "yes")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, tc.perHost, tc.args)
			must(t, errors.Join(topology.AskAll(slices.Repeat([]context.Context{s.ctx}, 3), s.Form)...))
			s.wantWhole()
			s.nodes[0].Must("SET", "b", "kept")
			s.wantWhole()

			for i := range tc.perHost {
				must(t, s.nodes[i].Kill())
				s.replace(i)
			}
			must(t, s.Form(s.ctx))
			s.wantWhole()
			must(t, s.step())
			if !slices.ContainsFunc(s.nodes, func(n deploy.Node) bool { v, _ := n.Do("GET", "b"); return string(v.Str) == "kept" }) {
				t.Error("the key is lost")
			}
			for _, n := range s.nodes {
				wait.For(t, "the groups forget the lost nodes", func() bool { return !strings.Contains(n.Ask("INFO", "replication"), "state=away") })
			}
		})
	}
}

// One node has its slots, and it is not the one that the layout names now. Each node has a caller of its own, as in the chart.
func TestBootstrapFinishesAnInterruptedFormation(t *testing.T) {
	t.Parallel()
	s := startSite(t, 2, nil)
	s.nodes[1].Must("CLUSTER", "ADDSLOTSRANGE", "0", "5460")
	must(t, errors.Join(topology.AskAll([]int{0, 1, 2, 3, 4, 5}, func(i int) error { return s.Join(s.ctx, i) })...))
	s.wantWhole()
}

func TestBootstrapSaysWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	s := startSite(t, 1, nil)
	s.Nodes[0] = "localhost:" + strconv.Itoa(s.nodes[0].Port)
	wantUntouched := func(reason string) {
		t.Helper()
		if err := s.step(); !strings.Contains(fmt.Sprint(err), reason) {
			t.Errorf("have %v, want %s", err, reason)
		}
		if table := s.nodes[0].Table(); len(table) > 1 || table[0].Slots.Len() > 0 {
			t.Fatalf("a cluster was founded although %s", reason)
		}
	}
	must(t, s.nodes[2].Kill())
	wantUntouched(s.Nodes[2] + " does not answer")
	s.replace(2)
	s.nodes[2].Must("CLUSTER", "ADDSLOTS", "16000")
	wantUntouched(s.Nodes[2] + " has keys or slots already")
	s.nodes[2].Must("CLUSTER", "RESET")

	closed := strconv.Itoa(peer.ReservePort(t))
	s.nodes[1].Must("CONFIG", "SET", "cluster-announce-bus-port", closed)
	wait.For(t, "the bus port is named", func() bool {
		return strings.Contains(fmt.Sprint(s.step()), s.Nodes[1]+" at its cluster bus port "+closed)
	})
	s.nodes[1].Must("CONFIG", "SET", "cluster-announce-bus-port", "0")
	must(t, s.Form(s.ctx))
}

// wantSafe checks that some of the nodes are a cluster that survives the loss of any domain.
func (s *site) wantSafe(level placement.Level, nodes []deploy.Node) {
	s.t.Helper()
	deploy.AwaitSettled(s.t, nodes...)
	survey := s.Survey(s.Nodes[:len(nodes)])
	defer survey.Close()
	if verdict := bootstrap.Placement(survey.Members).Verdict(level); !verdict.Survives() {
		s.t.Fatalf("%v\n%s", verdict, nodes[0].Ask("CLUSTER", "NODES"))
	}
}

// labelled gives the nodes of a site these labels, in their order.
func labelled(directive, labels string) func(string) []string {
	return func(string) []string {
		label := labels[:1]
		labels = labels[1:]
		return []string{"--" + directive, label}
	}
}

func TestCreatePlacesByZone(t *testing.T) {
	t.Parallel()
	s := startSite(t, 2, labelled("availability-zone", "ABACBC"))
	wantManager(t, 0, "survives the loss of any zone", append([]string{"create", "--replicas", "1", "--yes"}, s.Nodes...)...)
	s.wantSafe(placement.Zone, s.nodes)
}

func TestAddNodePlacesByHostAndWarns(t *testing.T) {
	t.Parallel()
	s := startSite(t, 2, labelled("cluster-physical-host", "abcabc"))
	mustManage(t, true, append([]string{"create", "--yes"}, s.Nodes[:3]...)...)
	wantManager(t, 0, "No placement of four masters on three hosts is safe", "add-node", s.Nodes[3], s.Nodes[0], "--dry-run")
	wantManager(t, 0, "Losing host a would stop the shard", "add-node", s.Nodes[3], s.Nodes[0], "--dry-run",
		"--replica", "--master-id", s.nodes[0].Ask("CLUSTER", "MYID"))
	for _, added := range s.Nodes[3:] {
		if out := mustManage(t, true, "add-node", added, s.Nodes[0], "--replica"); strings.Contains(out, "Losing host") {
			t.Error(out)
		}
	}
	s.wantSafe(placement.Host, s.nodes)
}

func TestDelNodePlacesOrphansByHost(t *testing.T) {
	t.Parallel()
	s := startSite(t, 2, labelled("cluster-physical-host", "abcbaa"))
	mustManage(t, true, append([]string{"create", "--yes"}, s.Nodes[:3]...)...)
	mustManage(t, true, "add-node", s.Nodes[3], s.Nodes[0])
	gone := s.nodes[3].Ask("CLUSTER", "MYID")
	for _, orphan := range s.Nodes[4:] {
		mustManage(t, true, "add-node", orphan, s.Nodes[0], "--replica", "--master-id", gone)
	}
	out := mustManage(t, true, "del-node", s.Nodes[0], gone)
	for _, master := range s.Nodes[1:3] {
		if !strings.Contains(out, "as replica of "+master) {
			t.Errorf("%s has got no replica:\n%s", master, out)
		}
	}
}

// What the pods and jobs of the chart do: six pods become ten, a master's pod ends, and six pods leave.
func TestChartPlacesPodsByHostWhenItResizes(t *testing.T) {
	t.Parallel()
	s := startSite(t, 4, labelled("cluster-physical-host", "aabbccaabcxx"))
	all := s.Nodes[:10]
	join := func(pods ...int) {
		must(t, errors.Join(topology.AskAll(pods, func(i int) error { return s.Join(s.ctx, i) })...))
	}
	s.Nodes, s.Replicas = all[:6], 1
	join(0, 1, 2, 3, 4, 5)
	s.wantSafe(placement.Host, s.nodes[:6])

	s.Nodes = all
	join(6, 7, 8, 9)
	must(t, reconfigure.Resize(s.ctx, &s.Cluster, nil, false))
	s.wantSafe(placement.Host, s.nodes[:10])

	s.nodes[0].Must("ACL", "SETUSER", "local-only")
	ending, log := s.Cluster, ""
	ending.Logf = func(format string, args ...any) { log += fmt.Sprintf(format+"\n", args...) }
	reconfigure.StepDown(&ending, 0)
	if !strings.Contains(log, "local-only") {
		t.Errorf("no warning of the user that the replica lacks:\n%s", log)
	}
	if !s.nodes[0].Table().Myself().IsReplica() {
		t.Error("the master has not stepped down")
	}
	deploy.AwaitSettled(t, s.nodes[:10]...)

	s.Nodes, s.Replicas = all[:4], 0 // one of the masters that remain has a pod that leaves
	must(t, reconfigure.Resize(s.ctx, &s.Cluster, all[4:], false))
	deploy.AwaitSettled(t, s.nodes[:4]...)
}

// A master with min-sync-replicas takes no slots without its replicas. Here it also lacks the AOF of the others.
func TestChartGivesANewShardItsReplicasFirst(t *testing.T) {
	t.Parallel()
	s := startSite(t, 3, func(string) []string { return []string{"--min-sync-replicas", "1"} })
	all := s.Nodes[:8]
	s.Nodes, s.Replicas = all[:6], 1
	must(t, s.Form(s.ctx))
	deploy.AwaitSettled(t, s.nodes[:6]...)
	for _, n := range s.nodes[:6] {
		n.Must("CONFIG", "SET", "appendonly", "yes")
	}

	s.Nodes = all
	wantShards := func(count int) {
		t.Helper()
		deploy.AwaitSettled(t, s.nodes[:8]...)
		survey := s.Survey(s.Nodes)
		defer survey.Close()
		for _, master := range survey.Serving() {
			if len(survey.Serving()) != count || len(survey.ReplicasOf(master.ID)) != 1 || master.Info.Keys() > 0 {
				t.Fatalf("%d keys on %s:\n%s", master.Info.Keys(), master.Name, s.nodes[0].Ask("CLUSTER", "NODES"))
			}
		}
	}
	if err := reconfigure.Resize(s.ctx, &s.Cluster, nil, false); !strings.Contains(fmt.Sprint(err), "updateJob.force=true") {
		t.Fatalf("no refusal: %v", err)
	}
	wantShards(3)
	must(t, reconfigure.Resize(s.ctx, &s.Cluster, nil, true))
	wantShards(4)
}
