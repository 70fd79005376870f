package frontend

import (
	"bytes"
	"math"
	"sync/atomic"

	"kvorum/command"
	"kvorum/resp"
)

// With min-sync-replicas no client is shown a change before enough replicas have it. Changes are numbered by their position. A
// reply that may show data is held (hold.go) until the position that the server had after the command is safe, and on a master
// until its lease covers the time of the command. Package nodes/quorum says what is safe.
//
// A message, and the reply to a client that has waited for a key, are made before the command that causes them has its position. So
// they draw a ticket, for which nodes/quorum finds the position when all running commands have ended.
//
// S1: what was executed before the data were put in doubt (NewEra) is never shown: its connection ends with errors.

// Safety says what clients may be shown. Any goroutine may use it.
type Safety struct {
	mode        atomic.Uint32
	era         atomic.Uint32
	added       atomic.Uint64 // positions that are no effects of the feed
	safe        atomic.Uint64 // changes up to this position are safe
	leaseUntil  atomic.Int64  // monotonic nanoseconds up to which no other master can have begun
	renewAt     atomic.Int64  // time from which on a command asks for a new lease
	formerBelow atomic.Uint64 // clients with smaller IDs have connected while this replica was the master
	tickets     atomic.Uint64 // last ticket that was drawn
	ticketsSafe atomic.Uint64 // what has drawn tickets up to this one is safe
	wanted      chan struct{}
	f           *Frontend
}

// SafetyMode says what replies wait for.
type SafetyMode uint32

// The modes.
const (
	ShowAll    SafetyMode = iota // replies wait for nothing
	ShowSafe                     // replies wait until their position is safe
	ShowLeased                   // replies wait until their position is safe and a lease covers them
)

// Errors in place of replies that cannot be shown. The connection ends behind them, because the client cannot know what commands such
// as SELECT or MULTI among them have done.
const (
	errUnconfirmed = "-UNCONFIRMED The request was executed, but too few replicas have confirmed it (min-sync-replicas). It may or may not last.\r\n"
	errUnsafeRead  = "-NOREPLICAS Too few replicas have confirmed the data that the request has read (min-sync-replicas).\r\n"
	errFormer      = "-READONLY This server has ceased to be the master since the client has connected.\r\n"
)

// Safety returns the Safety of the clients of f.
func (f *Frontend) Safety() *Safety { return &f.safety }

func (s *Safety) on() bool { return s.mode.Load() != uint32(ShowAll) }

// SetMode changes what replies wait for.
func (s *Safety) SetMode(mode SafetyMode) {
	s.mode.Store(uint32(mode))
	s.f.wakeHolders()
}

// NewEra says that changes that are not safe may get lost now (S1).
func (s *Safety) NewEra() {
	s.era.Add(1)
	s.f.wakeHolders()
}

// Era returns how often NewEra has been called.
func (s *Safety) Era() uint32 { return s.era.Load() }

// Position returns the position of the newest change.
func (s *Safety) Position() uint64 { return s.PositionOf(s.f.eng.Feed.Taken()) }

// PositionOf returns the position of an effect of the feed that came after the last Advance.
func (s *Safety) PositionOf(effect uint64) uint64 { return effect + s.added.Load() }

// Advance counts a change that is no effect of the feed. It is called before clients can see the change.
func (s *Safety) Advance() { s.added.Add(1) }

// Safe returns the position up to which changes are safe.
func (s *Safety) Safe() uint64 { return s.safe.Load() }

// Tickets returns the last ticket that was drawn.
func (s *Safety) Tickets() uint64 { return s.tickets.Load() }

// Release sends what waits for a position, a ticket or a lease up to the given ones. One goroutine at a time.
func (s *Safety) Release(position, ticket uint64, leaseUntil int64) {
	s.safe.Store(position)
	s.ticketsSafe.Store(ticket)
	s.leaseUntil.Store(leaseUntil)
	s.f.wakeHolders()
}

// RenewFrom says from which time on commands ask for a new lease.
func (s *Safety) RenewFrom(monoNs int64) { s.renewAt.Store(monoNs) }

// SetFormer says that the clients with IDs below the given one take this replica for the master; 0: none does.
func (s *Safety) SetFormer(below uint64) { s.formerBelow.Store(below) }

// Wanted returns a channel that tells that somebody waits for a lease, for a ticket, or on a replica for a position.
func (s *Safety) Wanted() <-chan struct{} { return s.wanted }

// Want sends on the channel of Wanted, unless a value is waiting there.
func (s *Safety) Want() {
	select {
	case s.wanted <- struct{}{}:
	default:
	}
}

// shown is what held output waits for because of min-sync-replicas.
type shown struct {
	since    int64 // monotonic nanoseconds at which the output began to wait; 0: it waits for nothing
	at       int64 // time that the lease must cover; 0: none
	position uint64
	ticket   uint64
	era      uint32
	wrote    bool // a command may have changed something
	former   bool // the client takes this replica for the master
}

