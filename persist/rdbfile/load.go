package rdbfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/capability"
	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/base/num"
	"kvorum/base/quote"
	"kvorum/base/slot"
	"kvorum/base/vfs"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/rdb"
	"kvorum/process"
	"kvorum/script/library"
)

// How an RDB file is loaded: one goroutine, the scanner, finds where keys begin and end, and
// others, the workers, make records of them.
//
//	scanner -- batches of keys, encoded as in the file --> workers, one per processor
//
// Each worker has its own part of the shards (keyspace.PartOf). If the value of a key is large, the scanner's
// goroutine makes the record itself, directly from the file. If the server already runs (its event loops reply
// -LOADING), a worker holds a pass of the gate for one batch at a time, so that an exclusive command can run between batches.

const (
	progressEvery = 5 * time.Second // between two lines about the progress in the server's log
	emptyLogMax   = 10              // how many keys without elements the server's log names
	presizeMin    = 1 << 14         // number of keys from which on tables are presized
	mendedLogMax  = 10              // how many keys with wrong counts the server's log names
)

// LoadOptions say how a file is loaded.
type LoadOptions struct {
	Exclusive   bool // no command runs meanwhile
	Merge       bool // keys of the file replace existing keys
	Optional    bool // a missing file is not an error
	KeepExpired bool // also load keys that have expired

	// ReplPosition is called with the replication position that the file names, before the first key. nil:
	// the caller does not want to know.
	ReplPosition func(ReplPosition)
	// Expired is called for each key that was left out because it had expired, by any goroutine. key
	// is borrowed. nil: the caller does not want to know.
	Expired func(db int, key []byte)

	skip  bool           // leave out what cannot be read: loss.go
	tail  bool           // commands follow the RDB data in the same file, so the end of the data must be found
	dbs   []*keyspace.DB // databases to load into; nil: those of the server
	alive func()         // called from time to time, if not nil
	// begin is called before the first key with the memory of the server that has written the data, in
	// bytes, 0 if unknown. nil: nobody wants to know.
	begin func(usedMem int64)
}

// Progress is what INFO reports about a load.
type Progress struct {
	StartMs int64        // Unix time
	Total   int64        // bytes of all files
	Done    atomic.Int64 // bytes that have been read
	UsedMem atomic.Int64 // memory that the server used when it wrote the file, in bytes
}

// Load loads the configured RDB file. damaged reports that something was left out. Load writes
// errors to the server's log.
func (d *Dumps) Load(o LoadOptions) (damaged bool, err error) {
	set := d.Settings.Load()
	name := set.Path(set.File)
	f, err := d.FS.Open(name)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) && o.Optional {
			return false, nil
		}
		d.log.Warningf("Fatal error loading the DB: %s. Exiting.", logx.Reason(err))
		return false, err
	}
	size, err := f.Size()
	start := d.clock.NowUs()
	if err == nil {
		o.skip = set.SkipUnreadable
		damaged, err = d.read(io.NewSectionReader(f, 0, size), size, name, o)
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = d.FitLoaded(o.Exclusive)
	}
	if err != nil {
		return false, err
	}
	d.log.Noticef("DB loaded from disk: %.3f seconds", float64(d.clock.NowUs()-start)/clock.UsPerSec)
	return damaged, nil
}

// read loads the RDB file at path, which src reads.
func (d *Dumps) read(src io.Reader, size int64, path string, o LoadOptions) (damaged bool, err error) {
	progress := &Progress{StartMs: d.clock.NowMs(), Total: size}
	d.Loading.Store(progress)
	defer d.Loading.Store(nil)
	l := d.newLoader(src, filepath.Base(path), o, progress)
	l.scan.SetSize(size)
	l.scan.LeaveLongStrings()
	err = l.run()
	d.KeysLoaded.Store(l.loaded.Load())
	d.KeysExpired.Store(l.expired.Load())
	if err != nil {
		l.explain(err)
		return false, err
	}
	if err := l.keepDamaged(path); err != nil {
		return false, err
	}
	l.installLibraries()
	l.hide()
	if l.moving > 0 {
		d.log.Noticef("Skipped %d keys: their slots were being migrated to this server when the file was written, and another node has them.", l.moving)
	}
	if n := l.empty.Load(); n > 0 {
		d.log.Noticef("Done loading RDB, keys loaded: %d, keys expired: %d, empty keys skipped: %d.", l.loaded.Load(), l.expired.Load(), n)
	} else {
		d.log.Noticef("Done loading RDB, keys loaded: %d, keys expired: %d.", l.loaded.Load(), l.expired.Load())
	}
	return l.lost.any(), nil
}

