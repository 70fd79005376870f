package server

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/config"
	"kvorum/engine"
	"kvorum/persist"
	"kvorum/rules/repl"
)

// The end of the server:
//
//	begin ─► data frozen, stream at rest ─► replicas have the whole stream, or time is up
//	                                    ─► final save ─► Stop
//
// The saved file has everything that is in the replication stream. So replicas can continue with
// the stream after a restart, and no acknowledged write is lost.

// Texts that systemctl status shows while the server ends, and when a replica has the data of its
// master.
const (
	statusSaving     = "Saving the final RDB snapshot"
	statusCannotSave = "Error trying to save the DB, can't exit."
	statusFirstAOF   = "Writing initial AOF, can't exit."
	statusFullSync   = "MASTER <-> REPLICA sync: Finished with success. Ready to accept connections in read-write mode."
	statusPartSync   = "MASTER <-> REPLICA sync: Partial Resynchronization accepted. Ready to accept connections in read-write mode."
)

// notifySynchronized tells the supervisor that the server has the data of its master; full says
// whether all data were transferred.
func (sh *shutdown) notifySynchronized(full bool) {
	if full {
		sh.s.process.NotifyStatus(statusFullSync)
	} else {
		sh.s.process.NotifyStatus(statusPartSync)
	}
}

// shutdownPollInterval is the time between two checks whether the replicas have the stream, or the AOF its first base file.
const shutdownPollInterval = 20 * time.Millisecond

// scriptGrace is how long a shutdown waits for a script with shutdown-timeout 0. That value is for not waiting for replicas.
const scriptGrace = 10 * time.Second

// catchUpShare says that a handover leaves the last tenth of shutdown-timeout unused. Clients write during a handover that fails,
// and the replicas need time to get these writes.
const catchUpShare = 10

// shutdown is the state of a shutdown, if one has begun.
type shutdown struct {
	s           *Server
	deadlineMs  atomic.Int64 // Unix ms until which the server waits for replicas; 0 if it does not
	aofStarting atomic.Bool  // the last shutdown was refused because the first base file of the AOF was being written
	awaitsAOF   atomic.Bool  // a signal waits until this file is written

	mu     sync.Mutex
	cancel chan struct{} // closed by SHUTDOWN ABORT; nil unless the server waits for replicas
	over   chan struct{} // closed when the shutdown was cancelled
	aborts int           // how often SHUTDOWN ABORT has cancelled a shutdown
}

// Shutdown implements command.ServerHost.
func (sh *shutdown) Shutdown(flags int64) bool {
	sh.s.front.NoteWaiting(1)
	defer sh.s.front.NoteWaiting(-1)
	return sh.shutDown(flags, false)
}

// begin makes the caller the one who ends the server. If a shutdown is under way, begin waits for its result: a shutdown
// that fails does not decide for the caller, whose flags may be others. mine is false if the server has ended meanwhile,
// which ended tells, or if SHUTDOWN ABORT has come.
func (sh *shutdown) begin() (mine, ended bool) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for aborts := sh.aborts; sh.aborts == aborts; {
		if sh.s.ending.CompareAndSwap(false, true) {
			sh.over = make(chan struct{})
			return true, false
		}
		over := sh.over
		sh.mu.Unlock()
		select {
		case <-sh.s.stop:
			ended = true
		case <-over:
		}
		sh.mu.Lock()
		if ended {
			break
		}
	}
	return false, ended
}

// shutDown ends the server, and returns false if the server continues instead.
func (sh *shutdown) shutDown(flags int64, bySignal bool) bool {
	force := bySignal || flags&config.ShutdownForce != 0 // the server ends even if no replica takes over
	if flags&config.ShutdownFailover == 0 && sh.unsafe(flags) {
		return false
	}
	if mine, ended := sh.begin(); !mine {
		return ended
	}
	sh.s.log.Noticef("User requested shutdown...")
	sh.s.process.Stopping()
	sh.s.cfgMu.RLock()
	timeout := time.Duration(sh.s.cfg.Int("shutdown-timeout")) * time.Second
	copySuffices := bySignal && sh.s.cfg.Bool("repl-fast-failover")
	sh.s.cfgMu.RUnlock()
	timer := newShutdownTimer(time.Now(), timeout)
	if !sh.s.watches() && !sh.awaitCatchUp(flags, timer) {
		sh.callOff()
		return false
	}
	// There is nothing to save while data are loaded, and nothing whole if a script has to be cut off.
	if sh.s.eng.Loading() || sh.s.watches() || !sh.awaitScript(flags, cmp.Or(timeout, scriptGrace)) {
		sh.s.Stop()
		return true
	}
	promoted, aborted := sh.finishPromotion(flags, timer)
	if aborted {
		sh.callOff()
		return false
	}
	if promoted && flags&config.ShutdownFailover == 0 { // it was told to stop as a replica, which costs the shard nothing
		flags |= config.ShutdownFailover
		force = true
	}
	if flags&config.ShutdownFailover != 0 && (!sh.handOver(force, timer.deadline().Add(-timeout/catchUpShare)) || sh.unsafe(flags)) {
		sh.callOff()
		return false
	}
	sh.s.group.Stopping(true)
	// COMPAT: shutdown-frozen: clients cannot write from here on, because the write could be
	// lost.
	sh.s.freeze(frozenForEnd)
	sh.s.repl.BeginEnd(true, flags&config.ShutdownNow == 0)
	if !sh.awaitReplicas(flags, timer) || !sh.finish(flags, copySuffices) {
		sh.callOff()
		return false
	}
	sh.s.Stop()
	return true
}

