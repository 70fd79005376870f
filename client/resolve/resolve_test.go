//kvorum:also race

package resolve

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// Addresses of the simulated network. All others accept connections.
const (
	refusing = "192.0.2.101"
	silent   = "192.0.2.102"
	silent6  = "2001:db8::102"
)

const (
	oldIP        = "192.0.2.1"
	newIP        = "192.0.2.2"
	promptWait   = time.Second / 2 // half the timeout of dial
	secondServer = 5 * time.Second // time of a lookup whose first name server is silent
)

// world is a resolver with a simulated name server, network and clock.
type world struct {
	*Resolver
	t *testing.T

	dnsMu            sync.Mutex
	delay            time.Duration
	answer           string // addresses, "" for no such host, or SERVFAIL
	queries, running int
}

type fakeConn struct {
	net.Conn
	ip string
}

func (fakeConn) Close() error           { return nil }
func (c fakeConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.ip)} }

// simulate runs a test, and checks that the resolver comes to rest afterwards (R5).
func simulate(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		w.Resolver = New(w.serve)
		w.connect = connectFake
		test(w)

		time.Sleep(inUseFor + lookupMax)
		before, _ := w.counts()
		time.Sleep(time.Hour)
		if after, running := w.counts(); after != before || running > 0 || w.Troubles() != nil {
			t.Errorf("unused names: %d more lookups, %d running, troubles %v", after-before, running, w.Troubles())
		}
	})
}

func connectFake(ctx context.Context, d *net.Dialer, _, address string) (net.Conn, error) {
	switch HostOf(address) {
	case refusing:
		return nil, syscall.ECONNREFUSED
	case silent, silent6:
		select {
		case <-ctx.Done():
		case <-time.After(d.Timeout):
		}
		return nil, syscall.ETIMEDOUT
	}
	return fakeConn{ip: HostOf(address)}, nil
}

func (w *world) serve(ctx context.Context, _ string) (addrs []netip.Addr, err error) {
	w.dnsMu.Lock()
	delay, answer := w.delay, w.answer
	w.queries++
	w.running++
	w.dnsMu.Unlock()

	select {
	case <-time.After(delay):
	case <-ctx.Done():
	}

	w.dnsMu.Lock()
	w.running--
	w.dnsMu.Unlock()
	if ctx.Err() != nil || answer == "SERVFAIL" {
		return nil, &net.DNSError{Err: "server misbehaving", IsTemporary: true}
	}
	for ip := range strings.FieldsSeq(answer) {
		addrs = append(addrs, netip.MustParseAddr(ip))
	}
	return addrs, nil
}

// set changes what later queries get.
func (w *world) set(delay time.Duration, answer string) {
	synctest.Wait()
	w.dnsMu.Lock()
	defer w.dnsMu.Unlock()
	w.delay, w.answer = delay, answer
}

func (w *world) counts() (queries, running int) {
	synctest.Wait()
	w.dnsMu.Lock()
	defer w.dnsMu.Unlock()
	return w.queries, w.running
}

// know gives the name db a last address.
func (w *world) know(answer string) {
	w.set(0, answer)
	w.Prefetch("db")
	synctest.Wait()
}

// dial connects to db with a timeout of a second, and checks which address it reaches ("" for none) and after what time.
func (w *world) dial(want string, after time.Duration) error {
	w.t.Helper()
	return w.dialWith(Options{Timeout: time.Second}, "tcp", want, after)
}

func (w *world) dialWith(o Options, network, want string, after time.Duration) error {
	w.t.Helper()
	began := time.Now()
	conn, err := w.Dial(context.Background(), o, network, "db:redis")
	reached, _ := conn.(fakeConn)
	if reached.ip != want || time.Since(began) != after {
		w.t.Errorf("reached %q after %v (%v), want %q after %v", reached.ip, time.Since(began), err, want, after)
	}
	return err
}

func TestLookupOutlivesItsDial(t *testing.T) {
	simulate(t, func(w *world) {
		w.set(secondServer, oldIP)
		err := w.dial("", time.Second)
		if failure, ok := errors.AsType[*net.DNSError](err); !ok || !failure.Timeout() {
			w.t.Errorf("%v is no timeout of DNS", err)
		}
		time.Sleep(secondServer)
		w.dial(oldIP, slowWait)
	})
}

