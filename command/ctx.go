package command

import (
	"math"

	"kvorum/acl"
	"kvorum/base/num"
	"kvorum/base/refusal"
	"kvorum/base/rng"
	"kvorum/data/ds/listpack"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/data/object/hash"
	"kvorum/data/object/list"
	"kvorum/data/object/set"
	"kvorum/data/object/stream"
	"kvorum/data/object/zset"
	"kvorum/pubsub"
	"kvorum/resp"
	"kvorum/script"
	"kvorum/tracking"
)

// Stats counts what one executing goroutine did. Only that goroutine writes it. Others read it
// while no command runs, or through the engine's Snapshot functions.
type Stats struct {
	Commands    uint64
	Hits        uint64
	Misses      uint64
	ExpiredKeys uint64
	EvictedKeys uint64
	Errors      uint64

	ExpiredFields uint64 // fields of hashes that were removed because they had expired

	OnError func(text string) // called with each error reply; set by the engine
}

// Effects takes what a write did to the data, as commands that give the same result wherever and
// whenever they are replayed.
type Effects interface {
	// Append adds one command that ran in a database. args are borrowed.
	Append(db int, args ...[]byte)
	// AppendControl adds a command that concerns no data: replicas get it, the AOF does not.
	AppendControl(db int, args ...[]byte)
}

// Ctx is the context of one command.
type Ctx struct {
	*Settings // in force for the command

	Args [][]byte
	W    *resp.Writer
	KS   *keyspace.Keyspace
	DB   *keyspace.DB
	Keys []keyspace.Key // the keys that the row names, in order
	// Next is an argument of the client's next request, the one that Spec.PrefetchArg names, if that
	// request has the same row and the same first key; else nil. The handler may only begin to
	// fetch the memory that the next request will read.
	Next []byte
	Now  int64 // Unix ms, fixed for the command, and for a transaction
	// ReadUs is the Unix time in microseconds at which Now was read, or a busy script last let other clients in. In a transaction or script
	// TIME replies it.
	ReadUs int64
	Sess   *Session
	Spec   *Spec
	Host   *Host
	// World lets work that goes on off the loop look at the data again.
	World World
	Bus   *pubsub.Bus
	// Users are the users of the server. Permissions describes requests for their rules.
	Users       *acl.Users
	Permissions Permissions
	Refusals    *refusal.Recent
	// Tracking holds the clients that cache keys; Actor is what it knows about this goroutine.
	Tracking *tracking.Registry
	Actor    *tracking.Actor
	// Observer is lent to the shards that LockShard locks; nil while no client tracks keys.
	Observer *keyspace.Observer
	// Unasked tells that the change under way is not what the command asks for: a key has expired,
	// or is evicted.
	Unasked bool

	Rng *rng.Rand
	St  *Stats

	// Access is the access field for values that are written now.
	Access uint32
	// OnEvent receives the events of NotifyMask; borrowed bytes.
	OnEvent func(class uint32, event string, key []byte, db int)
	// EventFields are the fields that the event under way is about; nil unless NotifyMask has one of NotifySubkeys.
	EventFields []string
	// Feed takes effects; nil while neither an AOF nor a replica needs them.
	Feed Effects
	// OnRemoval is called when Feed has got the removal of a key, or of some of its fields, that no command has asked for.
	OnRemoval func(k keyspace.Key)

	// Dirty counts changes of the data for rdb_changes_since_last_save. A request that has changed
	// something is fed as the client sent it, unless its handler has called Effect.
	Dirty int
	// Unsettled tells the engine that the command has used compressed values (compressed.go). Expanded is by how many
	// bytes those have grown that it has expanded in order to change them.
	Unsettled bool
	Expanded  int
	Pressure  MemoryPressure // may be nil: see Crowded
	effects   int
	unfed     bool     // NoEffect was called
	words     [][]byte // arguments of the effect being fed, kept here so that they need not escape to the heap

	// KeepExpired tells that CLIENT PAUSE or import-mode is in force: expired keys count as absent, but are not
	// removed until a command that writes finds them.
	KeepExpired bool

	// Serving tells that the request has waited for keys and its handler is called again; Held then
	// says which shards are locked.
	Serving bool
	Held    func(shard int) bool
	Retry   Retry
	long    long
	working working
	// ServeLater has the clients that wait for a key, whose shard is locked, served after the
	// command.
	ServeLater func(db *keyspace.DB, k keyspace.Key)
	// Functions are the compiled libraries of functions, for exclusive handlers. ScriptHost serves
	// them while they are compiled.
	Functions  *script.Functions
	ScriptHost script.Host
	// RunFunction runs one of the functions, as RunScript runs a script.
	RunFunction func(c *Ctx, f *script.Function, keys, args [][]byte, readOnly bool)
	// Scripts are the compiled scripts of the server. FindScript returns the one that an argument of
	// EVAL or EVALSHA means, as the row's Script says; nil if the server does not know the name.
	Scripts    *script.Cache
	FindScript func(spec *Spec, arg []byte) (*script.Script, error)
	// RunScript runs a script for the handler of EVAL and its kin, and writes the reply. readOnly
	// forbids it to write.
	RunScript func(c *Ctx, s *script.Script, keys, args [][]byte, readOnly bool)

	payload *Payloads
	// Views has the temporary plain records of compressed values, until the handler returns.
	Views keyspace.Views

	Scratch [64]byte // for formatting numbers
	Buf     []byte   // a handler may use it during a call; it grows, and is kept for the next call
	Buf2    []byte
	Words   [][]byte // like Buf, for an effect with a variable number of arguments

	// JSON is the scratch memory of package jsoncmd, which makes it at its first command.
	JSON any

	// List and ZSets are views for handlers. Cursors refer to them, so on a handler's stack they
	// would escape to the heap.
	List  list.List
	ZSets [2]zset.Set

	// ReplyLarge is W.Bulk for the whole reply of a command that only reads key 0. It may write the string to the client's
	// socket without a copy. nil outside of an engine.
	ReplyLarge func(value []byte)

	indexes [indexesMax]listpack.Index // see Index
}

