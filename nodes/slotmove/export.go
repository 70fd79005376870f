package slotmove

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/data/keyspace"
	"kvorum/data/rdb"
	"kvorum/data/snapshot"
	"kvorum/feed"
	"kvorum/persist/rdbfile"
	"kvorum/process"
	"kvorum/resp"
	"kvorum/rules/cluster"
	rules "kvorum/rules/slotmove"
)

const (
	groupKeys  = 1 << 15                // keys of the slots that are copied from one snapshot, if there are several slots
	outBytes   = 64 << 10               // commands that are sent at once
	restMax    = 5 * time.Millisecond   // longest rest between two pieces of keys
	walksRetry = 100 * time.Millisecond // pause before another attempt to begin a snapshot while too many are under way
	walksMax   = time.Minute            // after which the move fails
)

var (
	errFlushed = errors.New(rules.ReasonFlushed)
	errLost    = errors.New(rules.ReasonTargetLost)
	errMixed   = errors.New("A script has used keys of several slots in one command")
	errWalks   = errors.New("Timed out waiting for other snapshots of this node to end")
	errLag     = errors.New("The target lags by more than client-output-buffer-limit replica allows")
)

// outbound is the connection of a move from this node, and what the target has got of the data. Its lane does everything
// that the machine wants, so only the functions of the lane use the fields below it.
type outbound struct {
	m      *Mover
	id     rules.LinkID
	ctx    context.Context // done when the machine has hung up
	cancel context.CancelFunc
	lane   lane
	taken  atomic.Pointer[int64] // offset of cursor, for others; nil before the first snapshot

	to       *targetConn
	commands rdb.Commander
	out      []byte       // commands to be sent
	followed slot.Set     // slots whose changes are sent
	cursor   *feed.Cursor // where to go on with the changes; nil before the first snapshot
	filter   filter
	rested   time.Time // end of the last rest between two pieces of keys
}

// dialTarget makes the connection of a move from this node. The mutex is held.
func (m *Mover) dialTarget(a rules.Dial) {
	x := &outbound{m: m, id: a.Link, filter: filter{table: m.Table}}
	x.ctx, x.cancel = context.WithCancel(context.Background())
	m.outbound[a.Link] = x
	x.do(func() (e rules.Event, err error) {
		x.to, err = m.dial(x.ctx, a.Target, func() { m.step(rules.LoggingIn{Link: x.id}) })
		if err == nil {
			context.AfterFunc(x.ctx, x.to.close)
		}
		return rules.LinkUp{Link: x.id}, err
	})
}

// do has a function called after earlier ones of this connection, and tells the machine how it has ended.
func (x *outbound) do(job func() (rules.Event, error)) {
	x.lane.add(x.m.Guard, func() {
		e, err := job()
		if err != nil {
			e = x.broken(err)
		}
		x.m.step(e)
	})
}

// broken returns the event that says why a move cannot go on.
func (x *outbound) broken(err error) rules.Event {
	return rules.Broken{Link: x.id, Reason: err.Error(), Refused: client.IsReply(err)}
}

// carryOut begins what the machine wants for this connection. The mutex is held.
func (x *outbound) carryOut(a rules.Action) {
	switch a := a.(type) {
	case rules.HangUp:
		x.cancel()
		x.do(func() (rules.Event, error) { return rules.Closed{Link: x.id}, x.close() })
	case rules.Establish:
		x.do(func() (rules.Event, error) { return rules.Established{Link: x.id}, x.establish(a.Slots, a.Words) })
	case rules.Copy:
		x.do(func() (rules.Event, error) {
			next, err := x.copy(a.Slots, a.Next)
			return rules.Copied{Link: x.id, Next: next}, err
		})
	case rules.Follow:
		x.do(func() (rules.Event, error) {
			x.to.limit(time.Duration(a.WithinMs) * time.Millisecond)
			err := x.follow(x.m.Engine.Feed.Settle())
			x.to.limit(0)
			if errors.Is(err, errStalled) {
				return rules.Followed{Link: x.id, Stalled: true}, nil
			}
			return rules.Followed{Link: x.id}, err
		})
	case rules.Ask:
		x.lane.add(x.m.Guard, func() {
			if j := a.Grants; j != nil {
				if reason := x.m.ledger.give(j); reason != "" {
					x.m.step(rules.Broken{Link: x.id, Reason: reason, Refused: true})
					return
				}
			}
			x.m.step(rules.Sent{Link: x.id})
			if _, err := x.to.send(resp.AppendCommandStrings(nil, a.Words...)); err != nil {
				x.m.step(x.broken(err))
			}
		})
	case rules.Cede:
		x.do(func() (rules.Event, error) { return x.m.cede(a), nil })
	}
}

// cede sends clients to the target of a move. When it returns, no command uses an older view in which this node serves the
// slots: until then requests for the slots have to wait, even if the bus has told the new owner long ago.
func (m *Mover) cede(a rules.Cede) rules.Event {
	err := m.Node.Change(func(c *cluster.Machine) error {
		if a.Known {
			return nil
		}
		return c.Cede(a.Slots, a.To[:], a.Epoch)
	})
	if err != nil {
		return rules.Ceded{Link: a.Link, Reason: err.Error()}
	}
	m.cleaner.lose(a.Slots, true)
	return rules.Ceded{Link: a.Link}
}

// close gives back what the move has used.
func (x *outbound) close() error {
	if x.to != nil {
		x.to.close()
	}
	if x.cursor != nil {
		x.cursor.Close()
		x.m.Engine.Exclusive(func() { x.m.record(false) })
	}
	x.m.mu.Lock()
	delete(x.m.outbound, x.id)
	x.m.mu.Unlock()
	return nil
}