func TestWhichAddressServes(t *testing.T) {
	const prompt, late = 300 * time.Millisecond, 600 * time.Millisecond
	for _, test := range []struct {
		name, last, answer, want string
		delay, after             time.Duration
	}{
		{"a prompt answer wins", oldIP, newIP, newIP, prompt, prompt},
		{"slow lookup", oldIP, newIP, oldIP, secondServer, promptWait},
		{"failing lookup", oldIP, "SERVFAIL", oldIP, 0, 0},
		{"no such host", oldIP, "", "", 0, 0},
		{"a late answer replaces a silent address", silent, newIP, newIP, late, late},
		{"a late answer replaces a refusing address", refusing, newIP, newIP, late, late},
	} {
		t.Run(test.name, func(t *testing.T) {
			simulate(t, func(w *world) {
				w.know(test.last)
				w.set(test.delay, test.answer)
				w.dial(test.want, test.after)
			})
		})
	}
}

// guess connects to db, lets the name server answer within some time, and reports whether the connection was found outdated.
func (w *world) guess(laterAnswer string) bool {
	outdated := make(chan net.Conn, 1)
	ctx := WithCorrection(w.t.Context(), func(conn net.Conn) { outdated <- conn })
	if _, err := w.DialContext(ctx, "tcp", "db:redis"); err != nil {
		w.t.Fatal(err)
	}
	w.set(secondServer, laterAnswer)
	time.Sleep(4 * secondServer)
	return len(outdated) > 0
}

func TestLaterAnswerEndsAConnectionToAnOutdatedAddress(t *testing.T) {
	for _, test := range []struct {
		name, first, later string
		delay              time.Duration
		outdated           bool
	}{
		{"repointed, slow", newIP, newIP, secondServer, true},
		{"repointed, failing", "SERVFAIL", newIP, 0, true},
		{"repointed after a prompt answer", oldIP, newIP, 0, false},
		{"repointed after a slow answer", oldIP, newIP, secondServer, false},
		{"one more address", newIP + " " + oldIP, oldIP, secondServer, false},
		{"removed", "", "", secondServer, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			simulate(t, func(w *world) {
				w.know(oldIP)
				w.set(test.delay, test.first)
				if outdated := w.guess(test.later); outdated != test.outdated {
					w.t.Errorf("outdated: %v", outdated)
				}
			})
		})
	}
}

func TestRepointAndItsRollbackAreBothCorrected(t *testing.T) {
	simulate(t, func(w *world) {
		w.know(oldIP)
		w.set(0, "SERVFAIL")
		first := w.guess(newIP)
		w.set(0, newIP)
		time.Sleep(2 * secondServer)
		w.set(secondServer, oldIP)
		if second := w.guess(oldIP); !first || !second {
			w.t.Errorf("outdated: %v, then %v", first, second)
		}
	})
}

// A caller dials again and again with a short timeout, from the moment at which a name is repointed and DNS gets into trouble.
func TestCautiousCallerGuessesOnlyInLastingTrouble(t *testing.T) {
	const timeout, pause = 400 * time.Millisecond, 100 * time.Millisecond
	for _, test := range []struct {
		answer, want string
		delay, after time.Duration
	}{
		{newIP, newIP, 300 * time.Millisecond, 300 * time.Millisecond},
		{newIP, newIP, 950 * time.Millisecond, 950 * time.Millisecond},
		{newIP, newIP, secondServer, secondServer},
		{newIP, oldIP, time.Hour, cautionFor},
		{"SERVFAIL", oldIP, 0, cautionFor},
	} {
		simulate(t, func(w *world) {
			w.know(oldIP)
			w.set(test.delay, test.answer)
			began := time.Now()
			var conn net.Conn
			for conn == nil && time.Since(began) < time.Minute {
				conn, _ = w.Dial(WithCaution(w.t.Context()), Options{Timeout: timeout}, "tcp", "db:redis")
				time.Sleep(pause)
			}
			reached, _ := conn.(fakeConn)
			if took := time.Since(began); reached.ip != test.want || took < test.after || took > test.after+time.Second {
				w.t.Errorf("%+v: reached %q after %v", test, reached.ip, took)
			}
		})
	}
}

func TestConnectionOfTheCallerIsCheckedByALateAnswer(t *testing.T) {
	simulate(t, func(w *world) {
		outdated := make(chan string, 2)
		w.know(oldIP)
		w.Confirm("db", fakeConn{ip: oldIP}, func(net.Conn) { outdated <- "after a prompt answer" })
		w.set(secondServer, newIP)
		w.dial(oldIP, promptWait)
		w.Confirm("db", fakeConn{ip: oldIP}, func(net.Conn) { outdated <- "guessed" })
		time.Sleep(secondServer)
		if len(outdated) != 1 || <-outdated != "guessed" {
			w.t.Error("the guess, and only that, must be found outdated")
		}
	})
}

