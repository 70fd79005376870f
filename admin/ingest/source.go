package ingest

import (
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/admin/wire"
	"kvorum/client/replica"
	"kvorum/client/topology"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/process"
	"kvorum/resp"
)

// source is a server that is copied. It gives a snapshot, and after it the names of all keys that are written since.
type source struct {
	conn     *reader // for requests
	link     *reader // the connection of a replica
	table    *command.Table
	server   *Server
	layout   Layout
	every    bool      // all databases are copied, also those that get their first key later
	start    int64     // offset of the stream at the snapshot
	compared time.Time // when the newest comparison of all keys began, if the source is copied by SCAN and DUMP; else zero
	stopping chan struct{}

	mu      sync.Mutex
	dbs     []int         // databases that are copied
	written map[name]bool // keys that were written and not copied since
	offset  int64         // how far the stream has been read
	err     error         // why the stream has ended, or is of no use
	frozen  bool          // the server is told to change no more, and may end the stream
	ended   bool          // the stream has ended after frozen was set
}

// openSource connects to a server whose databases dbs are copied. Without any, all are.
func openSource(s *Server, dbs []int, layout Layout) (*source, error) {
	src := &source{server: s, layout: layout, dbs: slices.Clone(dbs), every: len(dbs) == 0, written: map[name]bool{}, stopping: make(chan struct{})}
	var err error
	if src.table, err = command.NewTable(all.Families()...); err != nil {
		return nil, err
	}
	if src.conn, err = s.dial(); err != nil {
		return nil, err
	}
	src.link, err = s.dial()
	if err != nil {
		src.conn.Close()
		return nil, err
	}
	info, err := src.conn.info("default")
	if err == nil && info.IsReplica() {
		err = wire.Failf("Node %s is a replica. Import its master, which is %s:%d.", src.conn.Address, info.Link.Host, info.Link.Port)
	}
	if err != nil {
		src.close()
		return nil, err
	}
	if src.every {
		src.dbs = slices.Sorted(maps.Keys(info.Databases))
	}
	return src, nil
}

func (src *source) close() {
	close(src.stopping)
	src.conn.Close()
	src.link.Close()
}

// countingReader counts what has been read.
type countingReader struct {
	in io.Reader
	n  int64
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	r.n += int64(n)
	return n, err
}

// follow reads the stream that comes after the snapshot.
func (src *source) follow() {
	count := &countingReader{in: src.link.Rest()}
	replies := resp.NewReplyReader(count)
	go func() {
		db := 0
		for {
			v, err := replies.Read()
			if err != nil && src.endsInOrder() {
				return
			}
			if err != nil {
				src.fail(fmt.Errorf("%w\nIf its log file says that the output buffer of a replica was full: raise client-output-buffer-limit there", src.link.Failed(nil, err)))
				return
			}
			db = src.note(db, &v, src.start+count.n-int64(replies.Buffered()))
		}
	}()
	go func() {
		t := time.NewTicker(replica.AckEvery)
		defer t.Stop()
		// The import is no replica that could take over. With its true offset, WAIT at a server without observers would count it as one.
		for {
			if err := replica.Ack(src.link.Conn.Conn, 0); err != nil {
				return // the other goroutine reports it
			}
			select {
			case <-src.stopping:
				return
			case <-t.C:
			}
		}
	}()
}

// endsInOrder notes the end of the stream, and reports whether it is expected.
func (src *source) endsInOrder() bool {
	src.mu.Lock()
	defer src.mu.Unlock()
	src.ended = src.frozen
	return src.ended
}

// fail records why the stream is of no use. The first reason stays.
func (src *source) fail(err error) {
	src.mu.Lock()
	defer src.mu.Unlock()
	if src.err == nil {
		src.err = err
	}
}

// copies reports whether a database is copied. mu is held.
func (src *source) copies(db int) bool {
	if !slices.Contains(src.dbs, db) {
		if !src.every {
			return false
		}
		src.dbs = append(src.dbs, db)
	}
	return true
}