// Packing holds the limits within which collections stay packed.
type Packing struct {
	Hash hash.Limits
	List list.Limits
	Set  set.Limits
	ZSet zset.Limits

	Stream stream.Limits
}

// LFU holds the parameters of the frequency counters.
type LFU struct {
	LogFactor int
	DecayTime int // minutes
}

// grownMin is the growth in bytes from which on the engine looks again at the memory in use.
const grownMin = 4 << 10

// Grown tells that the running command takes size bytes of memory beyond the size of its request.
// From grownMin bytes on the engine looks at the memory in use before the next request, even within
// a batch. Cost below grownMin: one comparison.
func (c *Ctx) Grown(size int) {
	if size >= grownMin {
		c.Sess.Flags |= RecheckMemory
	}
}

// Begin prepares the context for the next command.
func (c *Ctx) Begin(s *Session, spec *Spec, args [][]byte) {
	c.Sess, c.Spec, c.Args = s, spec, args
	c.DB = s.DB
	c.Dirty, c.effects, c.unfed = 0, 0, false
}

// InCluster reports whether the server is a node of a cluster.
func (c *Ctx) InCluster() bool { return c.Host != nil && c.Host.Cluster != nil }

// OnlyDB0 reports whether the server is a node of a cluster with one database. Such a node refuses to name other
// databases with the errors of Redis.
//
// COMPAT: cluster-databases: a node with several databases behaves as one of Valkey 9.
func (c *Ctx) OnlyDB0() bool { return c.InCluster() && c.KS.DBCount() == 1 }

// EffectCount returns the number of calls of Effect since Begin.
func (c *Ctx) EffectCount() int { return c.effects }

// Effect feeds a command in place of the request. Called after the change, under the same locks;
// borrowed bytes are copied.
func (c *Ctx) Effect(args ...[]byte) { c.EffectIn(c.DB, args...) }