// establish asks the target whether it takes the slots.
func (x *outbound) establish(slots *slot.Set, words []string) error {
	if err := x.checkDatabases(slots); err != nil {
		return err
	}
	if err := x.to.request(words...); err != nil {
		return err
	}
	x.to.client.WaitForReplies()
	go x.m.Guard(func() {
		err := x.to.listen(func(answer string) { x.m.step(rules.Answered{Link: x.id, Text: answer}) })
		x.m.step(x.broken(err))
	})
	return nil
}

// checkDatabases returns an error if the slots have keys in a database that the target does not have. If such keys are
// written later, the target ends the move when they arrive.
func (x *outbound) checkDatabases(slots *slot.Set) error {
	ks := x.m.Engine.KS
	db := ks.DBCount() - 1
	for db > 0 && x.m.firstUsed(slots, ks.DB(db).SlotLen) < 0 {
		db--
	}
	if db == 0 {
		return nil
	}
	there, err := x.to.use(db)
	switch {
	case err != nil:
		return err
	case !there:
		return refusal("ERR " + rules.ReasonNoDatabase(int64(db)))
	}
	return x.to.request("SELECT", "0")
}

// group returns the next slots of a set to be copied, and the slot after them.
func (x *outbound) group(slots *slot.Set, next int) (*slot.Set, int) {
	set := new(slot.Set)
	for keys := 0; keys < groupKeys; {
		s := slots.Next(next)
		if s == slot.Count {
			return set, s
		}
		next = s + 1
		set.Add(s)
		keys += x.m.slotLen(s, x.m.Engine.KS.SlotLen)
	}
	return set, next
}

// copy sends the keys of a group of slots, as they are at one moment, and before them all changes of
// earlier groups up to this moment. It returns the first slot that may be left.
func (x *outbound) copy(slots *slot.Set, from int) (next int, err error) {
	set, next := x.group(slots, from)
	snap, cut, err := x.cut(set)
	if err != nil {
		return 0, err
	}
	stop := context.AfterFunc(x.ctx, func() { snap.Cancel(context.Cause(x.ctx)) })
	defer stop()
	if err = x.follow(cut); err != nil {
		snap.Cancel(err)
		return 0, err
	}
	copied := make(chan error, 1)
	go x.m.Guard(func() {
		process.StepBack()
		err := rdbfile.WalkOf(snap, make([]rdbfile.Size, x.m.Engine.KS.DBCount()))(nil, x)
		if err == nil {
			err = x.flush()
		}
		copied <- err
	})
	if err = <-copied; err != nil {
		return 0, err
	}
	for i := range set {
		x.followed[i] |= set[i]
	}
	return next, nil
}

// cut makes the present moment that of a snapshot, and returns its offset in the stream of changes.
func (x *outbound) cut(set *slot.Set) (snap *snapshot.Snapshot, offset int64, err error) {
	e := x.m.Engine
	form := &rdb.Form{Version: rdb.VersionMax, NowMs: x.m.Clock.NowMs(), OlderStreams: e.Settings().DumpForm.OlderStreams}
	for deadline := time.After(walksMax); ; {
		e.Exclusive(func() {
			if snap, err = e.BeginSnapshotOf(set, form); err != nil {
				return
			}
			if x.cursor == nil {
				x.m.record(true)
			}
			offset = e.Feed.Cut()
			if x.cursor == nil {
				x.cursor, err = e.Feed.NewCursor(offset, feed.CursorOptions{Hold: true, HoldMax: x.m.LagMax})
				x.taken.Store(new(offset))
			}
		})
		if !errors.Is(err, keyspace.ErrWalks) {
			return snap, offset, err
		}
		select {
		case <-x.ctx.Done():
			return nil, 0, context.Cause(x.ctx)
		case <-deadline:
			return nil, 0, errWalks
		case <-time.After(walksRetry):
		}
	}
}

// Database implements rdbfile.Sink.
func (x *outbound) Database(db int, _, _ int64) error {
	x.out = x.filter.appendSelect(x.out, db)
	return nil
}

// Frames implements rdbfile.Sink.
func (x *outbound) Frames(staged []byte, _ int) error {
	x.out = x.commands.Append(x.out, staged)
	if len(x.out) < outBytes {
		return nil
	}
	err := x.flush()
	x.rest()
	return err
}

// rest pauses for as long as the last piece of keys has taken. So half of the time of both nodes is left to their
// clients, which wait for less than half as long as without the rests.
func (x *outbound) rest() {
	time.Sleep(min(time.Since(x.rested), restMax))
	x.rested = time.Now()
}

func (x *outbound) flushFull() error {
	if len(x.out) < outBytes {
		return nil
	}
	return x.flush()
}

// flush sends the commands that have been collected.
func (x *outbound) flush() error {
	rest, err := x.to.send(x.out)
	x.out = append(x.out[:0], rest...)
	if cap(x.out) > 16*outBytes && len(x.out) == 0 {
		x.out = nil
	}
	return err
}

// lag returns how many bytes of the stream, up to the offset end, are still to be filtered and sent.
func (x *outbound) lag(end int64) int64 {
	taken := x.taken.Load()
	if taken == nil {
		return 0
	}
	return max(0, end-*taken)
}

// follow sends the changes of copied slots up to an offset of the stream.
func (x *outbound) follow(until int64) error {
	for x.cursor.Offset() < until {
		b, err := x.cursor.Next()
		if err != nil { // feed.ErrGone
			return errLag
		}
		b = b[:min(int64(len(b)), until-x.cursor.Offset())]
		if x.out, err = x.filter.append(x.out, b, &x.followed); err != nil {
			return err
		}
		x.cursor.Advance(len(b))
		x.taken.Store(new(x.cursor.Offset()))
		if err := x.flushFull(); err != nil {
			return err
		}
	}
	return x.flush()
}
