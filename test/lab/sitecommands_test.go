//go:build portable

package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/admin"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client/topology"
	"kvorum/internal/need"
)

// kvorum cluster site, and the other commands of kvorum cluster beside a standby site.

// twoSites is a cluster of three shards at site a, and as many empty nodes at site b. Each site has three hosts.
type twoSites struct {
	*Lab
	a, b []*Service // the masters come first
}

// The layouts of site a.
const (
	asyncShards = "A B C"
	syncShards  = "AB BC CA"
)

func (l *Lab) startSites(layout string) *twoSites {
	needed := "min-sync-replicas 0"
	if layout == syncShards {
		needed = "min-sync-replicas 1"
	}
	s := &twoSites{Lab: l, a: slices.Concat(l.form(layout, "cluster-site a", needed))}
	for _, n := range s.a {
		twin := l.Hosts[3+slices.Index(l.Hosts, n.Host)]
		s.b = append(s.b, twin.startNode("cluster-site b", needed))
	}
	return s
}

// spare starts an empty node on a further host.
func (s *twoSites) spare(site string) *Service {
	return filter(s.Hosts, func(h *Host) bool { return h.services == nil })[0].startNode(fmt.Sprintf("cluster-site %q", site))
}

func setAllPaused(nodes []*Service, paused bool) {
	for _, n := range nodes {
		n.SetPaused(paused)
	}
}

func setKeys(nodes []*Service, from, to int) {
	for i := from; i < to; i++ {
		served(nodes, "SET", fmt.Sprint("key", i), strconv.Itoa(i))
	}
}

func (s *twoSites) checkKeys(nodes []*Service, count int) {
	s.T.Helper()
	for i := range count {
		if by, have := served(nodes, "GET", fmt.Sprint("key", i)); string(have.Str) != strconv.Itoa(i) {
			s.T.Fatalf("key%d is %q at %s", i, have.Str, by)
		}
	}
}

// migrateOneKey leaves the key's slot open.
func (s *Service) migrateOneKey(to *Service) {
	key, login := s.Must("RANDOMKEY").Str, s.Host.localAdmin()
	number := strconv.Itoa(slot.Of(key))
	to.Must("CLUSTER", "SETSLOT", number, "IMPORTING", s.id())
	s.Must("CLUSTER", "SETSLOT", number, "MIGRATING", to.id())
	s.Must("MIGRATE", to.Host.IP().String(), strconv.Itoa(to.Port), string(key), "0", "5000", "AUTH2", login.User, login.Password)
}

func addressesOf(nodes []*Service) (list []string) {
	for _, n := range nodes {
		list = append(list, n.address())
	}
	return list
}

// tool runs kvorum cluster with the addresses of some nodes, and expects a status and a match of a pattern. Words after "--" come last.
func (s *twoSites) tool(status int, pattern, command string, nodes ...*Service) string {
	s.T.Helper()
	before, after, _ := strings.Cut(command, " -- ")
	return s.wantTool(status, pattern, "cluster %s %s %s", before, strings.Join(addressesOf(nodes), " "), after)
}

type lineWatcher func(string)

func (w lineWatcher) Write(p []byte) (int, error) {
	w(string(p))
	return len(p), nil
}

// interrupted runs an operation, and ends it after the first step that last accepts. It reports whether the operation has finished.
func (s *twoSites) interrupted(op admin.Operation, last func(step string) bool) (out string, finished bool) {
	s.T.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	o := admin.Options{Dialer: s.App.Dialer(s.Path("admin.connection"))}
	o.Dialer.Timeout = 0 // the limits of kvorum cluster
	o.Out = lineWatcher(func(line string) {
		out += line
		if ctx.Err() == nil && strings.HasPrefix(line, ">>> ") && last(line) {
			cancel()
		}
	})
	o.Err, o.Yes = o.Out, true
	_, err := admin.Run(ctx, op, o)
	if err != nil && !strings.Contains(out, "*** Interrupted") {
		s.T.Fatalf("%+v:\n%s", op, out)
	}
	return out, err == nil
}