// EffectIn is Effect for a command that is to run in another database than the client's.
func (c *Ctx) EffectIn(db *keyspace.DB, args ...[]byte) {
	c.effects++
	if c.Feed != nil {
		c.words = append(c.words[:0], args...)
		c.Feed.Append(db.Index(), c.words...)
	}
}

// Relay feeds the request to replicas, but not to the AOF: it concerns no data.
func (c *Ctx) Relay() {
	if c.Feed != nil {
		c.words = append(c.words[:0], c.Args...)
		c.Feed.AppendControl(c.DB.Index(), c.words...)
	}
}

// NoEffect declares that the request itself is not to be fed although it changed something: other
// effects tell what it did.
func (c *Ctx) NoEffect() { c.effects, c.unfed = c.effects+1, true }

// MayLackEffects reports whether the command has changed nothing, or has called NoEffect.
func (c *Ctx) MayLackEffects() bool { return c.Dirty == 0 || c.unfed }

// Err replies an error; text begins with "-" and the code, e.g. ErrSyntax.
func (c *Ctx) Err(text string) {
	c.St.Errors++
	c.St.OnError(text)
	c.W.Err(text)
}

// WrongType replies the error of a key that holds another type.
func (c *Ctx) WrongType() { c.Err(ErrWrongType) }

// Read looks up key i of the row for reading: an expired key is removed and
// counts as absent, hits and misses are counted, the access is recorded.
func (c *Ctx) Read(i int) keyspace.Entry { return c.ReadKey(c.Keys[i]) }

// ReadKey is Read for a key that the row does not name, whose shard is locked: see
// Need.
func (c *Ctx) ReadKey(k keyspace.Key) keyspace.Entry {
	e := c.find(k)
	if !e.OK() {
		miss(c, k)
		return e
	}
	c.St.Hits++
	if !c.LRM || c.Spec.Flags&Write != 0 && len(c.Keys) == 1 { // a write with several keys only reads its sources
		c.touch(e)
	} else if c.Sess.Flags&NoTouch == 0 {
		keyspace.KeepPlain(e.Rec)
	}
	if e.Compressed() {
		return c.readable(k, e)
	}
	return e
}

// ReadNoTouch is Read without recording an access, for a command that does not look at the value.
func (c *Ctx) ReadNoTouch(i int) keyspace.Entry {
	e := c.find(c.Keys[i])
	if e.OK() {
		c.St.Hits++
		return e
	}
	miss(c, c.Keys[i])
	return e
}

// miss counts and tells that a key to be read does not exist. The first call of a command that has left
// its loop has told it already.
func miss(c *Ctx, k keyspace.Key) {
	c.St.Misses++
	if !c.LeftLoop() {
		c.Notify(NotifyKeyMiss, "keymiss", k.Bytes)
	}
}

// Peek looks up key i without recording an access or counting.
func (c *Ctx) Peek(i int) keyspace.Entry { return c.Plain(c.find(c.Keys[i])) }

// PeekKey is Peek for a command that does not look at the value.
func (c *Ctx) PeekKey(i int) keyspace.Entry { return c.find(c.Keys[i]) }

// Write looks up key i for changing it: like Read, but hits and misses are not counted.
func (c *Ctx) Write(i int) keyspace.Entry {
	e := c.WriteKey(i)
	if e.OK() && e.Compressed() {
		return c.Expand(e)
	}
	return e
}

// WriteKey is Write for a command that does not look at the value: it replaces the value, or changes the name or the TTL.
func (c *Ctx) WriteKey(i int) keyspace.Entry {
	e := c.find(c.Keys[i])
	if !e.OK() {
		return e
	}
	c.DB.Preserve(c.Keys[i], e)
	if c.Sess.Flags&NoTouch == 0 {
		c.Accessed(e)
	} else {
		keyspace.KeepPlain(e.Rec)
	}
	return e
}

