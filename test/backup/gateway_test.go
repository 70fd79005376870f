package backup

import (
	"net/http"
	"sync/atomic"
	"testing"

	"kvorum/admin/backup/store"
	"kvorum/internal/s3mock"
	"kvorum/internal/wait"
)

func TestRunOutlastsAGatewayThatAnswers404(t *testing.T) {
	t.Parallel()
	var failures atomic.Int64 // the outage lasts until so many requests have failed
	bucket := &s3mock.Bucket{Intercept: func(_ string, w http.ResponseWriter, r *http.Request) bool {
		if failures.Load() <= 0 {
			return false
		}
		failures.Add(-1)
		http.NotFound(w, r)
		return true
	}}
	bucket.Start(nil)
	t.Cleanup(bucket.Close)
	s, err := store.Open(s3mock.Location, bucket.Getenv)
	if err != nil {
		t.Fatal(err)
	}
	source, r := server(t, true), &repository{t: t, location: s3mock.Location, env: bucket.Env(), store: s}
	f := r.follow([]string{address(source)})
	f.awaitPoint()
	failures.Store(8)
	source.Must("SET", "during", "1")
	wait.For(t, "the end of the outage", func() bool { return failures.Load() <= 0 })
	f.awaitPoint()
	f.stop()
	if keys := r.keysAt(); keys != "during" {
		t.Errorf("keys: %s", keys)
	}
}
