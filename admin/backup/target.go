package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"kvorum/admin/ingest"
	checks "kvorum/admin/plan"
	"kvorum/admin/watch"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/data/rdb"
	"kvorum/process"
	"kvorum/proxy/move"
)

const (
	findWithin   = 10 * time.Second // how long a restore waits for the masters of its target
	settleWithin = time.Minute      // and for their replicas at the end
	settleEvery  = 200 * time.Millisecond
)

// target is an output that writes to the masters of a deployment.
type target struct {
	ctx context.Context
	*Restore
	mode    nodeinfo.Mode
	masters []string
	writer  *ingest.Writer

	view     *topology.View // in which the keys are written
	watched  []watch.Target // the masters
	replicas int            // of all masters, at the start
}

// newTarget checks a deployment, before the long steps.
func newTarget(ctx context.Context, o *Restore) (t *target, err error) {
	t = &target{ctx: ctx, Restore: o}
	t.mode, err = o.To.identify(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := t.survey(); err != nil {
		return nil, err
	}
	return t, t.each(func(_ int, c *client.Conn) error {
		if isProxy(c) {
			t.Say("Warning: the target is a proxy, so keys that a restart or a failover behind it loses go unnoticed. Compare DBSIZE afterwards")
		}
		return nil
	})
}

// survey finds the masters and checks them.
func (t *target) survey() (*topology.View, error) {
	v, err := t.To.currentView(t.ctx, t.mode, "target")
	if err != nil {
		return nil, err
	}
	if s := slices.Index(v.Slots, 0); s >= 0 {
		return nil, fmt.Errorf("no master of the target serves slot %d", s)
	}
	if len(mastersOf(v)) < len(v.Shards) {
		return nil, errors.New("a shard of the target has no master")
	}
	t.view, t.masters, t.watched = v, mastersOf(v), nil
	replicas := 0
	return v, t.each(func(i int, c *client.Conn) error {
		master, err := watch.Begin(t.masters[i], c.Do)
		info := master.Before
		if err == nil && info.Keys() > 0 && !t.mayHaveKeys() {
			err = fmt.Errorf("it has %d keys. A whole restore needs an empty deployment; --match '*' adds the missing keys to a live one", info.Keys())
		}
		t.watched = append(t.watched, master)
		replicas += len(info.OnlineReplicas())
		t.replicas = max(t.replicas, replicas) // one that has left during the replay may have been promoted
		return err
	})
}

func (t *target) mayHaveKeys() bool { return t.Partial() || t.Resume }

// each calls f with a connection to each master.
func (t *target) each(f func(i int, c *client.Conn) error) error {
	for i, address := range t.masters {
		c, err := t.dial(address)
		if err == nil {
			err = f(i, c)
			_ = c.Close() // nothing is left to send
		}
		if err != nil {
			return fmt.Errorf("master %s of the target: %w", address, err)
		}
	}
	return nil
}

func (t *target) dial(address string) (*client.Conn, error) {
	c, err := dialWith(t.To.Servers)(t.ctx, address)
	if err == nil {
		c.SetTimeout(findWithin)
	}
	return c, err
}

// masterOf returns the index in masters of the one that serves a slot.
func (t *target) masterOf(number int) int {
	if t.view.Slots == nil {
		return 0
	}
	return int(t.view.Slots[number]) - 1
}

// prepare looks at the target again, since the replay may have taken long, and connects.
func (t *target) prepare(shards []*replayed) error {
	v, err := t.survey()
	if err != nil {
		return err
	}
	if err := t.checkFit(shards); err != nil {
		return err
	}
	var servers []*ingest.Server
	for i, shard := range v.Shards {
		s := &ingest.Server{Host: shard.Master.Address, Login: t.To.Servers}
		if host, port, err := net.SplitHostPort(s.Host); err == nil {
			s.Host = host
			s.Port, _ = strconv.Atoi(port) // it has been dialed
		}
		for number := range slot.Count {
			if t.masterOf(number) == i {
				s.Slots.Add(number)
			}
		}
		servers = append(servers, s)
	}
	t.writer, err = ingest.NewWriter(servers, t.Replace)
	return err
}

// library loads a function library. One that a master has stays: it has survived a FLUSHALL, and may be newer.
func (t *target) library(code []byte) error {
	name, differs := libraryName(code), false
	err := t.each(func(_ int, c *client.Conn) error {
		_, err := c.Call("FUNCTION", "LOAD", string(code))
		if !client.IsReply(err, "ERR Library '"+name+"' already exists") {
			return err
		}
		have, err := c.Call("FUNCTION", "LIST", "LIBRARYNAME", name, "WITHCODE")
		differs = differs || len(have.Elems) == 0 || client.Fields(have.Elems[0])["library_code"] != string(code)
		return err
	})
	if differs {
		t.Say("The target has another version of the function library %s, which stays", name)
	}
	return err
}

func (t *target) key(it *rdb.Item, value []byte) error {
	if it.DB == 0 && bytes.HasPrefix(it.Key, recordPrefix) {
		if stays, err := t.keepsRecord(string(it.Key)); stays || err != nil {
			return cmp.Or(err, errLeftOut)
		}
	}
	return t.writer.Write(it, value)
}

var recordPrefix = []byte(move.Key(""))

// keepsRecord reports whether the record of a pool's migration is left out. It decides where proxies send their requests, and survives
// FLUSHALL. So only a whole restore brings it, to a target that has none.
func (t *target) keepsRecord(key string) (stays bool, err error) {
	stays = t.Partial()
	err = t.each(func(_ int, c *client.Conn) error {
		v, err := c.Do("EXISTS", key) // other masters redirect
		stays = stays || v.Int > 0
		return err
	})
	if stays {
		t.Say("The record of a pool's migration, %s, is not restored", key)
	}
	return stays, err
}

// settle waits until the replicas have the keys, and checks that no failover has made the writes void. A Redis master that
// Sentinels have replaced accepts writes for some more seconds.
func (t *target) settle() error {
	goals := map[string]int64{} // by replication ID
	var current int
	for range process.Polls(t.ctx, settleEvery, settleWithin) {
		current = 0
		err := t.each(func(_ int, c *client.Conn) error {
			info, err := client.AskStatus(c.Do)
			at := positionOf(info)
			if _, known := goals[at.ID]; !known {
				goals[at.ID] = at.Offset
			}
			for _, r := range info.Replicas {
				if r.Online() && r.Port > 0 && r.Offset >= goals[at.ID] {
					current++
				}
			}
			return err
		})
		v, errView := t.To.currentView(t.ctx, t.mode, "target")
		err = cmp.Or(err, errView)
		switch {
		case err != nil:
			return err
		case !slices.Equal(mastersOf(v), t.masters) || !slices.Equal(v.Slots, t.view.Slots):
			return errors.New("the target has failed over or moved slots meanwhile")
		case current >= t.replicas:
			return nil
		}
	}
	return fmt.Errorf("the masters have all keys, but %d of their replicas have not confirmed them, so a failover would lose them", t.replicas-current)
}

func (t *target) finish() (int64, error) {
	kept, err := t.writer.Finish()
	if err != nil {
		return kept, err
	}
	if kept > 0 && !t.mayHaveKeys() {
		return kept, fmt.Errorf("clients have written %d of the keys meanwhile, which were not replaced; all others are restored", kept)
	}
	errSettle := t.settle()
	return kept, errors.Join(errSettle, t.checkLosses())
}

// checkLosses returns an error if a master may have lost keys since the first write.
func (t *target) checkLosses() error {
	var losses checks.Findings
	err := t.each(func(i int, c *client.Conn) error {
		found, err := t.watched[i].Losses(c.Do)
		losses = append(losses, found...)
		return err
	})
	for _, loss := range losses {
		switch {
		case loss.Kind != checks.Evicted:
			return fmt.Errorf("%s meanwhile", loss)
		case !t.IgnoreMemory:
			return fmt.Errorf("%s meanwhile: raise its maxmemory, or accept evictions with --ignore-memory", loss)
		}
		t.Say("Warning: %s meanwhile", loss)
	}
	return err
}

func (t *target) close() {
	if t.writer != nil {
		t.writer.Close()
	}
}