// LoadBase loads the RDB data at the beginning of a file of the AOF, and returns their end. Expired
// keys stay, because the AOF itself says when they are deleted. tail says that commands follow the
// RDB data in the same file. damaged reports that something was left out.
func (d *Dumps) LoadBase(f vfs.File, path string, exclusive, tail bool, progress *Progress) (end int64, damaged bool, err error) {
	size, err := f.Size()
	if err != nil {
		return 0, false, err
	}
	o := LoadOptions{Exclusive: exclusive, KeepExpired: true, tail: tail, skip: d.Settings.Load().SkipUnreadable}
	l := d.newLoader(io.NewSectionReader(f, 0, size), filepath.Base(path), o, progress)
	l.scan.SetSize(size)
	l.scan.LeaveLongStrings()
	if err := l.run(); err != nil {
		l.explain(err)
		return 0, false, err
	}
	if err := l.keepDamaged(path); err != nil {
		return 0, false, err
	}
	l.installLibraries()
	l.hide()
	if l.lost.rest {
		return size, true, nil
	}
	return l.scan.Offset(), l.lost.any(), nil
}

// loader loads one RDB file.
type loader struct {
	d        *Dumps
	name     string
	o        LoadOptions
	scan     *rdb.Scanner
	progress *Progress
	access   rdb.Access
	limits   rdb.Limits
	delay    int64 // key-load-delay, in microseconds per key

	loaded, expired, empty atomic.Int64
	crowded                atomic.Bool  // the data would not fit without compression: compress.go
	mended                 atomic.Int64 // keys whose values had wrong counts beside correct elements
	moving                 int64        // keys of slots that were on their way to the server, which are left out
	memberTTLsLogged       bool         // the server's log says already that TTLs of single members are not loaded

	lost           loss // what has been left out
	source         loadSource
	workers        []*loadWorker
	working        sync.WaitGroup
	announced      uint64         // number of keys that the file has announced for the database of its next key
	presized       []*keyspace.DB // see presizeTables
	presizedKeys   int64
	failed         atomic.Pointer[error] // first error
	replPosition   ReplPosition          // replication position that the file names
	libraries      library.List          // libraries of functions in the file
	hidden         *slot.Set             // slots whose keys clients do not see; nil: none
	progressLogged time.Time             // when the progress was last logged
	begun          time.Time
}

// loadSource reads the file for a loader. A read may take long, and so may the making of a large
// value during the reads. So each read lets exclusive commands run, and the progress is logged.
type loadSource struct {
	from io.Reader
	l    *loader
	pass command.Pass // held while a large value is being made, else nil
}

// Read implements io.Reader.
func (r *loadSource) Read(b []byte) (int, error) {
	if r.pass != nil {
		r.pass.Leave()
		defer r.pass.Enter()
		if r.l.stopped() {
			return 0, ErrStopped
		}
		r.l.progress.Done.Store(r.l.scan.Offset())
		r.l.logProgress()
	}
	return r.from.Read(b)
}

// Seek implements io.Seeker, if the source is one.
func (r *loadSource) Seek(offset int64, whence int) (int64, error) {
	if src, ok := r.from.(io.Seeker); ok {
		return src.Seek(offset, whence)
	}
	return 0, errors.ErrUnsupported
}

