package server

import (
	"strconv"
	"sync"

	"kvorum/base/capability"
	"kvorum/rules/cluster"
)

// Replicas learn from the stream which slots of their master are moving, as those of Valkey 8 do. A replica that takes
// the place of its master then sends clients on to the keys that have left.
//
//	CLUSTER SETSLOT ─► cluster.Machine ─► View ─► announceMoves ─► CLUSTER SETSLOT in the stream ─► replicas
//
// The command stands in the stream before any key moves, because the operator's request is answered only when
// commands use the View. A replica that comes later is told everything again. Replicas of Redis refuse the command: each
// time they log a critical error, and with "propagation-error-behavior panic" they end. So while a master has such a
// replica, nobody is told of moves that begin.

// announcedMoves is what the replicas know of moving slots.
type announcedMoves struct {
	mu    sync.Mutex
	moves map[int][2]string // by slot: MIGRATING or IMPORTING, and the ID of the other node
}

// announceMoves tells the replicas which slots have begun to move since the last call, and which have arrived. With again
// it tells them of all slots that are moving: there is a new replica.
func (c *clustering) announceMoves(again bool) {
	t := &c.announced
	t.mu.Lock()
	defer t.mu.Unlock()
	v := c.latest.Load()
	if v.Replica {
		t.moves = nil
		return
	}
	if len(t.moves)+len(v.Migrating)+len(v.Importing) == 0 {
		return
	}
	if !again && c.startSlots.Load() != nil { // a recovering master must add nothing to its stream
		return
	}
	understood := c.s.repl.KeepMoves()
	if again && understood {
		t.moves = nil
	}
	now := make(map[int][2]string)
	for s, to := range v.Migrating {
		now[s] = [2]string{"MIGRATING", to.ID.String()}
	}
	for s, from := range v.Importing {
		now[s] = [2]string{"IMPORTING", from.ID.String()}
	}
	for s, move := range now {
		switch {
		case t.moves[s] == move:
		case understood:
			c.announceSlot(s, move[:]...)
		default:
			delete(now, s)
		}
	}
	for s, move := range t.moves {
		if _, moves := now[s]; moves {
			continue
		}
		if owner := v.Owner(s); owner != nil && (owner == v.Self) == (move[0] == "IMPORTING") {
			c.announceSlot(s, "NODE", owner.ID.String())
		} else {
			c.announceSlot(s, "STABLE")
		}
	}
	t.moves = now
}

func (c *clustering) announceSlot(s int, words ...string) {
	c.s.repl.Control(append([]string{"CLUSTER", "SETSLOT", strconv.Itoa(s)}, words...))
}

// streamBegins is called when a replica begins to get the stream.
func (s *Server) streamBegins() {
	if s.cluster != nil {
		s.cluster.endPeerImports()
		s.cluster.announceMoves(true)
	}
}

// synchronized is called when the stream of a master begins. full says whether all data were transferred.
func (s *Server) synchronized(full bool) {
	s.shutdown.notifySynchronized(full)
	if full {
		s.warnOfNewerMaster()
	}
	if s.cluster != nil {
		s.cluster.peerCopies.Clear() // this may be another master, whose stream will not tell their end
	}
	if s.cluster != nil && full {
		_ = s.cluster.Change(func(m *cluster.Machine) error { m.ForgetMoves(); return nil }, false) // no error
		s.cluster.SettleSoon()
	}
}

// warnOfNewerMaster logs, after a full resync, that compatible-with has no power over what the master writes: its stream goes to the
// replicas of this server and to the AOF byte for byte, because offsets count these bytes.
func (s *Server) warnOfNewerMaster() {
	master := s.files.Dumps().MadeBy()
	if (master.Has(capability.RedisFormats) || master.Has(capability.ValkeyFormats)) && s.eng.Settings().CompatibleWith != 0 {
		s.log.Warningf("compatible-with does not apply to the writes of the master, which runs version %s: they reach this server's "+
			"replicas and its AOF unchanged, and an older server skips those that it does not know. Before a rollback from the AOF, "+
			"run BGREWRITEAOF.", master.Version())
	}
}
