package backup

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvorum/admin/backup/store"
	"kvorum/base/logx"
)

const (
	rdbEnd = "\xff\x00\x00\x00\x00\x00\x00\x00\x00" // without a checksum
	hourMs = 3_600_000
)

var errStoreFails = errors.New("the store fails")

// faulty is a store.Store in memory whose requests can fail. A listing that fails has reported half of its names.
type faulty struct {
	mu      sync.Mutex
	objects map[string][]byte
	fail    func(verb, name string) error // may be nil; mu is held
}

// newFaulty returns a repository that has only its settings, with a retention of one hour.
func newFaulty() *faulty {
	s := settings{Format: formatVersion, Generation: "g", retention: retention{KeepMs: hourMs}}
	return &faulty{objects: map[string][]byte{settingsName: sealJSON(settingsName, s)}}
}

func (s *faulty) request(verb, name string, do func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fail != nil {
		if err := s.fail(verb, name); err != nil {
			return err
		}
	}
	do()
	return nil
}

func (s *faulty) Put(_ context.Context, name string, data []byte) error {
	return s.request("PUT", name, func() { s.objects[name] = data })
}

func (s *faulty) Get(_ context.Context, name string) (data []byte, err error) {
	found := false
	err = s.request("GET", name, func() { data, found = s.objects[name] })
	if err == nil && !found {
		return nil, store.ErrMissing
	}
	return data, err
}

func (s *faulty) List(_ context.Context, dir string, see func(string)) error {
	names, err := s.names(dir), s.request("LIST", dir, func() {})
	if err != nil {
		names = names[:len(names)/2]
	}
	for _, name := range names {
		see(name)
	}
	return err
}

func (s *faulty) Delete(_ context.Context, name string) error {
	return s.request("DELETE", name, func() { delete(s.objects, name) })
}

// names returns the names of the objects in a directory, sorted.
func (s *faulty) names(dir string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.objects)), func(name string) bool { return !strings.HasPrefix(name, dir) })
}

// index lists the objects without a failure. No request may be running.
func (s *faulty) index(t *testing.T) *index {
	t.Helper()
	x, err := Repository{&faulty{objects: s.objects}}.index(t.Context(), noProgress)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// at returns a position in the stream whose ID repeats a hexadecimal digit.
func at(digit rune, offset int64) position {
	return position{strings.Repeat(string(digit), idLength), offset}
}

func newArchive(s store.Store) *archive {
	return &archive{Repository: Repository{s}, log: logx.New(logx.Options{Stdout: io.Discard}), stats: &Stats{},
		writer: "w", generation: "g", catalog: newCatalog()}
}
