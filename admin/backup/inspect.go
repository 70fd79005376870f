package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
)

// inspector reads objects to find what a restore would fail at, as far as that is possible without a replay.
type inspector struct {
	Repository
	read  func(name string, content []byte, err error) // gets each object, or why it is damaged or missing
	found func(f flaw, why error)
}

// base inspects a complete base. Its error, like that of segments, says that the store fails.
func (in inspector) base(ctx context.Context, b *base) error {
	r, w := io.Pipe()
	checked := make(chan error)
	go func() {
		_, err := checkRDB(r)
		_ = r.Close() // never fails
		checked <- err
	}()
	var damage error
	err := in.fetch(ctx, b.names(), func(name string, content []byte, err error) error {
		in.read(name, content, err)
		damage = cmp.Or(damage, err)
		if damage == nil {
			_, _ = w.Write(content) // fails when the check has ended
		}
		return stoppingError(err)
	})
	_ = w.Close() // never fails
	if why := cmp.Or(damage, <-checked); why != nil && err == nil {
		in.found(b.flaw(), why)
	}
	return err
}

// segments inspects the segments among some objects, and only reads the others.
func (in inspector) segments(ctx context.Context, names []string) error {
	return in.fetch(ctx, names, func(name string, content []byte, err error) error {
		in.read(name, content, err)
		s, ok := parseSegment(name)
		if !ok || stoppingError(err) != nil {
			return stoppingError(err)
		}
		f := flaw{s.id, s.span, s.time}
		if err == nil {
			f.span, err = unknownCommands(s.from, content)
		}
		if err != nil && f.from < f.to {
			in.found(f, err)
		}
		return nil
	})
}

// unknownCommands returns the span from the first to the last command that a restore cannot execute, and an error if there is one.
func unknownCommands(offset int64, stream []byte) (unknown span, why error) {
	var split splitter
	for {
		size, args, err := split.next(stream)
		if err != nil {
			return unknown.extend(span{offset, offset + int64(len(stream))}), err
		}
		if args == nil {
			return unknown, why
		}
		if !isKnown(args) {
			unknown = unknown.extend(span{offset, offset + int64(size)})
			why = fmt.Errorf("the stream has the unknown command %.40q", args[0])
		}
		offset, stream = offset+int64(size), stream[size:]
	}
}

// inspection is the objects of a plan.
type inspection struct {
	base     *base
	segments []string
}

// inspections returns the objects of those shards that have a plan. They do not refer to the catalog.
func (x *index) inspections(shards []shard) (list []inspection) {
	for _, s := range shards {
		p := x.plan(s.position)
		if p == nil {
			continue
		}
		objects := inspection{base: &base{baseID: p.base.baseID, parts: p.base.parts}}
		for _, part := range x.slices(p.pieces) {
			objects.segments = append(objects.segments, part.of.name())
		}
		list = append(list, objects)
	}
	return list
}

func (in inspector) all(ctx context.Context, list []inspection) error {
	for _, objects := range list {
		if err := in.base(ctx, objects.base); err != nil {
			return err
		}
		if err := in.segments(ctx, objects.segments); err != nil {
			return err
		}
	}
	return nil
}
