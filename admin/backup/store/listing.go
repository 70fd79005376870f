package store

// S3 lists 1000 names per request, each page after the one before. A large directory is listed faster by prefixes, all at once. The
// first page only suggests where to divide: the prefixes cover every number, so the order of the listing does not matter.
//
//	first page  00120 ... 00129     prefixes  1 ... 9,  01 ... 09,  000 002 ... 009,  0010 ... 0019

import (
	"context"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"
)

const digits = "0123456789"

// List implements Store.
func (b *bucket) List(ctx context.Context, dir string, see func(name string)) error {
	for token := ""; ; {
		p, err := b.listPage(ctx, dir, "", token)
		for _, name := range p.names {
			see(name)
		}
		if err != nil || p.next == "" {
			return err
		}
		token = p.next
	}
}

// page is a part of a listing.
type page struct {
	names, dirs []string
	next        string // continuation token; "" on the last page
}

func (b *bucket) listPage(ctx context.Context, prefix, delimiter, token string) (p page, err error) {
	var result minio.ListBucketV2Result
	err = b.request(ctx, func() error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		done := make(chan error, 1)
		go func() { // the SDK's call takes no context; the watchdog ends it
			var err error
			result, err = b.core.ListObjectsV2(b.name, b.prefix+prefix, "", token, delimiter, 0)
			done <- err
		}()
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if err != nil {
		return p, err
	}

	for _, o := range result.Contents {
		if !strings.HasSuffix(o.Key, "/") { // some services list directories
			p.names = append(p.names, strings.TrimPrefix(o.Key, b.prefix))
		}
	}
	for _, dir := range result.CommonPrefixes {
		if name := strings.TrimPrefix(dir.Prefix, b.prefix); name != prefix {
			p.dirs = append(p.dirs, name)
		}
	}
	if result.IsTruncated {
		p.next = result.NextContinuationToken // the SDK has checked that there is one
	}
	return p, nil
}

// ListNumbered is like s.List for objects whose names, after the last slash, begin with decimal numbers of one width. It may leave
// out others. In S3 it is much faster, and costs up to three times the requests. see is called by one goroutine at a time.
func ListNumbered(ctx context.Context, s Store, dir string, see func(name string)) error {
	if r, ok := s.(*Remote); ok {
		return r.list(ctx, opListNumbered, dir, see)
	}
	b, ok := s.(*bucket)
	if !ok {
		return s.List(ctx, dir, see)
	}
	l := &parallelListing{bucket: b, see: see, slots: make(chan struct{}, RequestsAtOnce)}
	l.ctx, l.fail = context.WithCancelCause(ctx)
	defer l.fail(nil)
	l.start(dir)
	l.running.Wait()
	return context.Cause(l.ctx)
}

type parallelListing struct {
	*bucket
	ctx     context.Context
	fail    context.CancelCauseFunc
	slots   chan struct{}
	running sync.WaitGroup

	mu  sync.Mutex
	see func(name string)
}

func (l *parallelListing) start(prefixes ...string) {
	for _, prefix := range prefixes {
		l.running.Go(func() {
			l.slots <- struct{}{}
			defer func() { <-l.slots }()
			if err := l.list(prefix); err != nil {
				l.fail(err)
			}
		})
	}
}

func (l *parallelListing) list(prefix string) error {
	p, err := l.listPage(l.ctx, prefix, "/", "")
	if parts := divide(prefix, p); parts != nil && l.canDivide(prefix, p.names[0]) {
		l.start(parts...)
		return nil
	}
	for ; err == nil; p, err = l.listPage(l.ctx, prefix, "/", p.next) {
		l.start(p.dirs...)
		l.mu.Lock()
		for _, name := range p.names {
			l.see(name)
		}
		l.mu.Unlock()
		if p.next == "" {
			break
		}
	}
	return err
}

// canDivide reports whether the service finds an object by a prefix that is no directory. Directory buckets of S3 do not.
func (l *parallelListing) canDivide(prefix, name string) bool {
	if !strings.HasSuffix(prefix, "/") {
		return true
	}
	p, err := l.listPage(l.ctx, name[:len(name)-1], "/", "")
	return err == nil && len(p.names) > 0
}

// divide returns longer prefixes that together have all numbers of a prefix, or nil if its first page suggests ten pages at most.
func divide(prefix string, first page) (parts []string) {
	if first.next == "" || len(first.dirs) > 0 || len(first.names) == 0 {
		return nil
	}
	sample := first.names[0]
	common, width := len(sample), len(sample)-len(strings.TrimLeft(strings.TrimPrefix(sample, prefix), digits))
	for _, name := range first.names {
		for !strings.HasPrefix(name, sample[:common]) {
			common--
		}
	}
	if strings.HasSuffix(prefix, "/") { // a directory's first page begins at no round number, so it says less
		common++
	}
	depth := min(common, width)
	for at := len(prefix); at < depth; at++ {
		for _, digit := range digits {
			if byte(digit) != sample[at] || at == depth-1 {
				parts = append(parts, sample[:at]+string(digit))
			}
		}
	}
	return parts
}
