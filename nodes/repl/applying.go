package repl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"

	"kvorum/base/capability"
	"kvorum/base/clock"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/nodes/repl/driver"
	"kvorum/persist"
	"kvorum/persist/rdbfile"
	rules "kvorum/rules/repl"
	"kvorum/script/library"
	"kvorum/tracking"
)

// The side of a replica: it loads the data of its master and executes the master's stream. The
// goroutine of the link to the master does this, with a worker of its own, batch by batch.

// follower is the side of a node towards its master.
type follower struct {
	node       *Node
	apply      *applier                   // executes the master's stream; only the link's goroutine uses it
	link       atomic.Pointer[masterConn] // link to the master while the stream is executed, else nil
	fromValkey atomic.Bool                // the master of that link is Valkey
	received   transferred
	held       atomic.Int64                      // bytes of the stream that are read but must wait before they are executed
	failed     atomic.Pointer[rules.FailedWrite] // the last write of a master that could not be applied, or nil

	// The following fields are about the master's newest payload.
	replID    rdbfile.ReplPosition // replication ID and offset of the data
	dbs       []*keyspace.DB       // loaded data that are not in use yet, else nil
	libraries library.List         // libraries of functions that belong to dbs
	hidden    slot.Set             // slots of dbs whose keys clients do not see
	lost      lostChanges          // changes that get lost when dbs come into use
	dropped   bool                 // the old data were dropped, and clients are told that the server is loading
	unlogged  atomic.Bool          // the data have changed in a way that is in no stream, so the AOF does not have them
	adopted   atomic.Bool          // the data have replaced the old ones, and the master's stream has not begun yet

	stagingFailed bool // the disk has not taken the last payload (staging.go); only the link's goroutine uses it
}

// applier executes a master's stream.
type applier struct {
	worker  *engine.Worker
	session *command.Session
	warned  int64 // monotonic milliseconds of the last log line about a failing disk
}

func newApplier(e *engine.Engine) *applier {
	s := e.NewSession(nil)
	s.User = nil
	s.Flags |= command.Internal | command.MasterLink | command.Authenticated
	return &applier{session: s}
}

// transferred counts bytes that masters have sent.
type transferred struct {
	total, read atomic.Int64  // size of the present payload (0: unknown), and how much of it has come
	all         atomic.Uint64 // everything since the start
}

// Load implements driver.Node.
func (f *follower) Load(ctx context.Context, in io.Reader, size int64, alive func()) (e rules.Loaded, err error) {
	f.received.total.Store(size)
	f.received.read.Store(0)
	fresh := f.node.ks.NewDetached()
	old := int64(0) // all keys; those of hidden slots are copies of what another master has
	f.node.eng.Exclusive(func() {
		for i := range f.node.ks.DBCount() {
			e.Kept += f.node.ks.DB(i).VisibleLen()
			old += f.node.ks.DB(i).Len()
		}
	})
	loaded, err := f.loadPayload(ctx, &countedReader{in, &f.received}, fresh, old > 0, alive)
	e.Dropped = f.dropped
	if err != nil {
		f.endDrop()
		f.node.log.Warningf("Failed trying to load the MASTER synchronization DB from socket, check server logs.")
		f.node.ks.FreeDetached(fresh)
		var missing rdbfile.MissingDBError
		if errors.As(err, &missing) {
			f.node.logMissingDatabase(int64(missing.Number))
			err = fmt.Errorf("%w: %w", driver.ErrHere, err)
		}
		return e, err
	}
	f.dbs, f.replID, f.libraries = fresh, loaded.ReplPosition, loaded.Libraries
	f.hidden = slot.Set{}
	if loaded.Hidden != nil {
		f.hidden = *loaded.Hidden
	}
	e.Keys = loaded.Keys
	if f.dropped {
		return e, nil
	}

	resync, refused := f.lost.compare(ctx), false
	e.Later = e.Keys == 0 && f.lost.changedNothing(resync.common)
	f.node.driver.Ask(func(m *rules.Machine) { refused = m.RefusesEmpty(e) })
	if !refused && !f.lost.save(ctx, resync, alive) {
		f.Discard() // the old data stay: perhaps somebody makes this server a master because of them
		return e, ctx.Err()
	}
	return e, nil
}

