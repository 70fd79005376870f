package ingest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/admin/compare"
	"kvorum/admin/hidden"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/base/num"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/data/rdb"
	"kvorum/resp"
)

// Server is a server whose keys are copied, or a master that gets keys.
type Server struct {
	Host  string // or the path of a Unix socket
	Port  int    // 0 for a Unix socket
	Login client.Dialer
	ID    string   // name of the node in its cluster; "" for a server outside of clusters
	Slots slot.Set // slots that the node of a cluster serves

	Name string                // name of an old server in its pool
	DB   int                   // the server's database that stands for database 0
	has  func(key []byte) bool // reports whether a key of the server is copied; nil for all keys
	// outdated is Pool.shadowed. If it is not nil, any other key that has excludes, and a write to any such key, ends the import.
	outdated map[uint64]bool

	private bool          // the server stands for an AOF: see Private
	hidden  *hidden.Slots // slots that are hidden at the end of this AOF; nil for other servers
}

// reader is a connection to a server whose keys are read. It stays open however long nobody uses it.
type reader struct {
	*wire.Conn
	busy sync.Mutex         // held from a request until its replies have been read
	stop context.CancelFunc // ends attend

	expiryCommand string // command that tells when a key expires; "" if this is not known yet
	db            int    // selected database
	base          int    // number that the server has for database 0: Server.DB
	fit           int    // keys whose values can be dumped at once; follows from the newest values

	requests []byte // memory of the newest requests
	piece    []byte // memory for replies, of which the first bytes are used
	comparer rdb.Comparer
	values   *compare.Reader // nil until valueReader makes it
}

func (s *Server) dial() (*reader, error) {
	c, err := wire.Dial(s.Host, s.Port, s.Login)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	r := &reader{Conn: c, stop: stop, fit: dumpFirst, db: -s.DB, base: s.DB}
	if err := r.use(0); err != nil {
		r.Close()
		return nil, err
	}
	go r.attend(ctx, pingEvery)
	return r, nil
}

// pingEvery is the time between two requests to a server that may close idle connections, by its directive timeout.
const pingEvery = 5 * time.Second

// attend sends PING from time to time, unless somebody uses the connection just then.
func (r *reader) attend(ctx context.Context, every time.Duration) {
	t := time.NewTicker(every)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		if r.busy.TryLock() {
			_, _ = r.Conn.Do("PING") // the next request gets the error of a broken connection, too
			r.busy.Unlock()
		}
	}
}

// dedicate ends the PINGs, so that the connection can carry a replication stream. Do must not be called afterwards.
func (r *reader) dedicate() {
	r.stop()
	r.busy.Lock() // waits for the reply to a PING that is under way
}

// Close ends the connection. Any goroutine may call it, also several times.
func (r *reader) Close() {
	r.stop()
	r.Conn.Close()
}

// Do sends a command. An error reply becomes a *client.ReplyError.
func (r *reader) Do(words ...string) (resp.Value, error) {
	r.busy.Lock()
	defer r.busy.Unlock()
	return r.Conn.Do(words...)
}

// info returns what a section of INFO says.
func (r *reader) info(section string) (nodeinfo.Status, error) {
	return client.AskStatus(r.Do, section)
}

// use selects a database.
func (r *reader) use(db int) error {
	if db == r.db {
		return nil
	}
	_, err := r.Do("SELECT", strconv.Itoa(r.base+db))
	if err == nil {
		r.db = db
	}
	return err
}

// dumped is a key as a server has it now.
type dumped struct {
	value     []byte // nil if there is no such key
	expiresAt int64  // Unix time in milliseconds, -1 without one
	exact     bool   // false if expiresAt was computed from the time that is left
	db        int    // database that has the key
}

const (
	bulkBytesMax = 1 << 32     // no string has so many bytes
	dumpBytes    = 2 << 20     // about so many bytes of values are dumped at once; a cache evicts keys to buffer them
	dumpFirst    = 64          // keys that are dumped first, when the size of values is not known yet
	expirySlack  = time.Second // by how much an expiry time may be off that was computed from the time that is left
)