// note remembers the keys of a command of the stream. It returns the database that is selected then.
func (src *source) note(db int, v *resp.Value, offset int64) int {
	src.mu.Lock()
	defer src.mu.Unlock()
	src.offset = offset
	if len(v.Elems) == 0 {
		return db
	}
	args := make([][]byte, len(v.Elems))
	for i := range args {
		args[i] = v.Elems[i].Str
	}
	emptied := false
	switch strings.ToLower(string(args[0])) {
	case "select":
		if len(args) > 1 {
			db, _ = strconv.Atoi(string(args[1])) // a master sends only numbers
		}
		return db
	case "swapdb", "flushall", "trimslots":
		emptied = true
	case "cluster":
		emptied = len(args) > 1 && strings.EqualFold(string(args[1]), "flushslot")
	case "flushdb":
		emptied = src.copies(db)
	case "move", "copy": // both may write to another database than the selected one
	default:
		if !src.copies(db) {
			return db
		}
	}
	if emptied && src.err == nil {
		src.err = wire.Failf("A database of %s was emptied or exchanged during the import. --resume brings the cluster to the current state of the server.", src.conn.Address)
	}
	spec := src.table.Lookup(args[0])
	if spec == nil {
		if src.err == nil {
			src.err = wire.Failf("Clients of %s write with the command %q, whose keys are not known here. Import the server while nobody uses this command.", src.conn.Address, args[0])
		}
		return db
	}
	if len(args) > 1 && len(spec.Subs) > 0 {
		if sub := spec.Sub(args[1]); sub != nil {
			spec = sub
		}
	}
	refs, _ := spec.AppendKeys(args, nil) // a command without keys has none
	if spec.TargetDB != nil && len(refs) > 0 && spec.TargetDB(args) >= 0 {
		src.writes(int(spec.TargetDB(args)), args[refs[len(refs)-1].Arg])
		refs = refs[:1] // the key from which the value comes
	}
	expires := spec.Name == "del" || spec.Name == "unlink" || spec.Name == "hdel" // strays and their fields may expire
	for _, r := range refs {
		if src.err == nil && !expires && r.Flags&command.RO == 0 && src.server.refusesStray(args[r.Arg]) && src.copies(db) {
			src.err = src.server.errNewStray(db, args[r.Arg])
		}
		src.writes(db, args[r.Arg])
	}
	return db
}

// writes remembers that a key was written, if its database is copied. mu is held.
func (src *source) writes(db int, key []byte) {
	if src.copies(db) {
		src.written[name{src.layout.into(db), string(key)}] = true
	}
}

// take returns the keys that were written since the last call.
func (src *source) take() (keys []name, err error) {
	src.mu.Lock()
	defer src.mu.Unlock()
	for k := range src.written {
		keys = append(keys, k)
	}
	clear(src.written)
	return keys, src.err
}

// quiet reports whether nobody has written since the last call of take, and how far the stream has been read.
func (src *source) quiet() (bool, int64) {
	src.mu.Lock()
	defer src.mu.Unlock()
	return len(src.written) == 0, src.offset
}

// databases returns the databases that are copied.
func (src *source) databases() []int {
	src.mu.Lock()
	defer src.mu.Unlock()
	return slices.Clone(src.dbs)
}

// feeding returns the databases that are copied into a database of the cluster.
func (src *source) feeding(db int) []int {
	return slices.DeleteFunc(src.databases(), func(from int) bool { return src.layout.into(from) != db })
}

// reach waits until the stream has been read to the end that it has now.
func (src *source) reach() error {
	if src.scans() { // there is no stream
		return nil
	}
	info, err := src.conn.info("replication")
	if err != nil {
		return err
	}
	if !info.Position.Known() && info.Position.Offset == 0 && !info.Backlog.Active {
		return fmt.Errorf("Node %s does not tell its master_repl_offset", src.conn.Address)
	}
	return src.reachOffset(info.Position.Offset)
}

