package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/hidden"
	"kvorum/admin/ingest"
	"kvorum/admin/wire"
	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/base/vfs"
	"kvorum/client"
	"kvorum/client/replica"
	"kvorum/client/topology/nodetable"
)

// run saves the data of all masters, and what the cluster looks like.
func (op Backup) run(s *session) error {
	if err := s.openFrom(op.Node); err != nil {
		return err
	}
	healthy := s.inspect(true) == nil
	dir := op.Dir
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return fmt.Errorf("Could not write into the directory %s: it does not exist", dir)
	}
	// COMPAT: backup-without-a-master: redis-cli only warns, exits with 0, and overwrites an earlier backup.
	index, missing := filepath.Join(dir, ingest.BackupIndex), s.lostOwner()
	if missing != nil && vfs.Exists(vfs.OS{}, index) {
		return wire.Failf("The master %s does not answer, so the earlier backup in %s is not replaced. To save the other masters, "+
			"use an empty directory.", missing.address(), dir)
	}
	if covered := s.covered(); covered.Len() < slot.Count && ingest.IsCompleteBackup(dir) {
		return wire.Failf("Only %d slots are served, so the complete backup in %s is not replaced. Use an empty directory.", covered.Len(), dir)
	}
	if len(s.nodes) == 1 && missing == nil && s.covered().Len() == 0 && !s.nodes[0].mayHoldData() {
		return wire.Failf("The node %s has neither slots nor keys, and knows no other node. Nothing was saved; name a node of the cluster.", s.nodes[0].address())
	}
	if s.DryRun {
		s.wouldDo("the data of %d masters would be saved in %s.", len(s.masters()), dir)
		return nil
	}
	var saved []*node
	fetched := map[string]string{} // temporary files by their final paths
	defer func() {
		for _, temp := range fetched {
			_ = os.Remove(temp) // it is gone if all went well
		}
	}()
	for _, n := range s.nodes {
		if n.MasterID == "" {
			s.step(">>> Node %s -> Saving RDB...\n", n.address())
			path := filepath.Join(dir, ingest.BackupFile(n.Host, n.Port, n.ID))
			temp, err := s.fetchTemp(n, path)
			if client.IsReply(err, "NOMASTERLINK") && n.Slots.Len() == 0 && !n.mayHoldData() { // as a master does that has just been added
				s.printf("Node %s has neither slots nor keys, and is left out.\n", n.address())
				continue
			}
			if client.IsReply(err, "NOMASTERLINK") && n.Slots.Len() == 0 {
				return fmt.Errorf("%w\nThe node has keys but no slots; kvorum cluster check lists them.", err)
			}
			if err != nil {
				return err
			}
			fetched[path] = temp
		}
		saved = append(saved, n)
	}
	if err := s.checkSlotsStayed(); err != nil {
		return err
	}
	var parts []string
	for _, n := range saved {
		if err := s.stripStrays(n, filepath.Join(dir, ingest.BackupFile(n.Host, n.Port, n.ID)), fetched); err != nil {
			return fmt.Errorf("Node %s: its misplaced keys cannot be removed from the snapshot: %s", n.address(), logx.Reason(err))
		}
		parts = append(parts, s.nodeJSON(n, !healthy))
	}
	s.step("Saving cluster configuration to: %s\n", index)
	if err := commitBackup(index, "[\n"+strings.Join(parts, ",\n")+"\n]", fetched); err != nil {
		return err
	}
	if missing != nil && s.covered().Len() == slot.Count { // the index would pass for that of a complete backup
		if err := os.Remove(index); err != nil {
			return err
		}
	}
	if missing != nil {
		return wire.Failf("The backup in %s is incomplete: the master %s does not answer.", dir, missing.address())
	}
	if !healthy {
		s.warn("*** Cluster seems to have some problems, please be aware of it if you're going to restore this backup.\n")
	}
	s.good("[OK] Backup created into: %s\n", dir)
	return nil
}

