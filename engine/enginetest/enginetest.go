// Package enginetest runs the commands of a test through an engine inside the
// test's process: no sockets, no server, the same parser, locks and handlers.
//
//	func TestScript(t *testing.T) {
//		datadriven.Dir(t, "testdata", func(t *testing.T) datadriven.Exec {
//			return enginetest.New(t, all.Families()...).Exec
//		})
//	}
//
// A Server records the effects and keyspace events of its commands; Trace
// compares them with those of a real server. When the test ends the Server
// checks that no block of memory was lost.
//
// I1: a request's bytes are overwritten once it has been served, so that a
// handler that keeps borrowed bytes fails its test. I2: a server has its own
// copies of the rows, so that others of the process keep theirs.
//
// There is no server around the engine: CONFIG SET is answered here, for the
// few settings that the engine itself has, and the host of the handlers knows
// the command table and DEBUG SLEEP, nothing else.
//
// Tests only; no package of the program may import it.
package enginetest

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/base/clock"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/engine/tally"
	"kvorum/resp"
)

// databases is the number that a server has unless configured otherwise.
const databases = 16

// systemClock is calibrated once.
var systemClock = sync.OnceValue(clock.New)

// Server is an engine with one worker and the sessions of a test.
type Server struct {
	Engine *engine.Engine
	Worker *engine.Worker
	// Disowned are the sessions whose clients must not get their replies.
	Disowned []*command.Session

	t        testing.TB
	host     *command.Host
	sessions map[string]*command.Session
	effects  recorder
	events   []string
}

// New returns a server with an empty keyspace, on the system's time.
func New(t testing.TB, families ...[]*command.Spec) *Server {
	t.Helper()
	return NewAt(t, systemClock(), families...)
}

// NewAt is New on another clock, such as one that a clock.Manual moves.
func NewAt(t testing.TB, c clock.Clock, families ...[]*command.Spec) *Server {
	t.Helper()
	return newServer(t, c, keyspace.New(databases), families, (*Server).record)
}

// record has the server keep effects and events, for Effects and Events.
func (s *Server) record(hooks *engine.Hooks) { hooks.Feed, hooks.OnEvent = &s.effects, s.onEvent }

// newServer returns a server with the hooks that all have, and those that addHooks sets.
func newServer(t testing.TB, c clock.Clock, ks *keyspace.Keyspace, families [][]*command.Spec, addHooks func(*Server, *engine.Hooks)) *Server {
	t.Helper()
	s := &Server{t: t, sessions: make(map[string]*command.Session)}
	table, err := command.NewTable(copies(families, "config"), []*command.Spec{s.configSpec()})
	if err != nil {
		t.Fatal(err)
	}
	s.host = host{table: table}.parts()
	hooks := engine.Hooks{Host: s.host, Disown: func(session *command.Session) { s.Disowned = append(s.Disowned, session) }}
	addHooks(s, &hooks)
	s.Engine = engine.New(ks, table, c, hooks)
	s.Worker = s.Engine.NewWorker()
	t.Cleanup(s.close)
	return s
}

// host is what the handlers see of a server.
//
// The embedded parts are nil: a command that asks for more has no place in these tests.
type host struct {
	command.ServerHost
	command.ClientHost
	command.ConfigHost
	command.ReportHost
	command.ReplicationHost
	command.SaveHost
	command.TargetHost
	table *command.Table
}

// parts returns the host as handlers get it.
func (h host) parts() *command.Host {
	return &command.Host{Server: h, Clients: h, Config: h, Report: h, Repl: h, Saves: h, Targets: h}
}

// Table implements command.ServerHost.
func (h host) Table() *command.Table { return h.table }

// Emptied implements command.SaveHost: nothing is saved.
func (h host) Emptied() func() { return nil }

// Log implements command.ServerHost: there is no log.
func (h host) Log(string) {}

// DebugAllowed implements command.ConfigHost.
func (h host) DebugAllowed(*command.Session) bool { return true }

// ModulesAllowed implements command.ConfigHost.
func (h host) ModulesAllowed(*command.Session) bool { return false }

// Sleep implements command.ServerHost: traces let keys expire with DEBUG SLEEP, which
// a real server knows as well.
func (h host) Sleep(us int64) { time.Sleep(time.Duration(us) * time.Microsecond) }

// Reach implements command.TargetHost: there is no other server.
func (h host) Reach(*command.Session, string, int, int64) (command.Target, error) {
	return nil, errNoOtherServers
}

