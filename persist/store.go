// Package persist keeps the data of a server on disk: it decides when they are saved, and has the
// AOF (append-only file). Package rdbfile writes and loads the RDB files.
//
//	keyspace ─► snapshot ──┬─ SAVE, BGSAVE, save points ─► dump.rdb          saves.go, bgsave.go
//	                       └─ rewrites ─► base file of the AOF               aofbase.go, aofrewrite.go
//	feed ─► writer ─► newest file of the AOF ─► sync, waiting replies        aofwriter.go
//
//	at the start: dump.rdb, or the files of the AOF in their order, as package datadir chooses ─► keyspace
//
// Callers: New, HookConfig and Load are called before the server runs; the docs of the other
// methods, or of command.SaveHost, say when to call them. Goroutines: the maintainer of the AOF, its
// writer and its syncer; one for each save or rewrite; one that writes the record; and those that load the AOF.
//
// P1: a complete new file replaces the old one in one step, so after a crash one of them is there.
// P2: nothing is saved before the existing data have been loaded. P3: only one goroutine at a time
// writes the RDB file, and only one, the maintainer, changes the list of the AOF's files. P4: event loops
// write the AOF, and wait for no other file.
//
// The package must not know connections, and decides nothing about replication.
package persist

import (
	"sync"
	"sync/atomic"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/command"
	"kvorum/config"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/persist/rdbfile"
	"kvorum/script/library"
)

// Replication is what this package needs from replication.
type Replication interface {
	// StreamDB returns the database that is selected at the end of the effect stream. It is called
	// while no command runs.
	StreamDB() int
	// Aux returns the aux fields for an RDB file with the data as of offset: they name the
	// replication ID of the data. It returns none if the ID is unknown. It is called
	// while no command runs.
	Aux(offset int64) [][2]string
	// AcksChanged is called when more of the stream has reached the disk. Any goroutine may call
	// it.
	AcksChanged()
	// SelectDB sets the database in which a master's stream continues. It is called before the
	// server runs.
	SelectDB(db *keyspace.DB)
	// Restore continues the replication history of the loaded data, and returns the id under which
	// the history goes on. replicas names those that the history file of an earlier release has, which kept no record. It is called
	// before the server runs, if the data have a replication ID.
	Restore(id string, offset int64, replicas []string) (saved string)
	// Loaded is called at the end of every successful load, before clients can write.
	Loaded()
	// KeepOnDisk starts or stops keeping the stream on disk for replicas, if the configuration
	// wants that.
	KeepOnDisk(on bool)
	// Backlog returns how many bytes of the stream are kept for replicas, in memory and on disk.
	Backlog() (memory, disk int64)
	// BehindDisk returns how many bytes of the stream before offset end still have to be written to
	// disk; 0 if the stream is not kept there.
	BehindDisk(end int64) int64
}

// Replies controls the replies of clients that wait until their changes are in the AOF.
type Replies interface {
	// HoldReplies starts to hold replies back, or stops it if held is nil. An event loop calls held
	// when it has held replies. mayWrite says that held may write the AOF; allWait, that all clients of
	// the loop wait for the AOF: then held may wait for the disk, too. Any goroutine may call HoldReplies.
	HoldReplies(held func(mayWrite, allWait bool))
	// RelieveLoops lets other goroutines run the event loops that wait in held. Any goroutine may
	// call it.
	RelieveLoops()
	// LoopCount returns the number of event loops.
	LoopCount() int
	// ReleaseReplies sends the replies whose changes are in the AOF: the effects up to number upTo.
	// Only one goroutine at a time calls it.
	ReleaseReplies(upTo uint64)
	// DropReplies ends the connections of the clients whose replies are held, without these replies. Any goroutine.
	DropReplies()
}

// Options are the parts of the server that New needs.
type Options struct {
	Engine      *engine.Engine
	Table       *command.Table
	Clock       *clock.Clock
	Log         *logx.Logger
	Config      *config.Config
	ConfigMu    *sync.RWMutex // guards Config once the server runs
	ConfigFile  string        // absolute path, "" if there is no configuration file
	Replication Replication
	Replies     Replies
	Stop        <-chan struct{}                  // closed when the server stops
	Ending      func() bool                      // reports whether a shutdown has begun, which may still be cancelled
	Guard       func(run func())                 // runs a goroutine of the server; a panic in it writes a crash report
	Latency     func(event string, tookMs int64) // records an event of the latency monitor

	Disk vfs.FS // nil for the real file system
}

// common is what saves and the AOF need of the server, and share.
type common struct {
	eng     *engine.Engine
	ks      *keyspace.Keyspace
	table   *command.Table
	clock   *clock.Clock
	log     *logx.Logger
	cfg     *config.Config
	cfgMu   *sync.RWMutex
	file    string // configuration file; "" if there is none
	repl    Replication
	replies Replies
	stop    <-chan struct{}
	ending  func() bool
	guard   func(run func())
	latency func(event string, tookMs int64)

	dumps    *rdbfile.Dumps
	temps    tempFiles
	recorder recorder
	denials  denials
	loaded   atomic.Bool // the data that existed at the start are loaded
}

// Store holds the data of a server on disk.
type Store struct {
	*common
	skippedWrites atomic.Int64 // commands that failed when the AOF was last loaded
	spools        sync.Map     // the set of each *Spool that has a name

	*Saves
	*AOF
}

// New returns the store of a server. It reads and writes nothing yet.
func New(o Options) *Store {
	c := &common{
		eng: o.Engine, ks: o.Engine.KS, table: o.Table, clock: o.Clock, log: o.Log, cfg: o.Config, cfgMu: o.ConfigMu,
		file: o.ConfigFile, repl: o.Replication, replies: o.Replies, stop: o.Stop, ending: o.Ending, guard: o.Guard, latency: o.Latency,
	}
	c.dumps = rdbfile.New(rdbfile.Options{Disk: o.Disk, Engine: o.Engine, Clock: o.Clock, Log: o.Log, Stop: o.Stop, Guard: o.Guard, Aux: o.Replication.Aux})
	c.recorder.c = c
	s := &Store{common: c, Saves: &Saves{common: c}, AOF: newAOF(c)}
	s.Saves.aof, s.AOF.saves = s.AOF, s.Saves
	return s
}

// dataDir returns the directory of the server's files. The caller holds the lock of the configuration.
func (c *common) dataDir() string {
	dir, ok := c.cfg.Text("dir")
	if !ok || dir == "" {
		return "."
	}
	return dir
}

// HookConfig connects the settings about files. From now on writes and saves are refused until Load
// has loaded the data.
func (s *Store) HookConfig() {
	s.hookAOF()
	s.initSaves()
	s.cfg.AfterAnyChange(s.recorder.configure)
	_ = s.recorder.configure() // for an early Recalled; it returns no error
}

// Loaded reports whether the data that existed at the start of the server are loaded. Any
// goroutine.
func (s *Store) Loaded() bool { return s.loaded.Load() }

// Libraries returns the libraries of functions that belong to the data.
func (s *Store) Libraries() command.LibraryHost { return &s.dumps.Libraries }

// ReplaceLibraries replaces the libraries by those of a master. It is called while no command runs.
func (s *Store) ReplaceLibraries(list library.List) { s.dumps.Libraries.Replace(list) }

// Wait waits until the background saves have ended. Their snapshots must be cancelled already.
func (s *Saves) Wait() { s.tasks.Wait() }