// join lets s wait for all that other waits for, too.
func (s *shown) join(other *shown) {
	switch {
	case other.since == 0:
	case s.since == 0:
		*s = *other
	default:
		s.at, s.position, s.ticket = max(s.at, other.at), max(s.position, other.position), max(s.ticket, other.ticket)
		s.wrote, s.former = s.wrote || other.wrote, s.former || other.former
	}
}

// judge says whether output can be sent, or never will be.
func (s *Safety) judge(w *shown) (send, never bool) {
	if w.since == 0 || !s.on() {
		return true, false
	}
	send = w.position <= s.safe.Load() && w.ticket <= s.ticketsSafe.Load() && (w.at == 0 || w.at <= s.leaseUntil.Load())
	never = w.former || w.era != s.era.Load() // read last: what is safe in a later era does not count
	return send && !never, never
}

// shows returns what the replies wait for that a client has just got. Those to commands that concern no data wait for nothing, so
// that Sentinels and operators are answered. On the client's loop.
func (cl *Client) shows() (w shown) {
	f := cl.state.f
	s, ran, messages := &f.safety, cl.Ran, cl.showsMessages
	if cl.showsMessages = false; !s.on() {
		return w
	}
	if messages {
		w = s.drawTicket(cl.era)
	}
	if ran&(command.Write|command.ReadOnly|command.Shows) == 0 {
		return w
	}
	w.since, w.position, w.era = f.Clock.MonoNs(), s.Position(), cl.era
	w.wrote, w.former = ran&command.Write != 0, cl.ID < s.formerBelow.Load()
	if s.mode.Load() == uint32(ShowLeased) {
		if w.at = w.since; w.at > s.renewAt.Load() {
			s.Want()
		}
	} else if w.position > s.safe.Load() {
		s.Want()
	}
	return w
}

// drawTicket returns what output waits for whose position is not known.
func (s *Safety) drawTicket(era uint32) shown {
	w := shown{since: s.f.Clock.MonoNs(), ticket: s.tickets.Add(1), era: era}
	s.Want()
	return w
}

// helloHead is how many bytes at the beginning of a message have the name of the channel of Sentinels.
const helloHead = 48

// showsMessage returns what a message waits for. The messages by which Sentinels find each other never wait. On the loop.
func (state *loopState) showsMessage(b []byte) shown {
	s := &state.f.safety
	if !s.on() || bytes.Contains(b[:min(len(b), helloHead)], []byte("\n__sentinel__:hello\r")) {
		return shown{}
	}
	if state.batchTicket.since != 0 {
		return state.batchTicket
	}
	w := s.drawTicket(s.era.Load())
	if state.delivering {
		state.batchTicket = w
	}
	return w
}

// refuseHeld ends the connection of a client whose held output cannot be shown, with an error for each reply. On its loop.
func (cl *Client) refuseHeld() {
	var w shown
	var all [][]byte
	for h := &cl.held; h != nil; h = h.more().next {
		w.join(&h.more().shown)
		all = append(append(all, h.replies), h.more().long...)
	}
	text := errUnsafeRead
	if w.wrote {
		text = errUnconfirmed
	} else if w.former {
		text = errFormer
	}
	count := 1
	if cl.Flags&(command.Subscribed|command.Monitor) == 0 {
		count = countReplies(bytes.Join(all, nil))
	}
	if !cl.recovers() {
		cl.Conn.Send(bytes.Repeat([]byte(text), count))
	}
	cl.held, cl.closedByServer = held{}, true
	cl.Conn.CloseAfterWrite()
}

// countReplies returns how many values are in some output, without messages of RESP3.
func countReplies(out []byte) (count int) {
	var cutter resp.ReplyCutter
	for {
		n, ended, err := cutter.Next(out)
		if !ended || err != nil {
			return count
		}
		if out[0] != '>' {
			count++
		}
		out = out[n:]
	}
}

// GiveUp ends the connections whose output has waited since before a monotonic time in nanoseconds.
func (s *Safety) GiveUp(before int64) {
	for _, state := range s.f.loops {
		if state.holders.waiting.Load() {
			state.loop.Post(func() { state.releaseHeldOr(before) })
		}
	}
}

// EndWaits ends the waits for keys with an error, and the connections of clients that cache keys: nobody would tell them when
// another master changes these keys.
func (s *Safety) EndWaits(text string) {
	for _, state := range s.f.loops {
		state.loop.Post(func() {
			for _, cl := range state.sessions {
				if text != "" {
					cl.unblockWith(text)
				}
				if cl.Flags&command.Tracking != 0 {
					cl.closedByServer = true
					cl.Conn.CloseAfterWrite()
				}
			}
		})
	}
}

// AwaitLoops returns when all loops have done what was posted to them before. Not to be called on a loop.
func (f *Frontend) AwaitLoops() {
	for _, state := range f.loops {
		state.run(func() {})
	}
}

// noLimit is a time before which no output has waited.
const noLimit = math.MinInt64
