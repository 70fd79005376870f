package sentinel

import (
	"kvorum/base/logx"
	"kvorum/config"
	"kvorum/nodes/driver"
	"kvorum/rules/machine"
	rules "kvorum/rules/sentinel"
)

// Machine is the part of rules.Machine that a Driver calls.
type Machine interface {
	machine.Machine[machine.Nothing, rules.Event, rules.Action]
	Begin(nowMs int64)
	Lines() []config.Lines
	Timing() rules.Timing
}

// Core lets the machine of a Sentinel act.
type Core = driver.Core[machine.Nothing, rules.Event, rules.Action]

// NewCore returns the Core of a machine that Begin has not been called for.
func NewCore(m Machine, w driver.World[machine.Nothing, rules.Action]) *Core {
	const writesSync = true // the configuration file is synced whenever it is written
	return driver.New[machine.Nothing, rules.Event](m, w, writesSync)
}

// world is what the Core of a Driver acts on. Its methods are called with the mutex held.
type world struct{ *Driver }

// View implements driver.World.
func (w world) View() machine.Nothing { return machine.Nothing{} }

// Do implements driver.World.
func (w world) Do(a rules.Action) {
	switch a := a.(type) {
	case rules.Dial:
		w.dial(a)
	case rules.Probe:
		w.start(func() { w.probe(a) })
	case rules.CheckDelivery:
		w.links.checks = append(w.links.checks, a)
	case rules.HangUp:
		w.hangUp(a.Link)
	case rules.Send:
		w.send(a.Link, a.Words)
	case rules.Lookup:
		w.lookup(a.Name)
	case rules.Script:
		w.run(a)
	case rules.Notice:
		w.notices = append(w.notices, a)
	case rules.Exit:
		w.exit = true
	}
}

// Write implements driver.World: it has the lines of the machine written to the disk, on a goroutine of its own.
func (w world) Write() {
	lines := w.machine.Lines()
	w.start(func() {
		err := w.o.Save(lines)
		w.mu.Lock()
		w.logSaved(err)
		w.core.Written(w.now(), err)
		w.mu.Unlock()
		w.wake()
	})
}

// logSaved writes into the log how a save has ended.
func (d *Driver) logSaved(err error) {
	n := rules.Notice{Level: logx.LevelNotice, Text: "Sentinel new configuration saved on disk", LogOnly: true}
	if err != nil {
		n.Level, n.Text = logx.LevelWarning, "WARNING: Sentinel was not able to save the new configuration on disk!!!: "+logx.Reason(err)
	}
	d.notices = append(d.notices, n)
}

// Sync implements driver.World. Nobody calls it, because Write brings the lines to the disk.
func (w world) Sync() {}

// Hasten implements driver.World. The loop looks at the time of the next Tick after each change anyway.
func (w world) Hasten() {}
