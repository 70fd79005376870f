package repl

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync/atomic"

	"kvorum/base/nodeinfo"
	"kvorum/base/vfs"
	"kvorum/client"
	"kvorum/command"
	rules "kvorum/rules/repl"
)

// A master lists only the followers that are connected. kvorum status also needs two kinds that are not: a continuous backup that has
// stopped, and replicas that hang up because they refuse the data of an empty master.

const (
	unsyncedForMs = 30_000 // such a replica tries again every ten seconds
	unsyncedMax   = 16
)

// departed is what the server remembers of such followers.
type departed struct {
	unsynced map[string]int64 // by address, when a replica has left before its first acknowledgement; guarded by the Node's mutex

	pointMs       atomic.Pointer[int64] // by NowMs, the newest recovery point that a backup has reported; nil if none
	hadBackup     atomic.Bool
	backupChanged chan struct{} // wakes keepBackupMark
}

// noteDeparture is called on the event loop of a follower whose connection has ended.
func (r *Node) noteDeparture(rc *replicaConn) {
	if rc.observer || rc.port == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expireUnsynced()
	address := client.Address(rc.host, rc.port)
	delete(r.departed.unsynced, address)
	if !rc.acked && len(r.departed.unsynced) < unsyncedMax {
		r.departed.unsynced[address] = r.NowMs()
	}
}

func (r *Node) expireUnsynced() {
	now := r.NowMs()
	maps.DeleteFunc(r.departed.unsynced, func(_ string, at int64) bool { return now-at > unsyncedForMs })
}

// Unsynced returns the addresses of the replicas that have lately hung up without taking the data. Any goroutine.
func (r *Node) Unsynced() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expireUnsynced()
	return slices.Sorted(maps.Keys(r.departed.unsynced))
}

// Backup says whether a continuous backup follows this server, or has done so. Any goroutine.
func (r *Node) Backup() nodeinfo.BackupLink {
	switch {
	case r.hasBackup():
		return nodeinfo.BackupConnected
	case r.departed.hadBackup.Load():
		return nodeinfo.BackupGone
	}
	return nodeinfo.BackupNone
}

// ExpectBackup implements command.ReplicationHost.
func (r *Node) ExpectBackup() { r.departed.setHadBackup(true) }

// BackupAck implements command.ReplicationHost.
func (r *Node) BackupAck(sess *command.Session, ageMs int64, late bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rc := r.peers[rules.PeerID(sess.ID)]
	if rc == nil || !rc.backup {
		return
	}
	rc.backupLate = late
	at, known := r.NowMs()-ageMs, r.departed.pointMs.Load()
	if ageMs >= 0 && (known == nil || at > *known) {
		r.departed.pointMs.Store(&at)
	}
}

// BackupPointAgeMs returns the age of the newest recovery point that a backup has reported, or -1. Any goroutine.
func (r *Node) BackupPointAgeMs() int64 {
	if at := r.departed.pointMs.Load(); at != nil {
		return r.NowMs() - *at
	}
	return -1
}

// BackupLate reports whether a backup that follows this server stores no recovery points. Any goroutine.
func (r *Node) BackupLate() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rc := range r.peers {
		if rc.backupLate {
			return true
		}
	}
	return false
}

func (r *Node) hasBackup() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rc := range r.peers {
		if rc.backup {
			return true
		}
	}
	return false
}

func (d *departed) setHadBackup(had bool) {
	if d.hadBackup.Swap(had) == had {
		return
	}
	select {
	case d.backupChanged <- struct{}{}:
	default:
	}
}

// keepBackupMark mirrors hadBackup in an empty file until stop is closed, so that a backup which does not return after a reboot is
// missed. After an error of the disk, only the running server remembers.
func (r *Node) keepBackupMark(stop <-chan struct{}) {
	if vfs.Exists(r.files.FS(), r.backupMark()) {
		r.departed.hadBackup.Store(true)
	}
	for {
		select {
		case <-stop:
			return
		case <-r.departed.backupChanged:
		}
		if !r.departed.hadBackup.Load() {
			_ = r.files.FS().Remove(r.backupMark()) // it may never have been written
		} else if f, err := r.files.FS().Create(r.backupMark()); err == nil {
			_ = f.Close() // nothing was written
		}
	}
}

// backupMark returns the path of that file. Several servers may share a directory.
func (r *Node) backupMark() string {
	r.cfgMu.RLock()
	defer r.cfgMu.RUnlock()
	return filepath.Join(r.files.Dir(), fmt.Sprintf("backup-%d.seen", cmp.Or(r.cfg.Int("port"), r.cfg.Int("tls-port"))))
}
