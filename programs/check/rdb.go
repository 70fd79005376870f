// Package check checks the files of servers. It is the programs kvorum check-rdb and check-aof,
// which can also be called redis-check-rdb and redis-check-aof. They print what Redis's tools
// print, line by line. Scripts can use the exit status: 0 when the file is valid, 1 when it is
// damaged or cannot be read.
//
// check-rdb reads the whole file as a server does that loads it, with all checks of package rdb,
// but keeps nothing in memory and changes nothing. check-aof finds where the commands of an AOF
// begin and end, without regard to their meaning. If told to, it cuts the damaged end of the last
// file; no server may use the file meanwhile.
package check

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"kvorum/admin/hidden"
	"kvorum/base/quote"
	"kvorum/base/usage"
	"kvorum/base/vfs"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/hash"
	"kvorum/data/rdb"
)

const (
	rdbUsage = "Usage: %s <rdb-file-name>\n       %s --report [--json] [--top <count>] <rdb-file-name>\n"
	rdbHelp  = rdbUsage + `
Reads an RDB file as a server does, and says whether it is valid. The exit status
is 1 if it is damaged. --report tells how many keys of each type the file has, and
which ones are the largest.

examples:
  %[1]s --report dump.rdb
`
)

// asksForHelp reports whether the words behind the name of a program are only the wish for an explanation.
func asksForHelp(args []string) bool {
	return len(args) == 1 && usage.IsHelp(args[0])
}

// takeFile applies the options among args, and returns the one other word, which names a file. As for the tools of Redis, that name may
// begin with a dash. It is "" after a wrong command line.
func takeFile[T any](settings *T, rows []usage.Setting[T], args []string) (file string, err error) {
	var words []string
	for _, arg := range args { // --fix=FILE is two words, too
		name, value, assigned := usage.CutAssignment(arg)
		words = append(words, name)
		if assigned {
			words = append(words, value)
		}
	}
	for {
		words, err = usage.Take(settings, []usage.Group[T]{{Rows: rows}}, words)
		if errors.As(err, new(usage.BadOption)) {
			_, err = os.Stat(words[0])
		}
		switch {
		case err != nil:
			return "", err
		case len(words) == 0:
			return file, nil
		case file != "":
			return "", nil
		}
		file, words = words[0], words[1:]
	}
}

// RDB is the program check-rdb: name is how it was called, args are the words after the name. It
// returns the exit status.
func RDB(name string, args []string, version string, out, problems io.Writer) int {
	o := options{top: topDefault}
	file, _ := takeFile(&o, rdbOptions, args) // all mistakes get the same message
	switch {
	case asksForHelp(args):
		fmt.Fprintf(out, rdbHelp, name, name)
		return 0
	case len(args) == 1 && (args[0] == "-v" || args[0] == "--version"):
		fmt.Fprintf(out, "%s %s\n", name, version)
		return 0
	case file == "", !o.report && (o.json || o.top != topDefault):
		fmt.Fprintf(problems, rdbUsage, name, name)
		return 1
	}
	f, err := vfs.OS{}.Open(file)
	if err != nil {
		fmt.Fprintf(problems, "Cannot open file %s: %s\n", file, errors.Unwrap(err))
		return 1
	}
	w := bufio.NewWriter(out)
	c := &rdbCheck{out: w, trouble: w, nowMs: time.Now().UnixMilli()}
	if o.report {
		c.out, c.report = bufio.NewWriter(io.Discard), newReport(o.top)
	}
	size, err := f.Size()
	right := err == nil && c.run(file, io.NewSectionReader(f, 0, size))
	if o.report && right {
		err = c.report.write(w, o.json)
	}
	if err = errors.Join(err, w.Flush(), f.Close()); err != nil {
		fmt.Fprintln(problems, err)
		return 1
	}
	if !right {
		return 1
	}
	return 0
}

// Contents is what an RDB file has.
type Contents struct {
	Keys          int64
	Lacking       int64 // keys of types that kvorum does not have: a server loads the file only with rdb-skip-unreadable-keys
	SearchIndexes bool  // a server loads the file only with rdb-drop-search-indexes
	Bytes         int64 // memory of the unexpired keys and their values, uncompressed and without the tables of the keyspace
}

// Sound reads a whole RDB file as check-rdb does and reports whether it is valid; what is damaged goes to problems.
// see gets each key that is no copy from a slot migration.
func Sound(file string, problems io.Writer, see Visitor) (found Contents, right bool, err error) {
	f, err := vfs.OS{}.Open(file)
	if err != nil {
		return found, false, err
	}
	w := bufio.NewWriter(problems)
	c := &rdbCheck{out: bufio.NewWriter(io.Discard), trouble: w, nowMs: time.Now().UnixMilli(), see: see}
	size, err := f.Size()
	right = err == nil && c.run(file, io.NewSectionReader(f, 0, size))
	return Contents{c.keys, c.lacking, c.indexes, c.bytes}, right, errors.Join(err, w.Flush(), f.Close())
}

