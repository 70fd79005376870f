package ingest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/base/vfs"
	"kvorum/client"
)

// Replay executes a log in a temporary server, and writes the result to an RDB file in the directory for temporary files. It returns the
// number of keys in each database. No key expires, and a command that fails is an error. progress gets the bytes of the log.
// After an *UncertainError the file and the numbers are complete.
func (l *Log) Replay(ctx context.Context, path string, progress func(done, total int64)) (keys map[int]int64, err error) {
	l.progress = progress
	// An incremental fsync would drop the file from the page cache, and the caller reads it next.
	p, err := l.load(ctx, "--import-mode", "yes", "--rdbcompression", "no", "--rdb-save-incremental-fsync", "no", "--loglevel", "warning")
	if err != nil {
		return nil, cmp.Or(ctx.Err(), errors.New(strings.TrimLeft(strings.TrimPrefix(err.Error(), errNotLoaded), " ")))
	}
	info, err := p.save(ctx)
	if err == nil {
		err = vfs.OS{}.Rename(filepath.Join(p.dir, "dump.rdb"), path)
	}
	if errClose := p.Close(); err == nil {
		err = errClose
	}
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w\n%s", err, p.reason())
	}
	if n := info.Persistence.UncertainWrites; err == nil && n > 0 {
		err = &UncertainError{n, p.reason()}
	}
	return info.Databases, cmp.Or(ctx.Err(), err)
}

// save has the server write its RDB file, and returns its INFO.
func (p *Private) save(ctx context.Context) (nodeinfo.Status, error) {
	c, err := client.Dialer{Timeout: time.Minute}.Dial(ctx, p.Host)
	if err != nil {
		return nodeinfo.Status{}, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	c.WaitForReplies()
	info, err := client.AskStatus(c.Do, "kvorum", "keyspace")
	if err != nil {
		return nodeinfo.Status{}, err
	}
	if failed := info.Persistence.SkippedWrites; failed > 0 {
		return nodeinfo.Status{}, fmt.Errorf("%d commands have failed:", failed)
	}
	_, err = c.Call("SAVE")
	return info, err
}
