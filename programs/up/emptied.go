package up

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/base/quote"
	"kvorum/base/vfs"
)

// A master that has lost its data files starts empty, and its first write makes the replicas discard their keys. A cluster or a
// synchronous group replaces such a master by itself. Elsewhere only this program knows the replicas, so it does not start the master.

// startsAsEmptiedMaster reports whether a server would take writes without its former keys. One whose files are as it has left them is
// rightly empty, or recovers its keys from the replicas.
func (n *node) startsAsEmptiedMaster() bool {
	if !n.hasData() {
		return false
	}
	if cfg := n.nextConfig(); cfg.Bool("cluster-enabled") || cfg.Int("min-sync-replicas") > 0 {
		return false
	}
	data := n.nextData()
	return n.nextMaster() == 0 && !data.Own && data.IsEmpty(vfs.OS{})
}

// replicasWithData returns the servers that start with keys as replicas of a master, also through other replicas.
func replicasWithData(master *node, nodes []*node) (found []*node) {
	chain := []*node{master}
	for i := 0; i < len(chain); i++ { // each server has one master, and the first has none, so there is no cycle
		for _, n := range nodes {
			if !n.hasData() || n.nextMaster() != chain[i].port {
				continue
			}
			chain = append(chain, n)
			if !n.nextData().IsEmpty(vfs.OS{}) {
				found = append(found, n)
			}
		}
	}
	return found
}

// checkEmptiedMasters returns an error if a start of all servers would put the keys of replicas at risk.
func checkEmptiedMasters(nodes []*node) error {
	for _, master := range nodes {
		if !master.startsAsEmptiedMaster() {
			continue
		}
		replicas := replicasWithData(master, nodes)
		if len(replicas) == 0 {
			continue
		}
		offset := func(n *node) int64 { return n.nextData().Record.Replication.Position.Offset }
		newest := slices.MaxFunc(replicas, func(a, b *node) int { return cmp.Compare(offset(a), offset(b)) })
		keep := fmt.Sprintf("cp -a %s %s", dataFiles(newest), quote.Shell(master.workDir()))
		if blank := dataFiles(master); blank != "" {
			keep = fmt.Sprintf("rm -r %s && %s", blank, keep)
		}
		return fmt.Errorf("%s. Choose one, and start again:\n  keep the keys of %d:  %s\n  discard all keys:  rm -r %s",
			emptiedText(master), newest.port, keep, dataFiles(replicas...))
	}
	return nil
}

// checkEmptiedRestart is checkEmptiedMasters for a server that has crashed while the others run.
func (r *run) checkEmptiedRestart(master *node) error {
	atRisk := func(n *node) bool {
		return n != master && r.sourceOf(n) == master && (n.seen.keys > 0 || n.seen.loading)
	}
	if !slices.ContainsFunc(r.nodes, atRisk) || !master.startsAsEmptiedMaster() {
		return nil
	}
	return fmt.Errorf("%s. To keep the keys, %s", emptiedText(master), promotionStep(r.d))
}

// promotionStep says how an operator makes the replica with the newest data the master.
func promotionStep(d *deployment) string {
	const loss = ", which undoes the writes and deletions that it has missed; offsets compare only within one master_replid"
	if d.Kind == sentinel {
		return "set replica-priority 0 on all replicas but the one with the highest slave_repl_offset, and send a Sentinel " +
			"SENTINEL FAILOVER " + masterName + loss + "; then set the priorities back"
	}
	return "send the replica with the highest slave_repl_offset REPLICAOF NO ONE, and point all other servers to it" + loss
}

func emptiedText(master *node) string {
	return fmt.Sprintf("the master %d has no data in %s, and its first write would erase the keys of its replicas", master.port, master.workDir())
}

// dataFiles returns, as words for a shell, the AOF directories and RDB files that some servers have.
func dataFiles(nodes ...*node) string {
	var words []string
	for _, n := range nodes {
		files := n.nextFiles()
		for _, path := range []string{filepath.Join(files.AOF.Dir, files.AOF.AOFDir), files.RDB.Path()} {
			if _, err := os.Stat(path); err == nil {
				words = append(words, quote.Shell(path))
			}
		}
	}
	return strings.Join(words, " ")
}