// Visitor gets a key, and a function that reports whether the key still exists at a Unix time. A hash expires with its last field.
type Visitor func(key []byte, livesAt func(ms int64) bool)

// rdbCheck is one check of one file.
type rdbCheck struct {
	out                    *bufio.Writer // progress and results; nowhere with --report
	trouble                *bufio.Writer // errors and what follows them are printed here
	nowMs                  int64
	scan                   *rdb.Scanner
	keys, expires, expired int64
	damaged                int64 // keys that cannot be read, while the next key can be found
	lacking                int64 // keys of types that kvorum does not have
	ambiguous              int64 // streams that newer servers cannot read in the form that kvorum writes
	copies                 int64 // keys that another node served, of slots that were being migrated
	bytes                  int64 // see Contents
	indexes                bool  // the file has search indexes
	hidden                 hidden.Slots
	err                    error   // the first error
	report                 *report // nil without --report
	see                    Visitor // may be nil
}

func (c *rdbCheck) say(format string, args ...any) {
	fmt.Fprintf(c.out, "[offset %d] "+format+"\n", append([]any{c.scan.Offset()}, args...)...)
}

// run checks the file and prints the result. Redis's tool ends at the first error; run then goes
// on and lists all damaged keys, as long as it can find the next key.
func (c *rdbCheck) run(name string, src *io.SectionReader) (right bool) {
	c.scan = rdb.NewScanner(src, true)
	c.scan.SetSize(src.Size())
	c.say("Checking RDB file %s", name)
	arena := mem.NewArena()
	defer arena.Close()
	builder := rdb.Builder{Limits: rdb.DefaultLimits(), NowMs: c.nowMs}
	for {
		it, err := c.scan.Next()
		if err != nil {
			if _, _, in := c.scan.Broken(); in {
				c.keys++
			}
			c.stop(err)
			return false
		}
		if it.Kind == rdb.KindEnd {
			if c.damaged > 0 {
				c.listed("all other keys can be read")
				return false
			}
			c.end()
			return true
		}
		if err = c.item(&builder, arena, it); err == nil {
			continue
		}
		c.damage(it, err)
		if it.Value != nil {
			continue
		}
		if err := c.scan.PassLarge(it); err != nil {
			c.stop(err)
			return false
		}
	}
}

// damage prints that a key cannot be read, and why.
func (c *rdbCheck) damage(it *rdb.Item, err error) {
	if c.err == nil {
		c.err = err
		c.explain()
	}
	c.damaged++
	fmt.Fprintf(c.out, "[damaged] key %s of database %d (%s) at byte %d: %s\n", quote.Printable(string(it.Key)), it.DB, it.TypeName(), it.At, rdb.Reason(err))
}

// lack prints that kvorum does not have the type of a key. The file is valid nevertheless.
func (c *rdbCheck) lack(it *rdb.Item, err error) {
	c.lacking++
	if c.err == nil {
		c.say("Key %s of database %d cannot be loaded: %s", quote.Printable(string(it.Key)), it.DB, rdb.Reason(err))
	}
}

// warnOfStream names a stream with an ambiguous listpack entry. Other types are written in a form that all servers read.
func (c *rdbCheck) warnOfStream(it *rdb.Item) {
	c.ambiguous++
	if c.err == nil {
		c.say("Stream %s of database %d has a field or value of 16378, 2097146 or 268435450 bytes", quote.Printable(string(it.Key)), it.DB)
	}
}

// stop prints an error after which no further key can be found.
func (c *rdbCheck) stop(err error) {
	switch {
	case c.err == nil:
		c.err = err
		c.explain()
	case errors.Is(err, rdb.ErrSum):
		c.listed("all other keys can be read, but the checksum of the file is wrong")
	default:
		c.listed(fmt.Sprintf("nothing can be read after byte %d: %s", c.scan.Offset(), rdb.Reason(err)))
	}
}

// listed prints the line that ends the list of damaged keys.
func (c *rdbCheck) listed(rest string) {
	fmt.Fprintf(c.out, "[damaged] %d of %d keys; %s\n", c.damaged, c.keys, rest)
}