// reachOffset waits until the stream has been read up to an offset.
func (src *source) reachOffset(offset int64) (err error) {
	if !process.Until(context.Background(), time.Millisecond, wire.AnswerMax, func() bool { // an interruption closes the stream
		src.mu.Lock()
		defer src.mu.Unlock()
		err = src.err
		if err == nil && src.ended && src.offset < offset {
			err = wire.Failf("Node %s closed its replication stream before the last writes.", src.conn.Address)
		}
		return err != nil || src.offset >= offset
	}) {
		return wire.Failf("Node %s has not sent its newest writes within %.0f s.", src.conn.Address, wire.AnswerMax.Seconds())
	}
	return err
}

// unmoved returns an error if the node of a cluster serves other slots than at the beginning, or if one is being moved.
func (src *source) unmoved() error {
	if src.server.ID == "" {
		return nil
	}
	nodes, err := topology.AskNodes(src.conn.Do)
	if err != nil {
		return err
	}
	if n := nodes.Myself(); n != nil && n.Slots == src.server.Slots && len(n.Migrating)+len(n.Importing) == 0 {
		return nil
	}
	return wire.Failf("Slots of %s are being migrated, or were migrated during the import. Repeat the command when the resharding is complete.", src.conn.Address)
}

// snapshot begins replication and returns the data as an RDB file.
func (src *source) snapshot() (io.Reader, error) {
	src.link.dedicate()
	s, err := src.link.Sync(replica.Request{Observer: true, Diskless: true})
	src.start, src.offset = s.Offset, s.Offset
	return s.RDB, err
}

// portions divides keys for dump.
func (src *source) portions(r *reader, into int, keys []string, limit int) (iter.Seq[[]string], error) {
	all := make([]int64, len(keys))
	for _, db := range src.feeding(into) {
		if err := r.use(db); err != nil {
			return nil, err
		}
		sizes, err := r.sizes(keys)
		if err != nil {
			return nil, err
		}
		for i, size := range sizes {
			all[i] += size
		}
	}
	return r.portions(keys, all, limit), nil
}

// dump reads keys from all databases that are copied into a database of the cluster. A key must not be in several of them.
func (src *source) dump(r *reader, into int, keys []string) ([]dumped, error) {
	all := make([]dumped, len(keys))
	for _, db := range src.feeding(into) {
		if err := r.use(db); err != nil {
			return nil, err
		}
		list, err := r.dump(keys)
		if err != nil {
			return nil, err
		}
		for i := range list {
			if list[i].value == nil {
				continue
			}
			if all[i].value != nil {
				return nil, collision(1, keys[i])
			}
			all[i] = list[i]
		}
	}
	return all, nil
}

// collision is the error for keys that several databases have.
func collision(count int, first string) error {
	return wire.Failf("The cluster has only one database, and %d keys are in several of those that are imported, such as %q. "+
		"Rename them, choose other databases with --databases, or start the nodes with more (cluster-databases).", count, first)
}

// compareDatabases returns an error if several of the databases that are copied into database 0 have the same key.
func (src *source) compareDatabases() error {
	dbs := src.feeding(0)
	count, first := 0, ""
	for i := range dbs {
		if i+1 == len(dbs) {
			break
		}
		if err := src.conn.use(dbs[i]); err != nil {
			return err
		}
		var names []string
		if err := src.conn.scan(func(keys []string) error { names = append(names, keys...); return nil }); err != nil {
			return err
		}
		for _, other := range dbs[i+1:] {
			if err := src.conn.use(other); err != nil {
				return err
			}
			for some := range slices.Chunk(names, scanKeys) {
				there, err := src.conn.exist(some)
				if err != nil {
					return err
				}
				for at, yes := range there {
					if yes {
						count, first = count+1, some[at]
					}
				}
			}
		}
	}
	if count > 0 {
		return collision(count, first)
	}
	return nil
}
