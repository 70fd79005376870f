package pod

import (
	"errors"
	"strconv"
	"time"

	"kvorum/programs/kube/health"
)

// pauseLasts is how long one CLIENT PAUSE holds a stand-in's writes. It is short, because a master's pod that is killed cannot send
// CLIENT UNPAUSE.
const pauseLasts = 10 * time.Second

// errPauseEnded says that a server may have taken writes while they were meant to be paused.
var errPauseEnded = errors.New("the pause of its writes was not renewed in time")

// whileWritesPause calls fn while the server on a host takes no writes. The pause lasts only for a while, and is renewed until fn returns.
func whileWritesPause(a health.Access, host string, lasts time.Duration, fn func() error) error {
	var until time.Time // the server certainly takes no writes before this time
	renew := func() error {
		sent := time.Now()
		err := send(a, host, "CLIENT", "PAUSE", strconv.FormatInt(lasts.Milliseconds(), 10), "WRITE")
		if err == nil && (until.IsZero() || time.Now().Before(until)) {
			until = sent.Add(lasts * 9 / 10) // the server's clock is coarser, and may run faster
		}
		return err
	}
	if err := renew(); err != nil {
		return err
	}
	done := make(chan error)
	go func() { done <- fn() }()
	for {
		select {
		case err := <-done:
			if time.Now().After(until) {
				err = errors.Join(err, errPauseEnded)
			}
			return errors.Join(err, send(a, host, "CLIENT", "UNPAUSE"))
		case <-time.After(lasts / 5):
			_ = renew() // a later attempt may still come in time; a pause that has ended is noticed when fn returns
		}
	}
}
