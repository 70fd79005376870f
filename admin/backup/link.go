package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"time"

	"kvorum/base/capability"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/replica"
	"kvorum/resp"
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
	if m.info.Clustered && r.finder.mode != nodeinfo.Cluster {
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
	if logged, _ := r.skipped.Swap(address, why); logged != why && ctx.Err() == nil {
		r.log.Warningf("Replica %s is not read: %s", address, why)
	}
}

// forgetSkipped forgets what was logged about the replicas that no master has any more. readings are those of all masters.
func (r *runner) forgetSkipped(readings []*reading) {
	for address := range r.skipped.Range {
		if !slices.ContainsFunc(readings, func(master *reading) bool { return slices.Contains(master.replicas, address.(string)) }) {
			r.skipped.Delete(address)
		}
	}
}

// checkVersion refuses a server whose stream has relative TTLs, which a replay would count from the time of the restore.
func (l *link) checkVersion() error {
	if !capability.Of(l.info).Has(capability.AbsoluteTTLs) {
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
	if l.hidden() { // by the name, kvorum status learns when the backup has stopped
		if _, err := l.Do(client.SetName(client.BackupName)...); err != nil {
			return now, nil, err
		}
	}
	return l.sync(replica.Request{ID: from.ID, Offset: from.Offset})
}

// snapshot asks for an RDB file without the stream after it, which Redis would buffer only up to a limit.
func (l *link) snapshot() (at position, rdbFile io.Reader, err error) {
	// kvorum keeps the stream on disk, and takes rdb-only for an export in the format of its rdb-version.
	return l.sync(replica.Request{RDBOnly: l.info.Product != nodeinfo.Kvorum})
}

func (l *link) sync(r replica.Request) (now position, rdbFile io.Reader, err error) {
	r.Observer, r.Diskless, r.Strict, r.Timeout = true, true, true, linkTimeout
	s, err := replica.Sync(l.Conn, r)
	switch {
	case errors.Is(err, replica.ErrNoRDB):
		return now, nil, baseError{fmt.Errorf("%s: %w", l.address, err)}
	case err != nil:
		return now, nil, err
	case !isID(s.ID):
		return now, nil, fmt.Errorf("unexpected replication ID in the reply to PSYNC: %q", s.ID)
	case s.RDB != nil:
		rdbFile = s.RDB
	}
	return position{s.ID, s.Offset}, rdbFile, nil
}

// acknowledge keeps the link alive. A server that takes it for a replica is told no progress, so that WAIT does not count it.
// kvorum also gets the words of a report.
func (l *link) acknowledge(offset int64, report []string) error {
	if l.hidden() {
		return l.Send(resp.AppendCommandStrings(nil, append([]string{"REPLCONF", "ACK", strconv.FormatInt(offset, 10)}, report...)...))
	}
	if l.counts() {
		offset = 0
	}
	return replica.Ack(l.Conn, offset)
}

// lateAfter is how long a failover or a slow store may delay the recovery points, beyond two uploads.
const lateAfter = 15 * time.Second

// firstBaseMax bounds the time for which progress of a base excuses the points. It may be starting over again and again.
const firstBaseMax = time.Hour

// report returns what kvorum status learns from the servers: POINT, or OVERDUE if the next one is, and the age of the newest stored recovery
// point in milliseconds, or -1. An idle deployment gets points like any other.
func (r *runner) report() []string {
	word, ageMs, waited := "POINT", int64(-1), time.Since(r.began)
	if newest := r.stats.NewestPointMs.Load(); newest != 0 {
		ageMs = max(time.Now().UnixMilli()-newest, 0)
		if age := milliseconds(ageMs); age < waited || r.stats.StoreErrors.Load() > 0 { // a restart does not excuse a failing store
			waited = age
		}
	}
	if part := r.stats.basePartMs.Load(); part != 0 && waited < firstBaseMax { // a point needs a base, which takes minutes for gigabytes
		waited = min(waited, time.Since(time.UnixMilli(part)))
	}
	if waited > 2*r.UploadEvery+lateAfter {
		word = "OVERDUE"
	}
	return []string{word, strconv.FormatInt(ageMs, 10)}
}
