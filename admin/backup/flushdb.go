package backup

// A FLUSHDB does not name its database. That is the one of the last SELECT before it, anywhere since the base.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// limitToFlushed limits the undoing of a FLUSHDB to its database, unless the user has named databases. In the others, the keys that
// were deleted since would return. A full restore, and a file, get all databases.
func (x *index) limitToFlushed(ctx context.Context, o *Restore) error {
	if !o.BeforeFlush || !o.Partial() || o.To == nil || o.Databases != nil {
		return nil
	}
	f, err := x.chooseFlush(ctx, o.When)
	if err != nil || f.segments[0].flush == "flushall" {
		return err
	}
	var flushed []int
	for _, s := range f.segments {
		databases, err := x.flushedBy(ctx, s, o.Progress)
		if err != nil {
			return fmt.Errorf("cannot tell which database the %s has emptied: %w. Name it with --databases", f.Command, err)
		}
		if databases == nil {
			return nil
		}
		flushed = append(flushed, databases...)
	}
	slices.Sort(flushed)
	o.Databases = slices.Compact(flushed)
	o.Say("Only database %s was flushed, and is restored. --databases chooses others", strings.Trim(fmt.Sprint(o.Databases), "[]"))
	return nil
}

// flushedBy returns the databases that the flushes of a segment have emptied, or nil for all.
func (x *index) flushedBy(ctx context.Context, s segment, progress Progress) (databases []int, err error) {
	db, err := x.selectedAt(ctx, s.start(), progress)
	if err != nil {
		return nil, err
	}
	all := false
	err = x.eachCommand(ctx, []slice{{s, s.span}}, hiddenStep{}, func(args [][]byte, _ []byte) error {
		noteSelect(args, &db)
		all = all || is(args[0], "flushall")
		if is(args[0], "flushdb") {
			databases = append(databases, db)
		}
		return nil
	})
	if all {
		return nil, err
	}
	return databases, err
}

// selectedAt returns the database that is selected at a position of a stream. It reads backwards: with several databases in use, a SELECT is near.
func (x *index) selectedAt(ctx context.Context, at position, progress Progress) (int, error) {
	const (
		segmentsAtOnce = 64
		unknown        = -1
	)
	p := x.plan(at)
	if p == nil {
		return 0, errors.New("a part of the stream before it is missing")
	}
	stream := x.slices(p.pieces)
	step := progress("Finding the flushed database", int64(len(stream)), "objects")
	defer step.End()
	for end := len(stream); end > 0; end -= segmentsAtOnce {
		db := unknown
		err := x.eachCommand(ctx, stream[max(end-segmentsAtOnce, 0):end], step, func(args [][]byte, _ []byte) error {
			noteSelect(args, &db)
			return nil
		})
		if err != nil || db != unknown {
			return db, err
		}
	}
	head, err := x.get(ctx, p.base.names()[0])
	if err != nil {
		return 0, err
	}
	db, err := streamDB(bytes.NewReader(head))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(db)
}

// noteSelect sets db if a command is a SELECT.
func noteSelect(args [][]byte, db *int) {
	if len(args) == 2 && is(args[0], "select") {
		*db, _ = strconv.Atoi(string(args[1])) // a master has executed it
	}
}