// expires reports whether a key expires just now.
func (d *dumped) expires() bool {
	return d.value != nil && d.expiresAt >= 0 && d.expiresAt <= time.Now().Add(expirySlack).UnixMilli()
}

func (d *dumped) expiry() compare.Expiry {
	return compare.Expiry{AtMs: max(d.expiresAt, 0), Exact: d.exact}
}

// portions divides keys into portions that can be dumped at once: at most limit keys, and fewer if values are large. Where a server
// does not tell sizes, only the earlier values show that.
func (r *reader) portions(keys []string, sizes []int64, limit int) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		for len(keys) > 0 {
			n, bytes := 1, sizes[0]
			for n < min(len(keys), limit, r.fit) && bytes+sizes[n] <= dumpBytes {
				bytes += sizes[n]
				n++
			}
			if !yield(keys[:n:n]) {
				return
			}
			keys, sizes = keys[n:], sizes[n:]
		}
	}
}

// dump reads keys of the selected database.
func (r *reader) dump(keys []string) ([]dumped, error) {
	if r.expiryCommand == "" { // Redis before 7.0 does not know PEXPIRETIME
		r.expiryCommand = "PEXPIRETIME"
		_, err := r.Do(r.expiryCommand, "")
		var reply *client.ReplyError
		switch {
		case errors.As(err, &reply):
			if strings.Contains(reply.Text, "unknown command") { // else a cluster has the key elsewhere
				r.expiryCommand = "PTTL"
			}
		case err != nil:
			return nil, err
		}
	}
	r.requests = r.requests[:0]
	for _, k := range keys {
		r.requests = resp.AppendCommandStrings(r.requests, "DUMP", k)
		r.requests = resp.AppendCommandStrings(r.requests, r.expiryCommand, k)
	}
	now := time.Now().UnixMilli()
	list, size := make([]dumped, len(keys)), 0
	err := r.together(func() error {
		for i := range list {
			value, err := r.bulk()
			if err != nil {
				return err
			}
			expiresAt, err := r.number()
			if err != nil {
				return err
			}
			if value == nil {
				continue
			}
			d := dumped{value: value, expiresAt: expiresAt, exact: r.expiryCommand != "PTTL", db: r.db}
			if expiresAt >= 0 && !d.exact {
				d.expiresAt += now
			}
			list[i] = d
			size += len(value)
		}
		return nil
	})
	r.fit = max(1, min(4*r.fit, max(len(keys), 1)*dumpBytes/max(size, 1)))
	return list, err
}

// together sends the requests that were made, and calls read, which reads the replies.
func (r *reader) together(read func() error) error {
	r.busy.Lock()
	defer r.busy.Unlock()
	// A server with much to reply may stop reading requests until the replies are taken.
	sent := make(chan error, 1)
	go func() { sent <- r.Send(r.requests) }()
	if err := read(); err != nil {
		return err // the connection is of no use any more
	}
	if err := <-sent; err != nil {
		return r.Failed(nil, err)
	}
	return nil
}

// pieceBytes is the size of the pieces of memory in which replies are stored.
const pieceBytes = 256 << 10

// bulk reads a reply that is a string, nil for a null reply. Its bytes belong to the caller. Reading a resp.Value costs
// several times as much.
func (r *reader) bulk() ([]byte, error) {
	size, err := r.head('$')
	if err != nil || size < 0 {
		return nil, err
	}
	whole := int(size) + len("\r\n")
	if whole > cap(r.piece)-len(r.piece) {
		r.piece = make([]byte, 0, max(pieceBytes, whole))
	}
	at := len(r.piece)
	r.piece = r.piece[:at+whole]
	if _, err := io.ReadFull(r.Rest(), r.piece[at:]); err != nil {
		return nil, r.Failed(nil, err)
	}
	return r.piece[at : at+int(size) : at+int(size)], nil
}

