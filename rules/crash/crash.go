// Package crash tells from the fate of connections that a server's process has probably ended while its host runs. Sentinels and cluster
// nodes use it to suspect a synchronous master before their timeout.
//
//	the server answers ─► its side closes the connection ─► each new one is refused, for WindowMs ─► Suspected
//
// A firewall or a Kubernetes Service can cause the same while the server still serves others. So a suspicion may only begin an election
// that is safe anyway, and must never shorten a lease. A proxy that accepts connections and closes them causes no suspicion.
package crash

// WindowMs is how long connections must be refused. It is shorter than the default min-sync-lease, which a successor waits for anyway.
const WindowMs = 300

// Detector watches the connections to one server. The zero value suspects nothing. Times are milliseconds, and not 0.
type Detector struct {
	answered  bool  // the server has answered at some time
	since     int64 // beginning of the present series of refusals; 0: no connection was closed since the last answer
	refusedAt int64
}

// Answered notes that the server has sent something.
func (d *Detector) Answered() { *d = Detector{answered: true} }

// Ended notes the end of a connection that this side has not closed itself, or a failed attempt to connect.
func (d *Detector) Ended(now int64, wasOpen, refused bool) {
	switch {
	case refused:
		d.refusedAt = now
	case wasOpen && d.answered, d.since != 0:
		d.since = now
	}
}

// Suspected reports whether the server seems to have crashed.
func (d *Detector) Suspected() bool { return d.since != 0 && d.refusedAt-d.since >= WindowMs }
