package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"kvorum/admin/backup/store"
)

// Repository is the backup of one deployment.
type Repository struct{ Store store.Store }

var (
	errTaken        = errors.New("another backup process has taken the repository; give each deployment its own")
	errNewer        = errors.New("it was written by a newer version of kvorum")
	errNoRepository = errors.New("there is no backup repository at this location")
	errNoPoints     = errors.New("the repository has no recovery point yet")
)

// errMissing returns errNoRepository. For a directory, it points at the likely mistake: the backup runs on another host.
func (r Repository) errMissing() error {
	if dir, local := r.Store.(store.Directory); local {
		return fmt.Errorf("%w (%s on this machine)", errNoRepository, dir)
	}
	return errNoRepository
}

// objectError is an error about one object.
type objectError struct {
	name string
	err  error
}

func (e *objectError) Error() string { return "object " + e.name + ": " + e.err.Error() }
func (e *objectError) Unwrap() error { return e.err }

// get returns the content of an object.
func (r Repository) get(ctx context.Context, name string) ([]byte, error) {
	data, err := r.Store.Get(ctx, name)
	if err == nil {
		data, err = unseal(name, data)
	}
	if s, ok := parseSegment(name); ok && err == nil && int64(len(data)) != s.to-s.from {
		err = fmt.Errorf("it has %d bytes instead of %d", len(data), s.to-s.from)
	}
	if err != nil {
		return nil, &objectError{name, err}
	}
	return data, nil
}

// prefetchBytesMax limits the objects that are read ahead.
const prefetchBytesMax = 4 * partBytes

// contentSize returns how large the content of an object can be, or 0 for the small kinds.
func contentSize(name string) int64 {
	if strings.HasPrefix(name, baseDir) {
		return partBytes
	}
	s, _ := parseSegment(name) // empty for other names
	return s.to - s.from
}

// fetch calls take with the content of each object, or with its error, in the order of the names. An error of take ends it.
func (r Repository) fetch(ctx context.Context, names []string, take func(name string, content []byte, err error) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		content []byte
		err     error
	}
	var ahead []chan result
	var aheadBytes int64
	for i, name := range names {
		for len(ahead) < store.RequestsAtOnce && aheadBytes < prefetchBytesMax && i+len(ahead) < len(names) {
			next, done := names[i+len(ahead)], make(chan result, 1)
			ahead = append(ahead, done)
			aheadBytes += contentSize(next)
			go func() {
				content, err := r.get(ctx, next)
				done <- result{content, err}
			}()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case got := <-ahead[0]:
			ahead = ahead[1:]
			aheadBytes -= contentSize(name)
			if err := take(name, got.content, got.err); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r Repository) getJSON(ctx context.Context, name string, into any) error {
	data, err := r.get(ctx, name)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, into); err != nil {
		return &objectError{name, err}
	}
	return nil
}

func sealJSON(name string, value any) []byte {
	data, _ := json.Marshal(value) // the types have only strings and integers
	return seal(name, data)
}

// Format returns a time as all commands print it, and as --at takes it.
func Format(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

func formatMs(ms int64) string { return Format(time.UnixMilli(ms)) }