// stepwise interrupts an operation after each of its steps, and runs it again.
func (s *twoSites) stepwise(op admin.Operation) (all string) {
	s.T.Helper()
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
func (s *twoSites) expectRoles(active, standbys []*Service) {
	s.T.Helper()
	hosts := map[string]bool{}
	for _, n := range slices.Concat(active, standbys) {
		info, want := n.Info(), nodeinfo.SiteStandby
		if slices.Contains(active, n) {
			want = nodeinfo.SiteActive
		}
		if info.Site.Role != want {
			s.T.Fatalf("%s is %s, want %s", n.address(), info.Site.Role, want)
		}
		if info.IsMaster() {
			hosts[info.PhysicalHost] = true
		}
	}
	if len(hosts) != 3 {
		s.T.Fatalf("the masters are on the hosts %v", hosts)
	}
}

func (s *twoSites) standbyOf(master *Service) *Service {
	return s.b[slices.IndexFunc(s.b, func(n *Service) bool { return n.table().Myself().MasterID == master.id() })]
}

func (s *twoSites) addStandbys() {
	s.T.Helper()
	s.tool(0, "becomes a standby of.*In sync", "site add", slices.Concat(s.a[:1], s.b)...)
}

// The commands of the manual in their order. Each is refused where it would do harm, and changes nothing when it is repeated.
func TestSiteCommands(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		s := l.startSites(asyncShards)
		a, b := s.a[0], s.b[0]
		setKeys(s.a, 0, 100)
		s.tool(1, "no standby site", "site status", a)
		s.tool(1, "has no cluster-site", "site add", a, s.spare(""))
		s.tool(1, "at most two sites", "site add", a, b, s.spare("c"))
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
		writes := l.startLedger()
		s.tool(0, "Site b is active, and site a is the standby", "site switchover", b)
		s.expectRoles(s.b, s.a)
		s.tool(0, "active already", "site switchover", b)
		s.interrupted(admin.SiteSwitchover{Node: a.address()}, func(step string) bool { return strings.Contains(step, "FAILOVER") })
		s.tool(1, "but the active site is b", "check", b)
		s.tool(0, "Site b is active", "site switchover", b)
		s.stepwise(admin.SiteSwitchover{Node: a.address()})
		s.expectRoles(s.a, s.b)
		writes.close()

		setAllPaused(s.a, true)
		s.tool(1, "(last caught up at.*){3}add --accept-loss[.]", "site promote --yes", b)
		if !b.Info().Site.IsStandby() {
			l.T.Fatal("promote has changed a node without --accept-loss")
		}
		s.tool(0, "Site b is active", "site promote --accept-loss", b)
		s.tool(0, "active already", "site promote --accept-loss", b)
		setKeys(s.b, 100, 200)
		setAllPaused(s.a, false)
		s.until("the old site is fenced", func() bool { return len(b.Info().Site.FencedPeers) == 3 })
		s.tool(1, "(is fenced.*){3}", "site status", b)
		s.tool(1, "is fenced", "fix", a)
		s.tool(1, "is fenced", "site add", b, a)
		s.tool(1, "is fenced", "site rejoin", a, b)
		s.tool(1, "is serving clients", "site promote --accept-loss", a)
		out := s.tool(0, "(has saved its data.*){3}", "site rejoin", b, a)
		for _, file := range regexp.MustCompile(`/\S+\.rdb`).FindAllString(out, -1) {
			if _, err := os.Stat(file); err != nil {
				l.T.Error(err)
			}
			if found, _ := filepath.Glob(filepath.Join(filepath.Dir(file), "diverged-*")); found != nil {
				l.T.Errorf("the reset counts as a lost write: %v", found)
			}
		}
		s.tool(0, `^\[OK\] In sync`, "site rejoin", b, a)
		s.tool(0, "Site a is active", "site switchover", a)
		s.checkKeys(s.a, 200)
	})
}

