package server

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"kvorum/base/logx"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/netloop"
	"kvorum/persist/rdbfile"
	"kvorum/resp"
	"kvorum/script"
)

// Debugging of scripts. EVAL of a client that has sent SCRIPT DEBUG goes on in a Task, whose goroutine
// has a worker and a session of its own. Meanwhile the client's input goes to the debugger:
//
//	client ─► loop ─► dialogue.Hear ─► dialogue.ask ─► script.Debugger ─► worker ─► engine
//	client ◄── loop ◄──── Post ◄───────────┘
//
// With SYNC the engine is that of the server, and other clients get BUSY. With YES it is one that has a
// copy of the data, and is dropped at the end.

// dialogue is between a client and the debugger of its script.
type dialogue struct {
	conn    *netloop.Conn
	mu      sync.Mutex
	heard   []byte        // input that the debugger has not read
	more    chan struct{} // has an element when ask has to return
	gone    chan struct{} // closed when the client is gone
	stopped <-chan struct{}
}

// Hear implements command.Dialogue.
func (d *dialogue) Hear(input []byte) int {
	d.mu.Lock()
	d.heard = append(d.heard, input...)
	d.mu.Unlock()
	d.wake()
	return len(input)
}

// wake lets ask return. Any goroutine.
func (d *dialogue) wake() {
	select {
	case d.more <- struct{}{}:
	default:
	}
}

func (d *dialogue) send(b []byte) { d.conn.Loop().Post(func() { d.conn.Send(b) }) }

// ask is the function that script.NewDebugger gets.
func (d *dialogue) ask(output []byte) (input []byte) {
	if len(output) > 0 {
		d.send(bytes.Clone(output))
	}
	select {
	case <-d.more:
	case <-d.gone:
		return nil
	case <-d.stopped:
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	input, d.heard = append([]byte{}, d.heard...), d.heard[:0]
	return input
}

// debugFarewell is how long a connection stays open after a script was debugged. Its end tells the client
// that the session is over, but redis-cli first asks for the list of commands.
const debugFarewell = 100 * time.Millisecond

// DebugScript implements command.DebuggerHost.
func (s *Server) DebugScript(sess *command.Session, args [][]byte, sync bool) command.Task {
	d := &dialogue{conn: sess.Peer.(*netloop.Conn), more: make(chan struct{}, 1), gone: make(chan struct{}), stopped: s.stop}
	request := make([][]byte, len(args))
	for i, arg := range args {
		request[i] = bytes.Clone(arg)
	}
	db, proto, user := sess.DB.Index(), sess.Proto, sess.User
	sess.Dialogue, sess.Abandon = d, func() { close(d.gone) }
	return func(w *resp.Writer) {
		defer func() {
			d.conn.Loop().Post(func() { sess.Dialogue, sess.Debug = nil, command.DebugOff })
			time.AfterFunc(debugFarewell, func() { d.conn.Loop().Post(d.conn.CloseAfterWrite) })
		}()
		eng := s.eng
		if !sync {
			var err error
			if eng, err = s.copyForDebugger(); err != nil {
				w.Err("-ERR can't run EVAL in debugging mode: " + err.Error())
				return
			}
			defer eng.KS.Close()
			defer eng.Tracking.Close()
		}
		worker, own := eng.NewWorker(), eng.NewSession(nil)
		defer worker.Close()
		own.DB, own.Proto, own.User = eng.KS.DB(db), proto, user
		own.Flags |= command.Authenticated
		own.Debugger = script.NewDebugger(request[1], d.ask, d.wake)
		reply := bytes.Clone(worker.Do(own, request...))
		worker.EndSession(own)
		d.send(own.Debugger.End())
		w.Raw(reply)
	}
}

// snapshotRetry is how long a copy of the data waits when too many snapshots are being made.
const snapshotRetry = 100 * time.Millisecond

// copyForDebugger returns an engine with a copy of all data. Nothing that it does reaches clients, the
// disk or replicas.
//
// COMPAT: script-debug: Redis forks, which copies no more than what changes.
func (s *Server) copyForDebugger() (*engine.Engine, error) {
	parts := *s.parts
	parts.Saves, parts.Report, parts.Hellos = copySaves{parts.Saves}, copyReports{parts.Report}, nil
	eng := engine.New(keyspace.New(s.ks.DBCount()), s.table, s.clock, engine.Hooks{Host: &parts, OnScriptLog: s.logScript, HeapBytes: goHeapBytes, HeapFull: s.heapFull})
	eng.Apply(*s.eng.Settings())
	quiet := logx.New(logx.Options{Stdout: io.Discard, Level: logx.LevelNothing})
	dumps := rdbfile.New(rdbfile.Options{Engine: eng, Clock: &s.clock, Log: quiet, Stop: s.stop, Guard: func(run func()) { s.guard(nil, run) }})
	dumps.Settings.Store(s.files.Dumps().Settings.Load())

	from := s.files.Dumps().NewTransfer(false, false)
	for {
		var err error
		s.eng.Exclusive(func() { err = from.Cut(true) })
		if err == nil {
			break
		}
		if !errors.Is(err, keyspace.ErrWalks) {
			return nil, err
		}
		time.Sleep(snapshotRetry)
	}
	in, out := io.Pipe()
	written := make(chan error, 1)
	go s.guard(nil, func() {
		err := from.WriteTo(pipeTarget{out}, func() bool { return s.ending.Load() })
		out.CloseWithError(err)
		written <- err
	})
	dbs := make([]*keyspace.DB, eng.KS.DBCount())
	for i := range dbs {
		dbs[i] = eng.KS.DB(i)
	}
	_, err := dumps.LoadPayload(in, dbs, func() {}, nil)
	in.CloseWithError(io.ErrClosedPipe)
	if err = errors.Join(<-written, err); err != nil {
		eng.Tracking.Close()
		eng.KS.Close()
		return nil, fmt.Errorf("the data cannot be copied: %w", err)
	}
	eng.DenyAs(s.eng)
	return eng, nil
}

// pipeTarget writes a snapshot to a pipe.
type pipeTarget struct{ io.Writer }

func (pipeTarget) Sync() error                        { return nil }
func (pipeTarget) WriteBack(_, _ int64, _ bool) error { return nil }
func (pipeTarget) Forget(_, _ int64)                  {}

// copySaves is for an engine whose data nobody saves.
type copySaves struct{ command.SaveHost }

// Emptied implements command.SaveHost.
func (copySaves) Emptied() func() { return nil }

// copyReports is for an engine that does not stop the commands of the server.
type copyReports struct{ command.ReportHost }

// Info implements command.ReportHost.
func (r copyReports) Info(want command.InfoFilter, _ bool) (text, format string) {
	return r.ReportHost.Info(want, false)
}
