package repl

import (
	"bytes"
	"fmt"
	"io"
	"strconv"

	"kvorum/base/vfs"
	"kvorum/data/rdb"
	"kvorum/persist"
	"kvorum/persist/rdbfile"
	rules "kvorum/rules/repl"
)

// The full resync of a replica that has diverged often fails for the same reason as the write did: the master now has a key of a
// module. And the old data of a standby or a group member may be all that is left if the master fails during the transfer. So may those
// of a recovering master if its replica does. On these servers the old data are not dropped (loadmemory.go) for a payload that nobody
// has checked. If the memory does not do for both, the payload is first staged in a temporary file, and checked on its way there.

// aliveEvery is how many items of a payload are staged between two signs of life.
const aliveEvery = 1024

// staging keeps the bytes of a payload that have been checked: its head in memory, and from the first key on all in a file.
type staging struct {
	head bytes.Buffer
	file *persist.Spool // nil while it is not known that the old data must go
	err  error          // of a write to file

	ifSpace  bool // without space on the disk, the payload is loaded unchecked
	dropsOld bool // the old data must be dropped first
}

// Write implements io.Writer.
func (s *staging) Write(p []byte) (n int, err error) {
	if s.file == nil {
		return s.head.Write(p)
	}
	n, s.err = s.file.Write(p)
	return n, s.err
}

// mustStage reports whether the old data may go only for a payload that has been checked. After the disk has failed to take one, a
// member does without it once: otherwise its group would never get writes back.
// A recovering master stages only if the disk has space.
func (f *follower) mustStage() (must, ifSpace bool) {
	diskFailed := f.stagingFailed
	f.stagingFailed = false
	f.node.driver.Ask(func(m *rules.Machine) {
		mayBeLastCopy := m.IsStandby() || (m.IsBound() && !diskFailed)
		must = m.Link().Diverged != "" || mayBeLastCopy
		ifSpace = m.Recovering() && !must
	})
	return must, ifSpace
}

// hasSpaceToStage reports whether a payload can be staged whose data take usedMem bytes of memory. It is hardly ever larger than that.
func (f *follower) hasSpaceToStage(usedMem int64) bool {
	file, err := f.node.files.SpoolFile()
	if err != nil {
		return false
	}
	defer f.node.closeAside(file)
	free, err := vfs.FreeSpace(file.File)
	return err == nil && free > usedMem
}

// stage returns a reader of the whole payload in. If the old data will have to be dropped for it, the payload has arrived
// completely, and has only databases and types that this server has. The caller closes s.file if there is one.
func (f *follower) stage(s *staging, in io.Reader, alive func()) (io.Reader, error) {
	copied := io.TeeReader(in, s)
	scan := rdb.NewScanner(copied, true)
	usedMem, it, err := firstKey(scan)
	if err != nil {
		return nil, err
	}
	s.dropsOld = it.Kind != rdb.KindEnd && !f.fits(usedMem)
	if !s.dropsOld || (s.ifSpace && !f.hasSpaceToStage(usedMem)) {
		return io.MultiReader(&s.head, in), nil
	}
	s.file, err = f.node.files.SpoolFile()
	if err == nil {
		_, err = s.head.WriteTo(s.file)
	}
	if err != nil {
		f.stagingFailed = true
		return nil, fmt.Errorf("the payload cannot be staged on disk: %w", err)
	}
	err = f.checkItems(scan, it, alive)
	if err == nil {
		_, err = io.Copy(io.Discard, copied) // the payload is complete only when its last byte has come
	}
	if s.err != nil {
		f.stagingFailed = true
		return nil, fmt.Errorf("the payload cannot be staged on disk: %w", s.err)
	}
	if err != nil {
		return nil, err
	}
	_, err = s.file.Seek(0, io.SeekStart)
	return s.file, err
}

// firstKey reads up to the first key of a payload, or to its end. usedMem is the memory that the master uses, 0 if it does not say.
func firstKey(scan *rdb.Scanner) (usedMem int64, it *rdb.Item, err error) {
	for {
		it, err = scan.Next()
		if err != nil || it.Kind == rdb.KindKey || it.Kind == rdb.KindEnd {
			return usedMem, it, err
		}
		if it.Kind == rdb.KindAux && string(it.Name) == "used-mem" {
			usedMem, _ = strconv.ParseInt(string(it.Text), 10, 64) // a text that is not a number counts as 0
		}
	}
}

// checkItems reads a payload from the item it to its end, and returns why this server could not load it.
func (f *follower) checkItems(scan *rdb.Scanner, it *rdb.Item, alive func()) (err error) {
	for n := 0; err == nil && it.Kind != rdb.KindEnd; n++ {
		if n%aliveEvery == 0 {
			alive()
		}
		if it.Kind == rdb.KindKey {
			if it.DB >= f.node.ks.DBCount() {
				return rdbfile.MissingDBError{Number: it.DB}
			}
			if err := it.Lacks(); err != nil {
				return err
			}
			if err := scan.PassLarge(it); err != nil {
				return err
			}
		}
		it, err = scan.Next()
	}
	return err
}