// stripStrays moves the keys that a master has in slots of other masters from its snapshot into a file of their own. They may be the only
// copies, or clients may have deleted them at the owner. fetched has the temporary files by their final paths.
func (s *session) stripStrays(n *node, path string, fetched map[string]string) error {
	if n.MasterID != "" {
		return nil
	}
	var settled, doubtful slot.Set
	for number := range slot.Count {
		switch owner := s.ownerOf(number); {
		case n.Slots.Has(number): // the index promises these keys, whoever serves them by now
		case owner == nil || isOpen(n.Importing, number) && !isOpen(owner.Migrating, number):
			doubtful.Add(number)
		case !isOpen(owner.Migrating, number):
			settled.Add(number)
		}
	}
	if doubtful.Len() > 0 {
		if kept, err := n.straysIn(&doubtful); err == nil && kept.keys > 0 {
			s.warn("*** The file of %s has %d keys of slots that it does not own, and an import of that file restores them. %s\n", n.address(), kept.keys, eitherKind)
		}
	}
	found, err := n.straysIn(&settled)
	if err != nil { // a master that has failed since does not spoil its file
		s.warn("*** Node %s does not tell whether its file has keys of other nodes' slots, which an import of that file would restore: %s\n",
			n.address(), logx.Reason(err))
		return nil
	}
	if found.keys == 0 {
		return nil
	}
	s.warn("*** Node %s has %d keys that clients do not see, because other nodes serve their slots. They are saved apart, in %s, "+
		"and restored only from there. %s\n", n.address(), found.keys, path+ingest.MisplacedSuffix, eitherKind)
	f, err := os.OpenFile(fetched[path], os.O_RDWR, 0)
	if err != nil {
		return err
	}
	fetched[path+ingest.MisplacedSuffix], err = vfs.WriteTemp(filepath.Dir(path), "backup-*.tmp", 0o644, func(aside *os.File) error {
		return hidden.Split(f, aside, &found.slots)
	})
	return errors.Join(err, f.Sync(), f.Close())
}

// checkSlotsStayed returns an error if a master has other slots than before the snapshots. Their keys may be in two files, or in none.
// A master that has failed or was replaced since does not spoil its file. Migrations that have begun meanwhile are noted for the index.
//
// COMPAT: backup-during-reshard: redis-cli does not notice.
func (s *session) checkSlotsStayed() error {
	for _, n := range s.masters() {
		lines, _ := n.view() // none after an error
		own := lines.Myself()
		if own == nil || own.IsReplica() {
			continue
		}
		for _, open := range own.Migrating {
			if !isOpen(n.Migrating, open.Slot) {
				n.Migrating = append(n.Migrating, open)
			}
		}
		if own.Slots != n.Slots {
			return wire.Failf("The slots of %s have changed during the backup, so keys may be missing. Nothing was saved; "+
				"run the backup again after the resharding.", n.address())
		}
	}
	return nil
}

// lostOwner returns a master that does not answer, and whose keys no other master has. It returns nil if there is none.
func (s *session) lostOwner() *node {
	for _, n := range s.unreachableNodes {
		if s.isSoleTarget(n) {
			return n
		}
		for number := range slot.Count {
			if n.Slots.Has(number) && s.ownerOf(number) == nil {
				return n
			}
		}
	}
	return nil
}

// isSoleTarget reports whether a slot is migrating to a node that does not answer, and no master has taken that node's place.
func (s *session) isSoleTarget(gone *node) bool {
	return slices.ContainsFunc(s.masters(), func(source *node) bool {
		return slices.ContainsFunc(source.Migrating, func(open nodetable.OpenSlot) bool {
			return open.Peer == gone.ID && !s.hasOtherTarget(source, gone, open.Slot)
		})
	})
}

// hasOtherTarget reports whether a master that has replaced the target of a migration imports its slot or has keys of it. A promoted
// replica of Redis 7 has only the keys.
func (s *session) hasOtherTarget(source, gone *node, number int) bool {
	return slices.ContainsFunc(s.masters(), func(n *node) bool {
		keys, _ := n.count(number) // none after an error
		return n != source && (keys > 0 || isOpen(n.Importing, number)) && n.mayHaveReplaced(gone)
	})
}

// mayHaveReplaced reports whether a master comes from the shard of another one. Keys or an import of that one's slot do not prove it:
// they may be left from an earlier attempt. Redis 7.0 has no shard IDs, and shows only that the node was promoted, in a later epoch.
func (n *node) mayHaveReplaced(gone *node) bool {
	_, err := n.do("CLUSTER", "MYSHARDID")
	if err != nil {
		return n.Epoch >= gone.Epoch && n.replication().Position.Parent().Known()
	}
	shards, _ := n.do("CLUSTER", "SHARDS") // none after an error
	for _, shard := range shards.Elems {
		var ids []string
		for i := 0; i+1 < len(shard.Elems); i += 2 {
			if string(shard.Elems[i].Str) != "nodes" {
				continue
			}
			for _, member := range shard.Elems[i+1].Elems {
				ids = append(ids, client.Fields(member)["id"])
			}
		}
		if slices.Contains(ids, n.ID) {
			return slices.Contains(ids, gone.ID)
		}
	}
	return false
}

