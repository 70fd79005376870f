package ingest

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"kvorum/admin/wire"
	"kvorum/base/slot"
	"kvorum/data/rdb"
)

// BackupIndex is the file in which a backup of a cluster lists the nodes. It is written last.
const BackupIndex = "nodes.json"

// MisplacedSuffix ends the name of the RDB file with a master's misplaced keys, which no restore of the directory reads.
const MisplacedSuffix = ".misplaced"

// BackupFile returns the name of the RDB file that a backup of a cluster has for a master.
func BackupFile(host string, port int, id string) string {
	return fmt.Sprintf("redis-node-%s-%d-%s.rdb", host, port, id)
}

// IsCompleteBackup reports whether a directory has the index of a backup whose masters have all slots.
func IsCompleteBackup(dir string) bool {
	nodes, _ := readIndex(filepath.Join(dir, BackupIndex)) // none after an error
	slots := 0
	for _, n := range nodes {
		slots += n.Slots
	}
	return slots >= slot.Count
}

// indexedNode is an entry of BackupIndex.
type indexedNode struct {
	Name, Host, Replicate string
	Port                  int
	Slots                 int            `json:"slots_count"`
	Ranges                [][]int        `json:"slots"` // each a slot, or a first and a last one
	Migrating             map[int]string // ID of the target, by slot
}

// owned returns the slots of the node.
func (n *indexedNode) owned() (all slot.Set) {
	for _, r := range n.Ranges {
		if len(r) == 0 {
			continue
		}
		for number := max(r[0], 0); number <= min(r[len(r)-1], slot.Count-1); number++ {
			all.Add(number)
		}
	}
	return all
}

func readIndex(path string) (nodes []indexedNode, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, unreadable(path, err)
	}
	if err := json.Unmarshal(text, &nodes); err != nil {
		return nil, wire.Failf("The file %s is damaged, and nothing was imported: %w", path, err)
	}
	return nodes, nil
}

// openBackup reads the RDB files of a backup of a cluster to their ends.
func (j *Job) openBackup(dir string) (*File, error) {
	masters, err := savedMasters(filepath.Join(dir, BackupIndex))
	if err != nil {
		return nil, err
	}
	slots := 0
	for _, m := range masters {
		slots += m.Slots.Len()
	}
	if slots < slot.Count {
		return nil, wire.Failf("The backup in %s covers only %d of %d slots, and nothing was imported. To restore what it has, "+
			"import its RDB files one by one.", dir, slots, slot.Count)
	}
	return j.openMasters(masters)
}

// listedMaster returns the master of an RDB file that is part of a cluster's backup. Slots of which the backup has no owner count as its own,
// because it may have their only keys.
func listedMaster(path string) (m Saved, ok bool) {
	masters, _ := savedMasters(filepath.Join(filepath.Dir(path), BackupIndex)) // none without a usable index
	var others slot.Set
	for _, listed := range masters {
		if listed.Name == filepath.Clean(path) {
			m, ok = listed, true
		} else {
			others.AddAll(&listed.Slots)
		}
	}
	for i := range others {
		m.Slots[i] |= ^others[i]
	}
	return m, ok
}

// openMasters reads the RDB files of some masters of a cluster's backup to their ends.
func (j *Job) openMasters(masters []Saved) (*File, error) {
	all := &File{Keys: map[int]int64{}, unowned: unowned{}}
	for _, m := range masters {
		path, strays := m.Name, 0
		file, err := j.openOne(path, func(it *rdb.Item) {
			number := slot.Of(it.Key)
			if m.Slots.Has(number) {
				return
			}
			wanted := m.Imports.Has(number) || j.Strays == "take"
			all.unowned.add(path, it, wanted)
			if !wanted {
				all.Keys[it.DB]--
				strays++
			}
		})
		if err != nil {
			return nil, err
		}
		if _, err := os.Stat(path + MisplacedSuffix); err == nil && j.Strays == "take" {
			j.Out.Warn("*** --strays take does not read %s: import that file afterwards.\n", path+MisplacedSuffix)
		}
		if strays > 0 {
			j.Out.Warn("*** %d keys of %s are skipped: other masters served their slots, so they may have been deleted there. "+
				"If slots moved during a backup by redis-cli, these are the only copies: import again with --strays take --replace.\n", strays, path)
		}
		if file.AOF != nil {
			return nil, wire.Failf("The file %s is no RDB file, and nothing was imported.", path)
		}
		all.Paths = append(all.Paths, path)
		for db, keys := range file.Keys {
			all.Keys[db] += keys
		}
	}
	return all, nil
}

// keepsRecord reports whether the cluster has the migration record that a file has, too. Running proxies follow that record, so an
// older one must not replace it. A key without an entry is no record: proxies write their reports into an empty cluster, too.
func (j *Job) keepsRecord(key string) (bool, error) {
	for _, m := range j.Masters {
		if !m.Slots.Has(slot.Of([]byte(key))) {
			continue
		}
		r, err := m.dial()
		if err != nil {
			return false, err
		}
		defer r.Close()
		v, err := r.Do("HEXISTS", key, "entry")
		if err != nil && !strings.Contains(err.Error(), "WRONGTYPE") {
			return true, err
		}
		if err != nil || v.Int == 1 {
			j.Out.Warn("*** The migration record %s is not restored: the cluster keeps its own.\n", key)
			return true, nil
		}
	}
	j.Out.Warn("*** The migration record %s is restored, too. Proxies of that pool with moves_to follow it.\n", key)
	return false, nil
}
