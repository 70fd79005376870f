package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"kvorum/client"
	"kvorum/process"
)

const (
	segmentBytesMax  = 4 << 20
	segmentBytesMin  = 256 << 10
	segmentsBytesMax = 24 << 20 // for the unfinished segments of all streams
	ackEvery         = time.Second
	stuckAfter       = 10 * time.Second // without a byte, while the master is ahead
	replicaAgain     = time.Minute      // how long a Redis master is read before its replicas are tried again
	reconnectMax     = 2 * time.Second  // longest pause after an attempt that has cost the server nothing
	resyncPauseMax   = 5 * time.Minute  // longest pause after a full resync that has led to nothing
)

// stream archives the replication stream of one master.
type stream struct {
	r      *runner
	master string
	cancel context.CancelFunc
	done   chan struct{}

	mu     sync.Mutex
	cutter *cutter  // nil while there is no link
	latest *reading // the newest one of the master, or nil
	former string   // an ID that the shard has had, or ""
}

// run follows the master until the context ends.
func (s *stream) run(ctx context.Context) {
	defer close(s.done)
	var logged string
	for wait := retryPauseFirst; ctx.Err() == nil; {
		if s.r.full() {
			process.Pause(ctx, wait)
			continue
		}
		began := time.Now()
		resynced, err := s.follow(ctx)
		switch lasted := time.Since(began); {
		case ctx.Err() != nil:
			return
		case lasted > linkTimeout && !errors.As(err, new(baseError)):
			wait, logged = retryPauseFirst, ""
		case resynced:
			wait = min(4*wait, resyncPauseMax)
		default:
			wait = min(2*wait, reconnectMax)
		}
		if why := client.Reason(err); why != logged && !errors.Is(err, errTryReplica) {
			logged = why
			s.r.log.Warningf("The stream of master %s is interrupted; retrying: %s", s.master, why)
		}
		s.r.finder.PollNow()
		if !resynced || errors.As(err, new(baseError)) {
			process.Pause(ctx, wait)
		} else if s.pauseUnlessRestarted(ctx, wait) {
			wait = retryPauseFirst
		}
	}
}

// pauseUnlessRestarted ends a pause early, and says so, if the master has another replication ID than the last link: then it has
// restarted or was replaced, and the last full resync was not in vain.
func (s *stream) pauseUnlessRestarted(ctx context.Context, wait time.Duration) bool {
	return process.Pause(ctx, retryPauseFirst) && process.Until(ctx, retryPauseFirst, wait-retryPauseFirst, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.latest != nil && s.latest.ID != s.former
	})
}

// baseError is an error in the transfer of an RDB file.
type baseError struct{ error }

var (
	errQueueFull  = errors.New("the store does not keep up")
	errTryReplica = errors.New("the master has a replica now")
)

// follow makes one link, and archives its stream until it ends. resynced says that the server has sent an RDB file.
func (s *stream) follow(ctx context.Context) (resynced bool, err error) {
	l, from, release, err := s.connect(ctx)
	if err != nil {
		return false, err
	}
	defer l.close()
	defer release()
	now, rdbFile, err := l.psync(from)
	if err != nil {
		return errors.As(err, new(baseError)), err
	}
	parent := ""
	resynced = rdbFile != nil
	if resynced {
		if from.ID != "" {
			s.r.stats.Gaps.Add(1)
			s.r.log.Warningf("%s cannot continue the stream of %s, so the backup has a gap until a new base is stored. "+
				"A larger repl-backlog-size bridges longer outages", l.address, from)
			release, err = s.r.admitBase(ctx)
			if err != nil {
				return true, baseError{err}
			}
			defer release()
		}
		if err := s.r.storeBase(ctx, now, rdbFile, l.address); err != nil {
			return true, baseError{err}
		}
		release()
	} else if now.ID != from.ID {
		parent = from.ID
	}
	s.r.log.Noticef("Following master %s from %s, by the stream of %s", s.master, now, l.address)
	s.warnIfCounted(ctx, l)
	return resynced, s.receive(ctx, l, now, parent)
}

// connect returns a link, and the position from which to ask for the stream. If there is none, it has waited for the permission to
// transfer a base, which release gives back.
func (s *stream) connect(ctx context.Context) (l *link, from position, release func(), err error) {
	l, err = s.r.openFor(ctx, s.master, s.suits)
	if err != nil {
		return nil, from, nil, err
	}
	if at, ok := s.resume(l); ok {
		return l, at, func() {}, nil
	}
	l.close() // the wait may be long
	release, err = s.r.admitBase(ctx)
	if err != nil {
		return nil, from, nil, err
	}
	l, err = s.r.openFor(ctx, s.master, s.suits)
	if err != nil {
		release()
	}
	return l, from, release, err
}

