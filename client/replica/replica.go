// Package replica is the replication client of the tools. It asks Redis, Valkey or kvorum for its data as a replica does.
//
//	REPLCONF ─┬─ SYNC ───────────────────┬─► RDB file ─┬─► stream (Conn.Rest), unless RDBOnly
//	          └─ PSYNC ─┬─ +FULLRESYNC ──┘             │
//	                    └─ +CONTINUE ──────────────────┘
//
// It neither reconnects nor parses the data. A server's own link to its master is in rules/repl.
package replica

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/resp"
	"kvorum/rules/repl"
)

// Request says what a server is asked for. The zero value is a plain SYNC.
type Request struct {
	// Observer uses PSYNC, which tells the position of the data. kvorum leaves an observer out of WAIT, min-replicas-to-write and failovers.
	Observer bool
	// ID and Offset, which need Observer, ask for a partial resync after this position. Without an ID the resync is a full one.
	ID     string
	Offset int64

	Diskless bool // the server may send the RDB file without replacing the one on its disk
	RDBOnly  bool // the server buffers no stream, so a slow transfer cannot exceed its client-output-buffer-limit
	Filter   Filter

	Strict  bool          // a refusal of Observer or Diskless is an error
	Timeout time.Duration // limits each wait for data; 0: no limit
	Trace   io.Writer     // gets redis-cli's lines about REPLCONF; may be nil
}

// Filter is what the RDB file contains.
type Filter uint8

// The filters.
const (
	Everything Filter = iota
	FunctionsOnly
	Nothing // a server without filters sends everything
)

// Errors of Sync, besides a *client.ReplyError and those of the connection.
var (
	ErrNoFilter = errors.New("the server cannot send only its functions")
	ErrNoRDB    = errors.New("the server has begun a full resync, but has not sent its RDB file (see its log file)")
)

// Start is how the server's data begin.
type Start struct {
	ID     string           // replication ID of the stream; only an observer learns it
	Offset int64            // offset after which the stream begins
	RDB    *client.Snapshot // nil after a partial resync; the stream follows its end
}

// Sync performs the handshake. Afterwards the connection takes only Ack.
func Sync(c *client.Conn, r Request) (s Start, err error) {
	if err := r.configure(c); err != nil {
		return s, err
	}
	if r.Timeout == 0 {
		c.WaitForReplies()
	} else {
		c.SetTimeout(r.Timeout)
	}

	full := true
	if r.Observer {
		s, full, err = r.psync(c)
	} else {
		err = c.Send([]byte("SYNC\r\n"))
	}
	if err != nil || !full {
		return s, err
	}

	s.RDB, err = c.Snapshot()
	if line, ok := errors.AsType[client.UnexpectedLine](err); ok && line[0] == '-' {
		err = &client.ReplyError{Text: string(line[1:])}
	}
	if err != nil && r.Observer {
		err = fmt.Errorf("%w: %w", ErrNoRDB, err)
	}
	return s, err
}

// configure sends each option by itself, because a server refuses the whole command for one that it does not know.
func (r Request) configure(c *client.Conn) error {
	// Without a version Valkey 9 refuses to send TTLs of fields. Other servers refuse the word.
	_, broken := c.Do("REPLCONF", "version", repl.ValkeyVersion)
	trace := cmp.Or(r.Trace, io.Discard)
	replconf := func(wanted bool, name, value string) (refusal error) {
		if !wanted || broken != nil {
			return nil
		}
		fmt.Fprintf(trace, "sending REPLCONF %s %s\n", name, value)
		var v resp.Value
		v, broken = c.Do("REPLCONF", name, value)
		if v.IsError() {
			fmt.Fprintf(trace, "REPLCONF %s error: %s\n", name, v.Str)
		}
		return client.ErrorOf(v)
	}

	refusal := cmp.Or(replconf(r.Diskless, "capa", "eof"), replconf(r.ID != "", "capa", "psync2"), replconf(r.Observer, "capa", repl.CapaObserver))
	if refusal != nil && r.Strict {
		return refusal
	}
	_ = replconf(r.RDBOnly, "rdb-only", "1") // these two only save work
	_ = replconf(r.Filter == Nothing, "rdb-filter-only", "")
	if replconf(r.Filter == FunctionsOnly, "rdb-filter-only", "functions") != nil {
		return ErrNoFilter
	}
	return broken
}

// psync sends PSYNC and reads the line that answers it. full says that an RDB file follows.
func (r Request) psync(c *client.Conn) (s Start, full bool, err error) {
	id, next := "?", int64(-1)
	if r.ID != "" {
		id, next = r.ID, r.Offset+1
	}
	err = c.Send(resp.AppendCommandStrings(nil, "PSYNC", id, strconv.FormatInt(next, 10)))
	var line []byte
	for len(line) == 0 && err == nil { // empty lines show that the server prepares the file
		line, err = c.Line()
	}

	switch reply := strings.Fields(string(line)); {
	case err != nil:
		return s, false, err
	case line[0] == '-':
		return s, false, &client.ReplyError{Text: string(line[1:])}
	case len(reply) == 2 && reply[0] == "+CONTINUE" && r.ID != "":
		return Start{ID: reply[1], Offset: r.Offset}, false, nil
	case len(reply) == 3 && reply[0] == "+FULLRESYNC":
		if offset, err := strconv.ParseInt(reply[2], 10, 64); err == nil && offset >= 0 {
			return Start{ID: reply[1], Offset: offset}, true, nil
		}
	}
	return s, false, fmt.Errorf("unexpected reply to PSYNC: %q", line)
}

// AckEvery is the time between two calls of Ack, without which a master drops the link.
const AckEvery = time.Second

// Ack acknowledges the stream, which after a diskless transfer begins only then. With offset 0, no server counts the link for WAIT.
func Ack(c *client.Conn, offset int64) error {
	return c.Send(resp.AppendCommandStrings(nil, "REPLCONF", "ACK", strconv.FormatInt(offset, 10)))
}
