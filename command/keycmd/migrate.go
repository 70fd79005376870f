package keycmd

import (
	"errors"
	"slices"
	"strings"

	"kvorum/base/ascii"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/data/rdb"
	"kvorum/resp"
)

// MIGRATE sends keys to another server as RESTORE commands, all of them before it reads the first
// reply, and deletes the keys that the other server has taken:
//
//	AUTH, SELECT, RESTORE k1, RESTORE k2 ...  ──►
//	                                          ◄──  +OK, +OK, +OK, -BUSYKEY ...
//	DEL k1
//
// Its keys are pinned, and it holds no lock while it waits: on the event loop itself if the keys are
// small and the loop has a connection to the other server, else on a goroutine. Replicas and the AOF get one
// DEL of the keys that went.
//
// Redis 7.4 and Valkey 9 have forms of their own for a hash with TTLs on fields. If the target cannot read such a
// payload, it gets one in the form of Valkey.
//
// With min-sync-replicas nothing is sent before it is committed, and before this server is known to be the master still.
//
// COMPAT: migrate-beside: other clients are served while it waits for the other server, except in a
// transaction or a script. It fails if FLUSHALL or a script changes its keys meanwhile.

var migrateKey = command.RW | command.Access | command.Delete

var migrateSpec = &command.Spec{
	Name: "migrate", Since: "2.6.0", Group: "generic",
	Complexity: "This command actually executes a DUMP+DEL in the source instance, and a RESTORE in the target instance. See the pages of these commands for time complexity. Also an O(N) data transfer between the two instances is performed.",
	Summary:    "Moves keys to another server.",
	Arity:      -6, Flags: command.Write, Categories: command.CatKeyspace | command.CatDangerous,
	Tips: []string{"nondeterministic_output"},
	History: []command.Change{
		{Since: "3.0.0", Text: "Added the `COPY` and `REPLACE` options."},
		{Since: "3.0.6", Text: "Added the `KEYS` option."},
		{Since: "4.0.7", Text: "Added the `AUTH` option."},
		{Since: "6.0.0", Text: "Added the `AUTH2` option."},
	},
	Keys: []command.KeySpec{
		{Flags: migrateKey, Index: migrateKeyArg, Step: 1},
		{Flags: migrateKey | command.Incomplete, Keyword: "KEYS", StartFrom: -2, LastKey: -1, Step: 1},
	},
	Args: []command.Arg{
		{Name: "host", Type: "string"},
		{Name: "port", Type: "integer"},
		{Name: "key-selector", Type: "oneof", Args: []command.Arg{
			argKey,
			{Name: "empty-string", Type: "pure-token"},
		}},
		{Name: "destination-db", Type: "integer"},
		{Name: "timeout", Type: "integer"},
		{Name: "copy", Type: "pure-token", Token: "COPY", Since: "3.0.0", Optional: true},
		{Name: "replace", Type: "pure-token", Token: "REPLACE", Since: "3.0.0", Optional: true},
		{Name: "authentication", Type: "oneof", Optional: true, Args: []command.Arg{
			{Name: "auth", Type: "string", Display: "password", Token: "AUTH", Since: "4.0.7"},
			{Name: "auth2", Type: "block", Token: "AUTH2", Since: "6.0.0", Args: []command.Arg{
				{Name: "username", Type: "string"},
				{Name: "password", Type: "string"},
			}},
		}},
		{Name: "keys", Type: "key", Display: "key", Key: 2, Token: "KEYS", Since: "3.0.6", Optional: true, Multiple: true},
	},
	GetKeys: migrateKeys, Handler: migrate,
}

const (
	migrateKeyArg    = 3 // the one key, or an empty string if KEYS follows
	migrateOptions   = 6 // first option
	migrateTriesMax  = 2
	migrateTimeoutMs = 1000 // timeout if the request gives none above 0
	migrateBatch     = 64 << 10

	errMigrateKeys        = "-ERR When using MIGRATE KEYS option, the key argument must be set to the empty string"
	errMigrateReach       = "-IOERR error or timeout connecting to the client"
	errMigrateWriting     = "-IOERR error or timeout writing to target instance"
	errMigrateReading     = "-IOERR error or timeout reading to target instance"
	errMigrateChanged     = "-IOERR the keys were changed while the target instance took them: it has the old ones"
	errMigrateTarget      = "-ERR Target instance replied with error: "
	errMigrateUncommitted = "-NOREPLICAS No key was sent: too few replicas have confirmed the data (min-sync-replicas)."
	errMigrateInside      = "-ERR With min-sync-replicas MIGRATE waits for replicas, which it cannot do in a transaction or a script. Send it as a request of its own"
)