func TestDistantNameServerIsPrompt(t *testing.T) {
	simulate(t, func(w *world) {
		const usual = 400 * time.Millisecond
		w.set(usual, oldIP)
		w.dial(oldIP, usual)
		w.set(usual, newIP)
		w.dial(newIP, usual)
	})
}

func TestRemovedNameDoesNotComeBackWhenDNSFails(t *testing.T) {
	simulate(t, func(w *world) {
		w.know(oldIP)
		w.set(0, "")
		if err := w.dial("", 0); !IsNotFound(err) {
			w.t.Errorf("%v, want no such host", err)
		}
		w.set(0, "SERVFAIL")
		w.dial("", 0)
	})
}

func TestSeriesOfDialsWaitsOnce(t *testing.T) {
	simulate(t, func(w *world) {
		w.know(oldIP)
		w.set(secondServer, oldIP)
		w.dialWith(Options{Timeout: time.Minute}, "tcp", oldIP, slowAfter)
		w.dial(oldIP, slowWait) // for the retry
		w.dial(oldIP, 0)
	})
}

func TestHangingLookupHidesNoPromptAnswer(t *testing.T) {
	simulate(t, func(w *world) {
		w.know(oldIP)
		w.set(time.Hour, oldIP)
		w.dial(oldIP, promptWait)
		for range 10 {
			time.Sleep(slowAfter)
			w.dial(oldIP, slowWait)
		}
		if _, running := w.counts(); running != 2 {
			w.t.Errorf("%d lookups run, want the first and one retry", running)
		}

		w.set(0, newIP)
		time.Sleep(slowAfter)
		w.dial(newIP, 0)
	})
}

func TestAwaitedAnswerServesOneDial(t *testing.T) {
	simulate(t, func(w *world) {
		w.set(secondServer, oldIP)
		w.AwaitFirst(w.t.Context(), "db")
		w.dial(oldIP, 0)
		w.set(0, newIP)
		w.dial(newIP, 0)

		w.set(secondServer, oldIP)
		w.Await(w.t.Context(), "db")
		w.dial(oldIP, 0)
	})
}

func TestSeveralAddresses(t *testing.T) {
	const ip6 = "2001:db8::1"
	for _, test := range []struct {
		answer, network, want string
		after                 time.Duration
		local                 net.Addr
	}{
		{refusing + " " + newIP, "tcp", newIP, 0, nil},
		{silent + " " + newIP, "tcp", newIP, 3 * time.Second, nil},
		{silent6 + " " + newIP, "tcp", newIP, fallbackDelay, nil},
		{refusing + " " + ip6, "tcp", ip6, 0, nil},
		{ip6 + " " + newIP, "tcp", ip6, 0, nil},
		{ip6 + " " + newIP, "tcp4", newIP, 0, nil},
		{ip6 + " " + newIP, "tcp", newIP, 0, &net.TCPAddr{IP: net.ParseIP(oldIP)}},
		{newIP, "tcp6", "", 0, nil},
	} {
		simulate(t, func(w *world) {
			w.set(0, test.answer)
			w.dialWith(Options{Timeout: 6 * time.Second, LocalAddr: test.local}, test.network, test.want, test.after)
		})
	}
}

func TestTroublesFollowTheNameServer(t *testing.T) {
	simulate(t, func(w *world) {
		expect := func(delay time.Duration, answer string, want ...Trouble) {
			w.set(delay, answer)
			time.Sleep(refreshEvery + 2*secondServer)
			if have := w.Troubles(); !slices.Equal(have, want) {
				w.t.Errorf("%q after %v: %v, want %v", answer, delay, have, want)
			}
		}
		stop := make(chan struct{})
		defer close(stop)
		w.set(0, "SERVFAIL")
		go w.KeepCurrent(stop, func() []string { return []string{"db", oldIP, ""} })

		expect(0, "SERVFAIL") // nobody has needed the name, and it has never worked
		expect(secondServer, oldIP, Trouble{Name: "db", Duration: secondServer})
		expect(0, "SERVFAIL", Trouble{Name: "db", Failing: true})
		expect(0, oldIP)
	})
}

func TestLeastRecentlyUsedNameIsForgotten(t *testing.T) {
	simulate(t, func(w *world) {
		w.know(oldIP)
		time.Sleep(time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		for i := range namesMax {
			w.useLocked("host" + strconv.Itoa(i))
		}
		if len(w.names) != namesMax || w.names["db"] != nil {
			w.t.Errorf("%d names, the oldest one: %v", len(w.names), w.names["db"])
		}
	})
}
