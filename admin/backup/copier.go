package backup

import (
	"bytes"
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"kvorum/base/slot"
	"kvorum/data/rdb"
)

// receiver takes the data from a copier.
type receiver interface {
	library(code []byte) error
	// key returns errLeftOut for a key that the receiver does not want.
	key(it *rdb.Item, value []byte) error
}

// copier gives the selected keys of the replayed shards to a receiver.
type copier struct {
	ctx context.Context
	*Restore
	Restored
	out  receiver
	step Step

	migrating slot.Set             // slots whose keys are in two shards
	exported  map[exportedKey]bool // their keys that have been copied
	strays    int                  // keys of the present shard in slots that it neither owned nor imported
	libraries map[string]string    // code by name

	matched, rejected bool // the selection has taken, and has left out, some key
}

type exportedKey struct {
	db  int
	key string
}

func newCopier(ctx context.Context, o *Restore, out receiver) *copier {
	return &copier{ctx: ctx, Restore: o, out: out, exported: map[exportedKey]bool{}, libraries: map[string]string{}}
}

func (c *copier) copyAll(title string, shards []*replayed) error {
	var total int64
	for _, s := range shards {
		imports := s.Imports.set()
		c.migrating.AddAll(&imports)
		for _, keys := range s.keys {
			total += keys
		}
	}
	c.step = c.Progress(title, total, "keys")
	defer c.step.End()
	for _, s := range shards {
		c.strays = 0
		if err := c.copyShard(s, s.Slots.set(), false); err != nil {
			return err
		}
		if c.strays > 0 && s.origin != "" {
			c.Say("Warning: %d keys of %s are left out, because other masters served their slots", c.strays, s.origin)
		}
	}
	for _, s := range shards {
		if s.Imports != nil {
			if err := c.copyShard(s, s.Imports.set(), true); err != nil {
				return err
			}
		}
	}
	return nil
}

// missesAll reports whether the selection has matched no key although there may be some, as after a typing error. That is not so
// for an empty backup, nor for the slots of an empty shard. skipped says that some shards were not read.
func (c *copier) missesAll(skipped bool) bool {
	byName := c.Patterns != nil && !slices.Contains(c.Patterns, "*")
	return !c.matched && (c.rejected || skipped && byName)
}

// copyShard copies the keys that a shard has in some slots. imports says that another shard owns them, which has been copied.
func (c *copier) copyShard(s *replayed, slots slot.Set, imports bool) error {
	f, err := os.Open(s.path)
	if err != nil {
		return err
	}
	defer f.Close()
	in, now := rdb.NewScanner(f, true), time.Now().UnixMilli()
	for n := 0; ; n++ {
		it, err := in.Next()
		if err != nil || it.Kind == rdb.KindEnd {
			return err
		}
		if it.Kind == rdb.KindFunction && !c.Partial() && !imports {
			err = c.library(it.Text)
		}
		if n%1024 == 0 && err == nil {
			err, now = c.ctx.Err(), time.Now().UnixMilli()
		}
		if err != nil {
			return err
		}
		if it.Kind != rdb.KindKey {
			continue
		}
		value, from, large := it.Value, in.Offset(), it.Large()
		if err := in.PassLarge(it); err != nil {
			return err
		}
		if !imports {
			c.step.Add(1)
		}
		if !c.selects(it) {
			c.rejected = true
			continue
		}
		if !c.takes(it, &slots) {
			continue
		}
		c.matched = true
		if it.Expiry >= 0 && it.Expiry <= now {
			c.Expired++
			continue
		}
		if large {
			value = make([]byte, in.Offset()-from)
			if _, err := f.ReadAt(value, from); err != nil {
				return err
			}
		}
		switch err := c.out.key(it, value); {
		case err == nil:
			c.Keys++
		case !errors.Is(err, errLeftOut):
			return err
		}
	}
}

// takes reports whether the point has a key of a shard. The owners of slots are asked first.
func (c *copier) takes(it *rdb.Item, slots *slot.Set) bool {
	switch s := slot.Of(it.Key); {
	case !slots.Has(s):
		if !c.migrating.Has(s) {
			c.strays++
		}
		return false
	case c.migrating.Has(s):
		key := exportedKey{it.DB, string(it.Key)}
		first := !c.exported[key]
		c.exported[key] = true
		return first
	}
	return true
}

// library copies a function library, unless another shard has had one of that name.
func (c *copier) library(code []byte) error {
	name := libraryName(code)
	if first, known := c.libraries[name]; known {
		if first != string(code) {
			c.Say("The shards had different versions of the function library %s; that of the first one is restored", name)
		}
		return nil
	}
	c.libraries[name] = string(code)
	return c.out.library(code)
}

// libraryName returns the name in the first line of a library: #!lua name=NAME.
func libraryName(code []byte) string {
	line, _, _ := bytes.Cut(code, []byte("\n"))
	for word := range bytes.FieldsSeq(line) {
		if option, name, _ := bytes.Cut(word, []byte("=")); is(option, "name") {
			return string(bytes.Trim(name, `"'`))
		}
	}
	return string(line)
}