func (c *rdbCheck) item(b *rdb.Builder, arena *mem.Arena, it *rdb.Item) error {
	switch {
	case it.Kind != rdb.KindKey && c.err != nil: // after an error only keys are listed
	case it.Kind == rdb.KindAux:
		c.hidden.Note(it)
		c.say("AUX FIELD %s = '%s'", it.Name, it.Text)
	case it.Kind == rdb.KindSelect:
		c.say("Selecting DB ID %d", it.DB)
	case it.Kind == rdb.KindModule && it.SearchIndexes:
		c.indexes = true
		c.say("MODULE AUX for: %s (search indexes: a server loads the file only with rdb-drop-search-indexes yes)", it.Name)
	case it.Kind == rdb.KindModule:
		c.say("MODULE AUX for: %s", it.Name)
	case it.Kind == rdb.KindKey:
		c.keys++
		if c.hidden.Hides(it.Key) {
			c.copies++
		}
		if it.Expiry >= 0 {
			c.expires++
			if it.Expiry < c.nowMs {
				c.expired++
			}
		}
		from := it.At
		err := c.value(b, arena, it)
		if err == nil && c.report != nil {
			c.report.add(it, c.scan.Offset()-from, c.nowMs)
		}
		return err
	}
	return nil
}

// value builds the value of a key, to check it, and frees it again.
func (c *rdbCheck) value(b *rdb.Builder, arena *mem.Arena, it *rdb.Item) error {
	before := arena.UsedBytes()
	var rec mem.Handle
	var err error
	if it.Large() {
		rec, err = b.BuildLarge(c.scan, arena, it, 0)
	} else {
		rec, err = b.Build(arena, it, 0)
	}
	if c.see != nil && !c.hidden.Hides(it.Key) {
		if it.Expiry < 0 || it.Expiry >= c.nowMs {
			c.bytes += arena.UsedBytes() - before
		}
		c.see(it.Key, func(ms int64) bool {
			if err == nil && object.Load(rec).Type() == object.Hash {
				if h := hash.OpenAt(rec, ms); h.Len() == 0 {
					return false
				}
			}
			return !errors.Is(err, rdb.ErrEmpty) && (it.Expiry < 0 || it.Expiry >= ms)
		})
	}
	switch {
	case errors.Is(err, rdb.ErrEmpty):
		return nil // a server skips an empty value too
	case errors.Is(err, rdb.ErrType):
		c.lack(it, err)
		return c.scan.PassLarge(it)
	}
	if err == nil {
		if b.Ambiguous() && object.Load(rec).Type() == object.Stream {
			c.warnOfStream(it)
		}
		object.Free(rec)
	}
	return err
}

// end prints the result for a valid file.
func (c *rdbCheck) end() {
	switch c.scan.Sum() {
	case rdb.SumRight:
		c.say("Checksum OK")
	case rdb.SumOff:
		c.say("RDB file was saved with checksum disabled: no check performed.")
	}
	c.say(`\o/ RDB looks OK! \o/`)
	c.printStats()
	if c.copies > 0 {
		fmt.Fprintf(c.out, "[info] %d keys are copies from a slot migration\n", c.copies)
	}
	if c.lacking > 0 {
		fmt.Fprintf(c.out, "[info] %d keys of types that kvorum does not have\n", c.lacking)
	}
	if c.ambiguous > 0 {
		fmt.Fprintf(c.out, "[info] %d streams that Redis 8.8 and Valkey 9.1 cannot read once kvorum has written them\n", c.ambiguous)
	}
}

func (c *rdbCheck) printStats() {
	fmt.Fprintf(c.out, "[info] %d keys read\n[info] %d expires\n[info] %d already expired\n", c.keys, c.expires, c.expired)
}

// explain prints the first error in the words of Redis's tool.
func (c *rdbCheck) explain() {
	c.out = c.trouble
	fmt.Fprintln(c.out, "--- RDB ERROR DETECTED ---")
	c.say("%s", c.problem())
	fmt.Fprintf(c.out, "[additional info] While doing: %s\n", c.scan.Doing())
	key, t, in := c.scan.Broken()
	if in {
		fmt.Fprintf(c.out, "[additional info] Reading key '%s'\n", key)
	}
	switch doing := c.scan.Doing(); {
	case doing == rdb.DoingKey || doing == rdb.DoingValue:
		fmt.Fprintf(c.out, "[additional info] Reading type %d (%s)\n", rdb.TypeNumber(t), rdb.TypeName(t))
	case c.keys == 0: // Redis's tool prints this before the first key
		fmt.Fprintf(c.out, "[additional info] Reading type 0 (%s)\n", rdb.TypeName(0))
	}
	c.printStats()
}

// problem returns Redis's message for an error, or kvorum's own if Redis has none.
func (c *rdbCheck) problem() string {
	_, t, _ := c.scan.Broken()
	switch {
	case errors.Is(c.err, rdb.ErrTruncated):
		return rdb.ErrTruncated.Error()
	case errors.Is(c.err, rdb.ErrSum):
		return rdb.ErrSum.Error()
	case errors.Is(c.err, rdb.ErrSignature):
		return rdb.ErrSignature.Error()
	case errors.Is(c.err, rdb.ErrVersion):
		return c.err.Error()
	case errors.Is(c.err, rdb.ErrType):
		return fmt.Sprintf("Invalid object type: %d", rdb.TypeNumber(t))
	}
	return "Internal error in RDB reading " + c.err.Error()
}
