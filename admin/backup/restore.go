package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"kvorum/base/glob"
	"kvorum/base/slot"
	"kvorum/data/rdb"
)

// Progress begins the display of a step that handles a number of things; 0 if it is not known yet.
type Progress func(title string, total int64, unit string) Step

// Step is the display of a step.
type Step interface {
	Add(done int64)
	Set(done, total int64)
	End()
}

// Restore says what is restored, and where.
type Restore struct {
	When
	To       *Deployment // nil for File
	File     string      // path of a new RDB file
	Match    string      // pattern of the keys; "" for all, and then the deployment must be empty
	Replace  bool        // keys that the deployment has are overwritten
	Progress Progress
	Say      func(format string, args ...any) // gets what the user should know, one line at a time

	DropSearchIndexes bool // a base with search indexes is accepted
	AllowDifferences  bool // so are commands whose result on the source is not known
}

// Restored counts the keys of a restore.
type Restored struct {
	Keys    int64
	Kept    int64 // the target had them, and they were not replaced
	Expired int64 // their TTL has ended since the point
}

// output takes the data of a restore.
type output interface {
	// prepare is called when all shards have been replayed.
	prepare(shards []*replayed) error
	library(code []byte) error
	// key returns errLeftOut for a key that the output does not want.
	key(it *rdb.Item, value []byte) error
	// finish completes the output, and returns how many keys it has not taken because it had them.
	finish() (kept int64, err error)
	close()
}

// errLeftOut says that a key counts neither as restored nor as kept. The output has told the user why.
var errLeftOut = errors.New("the key is left out")

// Restore restores a recovery point. It needs room for the data in the directory for temporary files, and memory for the largest shard.
func (r Repository) Restore(ctx context.Context, o Restore) (*Restored, error) {
	x, err := r.open(ctx)
	if err != nil {
		return nil, err
	}
	p, about, err := x.choose(ctx, o.When, o.Match != "")
	if err != nil {
		return nil, err
	}
	var out output
	if o.To != nil {
		out, err = newTarget(ctx, &o)
	} else {
		out, err = newRDBFile(o.File)
	}
	if err != nil {
		return nil, err
	}
	defer out.close()
	o.Say("Restoring %s", about)

	dir, err := os.MkdirTemp("", "kvorum-restore")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	var shards []*replayed
	for i, s := range p.Shards {
		own := filepath.Join(dir, strconv.Itoa(i))
		if err := os.Mkdir(own, 0o700); err != nil {
			return nil, err
		}
		data, err := x.replay(ctx, s, own, fmt.Sprintf("shard %d of %d", i+1, len(p.Shards)), &o)
		if err != nil {
			return nil, fmt.Errorf("nothing was restored: %w", err)
		}
		shards = append(shards, data)
	}
	if err := out.prepare(shards); err != nil {
		return nil, fmt.Errorf("nothing was restored: %w", err)
	}
	c := &copier{ctx: ctx, Restore: &o, out: out, exported: map[exportedKey]bool{}, libraries: map[string]string{}}
	err = c.copyAll(shards)
	if err == nil {
		c.Kept, err = out.finish()
		c.Keys -= c.Kept
	}
	if err != nil && o.To != nil {
		err = fmt.Errorf("the restore is incomplete: %w", err)
	}
	return &c.Restored, err
}

// copier gives the keys of the replayed shards to the output.
type copier struct {
	ctx context.Context
	*Restore
	Restored
	out  output
	step Step

	migrating slot.Set             // slots whose keys are in two shards
	exported  map[exportedKey]bool // the keys that their owners have
	libraries map[string]string    // code by name
}

type exportedKey struct {
	db  int
	key string
}

func (c *copier) copyAll(shards []*replayed) error {
	var total int64
	for _, s := range shards {
		imports := s.Imports.set()
		c.migrating.AddAll(&imports)
		for _, keys := range s.keys {
			total += keys
		}
	}
	c.step = c.Progress("Writing", total, "keys")
	defer c.step.End()
	for _, s := range shards {
		if err := c.copyShard(s.path, s.Slots.set(), false); err != nil {
			return err
		}
	}
	for _, s := range shards {
		if s.Imports != nil {
			if err := c.copyShard(s.path, s.Imports.set(), true); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyShard copies the keys that an RDB file has in some slots. imports says that another shard owns them, which has been copied.
func (c *copier) copyShard(path string, slots slot.Set, imports bool) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	in, pattern, now := rdb.NewScanner(f, true), []byte(c.Match), time.Now().UnixMilli()
	for n := 0; ; n++ {
		it, err := in.Next()
		if err != nil || it.Kind == rdb.KindEnd {
			return err
		}
		if it.Kind == rdb.KindFunction && c.Match == "" && !imports {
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
		if !c.takes(it, &slots, imports) || c.Match != "" && !glob.Match(pattern, it.Key) {
			continue
		}
		if it.Due >= 0 && it.Due <= now {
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

// takes reports whether the point has a key of a shard.
func (c *copier) takes(it *rdb.Item, slots *slot.Set, imports bool) bool {
	switch s := slot.Of(it.Key); {
	case !slots.Has(s):
		return false
	case imports:
		return !c.exported[exportedKey{it.DB, string(it.Key)}]
	case c.migrating.Has(s):
		c.exported[exportedKey{it.DB, string(it.Key)}] = true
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
