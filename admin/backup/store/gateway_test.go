package store

import (
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"kvorum/internal/s3mock"
)

func TestRequestsOutlastAGatewayWithoutARoute(t *testing.T) {
	t.Parallel()
	for _, failures := range []int64{1, 2} { // the listing that follows the first one succeeds, or fails too
		var left atomic.Int64
		s := start(t, &s3mock.Bucket{Intercept: func(_ string, w http.ResponseWriter, r *http.Request) bool {
			fails := left.Add(-1) >= 0
			if fails {
				http.NotFound(w, r)
			}
			return fails
		}}, map[string][]byte{"d/a": []byte("x")})
		failing := func() Store { left.Store(failures); return s }
		var names []string
		data, err := failing().Get(t.Context(), "d/a")
		err = errors.Join(err, failing().Put(t.Context(), "d/b", data), failing().Delete(t.Context(), "d/a"),
			failing().List(t.Context(), "d/", func(name string) { names = append(names, name) }))
		if err != nil || string(data) != "x" || fmt.Sprint(names) != "[d/b]" {
			t.Errorf("%v, %q, %v", err, data, names)
		}
	}
}

func TestObjectIsMissingBehindAGatewayWithItsOwnErrorPage(t *testing.T) {
	s := start(t, &s3mock.Bucket{Intercept: func(verb string, w http.ResponseWriter, r *http.Request) bool {
		if verb != "LIST" {
			http.NotFound(w, r)
		}
		return verb != "LIST"
	}}, map[string][]byte{"ab": nil})
	if _, err := s.Get(t.Context(), "a"); err != ErrMissing {
		t.Error(err)
	}
	if err := s.Delete(t.Context(), "a"); err != nil {
		t.Error(err)
	}
}
