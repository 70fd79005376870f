package persist

import "math"

// The AOF's part in the record that a member of a group is intact (rules/quorum/intact.go).

// OwnerToken returns datadir.Record.OwnerToken. It is final when the data are loaded. Any goroutine.
func (s *Store) OwnerToken() string {
	s.recorder.mu.Lock()
	defer s.recorder.mu.Unlock()
	return s.recorder.record.OwnerToken
}

// AOFCurrent reports whether every write that the server acknowledges goes to the AOF that a start would load. That holds for a master
// with a failing disk: it refuses writes, and holds the replies to those that it could not append. Any goroutine.
func (a *AOF) AOFCurrent() bool {
	return a.hasAllWrites() && !(a.failing.Load() && a.eng.IsReplica())
}

// hasAllWrites reports whether the AOF is on, and needs no rewrite to have the present data.
func (a *AOF) hasAllWrites() bool {
	return a.wanted.Load() && aofState(a.state.Load()) == aofOn && !a.incomplete.Load() && !a.outdated.Load()
}

// SyncedAsPromised returns the offset up to which the stream is fsynced, or the largest number with appendfsync no. Any goroutine.
func (a *AOF) SyncedAsPromised() int64 {
	if a.fsyncPolicy() == fsyncNo {
		return math.MaxInt64
	}
	return a.synced()
}

// FsyncSuspended reports whether no-appendfsync-on-rewrite puts off the next fsync until a rewrite or a save ends. Any goroutine.
func (a *AOF) FsyncSuspended() bool { return a.noFsyncNow() }

// SetVouched says whether the group file may call this member intact. If so, Durable returns no offset unless AOFCurrent holds.
func (a *AOF) SetVouched(vouched bool) {
	if was := a.vouched.Swap(vouched); was && !vouched {
		a.repl.AcksChanged()
	}
}

// belied reports whether an acknowledgement would make the group file wrong.
func (a *AOF) belied() bool { return (a.vouched.Load() || a.onlyCopy.Load()) && !a.AOFCurrent() }

// SetOnlyCopy says whether this master may commit writes that no replica has. If so, the AOF works as with appendfsync always and
// no-appendfsync-on-rewrite no, and Durable returns no offset unless AOFCurrent holds. Any goroutine.
func (a *AOF) SetOnlyCopy(on bool) {
	if a.onlyCopy.Swap(on) != on {
		a.nudgeWriter()
	}
}

// fsyncPolicy returns the appendfsync that is in force.
func (a *AOF) fsyncPolicy() int32 {
	if a.onlyCopy.Load() {
		return fsyncAlways
	}
	return a.policy.Load()
}
