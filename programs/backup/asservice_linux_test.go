package backup

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/admin/backup/store"
)

func TestMain(m *testing.M) {
	if os.Args[0] == "kvorum" {
		os.Exit(Main(os.Args[2:], os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

// startS3 starts a bucket with a private CA, in which each object has its own path as the content. It returns a service's variables.
func startS3(t *testing.T) Environment {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		switch {
		case r.URL.Query().Has("list-type"):
			fmt.Fprint(w, "<ListBucketResult><Contents><Key>shop/points/1</Key></Contents></ListBucketResult>")
		case strings.HasSuffix(r.URL.Path, "/missing"):
			http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
		case strings.HasSuffix(r.URL.Path, "/busy"):
			http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
		default:
			fmt.Fprint(w, r.URL.Path)
		}
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)

	ca, err := os.CreateTemp("/tmp", "kvorum-ca-") // the directories of tests are closed to other users
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.Remove(ca.Name()) })
	if err := errors.Join(pem.Encode(ca, &pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), ca.Chmod(0o644), ca.Close()); err != nil {
		t.Fatal(err)
	}
	return Environment{"AWS_ENDPOINT_URL": s.URL, "AWS_REGION": "us-east-1", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret",
		"SSL_CERT_FILE": ca.Name()}
}

func openAsService(t *testing.T, e Environment) store.Store {
	s, release, err := e.OpenAsService("s3://backups/shop")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return s
}

func TestRequestsHaveTheVariablesOfTheService(t *testing.T) {
	s, ctx := openAsService(t, startS3(t)), t.Context()
	var all sync.WaitGroup
	for i := range store.RequestsAtOnce {
		all.Go(func() {
			if data, err := s.Get(ctx, fmt.Sprint(i)); string(data) != fmt.Sprint("/backups/shop/", i) {
				t.Errorf("object %d: %q, %v", i, data, err)
			}
		})
	}
	all.Wait()
	var listed string
	if err := store.ListNumbered(ctx, s, "points/", func(name string) { listed += name }); err != nil || listed != "points/1" {
		t.Errorf("listed %q, %v", listed, err)
	}
	if _, err := s.Get(ctx, "missing"); !errors.Is(err, store.ErrMissing) {
		t.Errorf("a missing object: %v", err)
	}

	untilNotice, cancel := context.WithCancel(ctx)
	defer cancel()
	if _, err := s.Get(store.WithObserver(untilNotice, store.Observer{Notice: func(string) { cancel() }}), "busy"); !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled request: %v", err)
	}
	brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	if _, err := s.Get(brief, "busy"); !errors.Is(err, store.ErrOutage) {
		t.Errorf("an outage: %v", err)
	}
}

func TestRequestsHaveNothingOfTheCaller(t *testing.T) {
	e := startS3(t)
	fails := func(reason string) {
		t.Helper()
		if _, err := openAsService(t, e).Get(t.Context(), "1"); !strings.Contains(fmt.Sprint(err), reason) || errors.Is(err, store.ErrOutage) {
			t.Errorf("have %v, want a lasting error with %q", err, reason)
		}
	}
	if os.Geteuid() == 0 {
		if err := os.Chmod(e["SSL_CERT_FILE"], 0o600); err != nil {
			t.Fatal(err)
		}
		fails("unknown authority")
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	delete(e, "AWS_SECRET_ACCESS_KEY")
	fails("S3 needs the variables")
}
