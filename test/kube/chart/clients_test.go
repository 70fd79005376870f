package chart

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"

	"kvorum/client"
	"kvorum/internal/wait"
)

// name returns the full name of the release, which its secrets have.
func (w *world) name() string {
	return strings.TrimSuffix(every[apps.StatefulSet](w.last.objects)[0].Spec.ServiceName, "-headless")
}

func (w *world) secret(name string) (s *core.Secret) {
	w.locked(func() { s = find[core.Secret](w.objects, name) })
	return s
}

func (w *world) password() string {
	if s := w.secret(w.name()); s != nil {
		return string(s.Data["redis-password"])
	}
	return ""
}

// dial connects as a client in the namespace does. With TLS it checks the name in the certificate.
func (w *world) dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address)
	if net.ParseIP(host) == nil {
		host = strings.TrimSuffix(host, "."+domain) + "." + domain
		found := w.resolve(host)
		if len(found) == 0 {
			return nil, fmt.Errorf("no host %s", host)
		}
		address = net.JoinHostPort(found[0].String(), port)
	} else {
		host = w.name() // nodes of a cluster name each other by their addresses
	}
	d := &net.Dialer{Timeout: 300 * time.Millisecond}
	s := w.secret(w.name() + "-crt")
	if s == nil {
		return d.DialContext(ctx, network, address)
	}
	pair, err := tls.X509KeyPair(s.Data["tls.crt"], s.Data["tls.key"])
	if err != nil {
		return nil, err
	}
	config := &tls.Config{ServerName: host, RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
	config.RootCAs.AppendCertsFromPEM(s.Data["ca.crt"])
	return (&tls.Dialer{NetDialer: d, Config: config}).DialContext(ctx, network, address)
}

// connect returns a client of one address, such as "my-redis-master:6379".
func (w *world) connect(address string) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: address, Password: w.password(), Dialer: w.dial, MaxRetries: -1, DialerRetries: 1, ReadTimeout: 2 * time.Second})
	w.Cleanup(func() { c.Close() })
	return c
}

func (w *world) connectCluster() *redis.ClusterClient {
	c := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{w.name() + ":6379"}, Password: w.password(), Dialer: w.dial, DialerRetries: 1, ReadTimeout: 2 * time.Second,
		ClusterStateReloadInterval: 500 * time.Millisecond,
	})
	w.Cleanup(func() { c.Close() })
	return c
}

// ask sends one command to a port of a pod, and returns the reply or the error as a text.
func (w *world) ask(pod string, port int, words ...any) string {
	c := redis.NewClient(&redis.Options{
		Addr: fmt.Sprint(pod, ".", w.name(), "-headless:", port), Password: w.password(), Dialer: w.dial, MaxRetries: -1, DialerRetries: 1, Protocol: 2,
	})
	defer c.Close()
	reply, err := c.Do(context.Background(), words...).Result()
	if err != nil {
		return "error: " + err.Error()
	}
	return fmt.Sprint(reply)
}

func (w *world) info(pod string) client.Info { return client.ParseInfo(w.ask(pod, 6379, "INFO")) }

// await waits until a check finds nothing wrong.
func (w *world) await(what string, wrong func() string) {
	w.Helper()
	last := ""
	wait.For(w, what, func() bool {
		if last = wrong(); last != "" {
			time.Sleep(100 * time.Millisecond) // a check asks every pod: at the pace of wait.For it would starve them
		}
		return last == "" || w.Failed()
	}, func() { w.Log(last) })
	if w.Failed() {
		w.FailNow()
	}
}

// ledger writes numbered keys, and remembers those that were confirmed.
type ledger struct {
	w       *world
	connect func() redis.UniversalClient
	keys    []string
	times   []time.Time // when each key was confirmed
	tried   int
}

func (l *ledger) writeOne(c redis.UniversalClient) error {
	l.tried++
	key := fmt.Sprint("key", l.tried)
	err := c.Set(context.Background(), key, key, 0).Err()
	if err == nil {
		l.keys, l.times = append(l.keys, key), append(l.times, time.Now())
	}
	return err
}

// write writes some keys.
func (l *ledger) write() {
	l.w.Helper()
	c, goal := l.connect(), len(l.keys)+50
	defer c.Close()
	l.w.await("writes", func() string {
		for len(l.keys) < goal {
			if err := l.writeOne(c); err != nil {
				return err.Error()
			}
		}
		return ""
	})
}

// during writes all the time while work is done. It returns the longest pause of the writes at each step of a rolling update.
func (l *ledger) during(work func()) []time.Duration {
	var stop atomic.Bool
	var writer sync.WaitGroup
	c := l.connect()
	l.w.locked(func() { l.w.replaced = nil })
	writer.Go(func() {
		for !stop.Load() {
			_ = l.writeOne(c)                // a write that fails may be lost
			time.Sleep(5 * time.Millisecond) // the pace of the load; nothing is awaited
		}
	})
	func() {
		defer writer.Wait()
		defer stop.Store(true)
		work()
	}()
	c.Close()
	var steps []time.Time
	l.w.locked(func() { steps = l.w.replaced })
	pauses, times := make([]time.Duration, len(steps)), append(slices.Clone(l.times), time.Now())
	for i := 1; i < len(times); i++ {
		if next, _ := slices.BinarySearchFunc(steps, times[i], time.Time.Compare); next > 0 {
			pauses[next-1] = max(pauses[next-1], times[i].Sub(times[i-1]).Round(time.Millisecond))
		}
	}
	if len(pauses) > 0 {
		l.w.Logf("longest pause of writes at each step: %v", pauses)
	}
	return pauses
}

// check fails if a confirmed key is missing.
func (l *ledger) check() {
	l.w.Helper()
	c := l.connect()
	defer c.Close()
	var lost []string
	l.w.await("reads", func() string {
		replies, _ := c.Pipelined(context.Background(), func(p redis.Pipeliner) error { // each reply has its own error
			for _, key := range l.keys {
				p.Get(context.Background(), key)
			}
			return nil
		})
		lost = nil
		for i, r := range replies {
			if r.Err() != nil && r.Err() != redis.Nil {
				return r.Err().Error()
			} else if r.(*redis.StringCmd).Val() != l.keys[i] {
				lost = append(lost, l.keys[i]+l.times[i].UTC().Format(" of 15:04:05.000"))
			}
		}
		return ""
	})
	if len(lost) > 0 {
		l.w.Fatalf("%d of %d confirmed keys are lost, from %s to %s", len(lost), len(l.keys), lost[0], lost[len(lost)-1])
	}
}