// migrateKeys finds the keys. It skips options that it does not know, and a KEYS without keys.
func migrateKeys(args [][]byte, dst []command.KeyRef) ([]command.KeyRef, bool) {
	for i := migrateOptions; i < len(args); i++ {
		switch word := args[i]; {
		case ascii.EqualFold(word, authName):
			i++
		case ascii.EqualFold(word, auth2Name):
			i += 2
		case ascii.EqualFold(word, keysName) && i+1 < len(args):
			if len(args[migrateKeyArg]) > 0 {
				return dst, true
			}
			for i++; i < len(args); i++ {
				dst = append(dst, command.KeyRef{Arg: i, Flags: migrateKey})
			}
			return dst, true
		}
	}
	return append(dst, command.KeyRef{Arg: migrateKeyArg, Flags: migrateKey}), true
}

var (
	authName    = []byte("AUTH")
	auth2Name   = []byte("AUTH2")
	keysName    = []byte("KEYS")
	selectName  = []byte("SELECT")
	restoreName = []byte("RESTORE")
	askingName  = []byte("RESTORE-ASKING")
	replaceName = []byte("REPLACE")
)

// migration is one running MIGRATE.
type migration struct {
	host          string
	port          int
	db, timeoutMs int64
	copy, replace bool
	asking        bool     // the keys go to a node of a cluster, which may still be importing their slot
	guarded       bool     // the server has min-sync-replicas, and the command is not on its way by a Near
	none          bool     // the request has KEYS, but no key behind it
	login         [][]byte // AUTH with its arguments; nil: no login

	keys    []keyspace.Key // keys of the request that exist
	version int            // version of the payloads
	target  command.Target
	selects bool
	sent    []keyspace.Key
	timed   []bool         // for each key that was sent: the value needs a version of Redis that Valkey does not read
	unread  []keyspace.Key // such keys whose payload the target cannot read
	taken   []keyspace.Key // keys that the target has taken
	refusal string         // first error that the target has replied
	unsure  bool           // the target may have a key that stays here
}

func migrate(c *command.Ctx) {
	m, ok := readMigrate(c)
	if !ok {
		return
	}
	lookup := c.Read
	if c.LeftLoop() {
		lookup = c.Peek // the first call has counted hits and misses already
	}
	for i, k := range c.Keys {
		if !m.none && lookup(i).OK() {
			m.keys = append(m.keys, k)
		}
	}
	if len(m.keys) == 0 {
		c.W.Simple("NOKEY")
		return
	}
	if m.leaves(c) {
		return
	}
	if m.guarded && !c.LeftLoop() {
		c.Err(errMigrateInside)
		return
	}
	failure, again := "", true
	m.version = c.DumpForm.Version
	for tries := 0; again && tries < migrateTriesMax; tries++ { // a second try helps if a kept connection has ended
		if failure, again = m.try(c); again && command.NearOf(c) != nil {
			c.Sess.Unfinished.Repeat = true
			return
		}
	}
	if len(m.unread) > 0 && failure == "" {
		m.keys, m.version = m.unread, rdb.VersionValkey
		failure, _ = m.try(c)
	}
	if !m.copy {
		m.remove(c)
		m.doubt(c)
	}
	switch {
	case m.refusal != "":
		c.Err(errMigrateTarget + m.refusal)
	case failure != "":
		c.Err(failure)
	default:
		c.W.OK()
	}
}

// leaves reports whether the command is called again where it may wait for the other server.
func (m *migration) leaves(c *command.Ctx) bool {
	if !c.LeftLoop() && !m.guarded && m.isSmall(c) {
		if near := c.Host.Targets.Near(c.Sess, m.host, m.port, m.timeoutMs); near != nil && command.LongNear(c, near) {
			return true
		}
	}
	return c.Long(command.Waits)
}

// isSmall reports whether all keys together fit into one batch, so that writing them takes little time.
func (m *migration) isSmall(c *command.Ctx) bool {
	total := 0
	for _, k := range m.keys {
		size, known := object.PlainFootprint(c.DB.Find(k).Rec)
		total += size
		if !known || total > migrateBatch {
			return false
		}
	}
	return true
}

