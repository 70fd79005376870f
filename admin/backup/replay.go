package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"

	"kvorum/admin/ingest"
	"kvorum/base/nodeinfo"
	"kvorum/data/rdb"
	"kvorum/resp"
)

// replayed is the data of a shard at its position.
type replayed struct {
	shard
	path   string          // of an RDB file
	keys   map[int]int64   // by database; also those that the point does not take from this shard
	memory nodeinfo.Memory // of the temporary server
	origin string          // the user's file; "" for a repository
}

// replay turns the base and the segments of a shard into an AOF in dir, and has a temporary server make an RDB file of it.
func (x *index) replay(ctx context.Context, s shard, dir, title string, o *Restore) (*replayed, error) {
	p := x.plan(s.position)
	if p == nil {
		return nil, errNoPlan(s)
	}
	stream := x.slices(p.pieces)
	files := []string{filepath.Join(dir, "base.rdb"), filepath.Join(dir, "stream.aof")}
	step := o.Progress("Downloading "+title, p.base.parts+int64(len(stream)), "objects")
	err := writeFile(files[0], func(w io.Writer) error { return x.copyBase(ctx, p.base, w, step) })
	if err == nil {
		err = writeFile(files[1], func(w io.Writer) error { return x.copyStream(ctx, files[0], stream, w, step) })
	}
	step.End()
	if err != nil {
		return nil, err
	}
	r, err := o.execute(ctx, &ingest.AOF{Files: files, Arguments: filterArguments(s.Filters)}, s, "master "+s.Master, dir, title)
	if err != nil {
		return nil, err
	}
	return r, errors.Join(os.Remove(files[0]), os.Remove(files[1]))
}

// execute has a temporary server make an RDB file in dir of a shard's AOF. name stands for the shard in messages.
func (o *Restore) execute(ctx context.Context, log *ingest.AOF, s shard, name, dir, title string) (*replayed, error) {
	step := o.Progress("Replaying "+title, 0, "bytes")
	defer step.End()
	debug.FreeOSMemory() // the buffers of the download
	path := filepath.Join(dir, "data.rdb")
	log.DropSearchIndexes = o.DropSearchIndexes
	info, err := log.Replay(ctx, path, step.Set)
	switch uncertain := errors.As(err, new(*ingest.UncertainError)); {
	case uncertain && !o.AllowDifferences:
		return nil, fmt.Errorf("%s: %w\nAdd --allow-differences to restore these data anyway", name, err)
	case uncertain:
		o.Say("Warning: %s: %v", name, err)
	case err != nil:
		return nil, fmt.Errorf("the data of %s cannot be replayed: %w", name, err)
	}
	return &replayed{shard: s, path: path, keys: info.Databases, memory: info.Memory}, nil
}

func writeFile(path string, fill func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 1<<20)
	err = fill(w)
	if err == nil {
		err = w.Flush()
	}
	return cmp.Or(err, f.Close())
}

func (x *index) copyBase(ctx context.Context, b *base, w io.Writer, step Step) error {
	return x.fetch(ctx, b.names(), func(_ string, content []byte, err error) error {
		if err == nil {
			_, err = w.Write(content)
		}
		step.Add(1)
		return err
	})
}

// copyStream writes the commands that follow a base and change data.
func (x *index) copyStream(ctx context.Context, basePath string, list []slice, w io.Writer, step Step) error {
	base, err := os.Open(basePath)
	if err != nil {
		return err
	}
	defer base.Close()
	db, err := streamDB(base)
	if err != nil {
		return err
	}
	if _, err := w.Write(resp.AppendCommandStrings(nil, "SELECT", db)); err != nil {
		return err
	}
	return x.eachCommand(ctx, list, step, func(args [][]byte, raw []byte) error {
		if changesNoData(args) {
			return nil
		}
		_, err := w.Write(raw)
		return err
	})
}

// eachCommand calls take for the commands in some slices of a stream, with borrowed bytes.
func (x *index) eachCommand(ctx context.Context, list []slice, step Step, take func(args [][]byte, raw []byte) error) error {
	var names []string
	for _, s := range list {
		names = append(names, s.of.name())
	}
	var split splitter
	return x.fetch(ctx, names, func(name string, content []byte, err error) error {
		if err != nil {
			return err
		}
		s := list[0]
		list = list[1:]
		for in := content[s.from-s.of.from : s.to-s.of.from]; len(in) > 0; {
			size, args, err := split.next(in)
			if err == nil && args == nil && size < len(in) {
				err = errors.New("a position is in the middle of a command")
			}
			if err != nil {
				return &objectError{name, err}
			}
			if args != nil {
				if err := take(args, bytes.TrimLeft(in[:size], "\r\n")); err != nil {
					return err
				}
			}
			in = in[size:]
		}
		step.Add(1)
		return nil
	})
}

// streamDB returns the database that is selected in the stream at a base. A replica passes on its master's stream, without a SELECT.
func streamDB(base io.Reader) (string, error) {
	for in := rdb.NewScanner(base, false); ; {
		it, err := in.Next()
		switch {
		case err != nil:
			return "", fmt.Errorf("the base cannot be read: %w", err)
		case it.Kind == rdb.KindAux && string(it.Name) == "repl-stream-db" && !slices.Contains(it.Text, '-'):
			return string(it.Text), nil
		case it.Kind == rdb.KindSelect || it.Kind == rdb.KindKey || it.Kind == rdb.KindEnd:
			return "0", nil
		}
	}
}
