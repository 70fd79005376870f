package cluster

import (
	"context"
	"crypto/tls"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"kvorum/admin"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/certs/certstest"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// twoSites is a cluster of three shards at site a, and as many empty nodes at site b. Each site has three hosts.
type twoSites struct {
	*Cluster
	t       *testing.T
	a, b    []*Node
	options admin.Options // of stepwise
	login   []string      // of tool
}

func startSites(t *testing.T, copies int, authority *certstest.Authority, args ...string) *twoSites {
	s := &twoSites{t: t}
	node := func(site string, number int) *Node {
		own := []string{"--cluster-site", site, "--cluster-physical-host", site + strconv.Itoa((number+number/3)%3)}
		return startAs(t, deploy.Spec{Ours: true, Authority: authority}, slices.Concat(own, args)...)
	}
	s.Cluster = start(t, "kkk", strings.Repeat("kkk", copies-1), func(bool, int, bool) *Node {
		s.a, s.b = append(s.a, node("a", len(s.a))), append(s.b, node("b", len(s.b)))
		return s.a[len(s.a)-1]
	})
	return s
}

func addressesOf(nodes []*Node) (list []string) {
	for _, n := range nodes {
		list = append(list, n.address())
	}
	return list
}

func (n *Node) siteStatus() nodeinfo.Status { return nodeinfo.Parse(n.Ask("INFO")) }

// tool runs kvorum cluster with the addresses of some nodes, and expects a status and a match of a pattern. Words after "--" come last.
func (s *twoSites) tool(status int, pattern, command string, nodes ...*Node) string {
	s.t.Helper()
	before, after, _ := strings.Cut(command, " -- ")
	out, got := manage(s.t, true, slices.Concat(strings.Fields(before), addressesOf(nodes), strings.Fields(after), s.login)...)
	if got != status || !regexp.MustCompile("(?s)"+pattern).MatchString(out) {
		s.t.Fatalf("%s: status %d, want %d and %q:\n%s", command, got, status, pattern, out)
	}
	return out
}

type lineWatcher func(string)

func (w lineWatcher) Write(p []byte) (int, error) {
	w(string(p))
	return len(p), nil
}

// interrupted runs an operation, and ends it after the first step that last accepts. It reports whether the operation has finished.
func (s *twoSites) interrupted(op admin.Operation, last func(step string) bool) (out string, finished bool) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	o := s.options
	o.Out = lineWatcher(func(line string) {
		out += line
		if ctx.Err() == nil && strings.HasPrefix(line, ">>> ") && last(line) {
			cancel()
		}
	})
	o.Err, o.Yes = o.Out, true
	_, err := admin.Run(ctx, op, o)
	if err != nil && !strings.Contains(out, "*** Interrupted") {
		s.t.Fatalf("%+v:\n%s", op, out)
	}
	return out, err == nil
}

// stepwise interrupts an operation after each of its steps, and runs it again.
func (s *twoSites) stepwise(op admin.Operation) (all string) {
	s.t.Helper()
	steps := map[string]int{}
	for {
		out, finished := s.interrupted(op, func(step string) bool {
			steps[step]++
			return steps[step] == 1
		})
		all += out
		if finished {
			return all
		}
	}
}

// expectRoles checks that each host of the active site has one master, and that the other nodes are standbys.
func (s *twoSites) expectRoles(active, standbys []*Node) {
	s.t.Helper()
	hosts := map[string]bool{}
	for _, n := range slices.Concat(active, standbys) {
		info, want := n.siteStatus(), nodeinfo.SiteStandby
		if slices.Contains(active, n) {
			want = nodeinfo.SiteActive
		}
		if info.Site.Role != want {
			s.t.Fatalf("%s is %s, want %s", n.address(), info.Site.Role, want)
		}
		if info.IsMaster() {
			hosts[info.PhysicalHost] = true
		}
	}
	if len(hosts) != 3 {
		s.t.Fatalf("the masters are on the hosts %v", hosts)
	}
}

