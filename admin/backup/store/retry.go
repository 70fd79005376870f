package store

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"kvorum/process"
)

const (
	retryFor      = 5 * time.Minute
	retryFirstFor = 15 * time.Second // until the service has answered once: its address may be wrong
	backoffFirst  = 100 * time.Millisecond
	backoffMax    = 5 * time.Second
	noticeEvery   = 30 * time.Second
	silenceMax    = 20 * time.Second // how long the service may take to begin an answer, or to go on with it
)

// Observer is told of the requests that are retried. Any goroutine may call its functions.
type Observer struct {
	Failed func()            // is called for each failed attempt; may be nil
	Notice func(text string) // is called twice a minute at most
}

type observerKey struct{}

// WithObserver returns a context whose requests report to an observer.
func WithObserver(ctx context.Context, o Observer) context.Context {
	return context.WithValue(ctx, observerKey{}, o)
}

// retrier repeats the requests to one service.
type retrier struct {
	answered  atomic.Bool
	noticedMs atomic.Int64
}

// retry repeats a request with exponential backoff and jitter, while it fails in a way that may pass.
func (r *retrier) retry(ctx context.Context, request func() error) error {
	var failingSince time.Time
	for backoff := backoffFirst; ; backoff = min(2*backoff, backoffMax) {
		err := request()
		if err == nil || minio.ToErrorResponse(err).StatusCode != 0 {
			r.answered.Store(true)
		}
		if err == nil || errors.Is(ctx.Err(), context.Canceled) || !transient(err) {
			return err
		}
		if ctx.Err() != nil {
			return outage{err}
		}

		limit := retryFirstFor
		if r.answered.Load() {
			limit = retryFor
		}
		if failingSince.IsZero() {
			failingSince = time.Now()
		}
		if time.Since(failingSince) >= limit {
			return outage{fmt.Errorf("S3 has failed for %v: %w", limit, err)}
		}
		r.report(ctx, err, limit)
		if process.Pause(ctx, backoff/2+rand.N(backoff/2)) {
			continue
		}
		if errors.Is(ctx.Err(), context.Canceled) {
			return ctx.Err()
		}
		return outage{fmt.Errorf("%w (%w)", err, ctx.Err())}
	}
}

func (r *retrier) report(ctx context.Context, err error, limit time.Duration) {
	o, _ := ctx.Value(observerKey{}).(Observer) // without one, nobody is told
	if o.Failed != nil {
		o.Failed()
	}
	last, now := r.noticedMs.Load(), time.Now().UnixMilli()
	if o.Notice == nil || now-last < noticeEvery.Milliseconds() {
		return
	}
	if r.noticedMs.CompareAndSwap(last, now) {
		o.Notice(fmt.Sprintf("A request to S3 has failed, and is retried for up to %v: %v", limit, err))
	}
}

// transient reports whether a later attempt may succeed without a change of the configuration.
func transient(err error) bool {
	reply := minio.ToErrorResponse(err)
	switch reply.Code {
	case "RequestTimeout", "IncompleteBody", "BadDigest", "OperationAborted", "Throttling", "SlowDown":
		return true
	}
	switch reply.StatusCode {
	case 0: // the network, or a provider of credentials
		return !errors.As(err, new(*tls.CertificateVerificationError)) && !errors.Is(err, http.ErrSchemeMismatch) && !errors.Is(err, errNoKeys)
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return true
	case http.StatusNotImplemented:
		return false
	}
	return reply.StatusCode >= http.StatusInternalServerError
}

// watchdog is a transport that gives up a request when the service is silent for silenceMax. Uploads have their own deadline.
type watchdog struct{ http.RoundTripper }

func (w watchdog) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Method == http.MethodPut {
		return w.RoundTripper.RoundTrip(request)
	}
	ctx, cancel := context.WithCancelCause(request.Context())
	timer := time.AfterFunc(silenceMax, func() { cancel(fmt.Errorf("no answer for %v", silenceMax)) })
	response, err := w.RoundTripper.RoundTrip(request.WithContext(ctx))
	if err != nil {
		timer.Stop()
		defer cancel(nil)
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	response.Body = watchedBody{response.Body, timer, cancel}
	return response, nil
}

type watchedBody struct {
	io.ReadCloser
	timer  *time.Timer
	cancel context.CancelCauseFunc
}

func (b watchedBody) Read(p []byte) (int, error) {
	b.timer.Reset(silenceMax)
	return b.ReadCloser.Read(p)
}

func (b watchedBody) Close() error {
	b.timer.Stop()
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