func (d *Dumps) newLoader(src io.Reader, name string, o LoadOptions, progress *Progress) *loader {
	e, set := d.eng.Settings(), d.Settings.Load()
	now := d.clock.NowMs()
	l := &loader{d: d, name: name, o: o, progress: progress, delay: set.LoadDelay, limits: e.Packing.Load()}
	d.madeBy.Store(capability.Peer{})
	d.eng.SetDialect(command.DialectOwn)
	l.source = loadSource{from: src, l: l}
	l.scan = rdb.NewScanner(&l.source, set.Checksum && !d.TrustSums.Load())
	l.access = rdb.Access{Fresh: command.AccessTime(now), LFU: e.LFU != nil, NowMs: now}
	if e.LFU != nil {
		l.access.Fresh = e.LFU.Fresh(now)
	}
	return l
}

// run loads the whole file and returns the first error.
func (l *loader) run() error {
	l.begun = time.Now()
	l.progressLogged = l.begun
	l.startWorkers()
	if err := l.read(); err != nil {
		l.fail(err) // the workers then drop the batches that still wait
	}
	l.endWorkers()
	l.trimTables()
	l.progress.Done.Store(l.scan.Offset())
	if failed := l.failed.Load(); failed != nil {
		return *failed
	}
	return nil
}

// read reads the file from its beginning to its end.
func (l *loader) read() error {
	for {
		it, err := l.scan.Next()
		if err != nil {
			return l.endAt(err)
		}
		if it.Kind == rdb.KindEnd {
			l.sendAll()
			return nil
		}
		if it.Kind != rdb.KindKey {
			if err := l.otherItem(it); err != nil {
				return err
			}
			continue
		}
		if l.o.begin != nil {
			l.o.begin(l.progress.UsedMem.Load())
			l.o.begin = nil
		}
		if err := l.key(it); err != nil {
			return l.endAt(err)
		}
	}
}

// endAt ends the reading after an error. If the unreadable rest may be left out, the keys of the
// last batches are still loaded. They are also sent to the workers after a wrong checksum: if one of
// them is damaged, the error names the key.
func (l *loader) endAt(err error) error {
	if err = l.skipRest(err); err == nil || errors.Is(err, rdb.ErrSum) {
		l.sendAll()
	}
	return err
}

// key passes a key on to its worker. It makes a large key at once.
func (l *loader) key(it *rdb.Item) error {
	if it.Moving && !l.o.KeepExpired { // the commands of an AOF or a master end the move themselves
		l.moving++
		return l.scan.PassLarge(it)
	}
	if it.DB >= l.d.ks.DBCount() && l.o.skip {
		if err := l.scan.PassLarge(it); err != nil {
			return err
		}
		return l.skipKey(it, MissingDBError{it.DB})
	}
	if it.DB >= l.d.ks.DBCount() {
		if l.o.dbs == nil { // the replica tells more about the data of its master
			l.d.log.Warningf("FATAL: Data file was created with a Redis server configured to handle more than %d databases. Exiting", l.d.ks.DBCount())
			if l.d.ks.BySlot() {
				l.d.log.Warningf("The file has keys of database %d, and 'cluster-databases' is %d. Start with 'cluster-databases %d' or more.",
					it.DB, l.d.ks.DBCount(), it.DB+1)
			}
		}
		return MissingDBError{it.DB}
	}
	if l.announced > 0 {
		l.presizeTables(l.database(it))
	}
	if it.Large() {
		return l.large(it)
	}
	return l.queue(it)
}

// presizeTables prepares a database for the number of keys that the file has announced, which saves all splits of buckets. A damaged
// number must not exhaust the memory, so it counts only as far as the size of the file, or the memory of its writer, bears it out.
func (l *loader) presizeTables(db *keyspace.DB) {
	const fileBytesMin, memoryBytesMin = 16, 32 // of a key, but for the very smallest
	keysMax := l.progress.Total / fileBytesMin
	if l.progress.Total <= 0 {
		keysMax = l.progress.UsedMem.Load() / memoryBytesMin
	}
	keys := int64(min(l.announced, uint64(max(keysMax-l.presizedKeys, 0))))
	l.announced = 0
	if slices.Contains(l.presized, db) {
		return
	}
	l.presized, l.presizedKeys = append(l.presized, db), l.presizedKeys+keys
	l.eachShard(func(shard int) { db.Presize(shard, keys) })
}

