package engine_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/base/clock"
)

// An expiry time of exactly ten seconds from now, by the client's clock, must never
// leave more than ten seconds to live: the server's time may not lag behind.
func TestTimeDoesNotLagBehindTheClients(t *testing.T) {
	e := newEngine(t, clock.New())
	w, s := e.NewWorker(), e.NewSession(nil)
	for range 20_000 {
		expiry := time.Now().UnixMilli() + 10_000
		do(w, s, "SET k v PXAT "+strconv.FormatInt(expiry, 10))
		reply := strings.TrimSpace(strings.TrimPrefix(do(w, s, "PTTL k"), ":"))
		if left, err := strconv.ParseInt(reply, 10, 64); err != nil || left > 10_000 {
			t.Fatalf("PTTL %s for a key due in 10000 ms", reply)
		}
	}
}

// While a storm of expiry is worked off slice by slice, the lag must be visible:
// operators look at it, and compaction waits for its end.
func TestLagIsVisibleDuringAStorm(t *testing.T) {
	e := newEngine(t, clock.New())
	w, s := e.NewWorker(), e.NewSession(nil)
	const keys = 50_000
	expiry := time.Now().UnixMilli() + 1500
	for i := range keys {
		do(w, s, "SET k"+strconv.Itoa(i)+" v PXAT "+strconv.FormatInt(expiry, 10))
	}
	for time.Now().UnixMilli() < expiry+300 {
		time.Sleep(time.Millisecond) // nothing but time has to happen
	}
	for ns := int64(1); e.KS.DB(0).Len() == keys; {
		ns += w.Tick(ns)
	}
	if left := e.KS.DB(0).Len(); left == 0 || e.ExpireLagMs() < 100 { // two ticks of 64 ms may be cut off
		t.Errorf("%d keys left, lag %d ms", left, e.ExpireLagMs())
	}
}

// Keys expire although some workers never tick, such as those that only execute commands of the server itself,
// and although others have ended.
func TestKeysExpireWhicheverWorkersTick(t *testing.T) {
	hand := clock.NewManual(1_700_000_000_000)
	clk := hand.Clock()
	e := newEngine(t, clk)
	first, idle, w, s := e.NewWorker(), e.NewWorker(), e.NewWorker(), e.NewSession(nil)
	defer idle.Close()
	defer w.Close()
	first.Tick(clk.MonoNs())
	first.Close()
	const keys = 1000
	for i := range keys {
		do(w, s, "SET k"+strconv.Itoa(i)+" v PX 100")
	}
	for range 100 {
		hand.Advance(max(1, w.Tick(clk.MonoNs())/1e6))
	}
	if left := e.KS.DB(0).Len(); left > 0 {
		t.Errorf("%d of %d keys have not expired", left, keys)
	}
}

// A worker without clients works rarely, and keys expire in time all the same: those that are there, and those that a
// client sets when it comes back.
func TestIdleWorkerExpiresKeysInTime(t *testing.T) {
	const slackMs = 200 // two ticks of the wheel, and a pause
	hand := clock.NewManual(1_700_000_000_000)
	clk := hand.Clock()
	e := newEngine(t, clk)
	w, s := e.NewWorker(), e.NewSession(nil)
	defer w.Close()
	ticks := 0
	untilGone := func(seconds int64) {
		t.Helper()
		expiry := clk.NowMs() + seconds*1000
		do(w, s, "SET k v PX "+strconv.FormatInt(seconds*1000, 10))
		for ticks = 0; ; ticks++ {
			rest := w.Tick(clk.MonoNs())
			if e.KS.DB(0).Len() == 0 {
				break
			}
			hand.Advance(max(1, rest/1e6))
		}
		if late := clk.NowMs() - expiry; late > slackMs {
			t.Errorf("a key with a TTL of %d s went %d ms late", seconds, late)
		}
	}
	untilGone(100)
	if ticks > 100*4 {
		t.Errorf("%d slices in 100 s without a client", ticks)
	}
	for range 20 {
		hand.Advance(max(1, w.Tick(clk.MonoNs())/1e6))
	}
	untilGone(1)
}