// readMigrate reads the arguments; ok is false after the error reply.
func readMigrate(c *command.Ctx) (m *migration, ok bool) {
	m = &migration{asking: c.InCluster(), guarded: c.Host.InGroup() && command.NearOf(c) == nil}
options:
	for i := migrateOptions; i < len(c.Args); i++ {
		more := len(c.Args) - 1 - i
		switch {
		case c.Is(i, "copy"):
			m.copy = true
		case c.Is(i, "replace"):
			m.replace = true
		case c.Is(i, "auth") && more >= 1:
			m.login = [][]byte{authName, c.Args[i+1]}
			i++
		case c.Is(i, "auth2") && more >= 2:
			m.login = [][]byte{authName, c.Args[i+1], c.Args[i+2]}
			i += 2
		case c.Is(i, "keys"):
			if len(c.Args[migrateKeyArg]) > 0 {
				c.Err(errMigrateKeys)
				return nil, false
			}
			m.none = more == 0
			break options
		default:
			c.Err(command.ErrSyntax)
			return nil, false
		}
	}
	if m.timeoutMs, ok = c.Int(5); !ok {
		return nil, false
	}
	if m.db, ok = c.Int(4); !ok {
		return nil, false
	}
	if m.timeoutMs <= 0 {
		m.timeoutMs = migrateTimeoutMs
	}
	port, _ := num.ParseInt64(c.Args[2]) // 0 if it is no number: nobody listens on port 0
	m.host, m.port = string(c.Args[1]), int(port)
	return m, true
}

// try sends the keys and reads the replies of the target. failure is the error of the connection,
// "" if it worked. again tells whether another try makes sense: not after a time-out, and not if
// the target may have taken a key.
func (m *migration) try(c *command.Ctx) (failure string, again bool) {
	var out resp.Writer
	m.target, m.sent, m.timed = nil, m.sent[:0], m.timed[:0]
	for _, k := range m.keys {
		e := c.DB.Find(k)
		if expiry := e.Expiry(); expiry >= 0 && expiry < c.Now {
			continue
		}
		m.sent = append(m.sent, k)
		m.timed = append(m.timed, object.Load(e.Rec).Timed() || object.NewerStream(e.Rec))
		m.restore(c, &out, k, e)
		if out.Size() < migrateBatch {
			continue
		}
		if failure, again = m.exchange(c, &out, false); failure != "" {
			return failure, again
		}
	}
	return m.exchange(c, &out, true)
}

// exchange sends what is in out, and reads all replies if it is the last part. Other commands run
// meanwhile. If one of them changes the keys, as FLUSHALL does, those that are here afterwards stay.
func (m *migration) exchange(c *command.Ctx, out *resp.Writer, last bool) (failure string, again bool) {
	pieces := out.Take()
	unchanged := c.CallRemote(func() {
		var err error
		if m.target == nil {
			if m.target, err = m.reach(c); errors.Is(err, command.ErrUnresolved) {
				failure = errMigrateReach
				return
			} else if err != nil {
				failure = errMigrateWriting // Redis notices the error only when it writes
				return
			}
			if m.guarded && !c.Host.Group.AwaitShown() {
				m.target.Close()
				m.target, failure = nil, errMigrateUncommitted
				return
			}
			if opening := m.opening(); len(pieces) == 0 {
				pieces = [][]byte{opening}
			} else if len(opening) > 0 {
				pieces[0] = append(opening, pieces[0]...)
			}
		}
		for _, piece := range pieces {
			if err = m.target.Send(piece); err != nil {
				m.unsure = true
				m.target.Close()
				failure, again = errMigrateWriting, !timedOut(err)
				return
			}
		}
		if !last {
			return
		}
		answered, err := m.receive()
		switch {
		case err != nil:
			m.target.Close()
			m.unsure = true
			failure, again = errMigrateReading, answered == 0 && !timedOut(err)
		case m.refusal != "":
			m.target.Keep(-1)
		default:
			m.target.Keep(m.db)
		}
	})
	if unchanged || last && m.copy {
		return failure, again
	}
	m.unsure = m.unsure || m.target != nil
	m.taken = nil
	if failure != "" {
		return failure, false
	}
	if !last {
		m.target.Close()
	}
	return errMigrateChanged, false
}

// reach returns a connection to the other server.
func (m *migration) reach(c *command.Ctx) (command.Target, error) {
	if near := command.NearOf(c); near != nil {
		return near, nil
	}
	return c.Host.Targets.Reach(c.Sess, m.host, m.port, m.timeoutMs)
}