// trimTables frees the space for keys that have not come, such as those that had expired.
func (l *loader) trimTables() {
	for _, db := range l.presized {
		l.eachShard(db.Trim)
	}
}

// eachShard calls a function for every shard, with its lock. Exclusive commands can run between the calls.
func (l *loader) eachShard(fn func(shard int)) {
	pass := l.pass()
	defer pass.Close()
	for shard := range keyspace.ShardCount {
		pass.Enter()
		l.d.ks.Lock(shard)
		fn(shard)
		l.d.ks.Unlock(shard)
		pass.Leave()
	}
}

func (l *loader) stopped() bool { return l.d.stopped() }

func (d *Dumps) stopped() bool {
	select {
	case <-d.stop:
		return true
	default:
		return false
	}
}

// fail stops the load with an error, if it is the first one.
func (l *loader) fail(err error) { l.failed.CompareAndSwap(nil, &err) }

// pass returns the pass of the gate with which a goroutine may change data.
func (l *loader) pass() command.Pass {
	if l.o.Exclusive {
		return command.NoPass{}
	}
	return l.d.eng.LoaderPass()
}

// delayKeys waits for the key-load-delay of some keys. The caller must not hold its pass: INFO would then wait for a whole batch, which
// it does not in a load that is slow because it is large.
func (l *loader) delayKeys(count int) {
	for ; l.delay > 0 && count > 0 && !l.stopped(); count-- {
		time.Sleep(time.Duration(l.delay) * time.Microsecond)
	}
}

// database returns the database that a key is loaded into.
func (l *loader) database(it *rdb.Item) *keyspace.DB {
	if l.o.dbs != nil {
		return l.o.dbs[it.DB]
	}
	return l.d.ks.DB(it.DB)
}

// large makes a large key from the file itself.
func (l *loader) large(it *rdb.Item) error {
	l.delayKeys(1)
	builder := rdb.Builder{Limits: l.limits, NowMs: l.access.NowMs}
	pass := l.pass()
	defer pass.Close()
	pass.Enter()
	defer pass.Leave()
	l.source.pass = pass
	defer func() { l.source.pass = nil }()
	added, err := l.make(&builder, nil, l.d.ks.Key(it.Key), it, l.scan)
	if added {
		l.loaded.Add(1)
	}
	if err == nil || !l.o.skip || !unreadable(err) {
		return err
	}
	if passErr := l.scan.PassLarge(it); passErr != nil {
		return passErr
	}
	return l.skipKey(it, err)
}

// make makes the record of one key and adds it to the database, unless it is empty or has expired. from is the scanner that a large
// value is read from, else nil.
func (l *loader) make(b *rdb.Builder, c *loadCompressor, k keyspace.Key, it *rdb.Item, from *rdb.Scanner) (added bool, err error) {
	ks, db := l.d.ks, l.database(it)
	access := l.access.Of(it)
	var rec mem.Handle
	if from != nil {
		rec, err = b.BuildLarge(from, db.ArenaOf(k), it, access)
	} else {
		rec, err = b.Build(db.ArenaOf(k), it, access)
	}
	switch {
	case errors.Is(err, rdb.ErrEmpty):
		if n := l.empty.Add(1); n <= emptyLogMax {
			l.d.log.Noticef("rdbLoadObject skipping empty key: %s", quote.Printable(string(it.Key)))
		}
		return false, nil
	case err != nil:
		return false, err
	case it.Expiry >= 0 && it.Expiry < l.access.NowMs && !l.o.KeepExpired:
		ks.Discard(rec)
		l.expired.Add(1)
		if l.o.Expired != nil {
			l.o.Expired(it.DB, it.Key)
		}
		return false, nil
	}
	if b.Mended != "" && l.mended.Add(1) <= mendedLogMax {
		l.d.log.Noticef("Loaded key %s of database %d and corrected its counters: %s", quote.Printable(string(it.Key)), it.DB, b.Mended)
	}
	err = l.insert(db, k, c.record(ks, k, rec), it)
	return err == nil, err
}

