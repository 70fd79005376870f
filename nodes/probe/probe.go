// Package probe finds out for Sentinels and cluster nodes what package rules/crash needs to know about a host whose server does not
// answer: whether its kernel acknowledges requests, and whether it accepts a new connection.
package probe

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/netloop/sock"
	"kvorum/rules/crash"
)

// pendingMax bounds the descriptors of probes. A silent host needs about ten. Further probes are not sent, so if very many masters
// fall silent together, some are found only by the failure timeout.
const pendingMax = 256

// Delivery converts the answer of TCP.
func Delivery(a sock.Acks) crash.Delivery {
	return crash.Delivery{Known: a.Known, Awaited: a.Awaited, AckedAgoMs: a.Age.Milliseconds(), RoundTripMs: a.RoundTrip.Milliseconds()}
}

// Prober makes probes. Any goroutine may use it.
type Prober struct {
	Resolver *resolve.Resolver // nil for the operating system's network
	Source   func() string     // returns bind-source-addr; may be nil
	pending  atomic.Int32
}

// Probe makes a TCP connection, without TLS, and closes it. It waits for up to crash.ProbeTimeoutMs. There is no result if the host
// does not answer, or turns the connection away.
func (p *Prober) Probe(ip string, port int) (result crash.ProbeResult, ok bool) {
	defer p.pending.Add(-1)
	if p.pending.Add(1) > pendingMax {
		return crash.NotSent, true
	}
	source := ""
	if p.Source != nil {
		source = p.Source()
	}
	options := resolve.Options{Timeout: crash.ProbeTimeoutMs * time.Millisecond, KeepAlive: -1}
	conn, err := client.DialOn(context.Background(), p.Resolver, options, source, client.Address(ip, port), func(error) {})
	if err != nil {
		return crash.NotSent, !isRemote(err)
	}
	_ = conn.Close() // nothing was written
	return crash.Accepted, true
}

// isRemote reports whether a dial has failed because of the other host or the way to it.
func isRemote(err error) bool {
	// Linux reports a blackhole route, as that of a deleted pod, with EINVAL.
	causes := []error{syscall.ECONNREFUSED, syscall.EHOSTUNREACH, syscall.ENETUNREACH, syscall.EINVAL}
	var netErr net.Error
	timedOut := errors.As(err, &netErr) && netErr.Timeout()
	isCause := func(cause error) bool { return errors.Is(err, cause) }
	return timedOut && !errors.Is(err, syscall.EAGAIN) || slices.ContainsFunc(causes, isCause)
}
