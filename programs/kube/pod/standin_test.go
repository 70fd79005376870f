package pod

import (
	"context"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/base/logx"
	"kvorum/internal/wait"
)

// The label goes although the API server fails at first, and goes again when a late request has brought it back.
func TestLabelOfTheStandInIsRemovedAgainAndAgain(t *testing.T) {
	var requests atomic.Int32
	var labelled atomic.Bool
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a short body removes no label
		if requests.Add(1) <= 2 {
			w.WriteHeader(http.StatusGatewayTimeout)
		} else if r.URL.Path == "/api/v1/namespaces/n/pods/replicas-0" && string(body) == `{"metadata":{"labels":{"kvorum/master":null}}}` {
			labelled.Store(false)
		}
		_, _ = io.WriteString(w, "{}") // the client reports a reply that is cut off
	}))
	defer api.Close()
	dir := t.TempDir() + "/"
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})
	if err := errors.Join(os.WriteFile(dir+"ca.crt", ca, 0o600), os.WriteFile(dir+"token", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	h := &standIn{
		set: &set{name: "replicas"}, log: logx.New(logx.Options{Level: logx.LevelWarning}),
		api: &kubernetes{address: api.Listener.Addr().String(), namespace: "n", account: dir},
	}
	ending, end := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer end()
	running.Go(func() { h.keepUnlabelled(ending, time.Millisecond, time.Millisecond) })
	for range 2 {
		labelled.Store(true)
		wait.For(t, "the removal of the label", func() bool { return !labelled.Load() })
	}
}