// loadPayload loads a payload into the databases fresh. hasOld says that this server has keys, which may have to be dropped first.
func (f *follower) loadPayload(ctx context.Context, in io.Reader, fresh []*keyspace.DB, hasOld bool, alive func()) (rdbfile.Payload, error) {
	mustDrop := func(usedMem int64) bool { return hasOld && !f.fits(usedMem) }
	if must, ifSpace := f.mustStage(); hasOld && (must || ifSpace) {
		staged := staging{ifSpace: ifSpace}
		checked, err := f.stage(&staged, in, alive)
		if staged.file != nil {
			defer f.node.closeAside(staged.file)
		}
		if err != nil {
			f.node.log.Warningf("Can't load the payload of the full resync, keeping the old data: %s", err)
			return rdbfile.Payload{}, err
		}
		in = checked
		mustDrop = func(int64) bool { return staged.dropsOld }
	}
	return f.node.files.Dumps().LoadPayload(in, fresh, alive, func(usedMem int64) {
		if mustDrop(usedMem) {
			f.dropOld(ctx, alive)
		}
	})
}

// countedReader counts the bytes of a payload.
type countedReader struct {
	in io.Reader
	n  *transferred
}

func (c *countedReader) Read(p []byte) (int, error) {
	n, err := c.in.Read(p)
	c.n.read.Add(int64(n))
	c.n.all.Add(uint64(n))
	return n, err
}

// Adopt implements driver.Node. The AOF is begun anew with the new data.
func (f *follower) Adopt(offset int64, id string) {
	if f.lost.atAdopt != nil {
		f.lost.atAdopt()
	}
	f.node.files.RestartAOF(func() {
		f.node.eng.Undisturbed(func() {
			f.node.group.Replacing()
			f.node.ks.Adopt(f.dbs, f.node.clock.NowMs())
			hidden := f.hidden
			f.node.ks.SetHidden(&hidden)
			f.node.files.ReplaceLibraries(f.libraries)
			f.node.eng.Tracking.Flushed(&tracking.Actor{})
			f.node.files.Record(persist.ForReplicas, true)
			f.node.eng.Feed.Reset(offset)
			f.lost.lastWrite.reset(f.node.eng, offset)
			f.node.replID.Store(&id)
			f.unlogged.Store(false)
			f.node.files.MarkReplID(id) // now, so that the new AOF has its position from its first byte on
			f.node.group.Replacing()    // again: whoever has asked the master meanwhile has named the old offset
			f.node.onDisk.clear()
			f.node.files.SaveSoon() // the new keys count as no changes
			// If the master is a replica itself, its stream may continue without a SELECT. The
			// snapshot then names the selected database.
			f.apply.session.DB = f.node.ks.DB(0)
			if db := f.node.ks.DB(f.replID.DB); db != nil {
				f.apply.session.DB = db
			}
		})
	})
	f.dbs = nil
	f.endDrop()
	f.adopted.Store(true)
	f.node.files.Dumps().BeginRefit()
}

// Discard implements driver.Node.
func (f *follower) Discard() {
	if f.dbs != nil {
		f.node.ks.FreeDetached(f.dbs)
		f.dbs = nil
		f.endDrop()
	}
}

// BeginApply implements driver.Node. The session is kept when the link ends, because a continued
// stream does not select its database again.
func (f *follower) BeginApply(conn net.Conn, fromValkey bool) {
	if fromValkey {
		f.node.eng.SetDialect(command.DialectValkey)
		f.node.eng.Feed.Restrict(capability.RedisJSON)
	}
	f.fromValkey.Store(fromValkey)
	f.apply.worker = f.node.eng.NewWorker()
	link := f.newMasterConn(conn)
	f.apply.session.Peer = link
	f.link.Store(link)
	f.node.noteLink(conn)
	f.node.confirm()
	f.node.opts.Synchronized(f.adopted.Swap(false))
}

// Apply implements driver.Node.
func (f *follower) Apply(stream []byte) (used, need int, asked bool, err error) {
	s := f.apply.session
	streamed, commands := f.node.eng.Streamed(), s.Commands
	f.node.group.Applying()
	used, need, err = f.apply.worker.Replicate(s, stream)
	f.node.confirm()
	f.node.group.Applied(f.node.eng.Streamed() != streamed)
	f.received.all.Add(uint64(used))
	link := f.link.Load()
	f.node.reportReceived(link.start + int64(link.netIn.Load()) + int64(len(stream)))
	link.netIn.Add(uint64(used))
	link.commands.Add(s.Commands - commands)
	link.note(s, f.node.clock.NowMs())
	var missing engine.MissingDBError
	switch {
	case errors.Is(err, engine.ErrFailedWrite): // WriteFailed has recorded it
		err = driver.ErrFailed
	case errors.Is(err, engine.ErrMasterScript):
		f.diverge("the master runs a script that this replica does not have", false)
		f.node.log.Warningf("The master sent EVALSHA for a script that this server does not have. Replication stops before it, because the " +
			"replica would diverge. The master sends the script with a full resync. Redis 5 and 6 replicate the effects of scripts after " +
			"CONFIG SET lua-replicate-commands yes; Redis 7 always does.")
		err = fmt.Errorf("an unknown script in the replication stream: %w", driver.ErrUnable)
	case errors.As(err, &missing):
		f.diverge(fmt.Sprintf("the master uses database %d, which this replica does not have", missing.Number), false)
		f.node.logMissingDatabase(missing.Number)
		err = fmt.Errorf("the master uses database %d, and the directive %s is %d: %w",
			missing.Number, rdbfile.DatabasesDirective(f.node.ks), f.node.ks.DBCount(), driver.ErrHere)
	case errors.Is(err, engine.ErrScriptEnded): // the server is about to end
	case err != nil:
		link.logCorrupt(err, stream[used:])
	}
	asked = s.Flags&command.AckAsked != 0
	if s.Flags&command.FsyncAsked != 0 {
		f.node.fsyncForMaster()
	}
	s.Flags &^= command.AckAsked | command.FsyncAsked
	return used, need, asked, err
}