func (s *twoSites) each(do func(*peer.Server) error, nodes ...*Node) {
	s.t.Helper()
	for _, n := range nodes {
		if err := do(n.Server); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *twoSites) clientAt(nodes []*Node) *redis.ClusterClient {
	return client(s.t, s.Cluster, func(o *redis.ClusterOptions) { o.Addrs, o.TLSConfig = addressesOf(nodes), s.options.Dialer.TLS })
}

func (s *twoSites) standbyOf(master *Node) *Node {
	return s.b[slices.IndexFunc(s.b, func(n *Node) bool { return n.Table().Myself().MasterID == master.ID })]
}

func (s *twoSites) addStandbys() {
	s.t.Helper()
	s.tool(0, "becomes a standby of.*In sync", "site add", slices.Concat(s.a[:1], s.b)...)
}

// The commands of the manual in their order. Each is refused where it would do harm, and changes nothing when it is repeated.
func TestSiteCommands(t *testing.T) {
	t.Parallel()
	s := startSites(t, 1, nil)
	a, b := s.a[0], s.b[0]
	fill(t, s.clientAt(s.a), 0, 100)
	s.tool(1, "no standby site", "site status", a)
	s.tool(1, "has no cluster-site", "site add", a, StartNode(t, true))
	s.tool(1, "at most two sites", "site add", a, b, StartNode(t, true, "--cluster-site", "c"))
	s.tool(1, "knows no master", "site add", b, a)
	s.tool(0, "Dry run", "site add --dry-run", a, b)
	s.tool(0, "has no standby", "site add", a, b)
	s.tool(1, "has no standby", "check", a)
	s.tool(1, "not promotable", "site status", b)
	s.tool(1, "has no standby.*Nothing was changed", "site switchover", b)
	s.addStandbys()
	s.tool(0, "covers an outage of.*lag .*Site b is promotable", "site status", b)
	s.tool(0, "0 slaves.*Every master has a standby.*3 hosts", "check", b)
	s.tool(1, "is serving clients", "site promote --accept-loss", b)
	s.tool(0, "active already", "site promote --accept-loss", a)

	b.Must("CONFIG", "SET", "maxmemory", "1", "min-sync-replicas", "1")
	s.tool(1, "has min-sync-replicas 1.*maxmemory.*Nothing was changed", "site switchover", b)
	b.Must("CONFIG", "SET", "maxmemory", "0", "min-sync-replicas", "0")
	s.Replicas = s.b
	w := StartWriters(t, s.Cluster, 1, 30, func(int) bool { return true })
	s.tool(0, "Site b is active, and site a is the standby", "site switchover", b)
	s.expectRoles(s.b, s.a)
	s.tool(0, "active already", "site switchover", b)
	s.interrupted(admin.SiteSwitchover{Node: a.address()}, func(step string) bool { return strings.Contains(step, "FAILOVER") })
	s.tool(1, "but the active site is b", "check", b)
	s.tool(0, "Site b is active", "site switchover", b)
	s.stepwise(admin.SiteSwitchover{Node: a.address()})
	s.expectRoles(s.a, s.b)
	w.End()
	for _, fault := range w.Check() {
		t.Error(fault)
	}

	s.each((*peer.Server).Pause, s.a...)
	s.tool(1, "(last caught up at.*){3}add --accept-loss[.]", "site promote --yes", b)
	if !b.siteStatus().Site.IsStandby() {
		t.Fatal("promote has changed a node without --accept-loss")
	}
	s.tool(0, "Site b is active", "site promote --accept-loss", b)
	s.tool(0, "active already", "site promote --accept-loss", b)
	fill(t, s.clientAt(s.b), 100, 200)
	s.each((*peer.Server).Resume, s.a...)
	s.Until("that the old site is fenced", func() bool { return len(b.siteStatus().Site.FencedPeers) == 3 })
	s.tool(1, "(is fenced.*){3}", "site status", b)
	s.tool(1, "is fenced", "fix", a)
	s.tool(1, "is fenced", "site add", b, a)
	s.tool(1, "is fenced", "site rejoin", a, b)
	s.tool(1, "is serving clients", "site promote --accept-loss", a)
	out := s.tool(0, "(has saved its data.*){3}", "site rejoin", b, a)
	for _, file := range regexp.MustCompile(`/\S+\.rdb`).FindAllString(out, -1) {
		if _, err := os.Stat(file); err != nil {
			t.Error(err)
		}
		if found, _ := filepath.Glob(filepath.Join(filepath.Dir(file), "diverged-*")); found != nil {
			t.Errorf("the reset counts as a lost write: %v", found)
		}
	}
	s.tool(0, `^\[OK\] In sync`, "site rejoin", b, a)
	s.tool(0, "Site a is active", "site switchover", a)
	check(t, s.clientAt(s.a), 200)
}

// Each command is interrupted after each of its steps, with TLS, ACL users and synchronous groups.
func TestSiteCommandsResume(t *testing.T) {
	t.Parallel()
	authority := certstest.New(t)
	s := startSites(t, 2, authority, "--min-sync-replicas", "1", "--masteruser", "ops", "--masterauth", "secret",
		"--user", "ops", "on", ">secret", "~*", "&*", "+@all")
	certificate := authority.Client("client")
	s.options.Dialer.User, s.options.Dialer.Password = "ops", "secret"
	s.options.Dialer.TLS = &tls.Config{ServerName: "localhost", RootCAs: authority.Pool, Certificates: []tls.Certificate{certificate.TLS}}
	s.login = []string{"--user", "ops", "-a", "secret", "--tls", "--cacert", authority.File, "--cert", certificate.Cert, "--key", certificate.Key}
	a, b := s.a[0], s.b[0]
	fill(t, s.clientAt(s.a), 0, 100)

	b.Must("CLUSTER", "SITE", "STANDBY")
	b.Meet(a.Node)
	s.stepwise(admin.SiteAdd{Node: a.address(), New: addressesOf(s.b)})
	s.expectRoles(s.a, s.b)
	s.stepwise(admin.SiteSwitchover{Node: b.address()})
	s.expectRoles(s.b, s.a)
	s.tool(0, "holds in 3 of 3 shards", "check", b)

	// Site b is lost while one group spans both sites, and a standby of another shard is down.
	s.interrupted(admin.SiteSwitchover{Node: a.address()}, func(step string) bool { return strings.Contains(step, "STANDBY") })
	absent := s.a[5]
	s.each((*peer.Server).Kill, slices.Concat(s.b, s.a[5:])...)
	s.tool(1, "is the master already.*add --async", "site promote --accept-loss", a)
	s.stepwise(admin.SitePromote{Node: a.address(), AcceptLoss: true, Async: true})
	s.tool(0, "holds in 2 of 3 shards", "check", a)
	fill(t, s.clientAt(s.a[:5]), 100, 200)

	s.each((*peer.Server).StartAgain, slices.Concat(s.b, s.a[5:])...)
	s.tool(0, "active already", "site promote --accept-loss", absent)
	s.stepwise(admin.SiteRejoin{Node: a.address(), Old: []string{absent.address()}})
	if info := absent.siteStatus(); info.Site.Role != nodeinfo.SiteActive || !info.Link.Up || b.siteStatus().Site.Generation != 0 {
		t.Fatalf("the single node has not returned alone, as a replica: %+v", info.Site)
	}
	s.stepwise(admin.SiteRejoin{Node: a.address(), Old: []string{b.address()}})
	s.tool(0, "Generation 1.*(standby 127.*){6}Site b is promotable", "site status", b)
	check(t, s.clientAt(s.a), 200)
}

// A resharding stops for an absent standby. If it is forced, a promotion names the gap, and also finishes an open migration.
func TestSitePromotionAfterResharding(t *testing.T) {
	t.Parallel()
	s := startSites(t, 1, nil)
	fill(t, s.clientAt(s.a), 0, 300)
	s.addStandbys()
	reshard := "reshard --slots 100 --from " + s.a[0].ID + " --to " + s.a[1].ID
	s.tool(0, "Moving slot 99 ", reshard, s.b[0])
	absent := s.standbyOf(s.a[1])
	s.Until("that the standby knows that it has the moved slots", func() bool {
		return absent.Table().ByID(s.a[1].ID).Slots.Has(99) && len(absent.siteStatus().Site.Missing) == 0
	})
	absent.Must("SAVE")
	absent.Must("CLUSTER", "SAVECONFIG")
	s.each((*peer.Server).Kill, absent)
	s.tool(1, "--ignore-standbys", reshard, s.a[0])
	s.tool(1, "--ignore-standbys", "drain --key-by-key -- "+s.a[1].ID, s.a[0])
	s.tool(0, "Moving slot 199 ", reshard+" --ignore-standbys", s.a[0])
	s.moveKey(2, 0)
	present := slices.DeleteFunc(slices.Clone(s.b), func(n *Node) bool { return n == absent })
	for _, n := range present {
		s.Until("that the standbys have all changes", func() bool {
			table := n.Table()
			master := s.a[slices.IndexFunc(s.a, func(m *Node) bool { return m.ID == table.Myself().MasterID })]
			return table.ByID(s.a[1].ID).Slots.Has(199) && master.siteStatus().Position.Offset <= n.siteStatus().Position.Offset
		})
	}

	s.each((*peer.Server).Kill, s.a...)
	s.tool(1, "no node of this site is reachable.*missing keys of 566. slots", "site promote --accept-loss", present[0])
	s.each((*peer.Server).StartAgain, absent)
	s.tool(1, "missing keys of 100 slots: 100–199.*1 slots that were migrating.*add --accept-missing-slots", "site promote --accept-loss", present[0])
	s.stepwise(admin.SitePromote{Node: absent.address(), AcceptLoss: true, AcceptMissing: true})
	s.tool(0, "All 16384 slots covered", "check", absent)
	r := s.clientAt(s.b)
	for i := range 300 {
		key := "key" + strconv.Itoa(i)
		if reported := slot.Of([]byte(key))/100 == 1; !reported && r.Get(context.Background(), key).Val() != strconv.Itoa(i) {
			t.Errorf("%s is lost", key)
		}
	}
}

// Ordinary commands neither choose standbys nor wait for them.
func TestSiteStandbysInOrdinaryCommands(t *testing.T) {
	t.Parallel()
	s := startSites(t, 1, nil)
	a, master, standby := s.a[0], StartNode(t, true, "--cluster-site", "a"), StartNode(t, true, "--cluster-site", "b")
	s.addStandbys()
	s.tool(0, "(PONG.*){6}", "call -- PING", a)
	s.tool(0, "may stop now", "check --without b1", a)
	s.tool(1, "cannot do without", "spread --avoid a0", a)
	s.tool(1, "needs cluster-site a", "add-node", standby, a)

	s.each((*peer.Server).Pause, s.b...)
	s.tool(0, "Standby .* is unreachable", "check", a)
	s.tool(0, "^No planned failover", "spread", a)
	s.tool(0, "", "backup -- "+t.TempDir(), a)
	s.tool(0, "added correctly", "add-node", master, a)
	s.tool(0, "", "fix", a)
	s.each((*peer.Server).Resume, s.b...)

	reshard := "reshard --slots 1 --from " + a.ID + " --to "
	s.tool(1, master.address()+" has no standby", "check", a)
	s.tool(1, "--ignore-standbys", reshard+master.ID, a)
	s.tool(0, "standby of "+master.address(), "site add", a, standby)
	s.tool(1, "not a master", reshard+standby.ID, a)
	s.tool(1, "has no slots", "site switchover", standby)
	master.Must("CONFIG", "SET", "cluster-allow-replica-migration", "no")
	s.tool(0, "Moving slot 0 ", reshard+master.ID, a)
	s.tool(0, "has no slots", "drain -- "+master.ID, a)
	s.tool(0, "", "del-node -- "+master.ID, a)

	s.each((*peer.Server).Kill, s.b[0])
	for _, n := range append(s.b, standby) {
		s.tool(0, "", "del-node -- "+n.ID, a)
	}
	if out := s.tool(0, "", "check", a); strings.Contains(out, "standby") {
		t.Errorf("the standby site is not gone:\n%s", out)
	}
}

// The active site loses all nodes of one shard. fix does not give its keys up, and the promotion that it names brings them back.
func TestSiteStandbyIsTheLastCopy(t *testing.T) {
	t.Parallel()
	for syncReplicas := range 2 {
		t.Run(strconv.Itoa(syncReplicas), func(t *testing.T) {
			t.Parallel()
			s := startSites(t, 1+syncReplicas, nil, "--min-sync-replicas", strconv.Itoa(syncReplicas))
			fill(t, s.clientAt(s.a), 0, 300)
			s.addStandbys()
			a, lost := s.a[0], s.a[2]
			elsewhere := func(n *Node) bool { return n.Table().Myself().MasterID != lost.ID }
			standbys := slices.DeleteFunc(slices.Clone(s.b), elsewhere)
			s.each((*peer.Server).Kill, append(slices.DeleteFunc(slices.Clone(s.a), elsewhere), lost)...)

			s.tool(1, "last copy.*"+standbys[0].address()+".*--ignore-standbys", "fix --fix-with-unreachable-masters", a)
			s.tool(1, "Covering slot 16383", "fix --fix-with-unreachable-masters --ignore-standbys --dry-run", a)
			for _, n := range s.a[:2] {
				s.Until("that the cluster is down", func() bool { return strings.Contains(n.Ask("CLUSTER", "INFO"), "cluster_state:fail") })
			}
			s.tool(0, "Site b is active", "site promote --accept-loss", standbys[0])
			check(t, s.clientAt(s.b), 300)
		})
	}
}

// Mistakes of an operator before and after a promotion.
func TestSiteCommandsRefuseMistakes(t *testing.T) {
	t.Parallel()
	s := startSites(t, 1, nil)
	a, b := s.a[0], s.b[0]
	s.tool(1, "needs cluster-site b", "create", b, s.b[1], StartNode(t, true, "--cluster-site", "a"))
	s.tool(1, "needs cluster-site a", "add-node --replica", b, a)
	s.addStandbys()
	s.tool(1, "no promotion has left it out", "site rejoin", b, a)

	b.Must("CLUSTER", "RESET", "HARD") // as if it had lost its disk
	s.tool(0, "Forgetting the standby "+b.ID, "site add", a, b)
	s.tool(0, "nothing was changed", "site switchover --dry-run", b)

	heir := s.standbyOf(a)
	a.Must("SET", "b", "kept")
	s.Until("that the standby has the key", func() bool { return heir.Ask("DBSIZE") == "1" })
	for _, n := range []*Node{a, heir} {
		n.Must("CONFIG", "SET", "save", "3600 1")
	}
	s.each((*peer.Server).Pause, s.a...)
	s.tool(0, "Site b is active", "site promote --accept-loss", b)
	s.each((*peer.Server).Resume, s.a...)
	for _, n := range s.a {
		s.Until("that the old site is fenced", func() bool { return n.siteStatus().Site.Role == nodeinfo.SiteFenced })
	}
	for _, n := range []*Node{a, heir} {
		s.Until("that fenced and promoted nodes save", func() bool { return !strings.Contains(n.Ask("INFO", "persistence"), "rdb_saves:0") })
	}
	s.each((*peer.Server).Kill, s.b...)
	s.tool(1, "lack all writes since.*add --accept-split-brain", "site promote --accept-loss", a)
	s.tool(0, "Site a is active", "site promote --accept-loss --accept-split-brain", a)
}

// add-node succeeds although the node to which it has sent the new one is killed at that moment.
func TestAddNodeSurvivesItsPeer(t *testing.T) {
	t.Parallel()
	s := &twoSites{Cluster: Start(t, "kkk", "k"), t: t}
	s.interrupted(admin.AddNode{Node: s.Replicas[0].address(), New: StartNode(t, true).address()}, func(step string) bool {
		if strings.Contains(step, "CLUSTER MEET") {
			s.each((*peer.Server).Kill, s.Replicas[0])
		}
		return false
	})
}
