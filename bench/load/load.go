//go:build linux

package load

import (
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"time"

	"kvorum/base/hist"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/loadgen/drive"
)

// Load is a load on one server from one thread. It ends after Total requests or after Duration, whichever is set.
//
// With a Rate the loop is open: requests are sent at a fixed rate, whether replies arrive or not. So if the server
// stalls, every request sent meanwhile shows it. Otherwise the loop is closed: each connection sends its next requests
// when it has all replies. redis-benchmark works like this, and with a large Depth it is the fastest way to load keys.
type Load struct {
	Addr     string
	Conns    int
	Depth    int      // requests per write of a closed loop; 0 means 1
	Rate     int      // requests per second of an open loop
	Request  []string // words, in which the marks of package drive stand for numbers
	Keys     drive.Keys
	Total    int
	WarmUp   time.Duration // time before the beginning, whose requests do not count
	Duration time.Duration
	Window   time.Duration   // width of Result.Windows; 0 for none
	Stop     <-chan struct{} // ends the load before Duration; may be nil

	User, Password string // for AUTH; empty for none

	TLS     bool
	Started func() // called before the first request, when all connections are established; may be nil
}

// beat is the time between two bursts of an open loop. The generator shares the processors with the server.
const beat = time.Millisecond

// Result is what a load has measured.
type Result struct {
	*drive.Result
	Windows Windows
}

// Run sends the load. An error reply ends it with an error.
func (l *Load) Run(ctx context.Context) (*Result, error) {
	target, err := target(l.Addr)
	if err != nil {
		return nil, err
	}
	target.Login, target.User, target.Password = l.User != "", l.User, l.Password
	if l.TLS {
		target.Encrypted, target.TLS = true, &tls.Config{InsecureSkipVerify: true}
	}
	r := &Result{Windows: Windows{Width: l.Window}}
	run := &drive.Run{
		Servers: []link.Shard{{Target: target}}, Conns: l.Conns, Depth: max(l.Depth, 1), Rate: float64(l.Rate), Beat: beat,
		Mix: []drive.Weighted{{Template: drive.NewTemplate(l.Request).Extended(), Weight: 1}}, Keys: l.Keys,
		Requests: int64(l.Total), Duration: l.Duration, WarmUp: l.WarmUp, Answered: r.Windows.Add,
	}
	if l.Started != nil {
		// Only a reply shows that the server has finished its part of a handshake.
		run.Hello, run.Connected = [][]string{{"PING"}}, l.Started
	}
	over := make(chan struct{})
	defer close(over)
	go func() {
		select {
		case <-ctx.Done():
		case <-l.Stop:
		case <-over:
		}
		run.End()
	}()
	if r.Result, err = run.Do(); err == nil {
		err = ctx.Err()
	}
	return r, err
}

func target(addr string) (link.Target, error) {
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		return link.Target{}, err
	}
	port, err := strconv.Atoi(text)
	return link.Target{Host: host, Port: port}, err
}

// Pause sleeps, but returns early, with an error, when ctx ends.
func Pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// IsClosed reports whether a channel, to which nothing is sent, is closed.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Usec returns the duration in microseconds that a percentage of the requests do not exceed.
func Usec(h *hist.Fine, percent float64) float64 { return float64(h.Percentile(percent)) / 1e3 }