// insert adds a record to its database.
func (l *loader) insert(db *keyspace.DB, k keyspace.Key, rec mem.Handle, it *rdb.Item) error {
	shard := keyspace.ShardOf(k.Hash)
	l.d.ks.Lock(shard)
	defer l.d.ks.Unlock(shard)
	if old := db.Find(k); old.OK() {
		if !l.o.Merge {
			l.d.ks.Discard(rec)
			return fmt.Errorf("RDB has duplicated key '%s' in DB %d, at byte %d: %w", it.Key, it.DB, it.At, errDuplicateKey)
		}
		db.Delete(k, old)
	}
	e := db.Add(k, rec)
	if it.Expiry >= 0 {
		e = db.SetExpire(k, e, it.Expiry)
	}
	db.ScheduleFields(k, e.Rec)
	return nil
}

// otherItem handles an item of the file that is not a key.
func (l *loader) otherItem(it *rdb.Item) error {
	switch it.Kind {
	case rdb.KindAux:
		l.aux(string(it.Name), string(it.Text))
	case rdb.KindResize:
		if it.Keys >= presizeMin {
			l.announced = it.Keys
		}
	case rdb.KindFunction:
		if err := l.takeLibrary(it.Text); err != nil && l.o.skip {
			l.lost.other = true
			l.d.log.Warningf("Skipped a function library at byte %d: %s", it.At, err)
		} else if err != nil {
			return fmt.Errorf("Failed loading library, %w, at byte %d", err, it.At)
		}
	// COMPAT: load-errors: the keys are worth more than what a module stored beside them.
	case rdb.KindModule:
		if l.d.MadeBy() == capability.Parse(nodeinfo.Redis, command.RedisVersion) && l.d.eng.Dialect() == command.DialectOwn {
			l.d.eng.SetDialect(command.DialectRedis7) // kvorum writes no data of modules
		}
		if it.SearchIndexes {
			return l.dropSearchIndexes()
		}
		l.d.log.Warningf("The RDB file contains AUX module data I can't load: no matching module '%s'. It is passed over.", it.Name)
	}
	return nil
}

// errSearchIndexes ends the load of data with search indexes that must not be dropped.
var errSearchIndexes = errors.New("the data include search indexes, which kvorum does not support; " +
	"set 'rdb-drop-search-indexes yes' to load the keys without them")

// dropSearchIndexes passes over search indexes, if the operator allows it.
func (l *loader) dropSearchIndexes() error {
	if !l.d.Settings.Load().DropSearchIndexes {
		return errSearchIndexes
	}
	l.d.log.Warningf("Dropped the search indexes of %s, as rdb-drop-search-indexes allows. The indexed keys are loaded.", l.name)
	return nil
}

// writerOf returns the software that has written its version in an aux field.
func writerOf(name, version string) capability.Peer {
	switch {
	case strings.HasPrefix(version, "255."): // a development build of any age
		return capability.Peer{}
	case name == "valkey-ver":
		return capability.Parse(nodeinfo.Valkey, version)
	}
	return capability.Parse(nodeinfo.Redis, version)
}

// dialectAux is the aux field by which a snapshot of kvorum says that the JSON commands after it may be those of another product.
const dialectAux = "kvorum-json-dialect"

