package persist

// Users of the effect stream. The stream is recorded while it has any user.
const (
	ForAOF uint32 = 1 << iota
	ForReplicas
	ForMoves // slots that move to another node
)

// Record starts or stops the recording of the stream for one user. It is called while no command
// runs.
//
// COMPAT: repl-offset: there is one stream with one offset for all users.
func (a *AOF) Record(who uint32, on bool) {
	was := a.streamUsers
	if on {
		a.streamUsers |= who
	} else {
		a.streamUsers &^= who
	}
	switch {
	case was == 0 && a.streamUsers != 0:
		a.eng.Feed.Enable()
	case was != 0 && a.streamUsers == 0:
		a.eng.Feed.Disable()
	}
	if who == ForAOF && on {
		a.eng.Feed.DropOwn()
	}
	a.eng.Feed.SetAOFEnabled(a.streamUsers&ForAOF != 0)
	a.DivertOwn()
}

// DivertOwn makes the changes that a replica makes by itself go to its AOF but not to the stream,
// if the server is a replica with an AOF, and limits the changes that may wait for the disk. It is called when the role
// has changed, while no command runs.
func (a *AOF) DivertOwn() {
	a.limitHold()
	if on := a.eng.IsReplica() && a.streamUsers&ForAOF != 0; on != a.eng.Feed.Diverts() {
		a.eng.Feed.Divert(on, a.repl.StreamDB())
	}
}
