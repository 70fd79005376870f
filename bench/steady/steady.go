// Package steady sends a mixed load at a fixed rate, under which the live data stay constant. Whatever a server then needs more of, as time
// passes, it has failed to give back. make soak and the section steady of bench use it.
//
//	Discover ─► Deployment ─► Start ─► Load: one goroutine for each part of the mix (mix.go, cache.go), and one for visitors
//
// A part sends one pipeline to each master per round, and catches up if it is late. An error reply, a wrong reply, a broken connection and
// a redirection all end the load: it follows no failover. It touches only keys that begin with KeyPrefix. Start deletes those of an earlier load.
package steady

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/client"
	"kvorum/resp"
)

// KeyPrefix begins the names of all keys and channels of the load.
const KeyPrefix = "kvorum-steady:"

const (
	roundsPerSecond = 20
	roundTime       = time.Second / roundsPerSecond
	visitGap        = 200 * time.Millisecond

	// A part that is late sends several rounds at once, so that its rate does not depend on the latency of a busy machine.
	roundsPerPipelineMax = 20

	// lateMax is how far a part may be behind its schedule. Beyond it, the rate is no longer fixed, and results cannot be compared.
	lateMax = 30 * time.Second
)

// errStopped is the cause with which Stop ends a load.
var errStopped = errors.New("the load was stopped")

// Load is a running load. Stop belongs to its owner; any goroutine may call the other methods.
type Load struct {
	deployment *Deployment
	ctx        context.Context
	end        context.CancelCauseFunc
	running    sync.WaitGroup
	requests   atomic.Int64
}

// Options vary the load.
type Options struct {
	Period   time.Duration // of the drift of the cache's sizes. Spans of time that are to be compared must be multiples of it
	Rankings int           // large sorted sets that ZUNIONSTORE replaces in each round of 50 ms
	Scale    int           // multiplies the size of the cache and its rate; 0 counts as 1
	Seed     uint64
}

// Start writes the live data, and starts the load.
func Start(ctx context.Context, d *Deployment, o Options) (*Load, error) {
	if err := d.DeleteKeys(ctx); err != nil {
		return nil, err
	}
	random := func(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(o.Seed, stream)) }
	parts := []part{newCache(random(1), o.Period, max(o.Scale, 1)), &queues{}, &leaderboards{random(2), o.Rankings}, &streams{}, &sessions{random: random(3)}}
	pipelines := make([]*pipeline, len(parts))
	for i, part := range parts {
		pipelines[i] = newPipeline(ctx, d)
		part.fill(pipelines[i])
		if _, err := pipelines[i].flush(); err != nil {
			for _, p := range pipelines[:i+1] {
				p.close()
			}
			return nil, err
		}
	}

	l := &Load{deployment: d}
	l.ctx, l.end = context.WithCancelCause(ctx)
	for i, part := range parts {
		l.running.Go(func() {
			defer pipelines[i].close()
			l.repeat(part, pipelines[i])
		})
	}
	l.running.Go(l.sendVisitors)
	return l, nil
}

// repeat sends the rounds of a part until the load ends.
func (l *Load) repeat(part part, p *pipeline) {
	began := time.Now()
	for round := 0; l.ctx.Err() == nil; {
		scheduled := 1 + int(time.Since(began)/roundTime)
		for end := min(scheduled, round+roundsPerPipelineMax); round < end; round++ {
			part.round(p, round)
		}
		l.count(p.flush())
		late := time.Since(began) - time.Duration(round)*roundTime
		if late > lateMax {
			l.end(fmt.Errorf("the servers do not keep up: %T is %v behind its schedule", part, late.Round(time.Second)))
		}
		time.Sleep(-late)
	}
}

// count takes the result of a pipeline.
func (l *Load) count(requests int, err error) {
	l.requests.Add(int64(requests))
	if err != nil {
		l.end(err)
	}
}

// sendVisitors starts a visit at each visitGap. Visits do not wait for each other; replyTimeout bounds their number.
func (l *Load) sendVisitors() {
	for visitor := 0; l.ctx.Err() == nil; visitor++ {
		l.running.Go(func() { l.count(l.visit(visitor)) })
		time.Sleep(visitGap)
	}
}

