package up

import (
	"cmp"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/vfs"
	"kvorum/config"
	"kvorum/persist/datadir"
	"kvorum/process/configfile"
)

// nextConfig returns the configuration that the next start of a server gets.
func (n *node) nextConfig() *config.Config {
	return configfile.Read(n.dir, append([]string{n.configPath(), "--dir", n.dir}, n.directives()...)).Config
}

// nextData returns what the next start of a server finds in its data directory.
func (n *node) nextData() *datadir.State { return datadir.Inspect(vfs.OS{}, n.nextConfig()) }

// nextFiles returns where the next start of a server has its files.
func (n *node) nextFiles() datadir.Layout { return datadir.LayoutOf(n.nextConfig()) }

// within returns a path that may be relative to dir.
func within(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

// checkFiles checks the files of all servers before a start, and prints the warnings.
func (r *run) checkFiles(nodes []*node) error {
	if err := r.checkSavedDirs(nodes); err != nil {
		return err
	}
	if err := checkEmptiedMasters(nodes); err != nil {
		return err
	}
	r.warnOfSharedSnapshot(nodes)
	for _, n := range nodes {
		r.sayChoice(n)
	}
	return nil
}

// sayChoice prints what a server is about to log about the choice between its data files.
func (r *run) sayChoice(n *node) {
	if !n.hasData() {
		return
	}
	for _, note := range n.nextData().Notes {
		r.say("Warning: %d: %s", n.port, note)
	}
}

// warnOfSharedSnapshot tells if two servers have the same RDB file. A server refuses an AOF that is in use, but nothing guards a snapshot.
func (r *run) warnOfSharedSnapshot(nodes []*node) {
	owners := map[string]int{}
	for _, n := range nodes {
		if !n.hasData() {
			continue
		}
		path := n.nextFiles().RDB.Path()
		if other, taken := owners[path]; taken {
			r.say("Warning: %d and %d overwrite each other's snapshot %s. Put --dir before the --: then each node gets a directory of its own in it.",
				other, n.port, path)
			return
		}
		owners[path] = n.port
	}
}

// checkRestart checks the files of a node that has crashed, and prints the warnings. It may start in another directory than it has
// saved if a running node has taken over or stays the master.
func (r *run) checkRestart(n *node) error {
	hasSource := slices.ContainsFunc(r.nodes, func(other *node) bool {
		isPeer := n.sharesDataWith(other) && !other.isRemoved() && !n.isRemoved()
		return isPeer && !other.ended() && (r.d.Sync || other.seen.master == 0) // a synchronous group finds the member with the newest data
	})
	if err := r.checkSavedDirs([]*node{n}); err != nil && !hasSource {
		return err
	}
	if err := r.checkEmptiedRestart(n); err != nil {
		return err
	}
	r.sayChoice(n)
	return nil
}

// sharesDataWith reports whether two different servers belong to the same shard, as the deployment was created.
func (n *node) sharesDataWith(other *node) bool {
	return n != other && n.hasData() && other.hasData() && cmp.Or(n.master, n.port) == cmp.Or(other.master, other.port)
}

// startsAsReplica reports whether the files of a server make it a replica at its next start.
func (n *node) startsAsReplica() bool {
	if cfg := n.nextConfig(); cfg.Bool("cluster-enabled") {
		path := within(cfg.String("dir"), cfg.String("cluster-config-file"))
		text, _ := os.ReadFile(path) // without the file a node is a master
		return strings.Contains(string(text), "myself,slave")
	}
	return n.nextMaster() != 0
}

// nextMaster returns the port of the master with which a server starts next; 0 for none.
func (n *node) nextMaster() int {
	cfg := n.nextConfig()
	_, text, _ := net.SplitHostPort(datadir.Inspect(vfs.OS{}, cfg).Master(cfg)) // a master has no address
	port, _ := strconv.Atoi(text)
	return port
}
