package sentinel

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/client/resolve"
	"kvorum/internal/wait"
	rules "kvorum/rules/sentinel"
)

// The name was repointed while DNS failed, and the old server still runs.
func TestLinkToALastAddressEndsWhenDNSContradictsIt(t *testing.T) {
	var answer atomic.Pointer[netip.Addr] // nil: DNS fails
	resolver := resolve.New(func(context.Context, string) ([]netip.Addr, error) {
		if addr := answer.Load(); addr != nil {
			return []netip.Addr{*addr}, nil
		}
		return nil, errors.New("no name server answers")
	})
	port, _ := listen(t)
	r := startDriver(t, Options{Resolver: resolver}, func(*puppet) {})
	find := func() string {
		ip, _ := r.d.names.find("db", time.Now().Add(waitTimeout))
		return ip
	}
	answer.Store(new(netip.MustParseAddr("127.0.0.1")))
	find()

	answer.Store(nil)
	wait.For(t, "the resolver knows of the failure", func() bool { find(); return len(resolver.Troubles()) > 0 })
	r.d.mu.Lock()
	r.m.wants(rules.Dial{Link: 1, Host: "db", Port: port, TimeoutMs: waitTimeout.Milliseconds()})
	r.d.mu.Unlock()
	r.d.wake()
	if up, ok := take(t, r.events).(rules.LinkUp); !ok || up.Remote != "127.0.0.1" {
		t.Fatalf("no connection to the last address: %+v", up)
	}

	answer.Store(new(netip.MustParseAddr("127.0.0.2")))
	wait.For(t, "the name has its new address", func() bool { return find() == "127.0.0.2" })
	if down, _ := take(t, r.events).(rules.LinkDown); !strings.Contains(down.Reason, "late DNS answer") {
		t.Errorf("the link has ended with %+v", down)
	}
}