// Each command is interrupted after each of its steps, with TLS, ACL users and synchronous groups.
func TestSiteCommandsResume(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		l.initNodes("")
		s := l.startSites(syncShards)
		a, b := s.a[0], s.b[0]
		setKeys(s.a, 0, 100)

		b.Must("CLUSTER", "SITE", "STANDBY")
		b.meet(a)
		s.stepwise(admin.SiteAdd{Node: a.address(), New: addressesOf(s.b)})
		s.expectRoles(s.a, s.b)
		s.stepwise(admin.SiteSwitchover{Node: b.address()})
		s.expectRoles(s.b, s.a)
		s.tool(0, "holds in 3 of 3 shards", "check", b)

		// Site b is lost while one group spans both sites, and a standby of another shard is down.
		s.interrupted(admin.SiteSwitchover{Node: a.address()}, func(step string) bool { return strings.Contains(step, "STANDBY") })
		absent := s.a[5]
		Kill(slices.Concat(s.b, s.a[5:])...)
		s.tool(1, "is the master already.*add --async", "site promote --accept-loss", a)
		s.stepwise(admin.SitePromote{Node: a.address(), AcceptLoss: true, Async: true})
		s.tool(0, "holds in 2 of 3 shards", "check", a)
		setKeys(s.a[:5], 100, 200)

		startAll(slices.Concat(s.b, s.a[5:])...)
		s.tool(0, "active already", "site promote --accept-loss", absent)
		s.stepwise(admin.SiteRejoin{Node: a.address(), Old: []string{absent.address()}})
		if info := absent.Info(); info.Site.Role != nodeinfo.SiteActive || !info.Link.Up || b.Info().Site.Generation != 0 {
			l.T.Fatalf("the single node has not returned alone, as a replica: %+v", info.Site)
		}
		s.stepwise(admin.SiteRejoin{Node: a.address(), Old: []string{b.address()}})
		s.tool(0, "Generation 1.*(standby 192.*){6}Site b is promotable", "site status", b)
		s.checkKeys(s.a, 200)
	})
}

// A resharding stops for an absent standby. If it is forced, a promotion names the gap, and also finishes an open migration.
func TestSitePromotionAfterResharding(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		s := l.startSites(asyncShards)
		setKeys(s.a, 0, 300)
		s.addStandbys()
		reshard := "reshard --slots 100 --from " + s.a[0].id() + " --to " + s.a[1].id()
		s.tool(0, "Moving slot 99 ", reshard, s.b[0])
		absent := s.standbyOf(s.a[1])
		s.until("the standby knows that it has the moved slots", func() bool {
			return absent.table().ByID(s.a[1].id()).Slots.Has(99) && len(absent.Info().Site.Missing) == 0
		})
		absent.Must("SAVE")
		absent.Must("CLUSTER", "SAVECONFIG")
		Kill(absent)
		s.tool(1, "--ignore-standbys", reshard, s.a[0])
		s.tool(1, "--ignore-standbys", "drain --key-by-key -- "+s.a[1].id(), s.a[0])
		s.tool(0, "Moving slot 199 ", reshard+" --ignore-standbys", s.a[0])
		s.a[2].migrateOneKey(s.a[0])
		present := slices.DeleteFunc(slices.Clone(s.b), func(n *Service) bool { return n == absent })
		for _, n := range present {
			s.until("the standbys have all changes", func() bool {
				table := n.table()
				master := s.a[slices.IndexFunc(s.a, func(m *Service) bool { return m.id() == table.Myself().MasterID })]
				return table.ByID(s.a[1].id()).Slots.Has(199) && master.Info().Position.Offset <= n.Info().Position.Offset
			})
		}

		Kill(s.a...)
		s.tool(1, "no node of this site is reachable.*missing keys of 566. slots", "site promote --accept-loss", present[0])
		startAll(absent)
		s.tool(1, "missing keys of 100 slots: 100–199.*1 slots that were migrating.*add --accept-missing-slots", "site promote --accept-loss", present[0])
		s.stepwise(admin.SitePromote{Node: absent.address(), AcceptLoss: true, AcceptMissing: true})
		s.tool(0, "All 16384 slots covered", "check", absent)
		for i := range 300 {
			key := fmt.Sprint("key", i)
			if reported := slot.Of([]byte(key))/100 == 1; !reported {
				l.wantServed(key, strconv.Itoa(i))
			}
		}
	})
}

// Ordinary commands neither choose standbys nor wait for them.
func TestSiteStandbysInOrdinaryCommands(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		s := l.startSites(asyncShards)
		a, master, standby := s.a[0], s.spare("a"), s.spare("b")
		s.addStandbys()
		s.tool(0, "(PONG.*){6}", "call -- PING", a)
		s.tool(0, "may stop now", "check --without e.test", a)
		s.tool(1, "cannot do without", "spread --avoid a.test", a)
		s.tool(1, "needs cluster-site a", "add-node", standby, a)

		setAllPaused(s.b, true)
		s.tool(0, "Standby .* is unreachable", "check", a)
		s.tool(0, "^No planned failover", "spread", a)
		s.tool(0, "", "backup -- "+l.T.TempDir(), a)
		s.tool(0, "added correctly", "add-node", master, a)
		s.tool(0, "", "fix", a)
		setAllPaused(s.b, false)

		reshard := "reshard --slots 1 --from " + a.id() + " --to "
		s.tool(1, master.address()+" has no standby", "check", a)
		s.tool(1, "--ignore-standbys", reshard+master.id(), a)
		s.tool(0, "standby of "+master.address(), "site add", a, standby)
		s.tool(1, "not a master", reshard+standby.id(), a)
		s.tool(1, "has no slots", "site switchover", standby)
		master.Must("CONFIG", "SET", "cluster-allow-replica-migration", "no")
		s.tool(0, "Moving slot 0 ", reshard+master.id(), a)
		s.tool(0, "has no slots", "drain -- "+master.id(), a)
		s.tool(0, "", "del-node -- "+master.id(), a)

		ids := topology.AskAll(append(s.b, standby), (*Service).id)
		Kill(s.b[0])
		for _, id := range ids {
			s.tool(0, "", "del-node -- "+id, a)
		}
		if out := s.tool(0, "", "check", a); strings.Contains(out, "standby") {
			l.T.Errorf("the standby site is not gone:\n%s", out)
		}
	})
}