// unsafe reports whether SAFE forbids the shutdown, and logs why.
func (sh *shutdown) unsafe(flags int64) bool {
	if v := sh.s.eng.View(); flags&config.ShutdownSafe == 0 || v == nil || v.Replica || !v.HasSlots() {
		return false
	}
	if flags&config.ShutdownForce != 0 {
		sh.s.log.Warningf("This master serves slots, so the cluster may go down. Exiting anyway, because of FORCE.")
		return false
	}
	sh.s.log.Warningf("This master serves slots, so a safe shutdown is refused: the cluster may go down. Fail over to a replica first, or add FORCE.")
	return true
}

// shutDownBySignal does what shutDown does for a signal. If the server cannot end because the first base file of the AOF is being
// written, it ends when the file is there: service managers send their signal only once.
//
// COMPAT: shutdown-first-log: Redis forgets the signal.
func (sh *shutdown) shutDownBySignal(flags int64) bool {
	if sh.shutDown(flags, true) {
		return true
	}
	if sh.aofStarting.Load() && sh.awaitsAOF.CompareAndSwap(false, true) {
		go sh.s.guard(nil, func() {
			poll := time.NewTicker(shutdownPollInterval)
			defer poll.Stop()
			for sh.s.files.AOFStarting() {
				select {
				case <-sh.s.stop:
					return
				case <-poll.C:
				}
			}
			sh.awaitsAOF.Store(false)
			sh.shutDownBySignal(flags)
		})
	}
	return false
}

// awaitScript waits until no command runs; for a script, at most for timeout. Scripts that have changed no data
// are ended. It returns false if a script still runs.
//
// COMPAT: script-shutdown: Redis waits for a script for ever.
func (sh *shutdown) awaitScript(flags int64, timeout time.Duration) bool {
	if flags&config.ShutdownNoSave != 0 && sh.s.eng.ScriptIsSlow() {
		return false
	}
	sh.s.eng.EndScripts(engine.EndReaders)
	over := make(chan struct{})
	go sh.s.guard(nil, func() {
		sh.s.eng.Exclusive(func() {})
		close(over)
	})
	select {
	case <-over:
		return true
	case <-time.After(timeout):
	}
	// Another command, or a slow disk, is no reason to lose the final save.
	poll := time.NewTicker(shutdownPollInterval)
	defer poll.Stop()
	for spared := sh.s.eng.ScriptsSpared(); !sh.s.eng.ScriptIsSlow() && sh.s.eng.ScriptsSpared() == spared; {
		select {
		case <-over:
			return true
		case <-poll.C:
		}
	}
	sh.s.log.Warningf("A script that has changed data is still running. Exiting without saving.")
	return false
}

// callOff cancels the shutdown: the server continues.
func (sh *shutdown) callOff() {
	sh.s.eng.EndScripts(engine.EndNone)
	sh.s.thaw(frozenForEnd)
	sh.s.repl.BeginEnd(false, false)
	sh.s.repl.Drain(false)
	sh.s.group.Stopping(false)
	sh.mu.Lock()
	sh.s.ending.Store(false)
	close(sh.over)
	sh.mu.Unlock()
}

// AbortShutdown implements command.ServerHost.
func (sh *shutdown) AbortShutdown() bool {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.cancel == nil {
		return false
	}
	close(sh.cancel)
	sh.cancel = nil
	sh.aborts++
	sh.s.log.Noticef("Shutdown manually aborted.")
	return true
}

// RefusesPromotion implements command.ServerHost. A replica closes its link when its shutdown begins, and misses what its master
// acknowledges from then on. If a Sentinel promoted it before it exits, it would start again as the master, without these writes.
//
// COMPAT: shutdown-no-promotion: a replica of Redis can be promoted until it exits.
func (sh *shutdown) RefusesPromotion() bool { return sh.s.ending.Load() && sh.s.eng.IsReplica() }

// awaitReplicas waits until the replicas have the whole stream, or the timer expires. It
// returns false if the shutdown was aborted meanwhile.
func (sh *shutdown) awaitReplicas(flags int64, timer *shutdownTimer) bool {
	if flags&config.ShutdownNow != 0 || timer.timeout == 0 || sh.replicasInStep() {
		return true
	}
	if sh.s.repl.AtRisk().Bytes > 0 {
		timer.leave(time.Now(), drainGrace) // writers may have hidden the replica's progress until now
	}
	return sh.await(timer, "Waiting for replicas before shutting down.", sh.replicasInStep)
}

