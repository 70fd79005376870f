package cluster

import (
	"errors"

	"kvorum/base/logx"
	rules "kvorum/rules/cluster"
)

// world is what the Core of a Driver acts on. Its methods are called with the mutex held.
type world struct{ *Driver }

// View implements driver.World.
func (w world) View() rules.ServerView { return w.o.View() }

// Do implements driver.World.
func (w world) Do(a rules.Action) {
	switch a := a.(type) {
	case rules.Dial:
		w.dial(a)
	case rules.CheckDelivery:
		w.start(func() { w.checkDelivery(a) })
	case rules.Probe:
		w.start(func() { w.probe(a) })
	case rules.HangUp:
		w.hangUp(a.Link)
	case rules.Send:
		w.send(a.Link, a.Packet)
	case rules.Lease:
		if w.o.Lease != nil {
			w.o.Lease(a.Until)
		}
	case rules.Show:
		w.show(w.machine.View())
	case rules.DataAction:
		w.later(func() { w.o.Act(a) })
	case rules.Message:
		a.Channel, a.Text = append([]byte(nil), a.Channel...), append([]byte(nil), a.Text...)
		w.later(func() { w.o.Publish(a) })
	case rules.Notice:
		w.later(func() { w.o.Log.Log(a.Level, a.Text) })
	}
}

// show has commands use a View: at once if no command runs during the present change.
func (w world) show(v *rules.View) {
	w.o.Locate(v.Self)
	if w.alone && w.o.ShowAlone(v) {
		return
	}
	w.later(func() { w.o.Show(v) })
}

// later has a function called soon that may wait.
func (w world) later(job func()) { w.jobs.add(job, !w.settles) }

// errEnds is why a state is not saved after the end.
var errEnds = errors.New("the server is shutting down")

// Write implements driver.World: it has the state written soon.
func (w world) Write() {
	if w.sealed {
		w.start(func() { w.written(errEnds) })
		return
	}
	w.writes.add(func() { w.written(w.o.Write(w.text())) }, !w.settles)
}

// In a cluster of N nodes, gossip brings N changes in a burst, and each would rewrite N lines. So after a long nodes.conf has been
// written, changes that neither a client nor a packet waits for are collected for a moment.
const (
	longTextBytes   = 8 << 10 // about 40 nodes
	longTextPauseMs = 500
)

// text returns what nodes.conf is to have, with all changes up to now.
func (d *Driver) text() []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.core.StateTaken()
	text := d.machine.Lines()
	d.textLen = len(text)
	if len(text) > longTextBytes {
		d.core.DeferWrites(d.o.NowMs() + longTextPauseMs)
	}
	return text
}

// written tells the Core the result of Write.
func (d *Driver) written(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.logFailure(err)
	d.core.Written(d.o.NowMs(), err)
}

// Sync implements driver.World: it has the file synced soon.
func (w world) Sync() {
	if w.sealed {
		w.start(func() { w.synced(errEnds) })
		return
	}
	w.syncs.add(func() { w.synced(w.o.Sync()) }, true)
}

// synced tells the Core the result of Sync.
func (d *Driver) synced(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.logFailure(err)
	d.core.Synced(d.o.NowMs(), err)
}

// logFailure writes into the log why nodes.conf cannot be saved.
func (d *Driver) logFailure(err error) {
	if err != nil {
		world{d}.Do(rules.Notice{Level: logx.LevelWarning, Text: "Can't update the cluster config file: " + logx.Reason(err)})
	}
}

// Hasten implements driver.World: the timer checks the machine's deadline.
func (w world) Hasten() {
	select {
	case w.hasten <- struct{}{}:
	default: // the timer is about to look
	}
}
