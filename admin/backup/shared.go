package backup

// Shared users, settings and libraries are not in the replication stream, so they are polled, and each point names the object with the
// last result. The object is stored again each hour, so retention can tell by its name that no point needs it. A restore of keys never
// loads the entries: they could lock its own user out, or make the target evict.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/admin/shared"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/process"
	rules "kvorum/rules/shared"
)

const (
	sharedPeriodMs = 3_600_000
	sharedUnknown  = "unknown"   // in point.Shared: no poll has succeeded lately
	sharedRetry    = time.Second // pause after a poll that has failed
	emptyNodesMax  = 3           // if so many kvorum nodes have no entries, the deployment has none
)

func sharedName(nowMs int64, digest string) string {
	return fmt.Sprintf("%s%013d-%s", sharedDir, nowMs-nowMs%sharedPeriodMs, digest)
}

// sharedPoll is the result of a poll that has succeeded.
type sharedPoll struct {
	name  string
	began time.Time
}

// sharedNow returns the value of point.Shared.
func (r *runner) sharedNow() string {
	if last := r.shared.Load(); last != nil && time.Since(last.began) < r.UploadEvery+gapMs*time.Millisecond {
		return last.name
	}
	return sharedUnknown
}

// archiveShared polls the deployment's shared entries until the context ends. After a poll that fails, as in a failover, the last
// result holds until it is too old.
func (r *runner) archiveShared(ctx context.Context) {
	select {
	case <-r.finder.found:
	case <-ctx.Done():
	}
	for failing := false; ctx.Err() == nil; {
		began := time.Now()
		name, err := r.pollShared(ctx)
		if ctx.Err() != nil {
			return
		}
		pause := r.UploadEvery
		if err == nil {
			r.shared.Store(&sharedPoll{name, began})
		} else {
			pause = min(pause, sharedRetry)
			r.stats.SharedErrors.Add(1)
			if !failing {
				r.log.Warningf("Shared users and settings, if there are any, are not backed up: %v", err)
			}
		}
		failing = err != nil
		process.Pause(ctx, pause)
	}
}

// pollShared returns the name of the object with the present entries, or "" if there are none. The replicas of a Redis master are
// asked, too.
func (r *runner) pollShared(ctx context.Context) (name string, problem error) {
	addresses := mastersOf(r.finder.current())
	masters, empty, answered := len(addresses), 0, false
	problem = errors.New("no master is known")
	for i := 0; i < len(addresses) && empty < emptyNodesMax; i++ {
		address := addresses[i]
		c, err := dialWith(r.Servers)(ctx, address)
		var info nodeinfo.Status
		if err == nil {
			defer c.Close()
			info, err = client.AskStatus(c.Do, "server", "replication", "kvorum")
		}
		switch digest := info.Shared.Digest; {
		case err != nil:
			problem = fmt.Errorf("%s: %s", address, client.Reason(err))
			continue
		case digest != "":
			return r.storeShared(ctx, c, digest)
		case info.Product == nodeinfo.Kvorum:
			empty++
		case i < masters:
			addresses = append(addresses, info.OnlineReplicas()...)
		}
		answered = true
	}
	if answered {
		return "", nil
	}
	return "", problem
}

// storeShared stores the entries of a node, unless the present object has them.
func (r *runner) storeShared(ctx context.Context, c *client.Conn, digest string) (name string, err error) {
	now := time.Now().UnixMilli()
	if name := sharedName(now, digest); name == r.sharedNow() {
		return name, nil
	}
	set, err := shared.Read(c.Do)
	if client.IsReply(err, "NOPERM") {
		return "", errors.New("the user of the backup needs +shared|dump")
	}
	if err != nil || set.Empty() {
		return "", err
	}
	name = sharedName(now, set.Digest())
	return name, r.put(ctx, name, seal(name, []byte(set.Text())))
}

// noteMissingShared reports the objects that points name, and that the repository lacks.
func (x *index) noteMissingShared(ctx context.Context, v *Verdict, named map[string]batchID, present []batchID) error {
	err := x.Store.List(ctx, sharedDir, func(name string) { delete(named, name) })
	for name, last := range named {
		if err == nil && strings.HasPrefix(name, sharedDir) && slices.Contains(present, last) {
			v.Problems = append(v.Problems, fmt.Sprintf("object %s is missing: the shared entries of points until %s", name, formatMs(last.last)))
		}
	}
	return err
}

// Shared returns the shared entries of the newest recovery point that is not after a time, or of the newest one for the zero time, as a
// payload of SHARED MERGE. The set has a new ID, so that the deployment which gets it never changes another one.
func (r Repository) Shared(ctx context.Context, at time.Time) (payload string, err error) {
	set, err := r.SharedSet(ctx, at)
	if err != nil {
		return "", err
	}
	set.ID = newName() + newName()
	return set.Text(), nil
}

// Errors of Shared and SharedSet.
var (
	ErrNoShared      = errors.New("no shared entries")
	ErrSharedUnknown = errors.New("the shared entries could not be read")
)

// SharedSet returns the entries of Shared as the source had them.
func (r Repository) SharedSet(ctx context.Context, at time.Time) (set rules.Set, err error) {
	x, err := r.open(ctx, noProgress)
	if err != nil {
		return set, err
	}
	p, about, err := x.choose(ctx, When{At: at}, false)
	switch {
	case err != nil:
		return set, err
	case p.Shared == "":
		return set, fmt.Errorf("%s has %w", about, ErrNoShared)
	case !strings.HasPrefix(p.Shared, sharedDir):
		return set, fmt.Errorf("%w at %s: the log of kvorum backup run says why. Choose another with --at", ErrSharedUnknown, about)
	}
	text, err := r.get(ctx, p.Shared)
	if err != nil {
		return set, err
	}
	set, err = rules.Parse(string(text))
	if err != nil {
		return set, &objectError{p.Shared, err}
	}
	return set, nil
}