// visit is a client that comes and goes. It asks a Sentinel for the master if there is one, reads a key that never changes with tracking on,
// and subscribes to a channel of its own. It leaves without undoing anything.
func (l *Load) visit(visitor int) (requests int, err error) {
	d := l.deployment
	if len(d.Sentinels) > 0 {
		c, err := d.Dial(l.ctx, d.Sentinels[visitor%len(d.Sentinels)])
		if err != nil {
			return 0, err
		}
		_, err = c.Call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", d.MasterName)
		_ = c.Close() // no reply is awaited any more
		if err != nil {
			return 0, err
		}
	}
	p := newPipeline(l.ctx, d)
	defer p.close()
	p.add(settingsKey, anySize, "CLIENT", "TRACKING", "ON")
	p.add(settingsKey, len(smallValue), "GET", settingsKey)
	p.add(settingsKey, anySize, "SUBSCRIBE", name("visitor:%d", visitor))
	return p.flush()
}

// Requests returns the number of requests that the servers have answered since Start returned.
func (l *Load) Requests() int64 { return l.requests.Load() }

// Ended is closed when the load has failed, or was stopped.
func (l *Load) Ended() <-chan struct{} { return l.ctx.Done() }

// Stop ends the load, and returns its first error. The keys stay until DeleteKeys. It may be called again.
func (l *Load) Stop() error {
	l.end(errStopped)
	l.running.Wait()
	if err := context.Cause(l.ctx); !errors.Is(err, errStopped) {
		return err
	}
	return nil
}

// anySize is the size of a reply that is not checked.
const anySize = -1

// sizeOf returns the value of an integer reply, and the length of a string or an array.
func sizeOf(v resp.Value) int { return int(v.Int) + len(v.Str) + len(v.Elems) }

// expected is a request whose reply has not been read.
type expected struct {
	command, key string
	size         int
}

// masterConn has the requests of a pipeline for one master.
type masterConn struct {
	conn     *client.Conn // nil until the first request
	requests []byte
	replies  []expected
}

// pipeline collects requests, and sends each to the master of its key. It belongs to one goroutine.
type pipeline struct {
	ctx        context.Context
	deployment *Deployment
	masters    []masterConn // as in Deployment.Masters
}

func newPipeline(ctx context.Context, d *Deployment) *pipeline {
	return &pipeline{ctx: ctx, deployment: d, masters: make([]masterConn, len(d.Masters))}
}

// add appends a request for the master of a key. size is sizeOf its reply, or anySize.
func (p *pipeline) add(key string, size int, words ...string) {
	m := &p.masters[p.deployment.masterOf(key)]
	m.requests = resp.AppendCommandStrings(m.requests, words...)
	m.replies = append(m.replies, expected{words[0], key, size})
}

// flush sends the requests, checks their replies, and returns their number.
func (p *pipeline) flush() (count int, err error) {
	for i, master := range p.deployment.Masters {
		m := &p.masters[i]
		if len(m.replies) == 0 {
			continue
		}
		if m.conn == nil {
			m.conn, err = p.deployment.Dial(p.ctx, master)
		}
		if err == nil {
			err = m.exchange()
		}
		if err != nil {
			return count, fmt.Errorf("%s: %w", master.Address, err)
		}
		count += len(m.replies)
		m.requests, m.replies = m.requests[:0], m.replies[:0]
	}
	return count, nil
}

func (m *masterConn) exchange() error {
	if err := m.conn.Send(m.requests); err != nil {
		return err
	}
	for _, want := range m.replies {
		reply, err := m.conn.Read()
		if err == nil {
			err = client.ErrorOf(reply)
		}
		if err != nil {
			return fmt.Errorf("%s of %s: %w", want.command, want.key, err)
		}
		if want.size != anySize && sizeOf(reply) != want.size {
			return fmt.Errorf("%s of %s: the reply has the size %d instead of %d", want.command, want.key, sizeOf(reply), want.size)
		}
	}
	return nil
}

func (p *pipeline) close() {
	for _, m := range p.masters {
		if m.conn != nil {
			_ = m.conn.Close() // no reply is awaited any more
		}
	}
}
