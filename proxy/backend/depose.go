package backend

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"kvorum/netloop/sock"
	"kvorum/proxy/timer"
)

// A server that has left the layout may still owe replies. Ending its connections makes these writes ambiguous, and waiting holds their
// clients up. A master that has yielded for its disk answers when it has been demoted and its successor has confirmed the writes, which
// takes no fixed time. So the proxy waits as long as the server answers PING on another connection. A silent or busy one does not.
//
// That says nothing about a connection that TCP has backed off during an outage: its requests are still on their way, and the server
// holds no replies back. Such a connection gets only the grace period. One whose host has acknowledged nothing for half a second
// gets none: that silence is probably why the server was replaced.

const (
	// DeposedGrace is how long a former master has for its last replies, or for a first sign of life.
	DeposedGrace = 250 * time.Millisecond
	// deposedSilence is how long it has for each further one: its demotion waits for the disk, and may close the connection of the PINGs.
	deposedSilence = time.Second
	// lostHostSilence is how long its host must have acknowledged nothing to get no time. Fast failover (rules/crash) waits longer.
	lostHostSilence = 500 * time.Millisecond
	// deposedMax limits the whole wait. A demoted master gives its successor five seconds.
	deposedMax = 6 * time.Second
	// deposedCheckInterval is the time between two checks of its connections.
	deposedCheckInterval = DeposedGrace / 10
)

// leftPool is why the connections of such a server end.
const leftPool = "the pool does not use it any more"

// deposal is the wait for the last replies of a server.
type deposal struct {
	backend      *Backend
	stillDeposed func() bool
	timer        timer.Timer
	since, until int64
	probe        *Conn // carries the PINGs; nil before the first one
}

// Depose ends the connections of a former master or replica that does not answer. Those that are not ready end at once. The others
// get at least DeposedGrace from now on, however long their requests have waited: a master that hands over holds writes back until it
// hears of its successor, which the proxy may hear of first. They stay if stillDeposed returns false meanwhile.
func (p *Backend) Depose(stillDeposed func() bool) {
	lp := p.Group.Loop
	d := &deposal{backend: p, stillDeposed: stillDeposed, since: lp.Now()}
	d.until, d.timer.Fn = d.since+int64(DeposedGrace), d.check
	p.deposals++
	d.endLate(d.since)
	lp.Timers.Soon(&d.timer, deposedCheckInterval)
}

func (d *deposal) check() {
	lp := d.backend.Group.Loop
	if now := lp.Now(); d.stillDeposed() {
		owing := d.endLate(now)
		if now < d.until {
			if owing != nil {
				d.ping(owing.Kind.Login)
			}
			lp.Timers.Soon(&d.timer, min(deposedCheckInterval, time.Duration(d.until-now)))
			return
		}
	}
	d.backend.deposals--
	if d.probe != nil {
		d.probe.Close()
	}
}

// endLate ends the connections whose time is over, and returns one whose replies are worth waiting for, or nil.
func (d *deposal) endLate(now int64) (owing *Conn) {
	first, last := now == d.since, now >= d.until
	for _, k := range slices.Collect(maps.Keys(d.backend.Open)) {
		late := false
		switch {
		case k == d.probe:
		case k.state != ready:
			late = (first || last) && (!k.Idle() || len(k.waiters) > 0)
		case k.Idle():
		case k.isUnacknowledged(now):
			late = true
		case last || k.blocks || k.backedOff():
			late = now-max(k.Since(), d.since) >= int64(DeposedGrace)
		case !k.Kind.Replica:
			owing = k
		}
		if late {
			k.Abort(leftPool)
		}
	}
	return owing
}

// isUnacknowledged reports whether the host of a connection that is ready has long acknowledged nothing, although TCP has repeated its
// requests.
func (k *Conn) isUnacknowledged(now int64) bool {
	if now-k.Since() < int64(lostHostSilence) {
		return false
	}
	acks, repeats := k.tcpState()
	return acks.Awaited && acks.Age >= lostHostSilence+acks.RoundTrip && repeats > 0
}

// backedOff reports whether the requests of a connection that is ready wait for a distant retransmission.
func (k *Conn) backedOff() bool {
	_, repeats := k.tcpState()
	return repeats >= sock.BackedOff
}

func (k *Conn) tcpState() (acks sock.Acks, repeats int) {
	if k.shared != nil {
		conn := k.shared.member.Conn()
		return sock.AcksOf(conn), sock.Retransmissions(conn)
	}
	return k.socket.Acks(), k.socket.Retransmissions()
}

// ping asks for a sign of life, unless a PING is under way, or the pool has no failovers.
func (d *deposal) ping(login *Login) {
	g := d.backend.Group
	if !g.Settings.failsOver() {
		return
	}
	if d.probe == nil || d.probe.Broken() {
		d.probe, _ = d.backend.Connect(Kind{Login: login, Proto: 2, Use: Urgent})
	}
	if d.probe == nil || !d.probe.Idle() || d.probe.Closing() {
		return
	}
	d.probe.query(0, pingRequest, 1, func(reply []byte) {
		if showsLife(reply) {
			d.until = min(g.Loop.Now()+int64(deposedSilence), d.since+int64(deposedMax))
		}
	})
}

// showsLife reports whether a reply to PING is that of a server that executes requests, be it with a full disk or without a master.
func showsLife(reply []byte) bool {
	return slices.ContainsFunc([]string{"+PONG", "-MISCONF ", "-MASTERDOWN "}, func(prefix string) bool {
		return bytes.HasPrefix(reply, []byte(prefix))
	})
}

// SetBlocks says whether the request of a private connection is a blocking command, which a working server need never answer.
func (k *Conn) SetBlocks(blocks bool) { k.blocks = blocks }