func timedOut(err error) bool {
	var timeout interface{ Timeout() bool }
	return errors.As(err, &timeout) && timeout.Timeout()
}

// opening returns the requests that come before the keys.
func (m *migration) opening() (out []byte) {
	if m.login != nil {
		out = resp.AppendCommand(out, m.login...)
	}
	m.selects = m.target.DB() != m.db
	if m.selects {
		out = resp.AppendCommand(out, selectName, num.AppendInt(nil, m.db))
	}
	return out
}

// restore writes the request that creates a key on the target.
func (m *migration) restore(c *command.Ctx, out *resp.Writer, k keyspace.Key, e keyspace.Entry) {
	const least = 4 // arguments
	ttl := int64(0)
	if expiry := e.Expiry(); expiry >= 0 {
		ttl = max(expiry-c.Now, 1)
	}
	if m.replace {
		out.Array(least + 1)
	} else {
		out.Array(least)
	}
	if m.asking {
		out.Bulk(askingName)
	} else {
		out.Bulk(restoreName)
	}
	out.Bulk(k.Bytes)
	out.BulkInt(ttl)
	c.Payloads().Write(out, e, m.version)
	if m.replace {
		out.Bulk(replaceName)
	}
}

// receive reads the replies, and returns for how many keys replies came. As in Redis no key counts
// as taken once AUTH or SELECT has failed.
func (m *migration) receive() (answered int, err error) {
	early := ""
	for _, asked := range []bool{m.login != nil, m.selects} {
		if !asked {
			continue
		}
		line, err := m.target.Line()
		if err != nil {
			return 0, err
		}
		if early == "" {
			early = refusalOf(line)
		}
	}
	for i, k := range m.sent {
		line, err := m.target.Line()
		if err != nil {
			return i, err
		}
		refusal := early
		if refusal == "" {
			refusal = refusalOf(line)
		}
		m.unsure = m.unsure || strings.HasPrefix(refusal, "UNCONFIRMED") || strings.HasPrefix(refusal, "BUSYKEY")
		switch {
		case refusal == "":
			m.taken = append(m.taken, k)
		case m.timed[i] && m.version != rdb.VersionValkey && refusal == errPayload[1:]:
			m.unread = append(m.unread, k)
		case m.refusal == "":
			m.refusal = refusal
		}
	}
	return len(m.sent), nil
}

// refusalOf returns the text of an error reply, "" for any other reply.
func refusalOf(line []byte) string {
	if len(line) == 0 || line[0] != '-' {
		return ""
	}
	return string(line[1:])
}

// doubt tells a node with min-sync-replicas that keys of a leaving slot may be on the target as well as here.
func (m *migration) doubt(c *command.Ctx) {
	if !m.unsure || !m.guarded || !m.asking {
		return
	}
	s := keyspace.SlotOf(c.Keys[0].Hash)
	stays := slices.ContainsFunc(c.Keys, func(k keyspace.Key) bool { return c.DB.Find(k).OK() })
	if stays && c.Host.Cluster.View().Migrating[s] != nil {
		c.Host.Cluster.Moves().Doubt(s)
	}
}

// leavesWithItsSlot reports whether a key that MIGRATE sends stays in the cluster. Neither its removal nor its arrival is an event then.
//
// COMPAT: cluster-move-events: Redis publishes del at the source, and restore at the target.
func leavesWithItsSlot(c *command.Ctx, k keyspace.Key) bool {
	return c.InCluster() && c.Host.Cluster.View().Migrating[keyspace.SlotOf(k.Hash)] != nil
}

// arrivesWithItsSlot is leavesWithItsSlot for RESTORE at the target.
func arrivesWithItsSlot(c *command.Ctx, k keyspace.Key) bool {
	isFromNode := c.Spec.Flags&command.Asking != 0 && c.Sess.Flags&command.Internal == 0
	return isFromNode && c.InCluster() && c.Host.Cluster.View().Importing[keyspace.SlotOf(k.Hash)] != nil
}

// remove deletes the keys that the target has taken.
func (m *migration) remove(c *command.Ctx) {
	if len(m.taken) == 0 {
		return
	}
	del := append(make([][]byte, 0, len(m.taken)+1), delName)
	for _, k := range m.taken {
		if e := c.DB.Find(k); e.OK() { // absent if it was named twice
			if leavesWithItsSlot(c, k) {
				c.DB.Delete(k, e)
			} else {
				c.Remove(k, e)
			}
			c.Dirty++
			del = append(del, k.Bytes)
		}
	}
	c.Effect(del...)
}
