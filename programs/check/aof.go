package check

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"path"
	"strconv"
	"strings"
	"syscall"

	"kvorum/base/usage"
	"kvorum/base/vfs"
	"kvorum/data/aof"
	"kvorum/data/rdb"
)

const (
	aofUsage = "Usage: %s [--fix|--truncate-to-timestamp $timestamp] <file.manifest|file.aof>\n"
	aofHelp  = aofUsage + `
Checks an AOF and reports where it is corrupt. --fix truncates it there, after
asking for confirmation. --truncate-to-timestamp removes all commands after a
Unix time. No server may use the AOF meanwhile.

--print <file.aof> prints the commands of one file instead, one per line.

examples:
  %[1]s appendonlydir/appendonly.aof.manifest
`
)

var aofOptions = []usage.Setting[aofCheck]{
	usage.Row("--fix", "", "", usage.Flag(func(c *aofCheck) { c.fix, c.modes = true, c.modes+1 })),
	usage.Row("--print", "", "", usage.Flag(func(c *aofCheck) { c.prints, c.modes = true, c.modes+1 })),
	usage.Row("--truncate-to-timestamp", "N", "", func(c *aofCheck, v string) (err error) {
		c.modes++
		c.to, err = strconv.ParseInt(v, 10, 64)
		return err
	}),
}

// errStop ends the program with status 1; the reason has been printed already.
var errStop = errors.New("check: stopped")

// AOF is the program check-aof: name is how it was called, such as "redis-check-aof", args are
// the words after the name. It returns the exit status.
func AOF(name string, args []string, stdin io.Reader, stdout io.Writer) int {
	c := &aofCheck{name: name, fs: vfs.OS{}, in: bufio.NewReader(stdin), out: bufio.NewWriter(stdout), line: 1}
	defer func() { _ = c.out.Flush() }() // an error of standard output cannot be reported anywhere
	if asksForHelp(args) {
		fmt.Fprintf(c.out, aofHelp, name)
		return 0
	}
	file, err := takeFile(c, aofOptions, args)
	switch {
	case errors.As(err, new(*strconv.NumError)):
		c.say("Invalid timestamp, aborting...")
		return 1
	case file == "" || c.modes > 1:
		fmt.Fprintf(c.out, aofUsage, name)
		return 1
	}
	run := c.check
	if c.prints {
		run = c.print
	}
	if c.fix || c.to != 0 {
		release, err := c.claim(file)
		if err != nil {
			return 1
		}
		defer release()
	}
	if run(file) != nil {
		return 1
	}
	return 0
}

// aofCheck is one run of the program check-aof.
type aofCheck struct {
	name string // how the program was called
	fs   vfs.FS
	in   *bufio.Reader
	out  *bufio.Writer
	fix  bool
	to   int64 // Unix time at which the AOF is to be cut; 0 for no cut
	// line is the number of the next line. As in Redis, the count continues from file to file.
	line int64

	prints bool
	modes  int // how many options were given; they exclude each other
}

func (c *aofCheck) say(format string, args ...any) {
	fmt.Fprintf(c.out, format+"\n", args...)
}

// stop prints why the program ends.
func (c *aofCheck) stop(format string, args ...any) error {
	c.say(format, args...)
	return errStop
}

// claim keeps servers from using the AOF that a file belongs to until release is called. An AOF that
// a server has locked must not be shortened: the server would go on writing behind the old end.
func (c *aofCheck) claim(file string) (release func(), err error) {
	dir, name := path.Split(file)
	names, err := c.fs.List(path.Dir(file))
	if err != nil {
		return nil, c.cannotOpen(file, err)
	}
	for _, lock := range names {
		if log, ok := strings.CutSuffix(lock, aof.LockSuffix); !ok || !strings.HasPrefix(name, log) {
			continue
		}
		f, err := c.fs.Edit(dir + lock)
		if err != nil {
			return nil, c.cannotOpen(dir+lock, err)
		}
		if errors.Is(f.Lock(), vfs.ErrLocked) {
			_ = f.Close() // nothing was written
			return nil, c.stop("A running server uses this AOF (it holds the lock on %s): stop the server first.", dir+lock)
		}
		return func() { _ = f.Close() }, nil // nothing was written
	}
	return func() {}, nil
}

// check checks a manifest and its files, or a single log, whichever file is.
func (c *aofCheck) check(file string) error {
	manifest, err := c.isManifest(file)
	if err != nil {
		return err
	}
	if manifest {
		return c.multiPart(file)
	}
	rdb, err := c.isRDB(file)
	if err != nil {
		return err
	}
	c.say("Start checking Old-Style AOF")
	result, err := c.one(file, file, true, rdb)
	if err == nil {
		c.printResult(result, "AOF", file)
	}
	return err
}

func (c *aofCheck) cannotOpen(file string, err error) error {
	return c.stop("Cannot open file %s: %s", file, text(err))
}

// isManifest reports whether the first line that is not a comment begins with "file".
func (c *aofCheck) isManifest(file string) (bool, error) {
	f, err := c.fs.Open(file)
	if err != nil {
		return false, c.cannotOpen(file, err)
	}
	defer func() { _ = f.Close() }() // closing a file that was only read loses nothing
	r := bufio.NewReader(f)
	for {
		line, err := r.ReadSlice('\n')
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, bufio.ErrBufferFull) {
			return false, c.stop("Cannot read file: %s", file)
		}
		if len(line) == 0 || line[0] != '#' {
			return bytes.HasPrefix(line, []byte("file")), nil
		}
	}
}

