package production

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/internal/acked"
	"kvorum/internal/need"
	"kvorum/programs/cmdline/link"
)

const (
	sets      = 16 // of each writer; enough to be on all shards
	writePace = 10 * time.Millisecond
)

// writer is an application that adds the numbers from 0 on to its sets in turn.
type writer struct {
	name string

	mu        sync.Mutex
	history   acked.History[int] // only the acknowledged writes
	streak    int                // acknowledgments since the last error
	lastError string
	lastAck   time.Time
	pause     time.Duration // the longest one since the last audit
}

func (w *writer) key(n int) string { return fmt.Sprintf("%s:%d", w.name, n%sets) }

func (w *writer) record(n int, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.streak, w.lastError = 0, err.Error()
		return
	}
	w.history.Record(n, acked.Acknowledged)
	w.streak++
	w.pause, w.lastAck = max(w.pause, time.Since(w.lastAck)), time.Now()
}

// audit waits until the writer has written to every shard again. It returns the acknowledged writes that have been lost since the last audit.
func (w *writer) audit(t *testing.T, reader redis.Cmdable) (lost error) {
	t.Helper()
	w.record(0, errors.New("no reply"))
	await(t, "writes of "+w.name, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.streak <= sets {
			return errors.New(w.lastError)
		}
		return nil
	})
	return w.findLost(t, reader)
}

// findLost reports each loss once.
func (w *writer) findLost(t *testing.T, reader redis.Cmdable) error {
	t.Helper()
	w.mu.Lock()
	history := slices.Clone(w.history)
	w.mu.Unlock()
	var stored []int
	for set := range sets {
		var members []int
		await(t, "a read", func() error { return reader.SMembers(t.Context(), w.key(set)).ScanSlice(&members) })
		stored = append(stored, members...)
	}
	lost := history.CheckSet(stored).Only(acked.Lost)
	w.mu.Lock()
	defer w.mu.Unlock()
	t.Logf("    %s: %d acknowledged, %d lost, longest pause %.1f s", w.name, len(w.history), len(lost), w.pause.Seconds())
	w.history = slices.DeleteFunc(w.history, func(write acked.Write[int]) bool { return lost.Has(acked.Lost, write.Value) })
	w.pause = 0
	return lost.Err()
}

// trust verifies chains and host names.
func trust(t *testing.T, app link.Connection) *tls.Config {
	ca, err := os.ReadFile(app.Certs.CAFile)
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &tls.Config{RootCAs: roots}
}

// goRedis returns a client with the settings that docs/ops/clients.md recommends.
func goRedis(t *testing.T, app link.Connection) redis.UniversalClient {
	const timeout, readTimeout = 2 * time.Second, 3 * time.Second
	if app.MasterName == "" {
		return redis.NewClusterClient(&redis.ClusterOptions{
			Addrs: app.Addresses, Username: app.User, Password: app.Password, TLSConfig: trust(t, app),
			DialTimeout: timeout, DialerRetries: 1, ReadTimeout: readTimeout, ClusterStateReloadInterval: timeout,
		})
	}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: timeout / 2}, Config: trust(t, app)}
	return redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: app.MasterName, SentinelAddrs: app.Addresses, ReadTimeout: readTimeout, DialerRetries: 1,
		Username: app.User, Password: app.Password, SentinelUsername: app.User, SentinelPassword: app.Password,
		Dialer: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, errors.New(err.Error()) // after a timeout, go-redis would not try another Sentinel
			}
			return conn, nil
		},
	})
}

func startGoRedis(ctx context.Context, t *testing.T, client redis.UniversalClient) *writer {
	w := &writer{name: "go-redis", lastAck: time.Now()}
	t.Cleanup(func() { client.Close() })
	go func() {
		pace := time.Tick(writePace)
		for n := 0; ctx.Err() == nil; n++ {
			w.record(n, client.SAdd(ctx, w.key(n), n).Err())
			<-pace
		}
	}()
	return w
}

func startIORedis(ctx context.Context, t *testing.T, app link.Connection) *writer {
	need.File(t, "../interop/node/node_modules/ioredis")
	w := &writer{name: "ioredis", lastAck: time.Now()}
	settings, err := json.Marshal(app)
	must(t, err)
	cmd := exec.CommandContext(ctx, need.Program(t, "node"), "../interop/node/production.mjs", string(settings), strconv.Itoa(sets))
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // it is killed
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			w.record(strconv.Atoi(lines.Text()))
		}
	}()
	return w
}
