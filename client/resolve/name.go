package resolve

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"
)

// name is what a Resolver knows about a host name.
type name struct {
	host    string
	addrs   []netip.Addr // the last addresses; the slice is replaced, never changed
	usedAt  time.Time
	round   *round      // nil if no lookup is running
	recheck *time.Timer // begins the next round of a troubled name; may be nil

	needed bool // somebody has waited for the name, which was not only prefetched

	guesses      []guess
	waitingSince time.Time // beginning of the first round since the last prompt answer

	// The outcome of the last round.
	awaited    *round    // that round, if it was awaited for a dial that has not come yet
	answeredAt time.Time // zero before the first one has ended
	took       time.Duration
	failing    bool
}

// round is the search for one answer, which all callers of that time share. Its first lookup runs to the end, so that it reaches the second
// name server. Once that is slow, callers add a retry, which the next retry replaces: a lost packet must not hide a prompt answer.
type round struct {
	began     time.Time
	afterSlow bool            // the round before this one was slow
	ctx       context.Context // of all its lookups
	cancel    context.CancelFunc

	isAwaited   bool               // by Await or AwaitFirst
	askedAt     time.Time          // when the newest lookup began
	cancelRetry context.CancelFunc // nil without a retry

	done  chan struct{} // closed when the fields below are set
	addrs []netip.Addr  // after a failure, the last ones
	err   error
}

// lookupTime returns how long the last lookup took, or the age of the running round if that is more.
func (n *name) lookupTime() time.Duration {
	if n.round == nil {
		return n.took
	}
	return max(n.took, time.Since(n.round.began))
}

func (n *name) isSlow() bool { return n.lookupTime() >= slowAfter }

func (n *name) isTroubled() bool {
	if !n.needed && len(n.addrs) == 0 { // a peer may announce a name that is meant only for clients
		return false
	}
	return (n.failing || n.isSlow()) && time.Since(n.usedAt) < inUseFor
}

// promptTimeLeft returns for how much longer an answer of the running round is worth waiting for. The time counts from the beginning of
// the lookup, so a series of dials waits only once.
func (n *name) promptTimeLeft() time.Duration {
	wait := slowAfter
	if n.isSlow() {
		wait = slowWait
	}
	return wait - time.Since(n.round.askedAt)
}

// useLocked returns the entry of a host name, and notes its use.
func (r *Resolver) useLocked(host string) *name {
	n := r.names[host]
	if n == nil {
		if len(r.names) >= namesMax {
			r.evictLocked()
		}
		n = &name{host: host}
		r.names[host] = n
	}
	n.usedAt = time.Now()
	return n
}

// evictLocked forgets the least recently used name, and ends its lookups.
func (r *Resolver) evictLocked() {
	var oldest *name
	for _, n := range r.names {
		if oldest == nil || n.usedAt.Before(oldest.usedAt) {
			oldest = n
		}
	}
	delete(r.names, oldest.host)
	oldest.usedAt = time.Time{} // no more rechecks
	if oldest.round != nil {
		oldest.round.cancel()
	}
}

// askLocked makes sure that a recent lookup of a name is running, and returns its round.
func (r *Resolver) askLocked(n *name) *round {
	now := time.Now()
	switch {
	case n.round == nil:
		stillTroubled := (n.failing || n.isSlow()) && now.Sub(n.answeredAt) < inUseFor
		if !stillTroubled {
			n.waitingSince = now
		}
		ctx, cancel := context.WithTimeout(context.Background(), lookupMax)
		n.round = &round{began: now, afterSlow: n.isSlow(), askedAt: now, ctx: ctx, cancel: cancel, done: make(chan struct{})}
		go r.run(ctx, n, n.round, false)

	case now.Sub(n.round.askedAt) >= slowAfter:
		if n.round.cancelRetry != nil {
			n.round.cancelRetry()
		}
		ctx, cancel := context.WithCancel(n.round.ctx)
		n.round.askedAt, n.round.cancelRetry = now, cancel
		go r.run(ctx, n, n.round, true)
	}
	return n.round
}

// run is the goroutine of one lookup. The first answer ends the round, and so does the failure of its first lookup.
func (r *Resolver) run(ctx context.Context, n *name, current *round, isRetry bool) {
	began := time.Now()
	addrs, err := r.queryInSlot(ctx, n.host)
	failed := err != nil && !IsNotFound(err)

	r.mu.Lock()
	defer r.mu.Unlock()
	if n.round != current || (failed && isRetry) {
		return
	}

	n.round, n.awaited = nil, nil
	if current.isAwaited {
		n.awaited = current
	}
	n.answeredAt, n.took, n.failing = time.Now(), time.Since(began), failed
	if !failed {
		n.addrs = addrs
		n.checkGuesses()
	}

	current.addrs = n.addrs
	current.err = err
	current.cancel()
	close(current.done)

	r.scheduleRecheckLocked(n)
}

// queryInSlot calls the LookupFunc as soon as fewer than lookupsMax calls are running. It returns either addresses or an error.
func (r *Resolver) queryInSlot(ctx context.Context, host string) ([]netip.Addr, error) {
	select {
	case r.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, unanswered(host, ctx.Err())
	}
	addrs, err := r.query(ctx, host)
	<-r.slots

	switch {
	case err != nil:
		return nil, err
	case len(addrs) == 0:
		return nil, &net.DNSError{Name: host, Err: "no such host", IsNotFound: true}
	}
	return addrs, nil
}

// scheduleRecheckLocked has a troubled name looked up again soon, so that Troubles describes the present even if nobody dials.
func (r *Resolver) scheduleRecheckLocked(n *name) {
	if n.recheck != nil {
		n.recheck.Stop()
	}
	if !n.isTroubled() {
		return
	}
	n.recheck = time.AfterFunc(recheckEvery, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if n.isTroubled() {
			r.askLocked(n)
		}
	})
}

// IsNotFound reports whether err is a name server's answer that a name has no address.
func IsNotFound(err error) bool {
	failure, ok := errors.AsType[*net.DNSError](err)
	return ok && failure.IsNotFound
}
