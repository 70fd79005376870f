package restore

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// refuseMisfit returns an error if a backup has keys in slots that the node's nodes.conf, at path, gives to another shard. The
// node would mark them as importing, and kvorum cluster fix would mix outdated keys into a healthy shard. It also refuses a backup
// that is empty, or whose keys have expired, for a master with replicas and without a group, which would wait for a replica to take over.
func refuseMisfit(server Server, d *data, path string, slots *slot.Set, empty bool) error {
	if !filepath.IsAbs(path) {
		path = filepath.Join(d.dir, path)
	}
	text, err := server.ReadNodes(path)
	if err != nil {
		return nil // without this file the node knows no other shard
	}
	lines := slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool { return !strings.Contains(line, "connected") })
	nodes, err := nodetable.Parse(strings.Join(lines, "\n"))
	own := nodes.Myself()
	if err != nil || own == nil {
		return nil // the server checks a damaged file at its start, and the restore is rolled back
	}
	for _, n := range nodes {
		if n.MasterID == own.ID && empty && d.group == nil {
			return errors.New("the backup has no keys that outlast the restore, and a master that starts empty gives way to its replicas; nothing was changed. Send it FLUSHALL instead")
		}
		if n.ID == own.ID || n.ID == own.MasterID {
			continue
		}
		for number := slots.Next(0); number < slot.Count; number = slots.Next(number + 1) {
			if n.Slots.Has(number) {
				return fmt.Errorf("the backup has keys of slot %d, which the shard of %s:%d serves; nothing was changed. It is the file of another shard, "+
					"or from before a resharding: kvorum cluster import --from-file puts each key where it belongs now, also keys that were deleted since", number, n.Host, n.Port)
			}
		}
	}
	return nil
}
