// Package crash tells from the fate of connections why a server does not answer. Sentinels and cluster nodes use it to suspect a
// synchronous master before their timeout, and Sentinels also to spare a busy server.
//
//	the process has ended   its side closes the connection, and new ones are refused, for RefusalMs      Refuses
//	the host is lost        its kernel acknowledges no request and accepts no connection, for SilenceMs  IsSilent (silence.go)
//	the process is stalled  its kernel does either                                                       neither
//
// A firewall, a Kubernetes Service or a partition can cause the same while the server still serves others. So a suspicion may only begin
// an election that is safe anyway, and must never shorten a lease. A proxy that accepts connections for the server causes no suspicion.
package crash

// RefusalMs is how long connections must be refused. It is shorter than the default min-sync-lease, which a successor waits for anyway.
const RefusalMs = 300

// Detector watches the connections to one server. The zero value suspects nothing. Times are milliseconds, and not 0.
type Detector struct {
	answered  bool  // the server has answered at some time
	since     int64 // beginning of the present series of refusals; 0: no connection was closed since the last answer
	refusedAt int64
	silence   silence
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
	if wasOpen && !d.IsSilent() {
		d.StopWaiting() // no reply is expected any more
	}
}

// Refuses reports whether the server's process seems to have ended.
func (d *Detector) Refuses() bool { return d.since != 0 && d.refusedAt-d.since >= RefusalMs }
