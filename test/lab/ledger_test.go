//go:build portable

package lab

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/client"
	"kvorum/internal/acked"
	"kvorum/resp"
)

// ledger appends 0, 1, 2... to a list in each shard, and remembers what was acknowledged.
type ledger struct {
	lab      *Lab
	accounts []*account
	writers  sync.WaitGroup
	stop     context.CancelFunc
}

type account struct {
	key     string
	history acked.History[string]
	count   atomic.Int64 // of acknowledged writes, for other goroutines
}

func (l *Lab) startLedger() *ledger {
	ctx, cancel := context.WithCancel(l.T.Context())
	g := &ledger{lab: l, stop: cancel}
	hosts := l.Hosts
	for _, tag := range shardTags {
		a := &account{key: tag + "ledger"}
		g.accounts = append(g.accounts, a)
		g.writers.Go(func() { a.write(ctx, hosts, l.AppDialer()) })
	}
	g.awaitWrites()
	return g
}

// write stays with a server until it gets an error, and then tries the next master.
func (a *account) write(ctx context.Context, hosts []*Host, dialer client.Dialer) {
	for value := 0; ctx.Err() == nil; time.Sleep(writeEvery) {
		for _, s := range filter(servicesOf(hosts), (*Service).IsMaster) {
			c, err := dialer.Dial(ctx, s.String())
			if err != nil {
				continue
			}
			for ; ctx.Err() == nil; time.Sleep(writeEvery) {
				value++
				_, err := c.Call("RPUSH", a.key, strconv.Itoa(value))
				a.history.Record(strconv.Itoa(value), ackedOutcome(err))
				if err != nil {
					break
				}
				a.count.Add(1)
			}
			c.Close()
		}
	}
}

func (g *ledger) awaitWrites() {
	g.lab.T.Helper()
	for _, a := range g.accounts {
		before := a.count.Load()
		g.lab.until(a.key+" takes writes", func() bool { return a.count.Load() > before })
	}
}

// close checks that each shard still takes writes, and has each acknowledged one once.
func (g *ledger) close() {
	g.lab.T.Helper()
	g.awaitWrites()
	g.stop()
	g.writers.Wait()
	g.check()
}

// check is for a ledger whose writers have stopped.
func (g *ledger) check() {
	g.lab.T.Helper()
	for _, a := range g.accounts {
		_, list := served(g.lab.Services(), "LRANGE", a.key, "0", "-1")
		if err := checkList(a.history, elements(list)).Err(); err != nil {
			g.lab.Errorf("%s: %v", a.key, err)
		}
		served(g.lab.Services(), "DEL", a.key) // for the next ledger
	}
}

// ackedOutcome classifies the result of a write. Other errors than these two may come after its execution.
func ackedOutcome(err error) acked.Outcome {
	switch {
	case err == nil:
		return acked.Acknowledged
	case client.IsReply(err, "MOVED"), client.IsReply(err, "READONLY"):
		return acked.Refused
	}
	return acked.Unknown
}

// checkList compares a history with its list. A write that its client has given up may arrive behind later ones.
func checkList(history acked.History[string], list []string) acked.Findings[string] {
	return history.CheckList(list).Except(func(f acked.Finding[string]) bool {
		return f.Kind == acked.OutOfOrder && f.Outcome == acked.Unknown
	})
}

func elements(list resp.Value) (texts []string) {
	for _, element := range list.Elems {
		texts = append(texts, string(element.Str))
	}
	return texts
}

// served repeats a command at the masters among some services, and returns the first reply that is no error.
func served(services []*Service, words ...string) (by *Service, reply resp.Value) {
	l := services[0].Host.lab
	l.T.Helper()
	l.Await(func() error {
		err := errors.New("there is no master")
		for _, by = range filter(services, (*Service).IsMaster) {
			reply, err = by.Call(words...)
			if err == nil {
				break
			}
		}
		return err
	})
	return by, reply
}

func (l *Lab) masterOf(key string) *Service {
	l.T.Helper()
	master, _ := served(l.Services(), "EXISTS", key)
	return master
}
