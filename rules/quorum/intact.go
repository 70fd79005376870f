package quorum

// A member that has restarted is incomplete (Q8), but its AOF may still have all that it has acknowledged, except for the end that was
// not fsynced. It is intact then, and counts in an election after min-sync-restart-wait (restartwait.go). The AOF alone cannot tell that: the
// member may have acknowledged writes while its AOF was off, failing, or outdated by a full resync. So the group file says it (Q11):
//
//	             complete, and the AOF has fsynced the stream up to that moment
//	not intact ────────────────────────────────────────────────────────────────► intact
//	           ◄────────────────────────────────────────────────────────────────
//	             the AOF misses writes; or a start finds other files
//
// Writes do not pass the machine, so its driver has a part in this. From the beginning of a Save with State.Intact until one without it
// has succeeded, the server acknowledges nothing unless AOF.Current holds.
//
// Without min-sync-restart-wait or a witness no member is intact, and no acknowledgement depends on the group file.

// AOF is what the machine sees of the server's AOF.
type AOF struct {
	// OwnerToken names an unbroken series of runs, each of which has loaded the undamaged AOF of the one before. A version of kvorum that does
	// not keep Q11 breaks the series, even if it leaves the group file as it is.
	OwnerToken string
	Current    bool  // every write that the server acknowledges goes to the AOF that a start would load
	Synced     int64 // offset up to which the stream is fsynced; the largest number with appendfsync no
	Suspended  bool  // no-appendfsync-on-rewrite puts off the next fsync
}

// intactness is a member's place in the diagram above.
type intactness struct {
	holds   bool
	syncing bool  // the member becomes intact when AOF.Synced reaches syncEnd
	syncEnd int64 // end of the stream when the member was first seen complete, and with a current AOF
}

// startsIntact reports whether the files that the server has loaded are those for which its group file vouches.
func (m *Machine) startsIntact() bool {
	ownAOF := m.state.Intact == m.view.AOF.OwnerToken || !m.keeps(checkOwnerToken)
	ranked := m.data.reached.Epoch != Epoch{}
	return m.state.Intact != "" && ownAOF && ranked
}

// watchAOF follows the diagram above.
func (m *Machine) watchAOF() {
	in, aof := &m.data.intact, &m.view.AOF
	mayAcknowledge := m.leading != nil || m.following.joined
	switch {
	case m.cfg.RestartWaitMs == 0 && !m.state.Group.HasWitness(), m.view.ReplID == "":
		*in = intactness{}
	case m.state.Group.marks(m.state.ID) && m.keeps(doubtMarked): // W7
		*in = intactness{}
	case !aof.Current && mayAcknowledge && m.keeps(recordGaps):
		*in = intactness{}
	case !aof.Current, !m.data.complete && m.keeps(awaitCatchUp):
		in.syncing = false
	case !in.syncing:
		in.syncing, in.syncEnd = true, m.view.End
	case aof.Synced >= in.syncEnd || !m.keeps(awaitFsync):
		in.holds = true
	}
}

// unsyncedBytes returns how much of the end of its data this server could lose in a crash, and still start intact. A server that is neither
// intact nor about to be has none: it first fsyncs all that it has now. Nor does one report any whose operator has put off the fsync, as
// with appendfsync no. A change of members would otherwise last as long as a save, and tolerate fewer failures meanwhile.
func (m *Machine) unsyncedBytes() int64 {
	if in := &m.data.intact; !in.holds && !in.syncing || m.view.AOF.Suspended {
		return 0
	}
	return m.view.End - min(m.view.AOF.Synced, m.view.End)
}

// intactRecord returns what State.Intact should be.
func (m *Machine) intactRecord() string {
	if !m.data.intact.holds {
		return ""
	}
	return m.view.AOF.OwnerToken
}
