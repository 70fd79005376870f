package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvorum/command"
	"kvorum/config"
	"kvorum/nodes/handover"
	"kvorum/rules/cluster"
	"kvorum/rules/repl"
)

// finishPromotion waits for the end of a planned failover to this cluster replica, because its master pauses writes until then. It
// reports whether the node has been promoted, and whether SHUTDOWN ABORT has come.
func (sh *shutdown) finishPromotion(flags int64, timer *shutdownTimer) (promoted, aborted bool) {
	c := sh.s.cluster
	if c == nil || flags&config.ShutdownNow != 0 || timer.timeout == 0 || !c.isBeingPromoted() {
		return false, false
	}
	aborted = !sh.await(timer, "Finishing the planned failover to this replica before shutting down.", func() bool { return !c.isBeingPromoted() })
	return !c.View().Replica, aborted
}

// isBeingPromoted reports whether this node is in a planned failover, or has won one that commands do not see yet.
func (c *clustering) isBeingPromoted() (under bool) {
	view := c.View()
	if view == nil || !view.Replica {
		return false
	}
	c.Read(func(m *cluster.Machine, _ int64, _ cluster.ServerView) {
		under = m.PausesMaster() || !m.Self().IsReplica()
	})
	return under
}

// handOver lets a replica take over before the server ends, until deadline at most. It returns
// false if the server must continue: the shutdown was aborted, or nobody takes over and the server
// may not end without a successor (force is false).
func (sh *shutdown) handOver(force bool, deadline time.Time) bool {
	if sh.s.eng.IsReplica() {
		return true
	}
	sh.s.cfgMu.RLock()
	o := handover.Options{
		Resolver: sh.s.front.Resolver,
		Master:   handingOver{sh.s}, Heard: &sh.s.heard, RunID: sh.s.runID,
		User: sh.s.cfg.String("masteruser"), Password: sh.s.cfg.String("masterauth"),
		TLS: sh.s.front.Sockets.LinkTLS,
	}
	sh.s.cfgMu.RUnlock()
	if c := sh.s.cluster; c != nil {
		if v := c.View(); v.Fenced || v.Copied != "" || !slices.ContainsFunc(v.Served(), func(part cluster.Served) bool { return part.Master == v.Self }) {
			return true // the node serves no slots that a replica could take over
		}
		o.Shard = c.shard
	}
	var err error
	aborted := sh.abortable(func(cancel <-chan struct{}) {
		ctx, end := context.WithDeadline(context.Background(), deadline)
		defer end()
		go func() {
			select {
			case <-cancel:
				end()
			case <-ctx.Done():
			}
		}()
		err = handover.Run(ctx, o)
	})
	switch {
	case aborted:
		return false
	case err == nil:
		sh.s.log.Noticef("Another server is the master now.")
		return true
	case force:
		sh.s.log.Warningf("No replica was promoted: %s. Exiting anyway.", err)
		return true
	}
	sh.s.log.Warningf("No replica was promoted, can't exit: %s", err)
	return false
}

// abortable calls wait, which must end soon after its channel is closed, and reports whether SHUTDOWN
// ABORT has closed it.
func (sh *shutdown) abortable(wait func(cancel <-chan struct{})) (aborted bool) {
	cancel := make(chan struct{})
	sh.mu.Lock()
	sh.cancel = cancel
	sh.mu.Unlock()
	wait(cancel)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	aborted = sh.cancel == nil
	sh.cancel = nil
	return aborted
}

// NoteHello implements command.HelloHost.
func (s *Server) NoteHello(payload []byte) { s.heard.Note(payload, time.Now()) }

// hasSentinels reports whether a Sentinel monitors the server.
func (s *Server) hasSentinels() bool { return s.heard.Any(time.Now()) }

// handingOver implements handover.Master.
type handingOver struct{ s *Server }

func (h handingOver) IsReplica() bool { return h.s.eng.IsReplica() }

func (h handingOver) Failover(timeout time.Duration) error {
	if text := h.s.repl.Failover(command.FailoverRequest{TimeoutMs: timeout.Milliseconds()}); text != "" {
		return errors.New(text)
	}
	return nil
}

func (h handingOver) FailingOver() (under bool) {
	h.s.repl.Ask(func(m *repl.Machine) { under = m.FailoverState() != repl.FailoverNone })
	return under
}

func (h handingOver) Pause() {
	h.s.freeze(frozenForHandover)
	h.s.repl.AskAcks()
}

func (h handingOver) Resume() { h.s.thaw(frozenForHandover) }

func (h handingOver) HasReplicas() (some bool) {
	h.s.repl.Ask(func(m *repl.Machine) { some = len(m.Peers()) > 0 })
	return some
}

func (h handingOver) InStep() bool { return h.s.shutdown.replicasInStep() }

func (h handingOver) Follow(host string, port int) { h.s.repl.ChangeMaster(host, port, true) }
func (h handingOver) Log(text string)              { h.s.log.Noticef("%s", text) }