// dialectOf returns the dialect of the server that has written its version in an aux field.
func dialectOf(name, version string) command.Dialect {
	const redis8, redis88 = 800, 808
	switch release := writerOf(name, version).Release; {
	case name == "valkey-ver":
		return command.DialectValkey
	case release == 0 || version == command.RedisVersion:
		return command.DialectOwn
	case release >= redis88:
		return command.DialectRedis88
	case release >= redis8:
		return command.DialectRedis8
	}
	return command.DialectRedis7
}

func (l *loader) aux(name, text string) {
	log := l.d.log
	number, _ := strconv.ParseInt(text, 10, 64) // a text that is not a number counts as 0
	switch name {
	case "redis-ver", "valkey-ver":
		log.Noticef("Loading RDB produced by version %s", text)
		l.d.madeBy.Store(writerOf(name, text))
		l.d.eng.SetDialect(dialectOf(name, text))
	case dialectAux:
		l.d.eng.SetDialect(command.Dialect(number))
	case "ctime":
		l.d.MadeAt.Store(number)
		log.Noticef("RDB age %d seconds", max(l.access.NowMs/clock.MsPerSec-number, 0))
	case "used-mem":
		log.Noticef("RDB memory usage when created %.2f Mb", float64(number)/(1<<20))
		l.progress.UsedMem.Store(number)
		l.expectMemory(number)
	case "repl-stream-db":
		l.replPosition.DB = int(number)
	case "repl-id":
		l.replPosition.ID = text
	case "repl-offset":
		l.replPosition.Offset = number
		if l.o.ReplPosition != nil {
			l.o.ReplPosition(l.replPosition)
		}
	case hiddenAux:
		l.hidden = parseRanges(text)
	case "lua":
		l.d.eng.KeepMasterScript(text)
	case "aof-base":
		if number != 0 {
			log.Noticef("RDB is base AOF")
		}
	case "keydb-subexpire-key":
		if !l.memberTTLsLogged {
			l.memberTTLsLogged = true
			log.Warningf("KeyDB set TTLs on set members or hash fields (EXPIREMEMBER): they are loaded without TTL and will not expire")
		}
	default:
		if strings.HasPrefix(name, "%") {
			log.Noticef("RDB '%s': %s", name, text)
		}
	}
}

// logProgress writes to the server's log from time to time how far the load is.
func (l *loader) logProgress() {
	if l.o.alive != nil {
		l.o.alive()
	}
	now := time.Now()
	if now.Sub(l.progressLogged) < progressEvery {
		return
	}
	l.progressLogged = now
	done, total := l.scan.Offset(), l.progress.Total
	if total <= 0 || done <= 0 {
		return
	}
	left := time.Duration(float64(now.Sub(l.begun)) * float64(total-done) / float64(done))
	l.d.log.Noticef("Loading: %.1f%% of %s, %d keys so far, about %.0f seconds left",
		100*float64(done)/float64(total), num.HumanBytes(total), l.loaded.Load(), left.Seconds())
}

// explain writes to the server's log why a file cannot be loaded, and what the user can do.
func (l *loader) explain(err error) {
	log := l.d.log
	if errors.Is(err, ErrStopped) {
		return
	}
	if errors.Is(err, rdb.ErrTruncated) {
		log.Warningf("Short read or OOM loading DB. Unrecoverable error, aborting now.")
	}
	if l.o.dbs != nil { // data from a master
		log.Warningf("Internal error in RDB reading the data %s: %s", l.name, err)
		return
	}
	if errors.Is(err, errSearchIndexes) {
		log.Causef("Cannot load %s: %s", l.name, err)
		return
	}
	if errors.Is(err, rdb.ErrCorrupt) {
		log.Warningf("Internal error in RDB reading: %s", rdb.Reason(err))
	}
	log.Causef("Bad RDB file %s: %s", l.name, err)
	log.Warningf("The file was not modified. '%s %s' shows how much of it is valid. To continue, replace it with a good copy, move it away "+
		"to start empty, or start with 'rdb-skip-unreadable-keys yes' to skip what cannot be read.", process.ToolCommand("check-rdb"), l.name)
	log.Warningf("Terminating server after rdb file reading failure.")
}
