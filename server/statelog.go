package server

import (
	"kvorum/base/logx"
	"kvorum/rules/repl"
)

// Every five seconds the log shows what the server holds.

// stateLogTicks is how many rounds of cron lie between two of these reports.
const stateLogTicks = 5 * cronPerSec

// logState logs the sizes of the databases at level verbose, and the number of clients at level
// debug.
func (r *reports) logState() {
	if !r.s.log.Enabled(logx.LevelVerbose) {
		return
	}
	type counts struct{ keys, volatile, slots int64 }
	dbs := make([]counts, r.s.ks.DBCount())
	r.s.eng.Exclusive(func() {
		for i := range dbs {
			db := r.s.ks.DB(i)
			dbs[i].keys, dbs[i].volatile = db.Len(), db.VolatileLen()
			dbs[i].slots, _ = db.TableSlots()
		}
	})
	for i, db := range dbs {
		if db.keys > 0 {
			r.s.log.Verbosef("DB %d: %d keys (%d volatile) in %d slots HT.", i, db.keys, db.volatile, db.slots)
		}
	}
	if !r.s.log.Enabled(logx.LevelDebug) {
		return
	}
	var replicas int64
	r.s.repl.Ask(func(m *repl.Machine) { replicas = int64(len(m.Peers())) })
	r.s.log.Debugf("%d clients connected (%d replicas), %d bytes in use",
		max(r.s.front.Stats().Clients-replicas, 0), replicas, r.s.usedMemory())
}