// commitBackup gives the fetched files their final paths, and writes their index. An earlier backup stays whole until all new files
// are on disk. A crash between the renames leaves a mix of both without an index, which is not imported.
func commitBackup(index, text string, fetched map[string]string) error {
	disk, dir, temp := vfs.OS{}, filepath.Dir(index), index+".tmp"
	defer os.Remove(temp) // it is gone if all went well
	if err := vfs.WriteFile(disk, temp, []byte(text)); err != nil {
		return err
	}
	if err := os.Remove(index); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := disk.SyncDir(dir); err != nil {
		return err
	}
	for final, temp := range fetched {
		if err := os.Rename(temp, final); err != nil {
			return err
		}
	}
	if err := disk.SyncDir(dir); err != nil {
		return err
	}
	return vfs.Install(temp, index)
}

// nodeJSON returns the entry of a node in nodes.json.
func (s *session) nodeJSON(n *node, withErrors bool) string {
	master := "null"
	if n.MasterID != "" {
		master = strconv.Quote(n.MasterID)
	}
	text := fmt.Sprintf(`  {
    "name": "%s",
    "host": "%s",
    "port": %d,
    "replicate": %s,
    "slots": [%s],
    "slots_count": %d,
    "flags": "%s",
    "current_epoch": %d`, n.ID, n.Host, n.Port, master, strings.ReplaceAll(nodetable.SlotText(&n.Slots), "-", ","), n.Slots.Len(), n.FlagText(), n.Epoch)
	if withErrors {
		text += fmt.Sprintf(",\n    \"cluster_errors\": %d", len(s.problems))
	}
	for _, open := range []struct {
		name  string
		slots []nodetable.OpenSlot
	}{{"migrating", n.Migrating}, {"importing", n.Importing}} {
		if len(open.slots) == 0 {
			continue
		}
		pairs := make([]string, len(open.slots))
		for i, o := range open.slots {
			pairs[i] = fmt.Sprintf("\"%d\": \"%s\"", o.Slot, o.Peer)
		}
		text += fmt.Sprintf(",\n    \"%s\": {%s}", open.name, strings.Join(pairs, ","))
	}
	return text + "\n  }"
}

// fetchRDB saves the data of a node in a file. The file appears when it is complete.
func (s *session) fetchRDB(n *node, path string) error {
	temp, err := s.fetchTemp(n, path)
	if err != nil {
		return err
	}
	return vfs.Install(temp, path)
}

// fetchTemp saves the data of a node in a temporary file next to path.
func (s *session) fetchTemp(n *node, path string) (temp string, err error) {
	from := &node{Node: n.Node}
	if err := from.connect(&s.Options); err != nil {
		return "", err
	}
	defer from.close()
	defer context.AfterFunc(s.ctx, from.close)() // ends the wait for the snapshot, and its transfer
	return vfs.WriteTemp(filepath.Dir(path), "backup-*.tmp", 0o644, func(out *os.File) error { return s.download(from, out, path) })
}

// download writes the data of a connected node to out, without the keys of migrated slots. path is the name in messages.
func (s *session) download(n *node, out *os.File, path string) error {
	start, err := n.conn.Sync(replica.Request{})
	if err != nil {
		return err
	}
	data := start.RDB
	if data.Size >= 0 {
		fmt.Fprintf(s.Err, "SYNC sent to master, writing %d bytes to '%s'\n", data.Size, path)
	} else {
		fmt.Fprintf(s.Err, "SYNC sent to master, writing bytes of bulk transfer until EOF marker to '%s'\n", path)
	}
	if _, err := io.Copy(out, data); err != nil {
		return fmt.Errorf("Node %s: the snapshot is not complete: %s", n.address(), logx.Reason(err))
	}
	fmt.Fprintf(s.Err, "Transfer finished with success.\n")
	if err := hidden.Strip(out); err != nil {
		return fmt.Errorf("Node %s: the keys of migrated slots cannot be removed from the snapshot: %s", n.address(), logx.Reason(err))
	}
	return nil
}
