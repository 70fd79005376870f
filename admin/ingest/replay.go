package ingest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/base/vfs"
	"kvorum/client"
	"kvorum/data/rdb"
)

const (
	exitWithin = 500 * time.Millisecond
	// compressedAux is the aux field in which persist/rdbfile tells the memory of a server with value-compression.
	compressedAux = "kvorum-compressed-mem"
)

// ErrCommandsFailed says that commands of an AOF have replied with errors.
var ErrCommandsFailed = errors.New("commands have failed")

// Replay executes an AOF in a temporary server, and writes the result to an RDB file in the directory for temporary files. It returns the
// server's status. No key expires, and a command that fails is an error. progress gets the bytes of the AOF.
// After an *UncertainError the file and the status are complete.
func (l *AOF) Replay(ctx context.Context, path string, progress func(done, total int64)) (nodeinfo.Status, error) {
	l.progress = progress
	// An incremental fsync would drop the file from the page cache, and the caller reads it next.
	args := append(l.compression(), "--import-mode", "yes", "--rdbcompression", "no", "--rdb-save-incremental-fsync", "no", "--loglevel", "warning")
	p, err := l.load(ctx, args...)
	if err != nil {
		return nodeinfo.Status{}, cmp.Or(ctx.Err(), errors.New(strings.TrimLeft(strings.TrimPrefix(err.Error(), errNotLoaded), " ")))
	}
	info, err := p.save(ctx, l.MayFail)
	if err != nil && ctx.Err() == nil {
		select { // a killed server's connections end before its exit status is known
		case <-p.done:
		case <-time.After(exitWithin):
		}
	}
	if err == nil {
		err = vfs.OS{}.Rename(filepath.Join(p.dir, "dump.rdb"), path)
	}
	if errClose := p.Close(); err == nil {
		err = errClose
	}
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w\n%s", err, p.reason())
	}
	if n := info.Persistence.UncertainWrites + info.Persistence.SkippedWrites; err == nil && n > 0 {
		err = &UncertainError{n, p.reason()}
	}
	return info, cmp.Or(ctx.Err(), err)
}

// compression returns the arguments by which the server compresses values rather than exhaust the machine's memory. If the AOF's own
// server had compression on, it does so from the memory that this one used. In import-mode, maxmemory neither evicts nor stops a replay.
func (l *AOF) compression() []string {
	const least = 8 << 20
	args := []string{"--value-compression", "yes"}
	f, err := os.Open(l.Files[0])
	if err != nil {
		return args // the server reports it
	}
	defer f.Close()
	for in := rdb.NewScanner(f, false); ; {
		it, err := in.Next()
		if err != nil || it.Kind != rdb.KindAux {
			return args
		}
		if used, err := strconv.ParseInt(string(it.Text), 10, 64); err == nil && string(it.Name) == compressedAux {
			return append(args, "--maxmemory", strconv.FormatInt(max(used+used/16, least), 10))
		}
	}
}

// save has the server write its RDB file, and returns its INFO.
func (p *Private) save(ctx context.Context, mayFail bool) (nodeinfo.Status, error) {
	c, err := client.Dialer{Timeout: time.Minute}.Dial(ctx, p.Host)
	if err != nil {
		return nodeinfo.Status{}, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	c.WaitForReplies()
	info, err := client.AskStatus(c.Do, "kvorum", "keyspace", "memory")
	if err != nil {
		return nodeinfo.Status{}, err
	}
	if failed := info.Persistence.SkippedWrites; failed > 0 && !mayFail {
		return nodeinfo.Status{}, fmt.Errorf("%d %w:", failed, ErrCommandsFailed)
	}
	_, err = c.Call("SAVE")
	return info, err
}
