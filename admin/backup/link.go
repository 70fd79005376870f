package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/resp"
	"kvorum/rules/repl"
)

// linkTimeout is how long a replication link may be silent. A master sends PING every ten seconds.
const linkTimeout = time.Minute

// errRecovering says that a master's data may still be older than those of its replicas.
var errRecovering = errors.New("it is recovering writes from its replicas")

// link is a connection on which a server is asked for its data, as by a replica.
type link struct {
	*client.Conn
	address string
	info    nodeinfo.Status // the default sections of INFO
	stop    func() bool     // keeps the end of the context from closing the connection
}

// hidden reports whether the server leaves an observer out of WAIT, min-replicas-to-write and failovers.
func (l *link) hidden() bool { return l.info.Observable }

// counts reports whether the server takes the link for a replica that could replace it.
func (l *link) counts() bool { return !l.hidden() && l.info.IsMaster() }

func (l *link) close() {
	l.stop()
	_ = l.Close() // nothing is left to send
}

// open connects to a server. The end of the context closes the connection.
func (r *runner) open(ctx context.Context, address string) (*link, error) {
	c, err := dialWith(r.Servers)(ctx, address)
	if err != nil {
		return nil, err
	}
	l := &link{Conn: c, address: address, stop: context.AfterFunc(ctx, func() { _ = c.Close() })}
	l.info, err = client.AskStatus(c.Do)
	if err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// openFor connects to the server from which a master's data are read: a kvorum master itself, else one of its replicas if that suits.
func (r *runner) openFor(ctx context.Context, master string, suits func(replica, master *link) bool) (*link, error) {
	m, err := r.open(ctx, master)
	if err != nil {
		return nil, err
	}
	if m.info.Recovering {
		m.close()
		return nil, errRecovering
	}
	if !m.info.IsMaster() {
		m.close()
		return nil, errors.New("it is a replica now")
	}
	if m.info.Clustered && r.finder.mode != cluster {
		m.close()
		return nil, errBecameCluster
	}
	if m.hidden() {
		return m, nil
	}
	if err := m.checkVersion(); err != nil {
		m.close()
		return nil, err
	}
	for _, address := range m.info.OnlineReplicas() {
		l, err := r.open(ctx, address)
		if err != nil {
			r.skipReplica(ctx, address, client.Reason(err))
			continue // the master will do
		}
		switch {
		case !l.info.Link.Up || !l.info.Position.SameStream(m.info.Position):
		case !l.info.Link.ReadOnly:
			r.skipReplica(ctx, address, "it is writable, and may have keys of its own")
		case hasOtherKeys(l.info, m.info):
			r.skipReplica(ctx, address, "its number of keys differs from its master's, so it may need a full resync")
		case suits(l, m):
			m.close()
			return l, nil
		}
		l.close()
	}
	return m, nil
}

// hasOtherKeys reports whether a replica's number of keys differs from its master's by more than the bytes of the stream between them can
// explain. Redis and Valkey do not pass on what a master was written while it was a writable replica. A flush is taken for a difference, too.
func hasOtherKeys(replica, master nodeinfo.Status) bool {
	keys, bytes := replica.Keys()-master.Keys(), replica.Link.Offset-master.Position.Offset
	return max(keys, -keys) > max(bytes, -bytes)
}

// skipReplica logs why a replica is not read, unless that was the last reason, too.
func (r *runner) skipReplica(ctx context.Context, address, why string) {
	if told, _ := r.skipped.Swap(address, why); told != why && ctx.Err() == nil {
		r.log.Warningf("Replica %s is not read: %s", address, why)
	}
}

// checkVersion refuses a server whose stream has relative TTLs, which a replay would count from the time of the restore.
func (l *link) checkVersion() error {
	if !l.info.RedisVersion.AtLeast(7, 0) && l.info.Product != nodeinfo.Kvorum {
		return fmt.Errorf("it runs Redis %s, and a backup needs 7.0 or later", l.info.RedisVersion)
	}
	return nil
}

// resumeAt returns the position from which to ask a server for its stream; ok is false if the catalog has none that the server may
// share. former is an ID that the shard has had, or "".
func resumeAt(c *catalog, info nodeinfo.Status, former string) (at position, ok bool) {
	at, ok = c.reach(positionOf(info))
	if ok {
		return at, true
	}
	parent := info.Position.Parent()
	if parent.Continues(former) {
		former = ""
	}
	at, ok = c.reach(position{parent.ID, parent.Offset})
	if ok {
		return at, true
	}
	return c.reach(position{former, math.MaxInt64}) // kvorum remembers further IDs
}

// inBacklog reports whether a server has the stream from a position on in memory.
func inBacklog(info nodeinfo.Status, at position) bool {
	return info.Backlog.Active && at.Offset+1 >= info.Backlog.FirstByte
}

// psync asks for the stream from a position on, or for an RDB file if its ID is "". The server goes on under the ID of now. If it sends
// an RDB file first, now is the position of that, and the caller must read it to its end.
func (l *link) psync(from position) (now position, rdbFile io.Reader, err error) {
	if _, err := l.Call("REPLCONF", "capa", "eof", "capa", "psync2", "capa", repl.CapaObserver); err != nil {
		return now, nil, err
	}
	// Without this Valkey 9 writes a version of the file that cannot have all its data. Other servers refuse the word.
	if _, err := l.Do("REPLCONF", "version", repl.ValkeyVersion); err != nil {
		return now, nil, err
	}
	words := []string{"PSYNC", "?", "-1"}
	if from.ID != "" {
		words = []string{"PSYNC", from.ID, strconv.FormatInt(from.Offset+1, 10)}
	}
	if err := l.Send(resp.AppendCommandStrings(nil, words...)); err != nil {
		return now, nil, err
	}
	l.SetTimeout(linkTimeout)
	var line []byte
	for len(line) == 0 && err == nil { // empty lines show that the server prepares the file
		line, err = l.Line()
	}
	if err != nil {
		return now, nil, err
	}
	switch reply := strings.Fields(string(line)); {
	case line[0] == '-':
		return now, nil, &client.ReplyError{Text: string(line[1:])}
	case len(reply) == 2 && reply[0] == "+CONTINUE" && isID(reply[1]) && from.ID != "":
		return position{reply[1], from.Offset}, nil, nil
	case len(reply) == 3 && reply[0] == "+FULLRESYNC" && isID(reply[1]) && parseNumbers(reply[2:], &now.Offset):
		now.ID = reply[1]
		rdbFile, err = l.Snapshot()
		if err != nil {
			return now, nil, baseError{fmt.Errorf("%s has not sent its RDB file (see its log file): %w", l.address, err)}
		}
		return now, rdbFile, nil
	}
	return now, nil, fmt.Errorf("unexpected reply to PSYNC: %q", line)
}

// acknowledge keeps the link alive. A server that takes it for a replica is told no progress, so that WAIT does not count it.
func (l *link) acknowledge(offset int64) error {
	if l.counts() {
		offset = 0
	}
	return l.Send(resp.AppendCommandStrings(nil, "REPLCONF", "ACK", strconv.FormatInt(offset, 10)))
}