// replicasInStep reports whether all replicas have acknowledged the whole stream.
func (sh *shutdown) replicasInStep() (all bool) {
	end := sh.s.eng.Feed.Offset()
	sh.s.repl.Ask(func(m *repl.Machine) {
		all = true
		for _, p := range m.Peers() {
			all = all && (p.Ack == end || p.Info.RDBOnly)
		}
	})
	return all
}

// logLagging logs how far behind the replicas are.
func (sh *shutdown) logLagging() {
	end, now := sh.s.eng.Feed.Offset(), sh.s.repl.NowMs()
	sh.s.repl.Ask(func(m *repl.Machine) {
		peers, lagging := m.Peers(), 0
		for _, p := range peers {
			if p.Ack == end {
				continue
			}
			lagging++
			lag := int64(0)
			if p.State == repl.PeerOnline {
				lag = max(now-p.AckMs, 0) / clock.MsPerSec
			}
			sh.s.log.Noticef("Lagging replica %s reported offset %d behind master, lag=%d, state=%s.", p.Name(), end-p.Ack, lag, p.Stage())
		}
		if len(peers) > 0 {
			sh.s.log.Noticef("%d of %d replicas are in sync when shutting down.", len(peers)-lagging, len(peers))
		}
	})
}

// finish saves the data if the client or the save points demand it. It returns false if the save
// has failed and the server must continue. copySuffices lets it end if another server has all its data.
func (sh *shutdown) finish(flags int64, copySuffices bool) bool {
	sh.logLagging()
	sh.aofStarting.Store(sh.s.files.AOFStarting())
	if sh.aofStarting.Load() {
		// A master waits for a file that is making progress. A replica writes one after each full resync, which it can repeat.
		cannotSave := sh.s.files.RewriteFailed() || sh.s.eng.IsReplica()
		if copySuffices && cannotSave && sh.isCopied() {
			return true
		}
		if flags&config.ShutdownForce == 0 {
			sh.s.log.Warningf("Writing initial AOF, can't exit.")
			sh.s.process.NotifyStatus(statusFirstAOF)
			sh.s.log.Warningf("Errors trying to shut down the server. Check the logs for more information.")
			return false
		}
		sh.s.log.Warningf("Writing initial AOF. Exit anyway.")
	}
	if flags&config.ShutdownSave == 0 && (flags&config.ShutdownNoSave != 0 || !sh.s.files.HasSavePoints()) {
		return true
	}
	if sh.finalSave() || (copySuffices && sh.isCopied()) {
		return true
	}
	if flags&config.ShutdownForce != 0 {
		sh.s.log.Warningf("Error trying to save the DB. Exit anyway.")
		return true
	}
	sh.s.log.Warningf("Error trying to save the DB, can't exit.")
	sh.s.process.NotifyStatus(statusCannotSave)
	sh.s.log.Warningf("Errors trying to shut down the server. Check the logs for more information.")
	return false
}

// isCopied reports whether another server has all data of this one on a working disk, and logs that.
func (sh *shutdown) isCopied() bool {
	address := sh.s.repl.DurableCopy()
	if address != "" {
		sh.s.log.Warningf("This server cannot save its data, but %s has all of it on a working disk. Exiting, because of repl-fast-failover.", address)
	}
	return address != ""
}

// quickSave is how long clients wait for the final save. If it fails by then, the server continues, and they have noticed nothing.
const quickSave = 250 * time.Millisecond

// finalSave stops a background save and saves all data. The event loops stand still meanwhile, so a save that is not quick begins again
// after they have disconnected the clients.
func (sh *shutdown) finalSave() bool {
	sh.s.serving.finalSave.Store(true)
	defer sh.s.serving.finalSave.Store(false)
	sh.s.files.StopBackground()
	sh.s.log.Noticef("Saving the final RDB snapshot before exiting.")
	sh.s.process.NotifyStatus(statusSaving)
	if err := sh.s.files.SaveWithin(quickSave); !errors.Is(err, persist.ErrSlowSave) {
		return err == nil
	}
	sh.s.log.Noticef("Disconnecting the clients, which would have to wait for the snapshot.")
	sh.s.front.DisconnectClients()
	return sh.s.files.Save() == nil
}

// warnOfDir says at once if the directory of the data cannot be written. Otherwise the first save would tell, or a server that
// does not end because it cannot save.
func (s *Server) warnOfDir() {
	if len(s.cfg.SavePoints()) == 0 && !s.cfg.Bool("appendonly") {
		return
	}
	dir := "." // its absolute path may lead through directories that the user cannot enter
	if !s.ownsProcess {
		dir = s.cfg.String("dir")
	}
	if err := syscall.Access(dir, mayWrite); err != nil {
		s.log.Warningf("WARNING: The dataset cannot be saved, because the directory %s is not writable: %s. The server will refuse writes, "+
			"and will not exit on SHUTDOWN or SIGTERM.", s.cfg.String("dir"), logx.Reason(err))
	}
}