// isRDB reports whether a file begins with a snapshot.
func (c *aofCheck) isRDB(file string) (bool, error) {
	f, err := c.fs.Open(file)
	if err != nil {
		return false, c.cannotOpen(file, err)
	}
	defer func() { _ = f.Close() }() // closing a file that was only read loses nothing
	var head [rdb.HeadSize]byte
	n, _ := f.ReadAt(head[:], 0) // an error will show again when the file is checked
	return n == len(head) && rdb.IsFile(head[:]), nil
}

// multiPart checks all files that a manifest names.
func (c *aofCheck) multiPart(file string) error {
	c.say("Start checking Multi Part AOF")
	data, err := vfs.ReadFile(c.fs, file)
	if err != nil {
		return c.cannotOpen(file, err)
	}
	m, err := aof.ParseManifest(data)
	if err != nil {
		var me *aof.ManifestError
		if errors.As(err, &me) {
			for _, line := range me.Report() {
				c.say("%s", line)
			}
		}
		return errStop
	}
	files := m.Files()
	for i, f := range files {
		at, last := path.Join(path.Dir(file), f.Name), i == len(files)-1
		rdb, label := false, "INCR AOF"
		if f.Type == aof.Base {
			if rdb, err = c.isRDB(at); err != nil {
				return err
			}
			format := "RESP"
			if rdb {
				format = "RDB"
			}
			c.say("Start to check BASE AOF (%s format).", format)
			label = "BASE AOF"
		} else if i == 0 || files[i-1].Type == aof.Base {
			c.say("Start to check INCR files.")
		}
		result, err := c.one(f.Name, at, last, rdb)
		if err != nil {
			return err
		}
		c.printResult(result, label, f.Name)
	}
	c.say("All AOF files and manifest are valid")
	return nil
}

// result is the outcome of the check of one file.
type result int

const (
	valid         result = iota
	empty                // no bytes
	truncated            // the damaged end was cut
	timeTruncated        // everything later than aofCheck.to was cut
)

func (c *aofCheck) printResult(r result, label, name string) {
	switch r {
	case valid:
		c.say("%s %s is valid", label, name)
	case empty:
		c.say("%s %s is empty", label, name)
	case timeTruncated:
		c.say("Successfully truncated AOF %s to timestamp %d", name, c.to)
	case truncated:
		c.say("Successfully truncated AOF %s", name)
	}
}

// one checks one file. Only the last file of an AOF may be cut.
func (c *aofCheck) one(name, at string, last, rdb bool) (result, error) {
	f, err := c.fs.Edit(at)
	if err != nil {
		return 0, c.stop("Cannot open file %s: %s, aborting...", at, text(err))
	}
	defer func() { _ = f.Close() }() // changes have been synced
	size, err := f.Size()
	if err != nil {
		return 0, c.stop("Cannot stat file: %s, aborting...", name)
	}
	if size == 0 {
		return empty, nil
	}
	s := &aofScan{check: c, file: f, name: name, path: at, last: last}
	if rdb {
		end, err := c.preamble(at, f, size)
		if err != nil {
			return 0, err
		}
		s.pos = end
	}
	cut, err := s.scan()
	if err != nil {
		return 0, err
	}
	if cut {
		return timeTruncated, nil
	}
	return c.conclude(s, size)
}

// conclude prints what was found in a file. With --fix it cuts the damaged end, if the user
// agrees.
func (c *aofCheck) conclude(s *aofScan, size int64) (result, error) {
	if s.problem != "" {
		c.say("0x%16x: %s", s.problemAt, s.problem)
	}
	diff := size - s.good
	if diff == 0 && c.to != 0 {
		c.say("Truncate nothing in AOF %s to timestamp %d", s.name, c.to)
		return valid, nil
	}
	c.say("AOF analyzed: filename=%s, size=%d, ok_up_to=%d, ok_up_to_line=%d, diff=%d", s.name, size, s.good, c.line, diff)
	switch {
	case diff <= 0:
		return valid, nil
	case !c.fix:
		return 0, c.stop("AOF %s is not valid. Use the --fix option to try fixing it.", s.name)
	case !s.last:
		return 0, c.stop("Failed to truncate AOF %s because it is not the last file", s.name)
	}
	c.say("This will shrink the AOF %s from %d bytes, with %d bytes, to %d bytes", s.name, size, diff, s.good)
	fmt.Fprint(c.out, "Continue? [y/N]: ")
	_ = c.out.Flush()                  // if the question cannot be shown, no answer comes
	answer, _ := c.in.ReadString('\n') // no answer means no
	if !strings.HasPrefix(strings.ToLower(answer), "y") {
		return 0, c.stop("Aborting...")
	}
	if err := truncate(s.file, s.good); err != nil {
		return 0, c.stop("Failed to truncate AOF %s", s.name)
	}
	return truncated, nil
}

func truncate(f vfs.File, size int64) error {
	if err := f.Truncate(size); err != nil {
		return err
	}
	return f.Sync()
}

// text returns the system's message for an error.
func text(err error) string {
	var errno syscall.Errno
	if errors.As(err, &errno) {
		s := errno.Error()
		return strings.ToUpper(s[:1]) + s[1:]
	}
	return err.Error()
}
