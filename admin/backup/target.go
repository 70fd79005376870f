package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/ingest"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/data/rdb"
)

// findWithin is how long a restore waits for the masters of its target.
const findWithin = 10 * time.Second

// target is an output that writes to the masters of a deployment.
type target struct {
	ctx context.Context
	*Restore
	mode    mode
	masters []string
	evicted int64 // what the masters had evicted at the start
	writer  *ingest.Writer
}

// newTarget checks a deployment, before the long steps.
func newTarget(ctx context.Context, o *Restore) (t *target, err error) {
	t = &target{ctx: ctx, Restore: o}
	if t.mode, err = o.To.identify(ctx); err != nil {
		return nil, err
	}
	_, err = t.survey()
	return t, err
}

// survey finds the masters and checks them.
func (t *target) survey() (*topology.View, error) {
	ctx, cancel := context.WithTimeout(t.ctx, findWithin)
	defer cancel()
	f := t.To.find(ctx, t.mode, nil)
	select {
	case <-f.found:
	case <-ctx.Done():
		return nil, cmp.Or(t.ctx.Err(), errors.New("the target's masters are not known: "+f.Problem()))
	}
	v := f.current()
	if s := slices.Index(v.Slots, 0); s >= 0 {
		return nil, fmt.Errorf("no master of the target serves slot %d", s)
	}
	t.masters, t.evicted = mastersOf(v), 0
	return v, t.each(func(c *client.Conn) error {
		info, err := client.AskInfo(c.Do)
		if err == nil && info.Keys() > 0 && t.Match == "" {
			err = fmt.Errorf("it has %d keys. A whole restore needs an empty deployment; --match brings keys back into a live one", info.Keys())
		}
		t.evicted += info.Number("evicted_keys")
		return err
	})
}

// each calls f with a connection to each master.
func (t *target) each(f func(*client.Conn) error) error {
	for _, address := range t.masters {
		c, err := dialWith(t.To.Servers)(t.ctx, address)
		if err == nil {
			c.SetTimeout(findWithin)
			err = f(c)
			_ = c.Close() // nothing is left to send
		}
		if err != nil {
			return fmt.Errorf("master %s of the target: %w", address, err)
		}
	}
	return nil
}

// prepare looks at the target again, since the replay may have taken long, and connects.
func (t *target) prepare(shards []*replayed) error {
	v, err := t.survey()
	if err != nil {
		return err
	}
	highest := 0
	for _, s := range shards {
		highest = slices.Max(append(slices.Collect(maps.Keys(s.keys)), highest))
	}
	if highest > 0 && t.Match == "" {
		err := t.each(func(c *client.Conn) error {
			_, err := c.Call("SELECT", strconv.Itoa(highest))
			return err
		})
		if err != nil {
			return fmt.Errorf("the backup has keys in database %d: %w", highest, err)
		}
	}
	var servers []*ingest.Server
	for i, shard := range v.Shards {
		s := &ingest.Server{Host: shard.Master.Address, Login: t.To.Servers}
		if host, port, err := net.SplitHostPort(s.Host); err == nil {
			s.Host = host
			s.Port, _ = strconv.Atoi(port) // it has been dialed
		}
		for number := range slot.Count {
			if v.Slots == nil || int(v.Slots[number]) == i+1 {
				s.Slots.Add(number)
			}
		}
		servers = append(servers, s)
	}
	t.writer, err = ingest.NewWriter(servers, t.Replace)
	return plain(err)
}

// plain removes the mark by which the errors of an import imitate redis-cli.
func plain(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(strings.TrimPrefix(err.Error(), "[ERR] "))
}

// library loads a function library. One that a master has stays: it has survived a FLUSHALL, and may be newer.
func (t *target) library(code []byte) error {
	name, differs := libraryName(code), false
	err := t.each(func(c *client.Conn) error {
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

func (t *target) key(it *rdb.Item, value []byte) error { return plain(t.writer.Write(it, value)) }

func (t *target) finish() (int64, error) {
	kept, err := t.writer.Finish()
	if err != nil {
		return kept, plain(err)
	}
	if kept > 0 && t.Match == "" {
		return kept, fmt.Errorf("clients have written %d of the keys meanwhile, which were not replaced; all others are restored", kept)
	}
	evicted := -t.evicted
	err = t.each(func(c *client.Conn) error {
		info, err := client.AskInfo(c.Do, "stats")
		evicted += info.Number("evicted_keys")
		return err
	})
	if err == nil && evicted > 0 {
		err = fmt.Errorf("the target has evicted %d keys meanwhile: raise its maxmemory", evicted)
	}
	return kept, err
}

func (t *target) close() {
	if t.writer != nil {
		t.writer.Close()
	}
}