// ReadWrite is Read for a handler that may also change the value.
func (c *Ctx) ReadWrite(i int) keyspace.Entry {
	e := c.Read(i)
	if e.OK() {
		e = c.Expand(e)
		c.DB.Preserve(c.Keys[i], e)
		if c.LRM {
			c.touch(e)
		}
	}
	return e
}

func (c *Ctx) find(k keyspace.Key) keyspace.Entry {
	e := c.DB.Find(k)
	if e.OK() && e.Expired(c.Now) && c.mayExpire() {
		c.Expire(c.DB, k, e)
		return keyspace.Entry{}
	}
	return e
}

// FindIn looks a key up in any database; an expired key is removed. The caller
// holds the lock of its shard.
func (c *Ctx) FindIn(db *keyspace.DB, k keyspace.Key) keyspace.Entry {
	e := db.Find(k)
	if e.OK() && e.Expired(c.Now) && c.mayExpire() {
		c.Expire(db, k, e)
		return keyspace.Entry{}
	}
	return e
}

// mayExpire reports whether this session may decide that a key has expired. An AOF or a master says
// itself when a key is gone: until then its commands mean the key, which was alive when they were
// written. The same holds for the source of an import.
func (c *Ctx) mayExpire() bool { return c.Sess.Flags&Internal == 0 && !c.imports() }

func (c *Ctx) imports() bool { return c.Sess.Flags&ImportSource != 0 && c.ImportMode }

// KeysNow returns the time for walks over keys: those that expired before it count as absent.
func (c *Ctx) KeysNow() int64 {
	if c.imports() {
		return 0
	}
	return c.Now
}

// DeletesAtOnce reports whether an expiry time that a command sets has passed, so that the key or field is to be deleted
// instead. An AOF, a master or the source of an import deletes it with a command of its own: until then it stays, since a later
// command may take the TTL away again.
func (c *Ctx) DeletesAtOnce(expiry int64) bool {
	return expiry <= c.Now && c.Sess.Flags&Internal == 0 && !c.ImportMode
}

// Expire removes a key that is past its expiry time. While writes are paused, or while a long command
// reads the key, the key stays in the database, and clients see it as absent.
func (c *Ctx) Expire(db *keyspace.DB, k keyspace.Key, e keyspace.Entry) {
	kept := c.Kept(k)
	if c.Feed != nil && (!kept || c.Spec.Flags&Write != 0) {
		// A command that works with the key as absent (SUNIONSTORE) is fed as it is, so the key
		// must be gone, too, where the command is replayed. Such a command has waited for other
		// long commands on its keys, so it does no harm to feed the removal twice.
		c.feedRemoval(db, Removal(c.LazyExpire), k)
	}
	if kept {
		return
	}
	if c.NotifyMask&NotifyExpired != 0 {
		c.OnEvent(NotifyExpired, "expired", k.Bytes, db.Index())
	}
	c.St.ExpiredKeys++
	c.lost(db, k)
	c.remove(db, k, e)
}

// Kept reports whether an expired key counts as absent but is not removed yet: CLIENT PAUSE is in
// force, or another long command reads the key. A script writes to a pinned key only if it runs exclusively and the key is lent
// (keyspace.Loan). Then the key must go, or there would be two of its name.
func (c *Ctx) Kept(k keyspace.Key) bool {
	return c.KeepExpired && c.Spec.Flags&Write == 0 || c.KS.Pins.Has(k) && !c.ownPins() && !c.writesInScript()
}

// writesInScript reports whether a script has called the running command, which is a write. Background work has no command.
func (c *Ctx) writesInScript() bool {
	return c.Spec != nil && c.Spec.Flags&Write != 0 && c.Sess != nil && c.Sess.Flags&InScript != 0
}

// Evict removes a key to free memory. lazy tells that the removal is fed as UNLINK, else as DEL.
func (c *Ctx) Evict(db *keyspace.DB, k keyspace.Key, e keyspace.Entry, lazy bool) {
	if c.Feed != nil {
		c.feedRemoval(db, Removal(lazy), k)
	}
	if c.NotifyMask&NotifyEvicted != 0 {
		c.OnEvent(NotifyEvicted, "evicted", k.Bytes, db.Index())
	}
	c.St.EvictedKeys++
	c.lost(db, k)
	c.remove(db, k, e)
}

