package release

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/client"
	"kvorum/internal/acked"
	"kvorum/test/kube/node"
)

// resolver asks the DNS server of Kubernetes.
var resolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, node.Address+":53")
}}

func (w *world) password() string {
	if s := w.secret(w.name); s != nil {
		return string(s.Data["redis-password"])
	}
	return ""
}

// dial connects as a client in the namespace does. With TLS it checks the name in the certificate.
func (w *world) dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address)
	if net.ParseIP(host) == nil {
		host = strings.TrimSuffix(host, "."+w.domain) + "." + w.domain
		address = net.JoinHostPort(host+".", port)
	} else {
		host = w.name // nodes of a cluster name each other by their addresses
	}
	d := &net.Dialer{Timeout: 300 * time.Millisecond}
	s := w.secret(w.name + "-crt")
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
		Addrs: []string{w.name + ":6379"}, Password: w.password(), Dialer: w.dial, DialerRetries: 1, ReadTimeout: 2 * time.Second,
		ClusterStateReloadInterval: 500 * time.Millisecond,
	})
	w.Cleanup(func() { c.Close() })
	return c
}

// ask sends one command to a port of a pod, and returns the reply or the error as a text.
func (w *world) ask(pod string, port int, words ...any) string {
	c := redis.NewClient(&redis.Options{
		Addr: fmt.Sprint(pod, ".", w.name, "-headless:", port), Password: w.password(), Dialer: w.dial, MaxRetries: -1, DialerRetries: 1, Protocol: 2,
	})
	defer c.Close()
	reply, err := c.Do(context.Background(), words...).Result()
	if err != nil {
		return "error: " + err.Error()
	}
	return fmt.Sprint(reply)
}

func (w *world) info(pod string) client.Info { return client.ParseInfo(w.ask(pod, 6379, "INFO")) }

// page waits until an HTTP page of a service has a text.
func (w *world) page(service, portAndPath, want string) {
	w.Helper()
	web := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	request, err := http.NewRequest(http.MethodGet, "http://"+service+"."+w.domain+"."+portAndPath, nil)
	w.must(err)
	request.Host = "ops.example"
	w.await(want+" at "+service+portAndPath, func() string {
		reply, err := web.Do(request)
		if err != nil {
			return err.Error()
		}
		defer reply.Body.Close()
		text, err := io.ReadAll(reply.Body)
		return unless(reply.StatusCode == http.StatusOK && strings.Contains(string(text), want), reply.Status, err, string(text))
	})
}

// ledger writes numbered keys, and remembers those that were confirmed.
type ledger struct {
	w       *world
	connect func() redis.UniversalClient
	keys    acked.History[string] // each key is also its value
	tried   int
}

func (l *ledger) writeOne(c redis.UniversalClient) error {
	l.tried++
	key := fmt.Sprint("key", l.tried)
	err := c.Set(context.Background(), key, key, 0).Err()
	if err == nil {
		l.keys.Record(key, acked.Acknowledged)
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

// during writes all the time while work is done, and returns the longest pause of the writes.
func (l *ledger) during(work func()) time.Duration {
	l.w.Helper()
	var stop atomic.Bool
	var writer sync.WaitGroup
	c, before, began := l.connect(), len(l.keys), time.Now()
	writer.Go(func() {
		for !stop.Load() {
			_ = l.writeOne(c)                 // a write that fails may be lost
			time.Sleep(20 * time.Millisecond) // the pace of the load; nothing is awaited
		}
	})
	func() {
		defer writer.Wait()
		defer stop.Store(true)
		work()
	}()
	c.Close()
	longest, last := time.Duration(0), began
	for _, write := range l.keys[before:] {
		longest, last = max(longest, write.Answered.Sub(last)), write.Answered
	}
	longest = max(longest, time.Since(last))
	l.w.Logf("%d writes in %v, longest pause %v", len(l.keys)-before, time.Since(began).Round(time.Second), longest.Round(10*time.Millisecond))
	return longest
}

// check fails if a confirmed key is missing.
func (l *ledger) check() {
	l.w.Helper()
	c := l.connect()
	defer c.Close()
	var found []string
	l.w.await("reads", func() string {
		replies, _ := c.Pipelined(context.Background(), func(p redis.Pipeliner) error { // each reply has its own error
			for _, key := range l.keys {
				p.Get(context.Background(), key.Value)
			}
			return nil
		})
		found = nil
		for i, r := range replies {
			if r.Err() != nil && r.Err() != redis.Nil {
				return r.Err().Error()
			} else if value := r.(*redis.StringCmd).Val(); value == l.keys[i].Value {
				found = append(found, value)
			}
		}
		return ""
	})
	if err := l.keys.CheckSet(found).Err(); err != nil {
		l.w.Fatalf("of %d acknowledged writes: %v", len(l.keys), err)
	}
}