// resume returns the position from which to ask a link for the stream, if there is one.
func (s *stream) resume(l *link) (at position, ok bool) {
	s.mu.Lock()
	former := s.former
	s.mu.Unlock()
	s.r.withCatalog(func(c *catalog) { at, ok = resumeAt(c, l.info, former) })
	return at, ok
}

// suits reports whether a replica is read instead of its master: unless only the master can do without a full resync.
func (s *stream) suits(replica, master *link) bool {
	continues := func(l *link) bool {
		at, ok := s.resume(l)
		return ok && inBacklog(l.info, at)
	}
	return continues(replica) || !continues(master)
}

// hasReplica reports whether a replica of the master could be read now.
func (s *stream) hasReplica(ctx context.Context) bool {
	l, err := s.r.openFor(ctx, s.master, s.suits)
	if err != nil {
		return false
	}
	l.close()
	return l.address != s.master
}

// warnIfCounted logs what it means that a master of Redis or Valkey takes the link for a replica.
func (s *stream) warnIfCounted(ctx context.Context, l *link) {
	if l.counts() && ctx.Err() == nil {
		s.r.log.Warningf("Master %s has no read-only replica to read from, and takes the backup for one: it satisfies min-replicas-to-write, "+
			"is listed by Sentinels, can delay SHUTDOWN, and makes FAILOVER hang. WAIT does not count it", s.master)
	}
}

// receive archives the stream of a link.
func (s *stream) receive(ctx context.Context, l *link, from position, parent string) (err error) {
	c := &cutter{emit: s.r.addSegment, unknown: s.r.warnOfCommand, flawed: s.r.addFlaw, sizeMax: s.r.segmentBytes(), at: from, parent: parent}
	s.mu.Lock()
	c.cut() // records the fork
	s.cutter, s.former = c, from.ID
	s.mu.Unlock()
	ended, verdict := make(chan struct{}), make(chan error, 1)
	go func() {
		verdict <- s.attend(ctx, l, ended)
		_ = l.Close() // ends the read below
	}()
	for data := make([]byte, 64<<10); err == nil; {
		var n int
		n, err = l.Rest().Read(data)
		if errors.Is(err, io.EOF) {
			err = errors.New("the server has closed the connection")
		}
		s.mu.Lock()
		if bad := c.add(data[:n]); bad != nil {
			err = bad
		}
		s.mu.Unlock()
	}
	close(ended)
	if why := <-verdict; why != nil {
		err = why
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c.cut()
	s.cutter = nil
	return err
}

// attend acknowledges the stream until ended is closed, or returns why the link should be given up.
func (s *stream) attend(ctx context.Context, l *link, ended <-chan struct{}) error {
	t := time.NewTicker(ackEvery)
	defer t.Stop()
	current := time.Now() // when the stream has last advanced, or has had all of the master's
	tried := time.Now()   // when the replicas were last tried
	var before position
	for {
		s.mu.Lock()
		at, master := s.cutter.received(), s.latest
		s.mu.Unlock()
		if master == nil || master.ID == at.ID && (at != before || at.Offset >= master.Offset) {
			current = time.Now()
		}
		before = at
		switch {
		case s.r.full():
			return errQueueFull
		case time.Since(current) > stuckAfter:
			return fmt.Errorf("%s sends nothing, although the master is ahead", l.address)
		case l.counts() && master != nil && len(master.replicas) > 0 && time.Since(tried) > replicaAgain:
			if s.hasReplica(ctx) { // the link stays meanwhile, because the backlog may not bridge a replica that hangs
				return errTryReplica
			}
			tried = time.Now()
		}
		if err := l.acknowledge(at.Offset, s.r.report()); err != nil {
			return err
		}
		select {
		case <-ended:
			return nil
		case <-t.C:
		}
	}
}

// cut ends the present segment, and returns its end; ok is false while there is no link.
func (s *stream) cut() (at position, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cutter == nil {
		return at, false
	}
	s.cutter.cut()
	return s.cutter.at, true
}

// position returns the end of the last segment; ok is false while there is no link.
func (s *stream) position() (at position, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cutter == nil {
		return at, false
	}
	return s.cutter.at, true
}
