package store

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/internal/s3mock"
)

// served returns a store as another process sees it.
func served(t *testing.T, s Store) Store {
	callsIn, calls := io.Pipe()
	answers, answersOut := io.Pipe()
	go func() { answersOut.CloseWithError(Serve(s, callsIn, answersOut)) }()
	t.Cleanup(func() { calls.Close() })
	return NewRemote(calls, answers, func() error { return errors.New("the process has ended") })
}

// A restore would take an older point from a partial listing, and an object that seems to be missing may be written anew.
func TestRefusedRequestIsNoSuccessAndNoMissingObject(t *testing.T) {
	objects := map[string][]byte{}
	for n := range 6 {
		objects[fmt.Sprintf("log/%d/%d", n/3, n)] = nil
	}
	direct := start(t, &s3mock.Bucket{PageSize: 2, Intercept: func(_ string, w http.ResponseWriter, r *http.Request) bool {
		query := r.URL.Query()
		refused := query.Has("continuation-token") || strings.HasPrefix(query.Get("prefix"), "log/1") || strings.HasSuffix(r.URL.Path, "/log/0/0")
		if refused {
			s3mock.Fail(w, http.StatusForbidden, "AccessDenied")
		}
		return refused
	}}, objects)
	for name, s := range map[string]Store{"direct": direct, "remote": served(t, direct)} {
		_, errGet := s.Get(t.Context(), "log/0/0")
		for request, err := range map[string]error{
			"Get":          errGet,
			"Put":          s.Put(t.Context(), "log/0/0", nil),
			"Delete":       s.Delete(t.Context(), "log/0/0"),
			"List":         s.List(t.Context(), "log/", func(string) {}),
			"ListNumbered": ListNumbered(t.Context(), s, "log/", func(string) {}),
		} {
			if err == nil || errors.Is(err, ErrMissing) {
				t.Errorf("%s %s: %v", name, request, err)
			}
		}
		if _, err := s.Get(t.Context(), "log/0/9"); !errors.Is(err, ErrMissing) {
			t.Errorf("%s Get of a missing object: %v", name, err)
		}
	}
}

// Invariant 2: a reader finds a whole object.
func TestResumedDownloadDoesNotMixTwoVersions(t *testing.T) {
	t.Parallel()
	const replacement = "abcdefghij"
	var begun atomic.Bool
	b := &s3mock.Bucket{}
	b.Intercept = func(verb string, w http.ResponseWriter, r *http.Request) bool {
		if begun.Swap(true) {
			return false
		}
		b.Answer(verb, breaking{w}, r)
		b.Answer(http.MethodPut, httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, r.URL.Path, strings.NewReader(replacement)))
		return true
	}
	if data, err := start(t, b, map[string][]byte{"a": []byte(digits)}).Get(t.Context(), "a"); err != nil || string(data) != replacement {
		t.Errorf("%q, %v", data, err)
	}
}

func TestTidyRemovesNoObjectAndNoRunningUpload(t *testing.T) {
	d, old := Directory(t.TempDir()), time.Now().Add(-2*tempAgeMax)
	const running = "log/b/" + tempPrefix + "2"
	stays := map[string]bool{"log/a/object": true, "log/a/" + tempPrefix + "1": false, running: true}
	for name := range stays {
		if err := d.Put(t.Context(), name, nil); err != nil {
			t.Fatal(err)
		}
	}
	err := filepath.WalkDir(string(d), func(path string, _ os.DirEntry, err error) error {
		if err != nil || path == d.path(running) {
			return err
		}
		return os.Chtimes(path, old, old)
	})
	if err != nil {
		t.Fatal(err)
	}
	d.Tidy("log/")
	for name, want := range stays {
		if _, err := d.Get(t.Context(), name); (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