// logMissingDatabase logs that the master uses a database that this server does not have, and what to do.
func (r *Node) logMissingDatabase(number int64) {
	r.log.Warningf("The master has data in database %d, and this replica has only the databases 0 to %d. Replication stops before that data, "+
		"which would be applied to another database. Restart the replica with '%s %d' in its configuration, or more, to match its master.",
		number, r.ks.DBCount()-1, rdbfile.DatabasesDirective(r.ks), number+1)
}

// Hold implements driver.Node: CLIENT PAUSE also pauses the master's stream.
func (f *follower) Hold(waiting int) bool {
	held := f.node.eng.PauseLeftMs(f.node.clock.NowMs()) > 0
	if !held {
		waiting = 0 // the bytes are executed at once
	}
	f.held.Store(int64(waiting))
	return held
}

// EndApply implements driver.Node.
func (f *follower) EndApply() {
	if f.fromValkey.Load() {
		f.node.eng.Feed.Unrestrict(capability.RedisJSON)
	}
	f.held.Store(0)
	f.node.fsyncOwedTo.Store(0)
	a := f.apply
	f.link.Store(nil)
	a.session.Peer = nil
	a.worker.Forget(a.session)
	a.worker.Close()
	a.worker = nil
}

// SelectDB implements persist.Replication.
func (f *follower) SelectDB(db *keyspace.DB) { f.apply.session.DB = db }

// StreamDB returns the database that is selected at the end of the stream if a master's stream
// continues there. Otherwise it returns 0, because this server begins its next part of the stream
// with a SELECT. It is called while no command runs.
func (f *follower) StreamDB() int {
	if f.node.eng.IsReplica() {
		return f.apply.session.DB.Index()
	}
	return 0
}

// Transfer returns the size of the payload that the master is sending, 0 if it is unknown, and how
// much of it has come. Any goroutine.
func (f *follower) Transfer() (total, read int64) {
	return f.received.total.Load(), f.received.read.Load()
}

// HeldBack returns how many bytes of the master's stream have been read but wait to be executed.
// Any goroutine.
func (f *follower) HeldBack() int64 { return f.held.Load() }

// logSentError logs an error reply to another server, which expects no errors.
func (r *Node) logSentError(from, to string, reply []byte, command string) {
	r.log.Warningf("== CRITICAL == This %s is sending an error to its %s: '%s' after processing the command '%s'",
		from, to, strings.TrimPrefix(trimReply(reply), "-ERR "), command)
}

// canonicalName returns the name of a command as the command table has it.
func (f *follower) canonicalName(args [][]byte) string {
	if spec := f.node.table.Lookup(args[0]); spec != nil {
		return spec.FullName()
	}
	return "<unknown>"
}

// unsavedEvery is the least time between two log lines about data that cannot be saved.
const unsavedEvery = 10 * clock.MsPerSec

// ApplyUnsaved is called by the engine when a master's stream changes data while the disk fails. The link's goroutine
// calls it.
//
// COMPAT: repl-disk: Redis ends the replica, which may be the only one that could replace the master.
func (f *follower) ApplyUnsaved() {
	if now := f.node.NowMs(); f.apply.warned == 0 || now-f.apply.warned >= unsavedEvery {
		f.apply.warned = now
		f.node.log.Warningf("Replica is applying a command even though it is unable to write to disk.")
	}
}

// trimReply returns a reply without its line end.
func trimReply(reply []byte) string {
	text := string(reply)
	for len(text) > 0 && (text[len(text)-1] == '\n' || text[len(text)-1] == '\r') {
		text = text[:len(text)-1]
	}
	return text
}
