//go:build portable

package lab

import (
	"strings"
	"sync"
	"testing"
	"time"
)

// timeRequests sends each request on a connection of its own, and returns a function that awaits the replies and tells how long each took.
func (s *Service) timeRequests(requests ...string) (await func() []time.Duration) {
	l, took := s.Host.lab, make([]time.Duration, len(requests))
	var clients sync.WaitGroup
	for i, request := range requests {
		conn, err := s.Host.localAdmin().Dial(l.T.Context(), s.String())
		l.Must(err)
		clients.Go(func() {
			defer conn.Close()
			began := time.Now()
			if _, err := conn.Call(strings.Fields(request)...); err != nil {
				l.Errorf("%s: %v", request, err)
			}
			took[i] = time.Since(began)
		})
	}
	time.Sleep(20 * ms) // the server executes them before later requests
	return func() []time.Duration {
		clients.Wait()
		return took
	}
}

func TestOnlyReadsThatShowAWriteWaitForIt(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Deploy("sentinel --sync --no-tls", "min-sync-lease 2000")
		master := l.masterHost().Masters()[0]
		replicas := filter(l.Services(Server), func(s *Service) bool { return s != master })
		pauseReplicas := func(on bool) {
			for _, s := range replicas {
				s.SetPaused(on)
			}
		}
		for _, c := range []struct {
			write         string
			served, waits []string
		}{
			{"RENAME from to", []string{"GET kept", "EXISTS absent", "MGET kept n"}, []string{"GET from", "MGET kept to", "DBSIZE", "SETNX kept 2"}},
			{"EVAL redis.call('incr','n') 0", []string{"GET kept"}, []string{"GET n", "EVAL_RO return(redis.call('get','n')) 1 kept"}},
			{"SWAPDB 0 1", nil, []string{"GET kept", "EXISTS absent"}},
		} {
			master.Must("MSET", "kept", "1", "from", "2")
			pauseReplicas(true)
			write, served, waits := master.timeRequests(c.write), master.timeRequests(c.served...), master.timeRequests(c.waits...)
			time.Sleep(500 * ms)
			pauseReplicas(false)

			write()
			for i, took := range served() {
				if took > 20*ms {
					l.Errorf("%s has waited %v for %s", c.served[i], took, c.write)
				}
			}
			for i, took := range waits() {
				if took < 500*ms {
					l.Errorf("%s has shown %s after %v", c.waits[i], c.write, took)
				}
			}
		}
	})
}
