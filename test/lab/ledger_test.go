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
	key          string
	acknowledged []string
	count        atomic.Int64 // len(acknowledged), for other goroutines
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
				if _, err := c.Call("RPUSH", a.key, strconv.Itoa(value)); err != nil {
					break
				}
				a.acknowledged = append(a.acknowledged, strconv.Itoa(value))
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
		stored := map[string]int{}
		for _, element := range list.Elems {
			stored[string(element.Str)]++
		}
		if wrong := filter(a.acknowledged, func(value string) bool { return stored[value] != 1 }); len(wrong) > 0 {
			g.lab.Errorf("%s has lost or doubled the acknowledged writes %v", a.key, wrong)
		}
		served(g.lab.Services(), "DEL", a.key) // for the next ledger
	}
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