// The active site loses all nodes of one shard. fix does not give its keys up, and the promotion that it names brings them back.
func TestSiteStandbyIsTheLastCopy(t *testing.T) {
	need.Long(t)
	runEach(t, []string{asyncShards, syncShards}, func(l *Lab, layout string) {
		s := l.startSites(layout)
		setKeys(s.a, 0, 300)
		s.addStandbys()
		a, lost := s.a[0], s.a[2]
		elsewhere := func(n *Service) bool { return n.table().Myself().MasterID != lost.id() }
		standbys := slices.DeleteFunc(slices.Clone(s.b), elsewhere)
		Kill(append(slices.DeleteFunc(slices.Clone(s.a), elsewhere), lost)...)

		s.tool(1, "last copy.*"+standbys[0].address()+".*--ignore-standbys", "fix --fix-with-unreachable-masters", a)
		s.tool(1, "Covering slot 16383", "fix --fix-with-unreachable-masters --ignore-standbys --dry-run", a)
		for _, n := range s.a[:2] {
			s.until("the cluster is down", func() bool { return strings.Contains(n.ask("CLUSTER INFO"), "cluster_state:fail") })
		}
		s.tool(0, "Site b is active", "site promote --accept-loss", standbys[0])
		s.checkKeys(s.b, 300)
	})
}

// Mistakes of an operator before and after a promotion.
func TestSiteCommandsRefuseMistakes(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		s := l.startSites(asyncShards)
		a, b := s.a[0], s.b[0]
		s.tool(1, "needs cluster-site b", "create", b, s.b[1], s.spare("a"))
		s.tool(1, "needs cluster-site a", "add-node --replica", b, a)
		s.addStandbys()
		s.tool(1, "no promotion has left it out", "site rejoin", b, a)

		formerID := b.id()
		b.Must("CLUSTER", "RESET", "HARD") // as if it had lost its disk
		s.tool(0, "Forgetting the standby "+formerID, "site add", a, b)
		s.tool(0, "nothing was changed", "site switchover --dry-run", b)

		successor := s.standbyOf(a)
		a.Must("SET", "b", "kept")
		s.until("the standby has the key", func() bool { return successor.keyCount() == 1 })
		for _, n := range []*Service{a, successor} {
			n.Must("CONFIG", "SET", "save", "3600 1")
		}
		setAllPaused(s.a, true)
		s.tool(0, "Site b is active", "site promote --accept-loss", b)
		setAllPaused(s.a, false)
		for _, n := range s.a {
			s.until("the old site is fenced", func() bool { return n.Info().Site.Role == nodeinfo.SiteFenced })
		}
		for _, n := range []*Service{a, successor} {
			s.until("fenced and promoted nodes save", func() bool { return !strings.Contains(n.ask("INFO persistence"), "rdb_saves:0") })
		}
		Kill(s.b...)
		s.tool(1, "lack all writes since.*add --accept-split-brain", "site promote --accept-loss", a)
		s.tool(0, "Site a is active", "site promote --accept-loss --accept-split-brain", a)
	})
}

// add-node succeeds although the node to which it has sent the new one is killed at that moment.
func TestAddNodeSurvivesItsPeer(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		_, replicas := l.form("AD B C")
		s := &twoSites{Lab: l}
		s.interrupted(admin.AddNode{Node: replicas[0].address(), New: s.spare("").address()}, func(step string) bool {
			if strings.Contains(step, "CLUSTER MEET") {
				Kill(replicas[0])
			}
			return false
		})
	})
}
