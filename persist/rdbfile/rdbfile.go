// Package rdbfile writes all data of a server to RDB files, and loads such files.
//
//	keyspace ─► snapshot ─► Writer ─► a file on disk, the base of the AOF, or a replica
//	file, or master ─► loader ─► workers, one per processor ─► keyspace
//
// Callers: package persist, which decides when data are saved and what the files are called, and
// replication, for the data that replicas and masters exchange (Transfer, LoadPayload). The docs of
// the functions say which of them need exclusive access to the data. Goroutines: those that load a
// file, and one that writes while the caller walks over the data.
//
// R1: a file that is not complete is never reported as written. R2: a file is loaded as a whole or
// refused, unless the configuration allows to leave out what cannot be read; the file is then kept.
//
// The package must not choose between files, and knows neither the AOF nor replicas.
package rdbfile

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"

	"kvorum/base/capability"
	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/data/keyspace"
	"kvorum/data/rdb"
	"kvorum/engine"
)

// Settings are the directives that concern RDB files.
type Settings struct {
	Dir, File string // directory of the server's files, and dbfilename, the file's name in it
	Version   int    // rdb-version
	Compress  bool   // rdbcompression
	Checksum  bool   // rdbchecksum
	// SkipUnreadable is rdb-skip-unreadable-keys: load the file without the parts that cannot be
	// read.
	SkipUnreadable bool
	// DropSearchIndexes is rdb-drop-search-indexes: load data that include search indexes, without the indexes.
	DropSearchIndexes bool

	SyncOften bool  // rdb-save-incremental-fsync
	SaveDelay int64 // rdb-key-save-delay, in microseconds per key
	LoadDelay int64 // key-load-delay, in microseconds per key
}

// Path returns the path of the file called name in the server's directory.
func (set *Settings) Path(name string) string { return filepath.Join(set.Dir, name) }

// Options are the parts of the server that New needs.
type Options struct {
	Engine *engine.Engine
	Clock  *clock.Clock
	Log    *logx.Logger
	Stop   <-chan struct{}  // closed when the server stops
	Guard  func(run func()) // runs a goroutine of the server; a panic in it writes a crash report
	// Aux returns the aux fields that name the replication ID of the data as of an offset of
	// the stream, none if it is unknown. It is called while no command runs.
	Aux func(offset int64) [][2]string

	Disk vfs.FS // nil for the real file system
}

// Dumps writes and loads the RDB files of a server.
type Dumps struct {
	eng   *engine.Engine
	ks    *keyspace.Keyspace
	clock *clock.Clock
	log   *logx.Logger
	stop  <-chan struct{}
	guard func(run func())
	aux   func(offset int64) [][2]string
	refit refit

	FS          vfs.FS                   // file system with the files; tests set another one before they load data
	Settings    atomic.Pointer[Settings] // read without the lock of the configuration, because commands may not wait for it
	Libraries   Libraries                // libraries of functions that belong to the data
	TrustSums   atomic.Bool              // DEBUG SET-SKIP-CHECKSUM-VALIDATION
	Loading     atomic.Pointer[Progress] // nil unless a file is being loaded
	KeysWritten atomic.Int64             // keys written to files; whoever reads the counter also resets it
	MadeAt      atomic.Int64             // Unix time in seconds at which the file that was read last was begun; 0: none was read
	madeBy      atomic.Value             // see MadeBy
	KeysLoaded  atomic.Int64             // keys that the last load has added
	KeysExpired atomic.Int64             // keys that the last load has left out because they had expired
}

// New returns what writes and loads the RDB files of a server. Settings must be stored before the
// first file is written or loaded.
func New(o Options) *Dumps {
	return &Dumps{
		eng: o.Engine, ks: o.Engine.KS, clock: o.Clock, log: o.Log, stop: o.Stop, guard: o.Guard, aux: o.Aux,
		FS: cmp.Or[vfs.FS](o.Disk, vfs.OS{}),
	}
}

// Form returns the form in which keys are written now.
func (d *Dumps) Form(set *Settings) *rdb.Form {
	e := d.eng.Settings()
	form := &rdb.Form{Version: set.Version, NowMs: d.clock.NowMs(), OlderStreams: e.DumpForm.OlderStreams}
	if d.Needs(capability.FieldTTLs) {
		form.Version = max(form.Version, rdb.VersionTimed) // the lowest version that has TTLs of fields
	}
	if !form.OlderStreams && d.Needs(capability.StreamState) {
		form.Version = max(form.Version, rdb.VersionStreams)
	}
	switch {
	case e.LFU != nil:
		form.Track, form.DecayMinutes = rdb.TrackFreq, e.LFU.DecayTime
	case e.Memory.Policy.LRU():
		form.Track = rdb.TrackIdle
	}
	return form
}

// Needs reports whether any key needs a capability, which is FieldTTLs or StreamState.
func (d *Dumps) Needs(c capability.Capability) bool {
	count := (*keyspace.DB).TimedLen
	if c == capability.StreamState {
		count = (*keyspace.DB).NewerStreams
	}
	for i := range d.ks.DBCount() {
		if count(d.ks.DB(i)) > 0 {
			return true
		}
	}
	return false
}

// MadeBy returns the software that has written the file which was loaded last. kvorum says that it is Redis 7.2.
func (d *Dumps) MadeBy() capability.Peer {
	p, _ := d.madeBy.Load().(capability.Peer) // unknown before the first file
	return p
}

// DatabasesDirective returns the name of the directive that says how many databases a keyspace has.
func DatabasesDirective(ks *keyspace.Keyspace) string {
	if ks.BySlot() {
		return "cluster-databases"
	}
	return "databases"
}

// MissingDBError says that a file has keys of a database that the server does not have.
type MissingDBError struct{ Number int }

// Error implements error.
func (e MissingDBError) Error() string {
	return fmt.Sprintf("rdbfile: keys of database %d, and fewer databases are configured", e.Number)
}

var (
	// ErrStopped means that the server stopped while it was loading.
	ErrStopped = errors.New("rdbfile: stopped while loading")

	errDuplicateKey = errors.New("rdbfile: duplicated key")
)
