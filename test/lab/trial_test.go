//go:build portable

package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"kvorum/client"
)

// trial is one run of a row. Its clients write to one shard, and the places are those of that shard.
type trial struct {
	*Lab
	row

	master, victim *Service
	bystander      *Host      // has neither of the two
	hit            []*Service // the victim, or all that fail with it
	hitMasters     []*Service
	began, ended   time.Time // of the fault

	fsyncDelay   time.Duration // by which the fault delays an election
	flappedUntil time.Time     // when the last outage of a flapping host began

	fullSyncs map[*instance]int64 // that each server had served before the fault
	writers   []*writer
	failovers []failover
}

// failover is the promotion of a replica, in any shard.
type failover struct {
	at       time.Time
	from, to *Service
	spreads  bool // it gives a master to a host that has fewer
}

// recoveryTime is how long after all servers have caught up the deployment must be healthy.
const recoveryTime = 15 * time.Second

func (r row) try(l *Lab) {
	t := &trial{Lab: l, row: r}
	l.Deploy(r.deployment.args, "enable-debug-command yes")
	kinds := clientKinds
	if r.deployment.isLoaded() {
		t.narrowLinks()
		kinds = append(slices.Clone(kinds), bulkLoader)
	}
	l.StartAppProxy()
	l.Await(l.Settled)
	t.chooseVictim()
	t.storeKeys()

	ctx, cancel := context.WithCancel(l.T.Context())
	var background sync.WaitGroup
	stop := func() { cancel(); background.Wait() }
	defer stop()
	shards := t.shards()
	background.Go(func() { t.watchFailovers(ctx, shards) })
	for _, kind := range kinds {
		w := t.newWriter(kind)
		t.writers = append(t.writers, w)
		background.Go(func() { w.run(ctx) })
	}
	time.Sleep(3*time.Second + time.Duration(l.Rand.Int64N(int64(2*time.Second)))) // any phase of the heartbeats
	if r.deployment.isLoaded() {
		time.Sleep(baselineTime)
	}

	t.fullSyncs = t.countFullSyncs()
	t.began = time.Now()
	l.Note("BEGIN: %s at %s", r.fault.name, t.victim)
	r.fault.cause(t)
	t.ended = time.Now()
	l.Note("END: %s", r.fault.name)

	if r.deployment.isLoaded() { // it never settles, since some write is always on its way
		t.checkTolerance()
		loadEnded := time.Now()
		stop()
		t.checkThroughput(t.writers[len(t.writers)-1], loadEnded)
	} else {
		l.Await(t.caughtUp)
		l.Note("all have caught up")
		time.Sleep(recoveryTime)
		stop()
	}
	t.checkAll()
}

// caughtUp also waits for a Sentinel that was paused, and takes no action for 30 seconds, as that of Redis.
func (t *trial) caughtUp() error {
	err := t.Settled()
	if err == nil && t.victim.Kind == Sentinel && t.fault.is(freezes) && t.victim.Info().Tilt {
		return errors.New("the Sentinel is in TILT mode")
	}
	return err
}

// shard is a master with its replicas.
type shard struct {
	master  *Service
	members []*Service
}

// shards returns those of a settled deployment.
func (t *trial) shards() (list []*shard) {
	byMaster := map[*Service]*shard{}
	for _, s := range t.Services(Server) {
		master := s
		if info := s.Info(); info.IsReplica() {
			master = t.ServiceAt(client.Address(info.Link.Host, info.Link.Port))
		}
		if byMaster[master] == nil {
			byMaster[master] = &shard{master: master}
			list = append(list, byMaster[master])
		}
		byMaster[master].members = append(byMaster[master].members, s)
	}
	return list
}

// ownShard returns the shard of the clients' keys.
func (t *trial) ownShard() *shard {
	for _, s := range t.shards() {
		if _, err := s.master.Call("EXISTS", tag); err == nil {
			return s
		}
	}
	t.T.Fatal("no master has the keys")
	return nil
}

func (t *trial) chooseVictim() {
	own := t.ownShard()
	t.master = own.master
	candidates := []*Service{t.master}
	switch t.place {
	case atReplica:
		candidates = filter(own.members, func(s *Service) bool { return s != t.master })
	case atSentinel:
		candidates = t.Services(Sentinel)
	case atWitness:
		candidates = append(t.Services(Witness), t.Hosts[2].Services(Sentinel)...)[:1]
	}
	t.victim = candidates[t.Rand.IntN(len(candidates))]
	others := filter(t.Hosts, func(h *Host) bool { return h != t.victim.Host && h != t.master.Host })
	t.bystander = others[t.Rand.IntN(len(others))]

	switch {
	case t.fault.is(allHosts):
		t.hit = t.Services()
	case t.fault.is(wholeHost):
		t.hit = t.victim.Host.Services()
	default:
		t.hit = []*Service{t.victim}
	}
	t.hitMasters = filter(t.hit, (*Service).IsMaster)
}

// proxyHost returns a host whose proxy the fault spares. A witness has none.
func (t *trial) proxyHost() *Host {
	switch {
	case !t.deployment.hasWitness():
		return t.bystander
	case t.place == atMaster && t.fault.pause != harmless:
		return filter(t.Hosts[:2], func(h *Host) bool { return h != t.master.Host })[0]
	}
	return t.master.Host
}

// storedKeys are in the base file of the victim's AOF, to which key-load-delay applies.
const storedKeys = 200

func (t *trial) storeKeys() {
	mset := []string{"MSET"}
	for i := range storedKeys {
		mset = append(mset, fmt.Sprint(tag, i), "value")
	}
	t.master.Must(mset...)
	t.Await(t.Settled)
	if t.victim.Kind == Server {
		t.Await(func() error { _, err := t.victim.Call("BGREWRITEAOF"); return err })
	}
}

// watchFailovers looks into the servers themselves, so no fault hides a promotion.
func (t *trial) watchFailovers(ctx context.Context, shards []*shard) {
	mastersOn := func(h *Host) int { return len(filter(shards, func(s *shard) bool { return s.master.Host == h })) }
	wasReplica := map[*instance]bool{}
	for ; ctx.Err() == nil; time.Sleep(20 * ms) {
		for _, shard := range shards {
			for _, s := range shard.members {
				p, isMaster := s.running(), s.IsMaster()
				if isMaster && wasReplica[p] && s != shard.master {
					spreads := shard.master.Running() && mastersOn(shard.master.Host) > mastersOn(s.Host)
					t.failovers = append(t.failovers, failover{time.Now(), shard.master, s, spreads})
					t.Note("failover from %s to %s", shard.master, s)
					shard.master = s
				}
				wasReplica[p] = !isMaster
			}
		}
	}
}