// number reads a reply that is a number.
func (r *reader) number() (int64, error) { return r.head(':') }

// head reads the first line of a reply of a kind, and returns its number. An error reply becomes a *client.ReplyError.
func (r *reader) head(kind byte) (int64, error) {
	line, err := r.Line()
	if err != nil {
		return 0, r.Failed(nil, err)
	}
	if len(line) > 0 && line[0] == '-' {
		return 0, wire.Replied(r.Address, string(line[1:]))
	}
	if len(line) > 1 && line[0] == kind {
		if n, ok := num.ParseInt64(line[1:]); ok && (kind == ':' || n <= bulkBytesMax) {
			return n, nil
		}
	}
	return 0, fmt.Errorf("Node %s sends %q instead of a reply that begins with %q", r.Address, line, kind)
}

// exchange sends the requests that were made, and calls take for each of count replies. An error reply ends it.
func (r *reader) exchange(count int, take func(i int, v *resp.Value)) error {
	return r.together(func() error {
		for i := range count {
			v, err := r.Read()
			if err := r.Failed(&v, err); err != nil {
				return err
			}
			take(i, &v)
		}
		return nil
	})
}

// exist reports which keys of the selected database exist.
func (r *reader) exist(keys []string) ([]bool, error) {
	r.requests = r.requests[:0]
	for _, k := range keys {
		r.requests = resp.AppendCommandStrings(r.requests, "EXISTS", k)
	}
	list := make([]bool, len(keys))
	err := r.exchange(len(keys), func(i int, v *resp.Value) { list[i] = v.Int > 0 })
	return list, err
}

// scanKeys is how many keys are read from a server at once.
const scanKeys = 4096

// scan calls take for some keys of the selected database after the other. A key that is there all the time is among
// them at least once.
func (r *reader) scan(take func(keys []string) error) error { return r.scanMatching("*", take) }

// scanMatching is scan for the keys that match a pattern.
func (r *reader) scanMatching(pattern string, take func(keys []string) error) error {
	for cursor := "0"; ; {
		var keys []string
		r.requests = resp.AppendCommandStrings(r.requests[:0], "SCAN", cursor, "COUNT", strconv.Itoa(scanKeys), "MATCH", pattern)
		if err := r.together(func() error {
			if _, err := r.head('*'); err != nil {
				return err
			}
			next, err := r.bulk()
			if err != nil {
				return err
			}
			cursor = string(next)
			count, err := r.head('*')
			if err != nil {
				return err
			}
			for range count {
				key, err := r.bulk()
				if err != nil {
					return err
				}
				keys = append(keys, string(key))
			}
			return nil
		}); err != nil {
			return err
		}
		if err := take(keys); err != nil {
			return err
		}
		if cursor == "0" {
			return nil
		}
	}
}

// scanAll is scan for each database that has keys.
func (r *reader) scanAll(take func(db int, keys []string) error) error {
	info, err := r.info("keyspace")
	if err != nil {
		return err
	}
	for _, db := range slices.Sorted(maps.Keys(info.Databases)) {
		if err := r.use(db); err != nil {
			return err
		}
		if err := r.scan(func(keys []string) error { return take(db, keys) }); err != nil {
			return err
		}
	}
	return nil
}

// contents reads keys of the selected database as clients do.
func (r *reader) contents(keys []string) ([]compare.State, error) {
	r.busy.Lock()
	defer r.busy.Unlock()
	states := make([]compare.State, len(keys))
	return states, r.valueReader().Read(keys, states)
}

// sizes returns about how many bytes the values of some keys have; 0 where that is not known.
func (r *reader) sizes(keys []string) ([]int64, error) {
	r.busy.Lock()
	defer r.busy.Unlock()
	return r.valueReader().Sizes(keys)
}

func (r *reader) valueReader() *compare.Reader {
	if r.values == nil {
		r.values = compare.NewReader(r.Conn)
		r.values.ExchangeBytes = dumpBytes
	}
	return r.values
}