// feedRemoval feeds a command that removes a key, or fields of it, which no command wants to delete.
func (c *Ctx) feedRemoval(db *keyspace.DB, name []byte, k keyspace.Key, fields ...[]byte) {
	c.words = append(append(c.words[:0], name, k.Bytes), fields...)
	c.Unasked = true
	c.Feed.Append(db.Index(), c.words...)
	c.Unasked = false
	c.OnRemoval(k)
}

// remove deletes a key that no command wants to delete.
func (c *Ctx) remove(db *keyspace.DB, k keyspace.Key, e keyspace.Entry) {
	c.Unasked = true
	db.Delete(k, e)
	c.Unasked = false
}

// LockShard locks a shard for a handler that locks shards itself, until UnlockShard.
func (c *Ctx) LockShard(i int) {
	c.KS.Lock(i)
	if c.Observer != nil {
		c.KS.LendObserver(i, c.Observer)
	}
}

// UnlockShard ends LockShard.
func (c *Ctx) UnlockShard(i int) {
	if c.Observer != nil {
		c.KS.ReturnObserver(i)
	}
	c.KS.Unlock(i)
}

// Flushed tells the clients that cache keys that any key may have changed. Exclusive handlers only.
func (c *Ctx) Flushed() { c.Tracking.Flushed(c.Actor) }

// Removal returns the name of the command that is fed for a removed key: UNLINK if lazy, else DEL.
// Both do the same here; on a replica they may not.
func Removal(lazy bool) []byte {
	if lazy {
		return unlinkName
	}
	return delName
}

var (
	delName    = []byte("DEL")
	unlinkName = []byte("UNLINK")
)

// touch records an access to a record unless the client wants no access recorded.
func (c *Ctx) touch(e keyspace.Entry) {
	if c.Sess.Flags&NoTouch == 0 {
		c.Accessed(e)
	}
}

// Accessed records an access to a stored record.
func (c *Ctx) Accessed(e keyspace.Entry) {
	if c.LFU != nil {
		keyspace.Touch(e.Rec, c.LFU.Bump(object.Load(e.Rec).Access(), c.Now, c.Rng))
		return
	}
	keyspace.Touch(e.Rec, c.Access)
	if c.Unshared {
		e.Visit()
	}
}

// Int returns argument i as an integer; ok is false after the error reply.
func (c *Ctx) Int(i int) (n int64, ok bool) {
	n, ok = num.ParseInt64(c.Args[i])
	if !ok {
		c.Err(ErrNotInt)
	}
	return n, ok
}

// Flooded reports whether the reply has become longer than the client's output may be; then the
// client's connection is closed. A handler whose reply can be larger than the data calls it from
// time to time, and may stop in the middle of the reply when it returns true.
func (c *Ctx) Flooded() bool {
	if c.long.yield != nil {
		return !c.long.yield()
	}
	c.Sess.LastCmd = c.Spec // the log names this command
	return c.Host != nil && c.Host.Clients.CloseFlooded(c.Sess, c.W.Size())
}

// FloodStep is the number of elements after which such a handler calls Flooded again.
const FloodStep = 1000

// Count returns argument i as a number of elements that may be negative; ok is false
// after the error reply.
func (c *Ctx) Count(i int) (n int64, ok bool) {
	n, ok = c.Int(i)
	if ok && n == math.MinInt64 {
		c.Err("-ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
		return 0, false
	}
	return n, ok
}

// Is reports whether argument i is the option name, which is lower case.
//
// COMPAT: option-nul: Redis compares words only up to a zero byte.
func (c *Ctx) Is(i int, name string) bool { return equalFold(c.Args[i], name) }

// StringOf returns the string value of an entry: borrowed; an integer is
// formatted into Scratch.
func (c *Ctx) StringOf(e keyspace.Entry) []byte { return object.StringView(e.Rec, c.Scratch[:]) }
