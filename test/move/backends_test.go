package move

import (
	"strings"
	"testing"

	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// newPairWorld does what newSmallWorld does, with two old servers.
func newPairWorld(t *testing.T, proxies int) (*world, *cluster.Node, client) {
	t.Parallel()
	w := newPlace(t)
	w.cluster = cluster.Start(t, "k", "", "--repl-diskless-sync-delay", "0")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...), peer.StartOracle(t, oldArgs...)}
	w.addPool(proxies)
	w.awaitRunIDs(proxies)
	c := w.connect(w.proxies[0].sock)
	c.Want("SET kept 1", "OK")
	return w, w.cluster.Masters[0], c
}

// edit reloads a proxy with some texts of its file replaced, and waits until the cluster has a report that was written afterwards.
func (w *world) edit(p *proxy, oldAndNew ...string) {
	w.t.Helper()
	w.reload(p, strings.NewReplacer(oldAndNew...).Replace(w.read(p.args[1])), "has been read again")
	node := w.connect(w.cluster.Masters[0].Sock())
	for _, field := range strings.Fields(strings.Trim(node.Ask("HKEYS "+record), "[]")) {
		if !strings.HasSuffix(field, p.sock) {
			continue
		}
		for range 2 { // the first one may have been under way during the reload
			node.Ask("HDEL " + record + " " + field)
			node.AwaitIs("HEXISTS "+record+" "+field, "1")
		}
	}
}

func TestProxyThatChangesDuringTheCopyAbortsTheMigration(t *testing.T) {
	for _, change := range []string{"weight", "database", "server"} {
		t.Run(change, func(t *testing.T) {
			w, _, _ := newPairWorld(t, 1)
			p := w.holdUp("", "DUMP", "kept")
			w.edit(w.proxies[0], map[string][]string{
				"weight":   {":1 server1", ":9 server1"},
				"database": {"  servers:", "  redis_db: 1\n  servers:"},
				"server":   {w.old[1].Sock(), peer.StartOracle(t, oldArgs...).Sock()},
			}[change]...)
			w.finishes(p, 1, "The migration is aborted")
		})
	}
}

func TestProxiesAreComparedWithinTheCutover(t *testing.T) {
	w, _, _ := newPairWorld(t, 1)
	p := w.holdUp("", "min-slaves-to-write", "1000000")
	w.edit(w.proxies[0], "murmur", "md5")
	w.finishes(p, 1, "looks for keys on other servers")
}

// The names, and so the placement, are the same in all files.
func TestProxyWithSwappedServersIsRefused(t *testing.T) {
	for _, options := range []string{"", "--back --yes"} {
		t.Run(options, func(t *testing.T) {
			w, _, _ := newPairWorld(t, 2)
			if options != "" {
				w.imports("", 0, "The cluster has all keys")
			}
			w.edit(w.proxies[1], "server0", "server1", "server1", "server0")
			w.imports(options, 1, "The proxy ", w.proxies[1].sock+" has another server under the name")
		})
	}
}

func TestProxyWithOtherAddressesNeedsInfo(t *testing.T) {
	w, _, _ := newSmallWorld(t)
	w.connect(w.old[0].Sock()).Want("ACL SETUSER blind on >word ~* +@all -info", "OK")
	w.edit(w.proxies[0], "  servers:", "  redis_user: blind\n  redis_auth: word\n  servers:")
	w.imports("--dry-run", 1, "INFO does not show that it is the same")
	w.importsFor(w.proxies[0])
	w.connect(w.old[0].Sock()).Want("ACL SETUSER mover on >word ~* +@all", "OK")
	w.imports("--from-user mover --from-pass word", 0, "The cluster has all keys")
}
