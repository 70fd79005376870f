package backend

// A subscriber connection has no timeout, and clients go on without a server that hangs. So the channels that they join and leave, and the
// PINGs that they have stopped waiting for, pile up on its connection.
//
// Bound: backlogMax, of what is queued after the server has been silent for Settings.WaitTimeout. Nobody waits at the bound: the connection
// is closed, and its successor gets only the subscriptions that are needed then.

const (
	backlogMax = 16 << 20
	pingBytes  = 1 << 10 // about what an unanswered PING keeps in memory: the job of a client
)

// addToBacklog counts bytes that have been queued for the server, and closes the connection at the bound.
func (e *Subscriber) addToBacklog(bytes int) {
	if e.Conn.state == connecting || !e.SilentFor(e.set.group.Settings.WaitTimeout) { // connecting has a time limit of its own
		return
	}
	e.backlog += bytes
	if e.backlog > backlogMax {
		e.Conn.Abort("it does not answer PING")
	}
}