// Near implements command.TargetHost.
func (h host) Near(*command.Session, string, int, int64) command.Near { return nil }

var errNoOtherServers = errors.New("enginetest: there are no other servers")

// CloseFlooded implements command.ClientHost.
func (h host) CloseFlooded(*command.Session, int) bool { return false }

// Describe implements command.ClientHost: there are no connections.
func (h host) Describe(*command.Session) string { return "" }

// copies returns copies of all rows except that of the command without. A table numbers its rows, and other tables of
// the process keep theirs.
func copies(families [][]*command.Spec, without string) (rows []*command.Spec) {
	for _, spec := range slices.Concat(families...) {
		if spec.Name == without {
			continue
		}
		row := *spec
		row.Subs = slices.Clone(spec.Subs)
		for i, sub := range row.Subs {
			copied := *sub
			row.Subs[i] = &copied
		}
		rows = append(rows, &row)
	}
	return rows
}

// close checks the memory and gives it back.
func (s *Server) close() {
	for _, session := range s.sessions {
		s.Worker.EndSession(session)
	}
	s.Worker.Close()
	s.Engine.Exclusive(func() {
		if err := s.Engine.KS.MemCheck(); err != nil {
			s.t.Error(err)
		}
	})
	s.Engine.Tracking.Close()
	s.Engine.KS.Close()
}

// Session returns the session of a name, made on first use.
func (s *Server) Session(conn string, proto int) *command.Session {
	session := s.sessions[conn]
	if session == nil {
		session = s.Engine.NewSession(nil)
		session.Proto = uint8(proto)
		session.Track.SetProto(session.Proto)
		s.sessions[conn] = session
	}
	return session
}

// Exec runs one command and returns the raw reply: it is a datadriven.Exec.
func (s *Server) Exec(conn string, proto int, args [][]byte) []byte {
	if args == nil {
		return nil
	}
	return s.Serve(s.Session(conn, proto), resp.AppendCommand(nil, args...))
}

// Serve has a session's requests in the input in, complete ones, served to the
// end, tasks included, and returns the raw replies. in is overwritten.
func (s *Server) Serve(session *command.Session, in []byte) []byte {
	var out []byte
	for at := 0; at < len(in); {
		var used int
		used, _, out = s.Worker.Serve(session, in[at:], out)
		clearBytes(in[at : at+used])
		at += used
		if task := session.Task; task != nil {
			session.Task, session.Abandon = nil, nil
			w := resp.Writer{Proto: session.Proto}
			task(&w)
			pieces := w.Take()
			s.Worker.Finish(session, 0, pieces)
			for _, piece := range pieces {
				out = append(out, piece...)
			}
		} else if used == 0 {
			break
		}
	}
	return out
}

// freed is what a request's bytes are overwritten with.
const freed = 0xdb

func clearBytes(b []byte) {
	for i := range b {
		b[i] = freed
	}
}

// Do runs one command given in words on the connection "main", RESP2, and
// returns the raw reply.
func (s *Server) Do(words ...string) string {
	return string(s.Serve(s.Session("main", 2), resp.AppendCommandStrings(nil, words...)))
}

// Effects returns the effects since the last call: a database's number and the
// arguments, quoted, one line each.
func (s *Server) Effects() []string {
	list := s.effects.list
	s.effects.list = nil
	return list
}

// Events returns the keyspace events since the last call, "event key" each.
// Those of classes that notify-keyspace-events does not have are left out.
func (s *Server) Events() []string {
	list := s.events
	s.events = nil
	return list
}

// Dirty returns the number of changes since the server was made.
func (s *Server) Dirty() uint64 { return s.Engine.Totals().Dirty }

// Totals returns the counts of all commands since the server was made.
func (s *Server) Totals() tally.Totals { return s.Engine.Totals() }

func (s *Server) onEvent(_ uint32, event string, key []byte, _ int) {
	s.events = append(s.events, event+" "+string(key))
}

// recorder is a feed that keeps text.
type recorder struct {
	list []string
}

// AppendControl implements command.Effects.
func (r *recorder) AppendControl(db int, args ...[]byte) { r.Append(db, args...) }

// Append implements command.Effects.
func (r *recorder) Append(db int, args ...[]byte) {
	words := []string{string(num.AppendInt(nil, int64(db)))}
	for _, arg := range args {
		words = append(words, quote(arg))
	}
	r.list = append(r.list, strings.Join(words, " "))
}
