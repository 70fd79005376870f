package backup

import (
	"bufio"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"kvorum/base/checksum"
	"kvorum/base/vfs"
	"kvorum/data/rdb"
)

// rdbFile is an output that writes one RDB file. The file gets its name when it is complete.
type rdbFile struct {
	path     string
	temp     *os.File
	out      *bufio.Writer
	sum      uint64
	db       int
	finisher rdb.Finisher
	buffer   []byte
}

func newRDBFile(path string) (*rdbFile, error) {
	if _, err := os.Lstat(path); err == nil { // it may be the dump.rdb of a server
		return nil, fmt.Errorf("the file %s exists; a restore replaces none", path)
	}
	temp, err := os.CreateTemp(filepath.Dir(path), ".restore-*.rdb")
	if err != nil {
		return nil, err
	}
	return &rdbFile{path: path, temp: temp, out: bufio.NewWriterSize(temp, 1<<20), db: -1}, nil
}

func (f *rdbFile) write(b []byte) error {
	f.sum, f.buffer = checksum.CRC64(f.sum, b), b[:0]
	_, err := f.out.Write(b)
	return err
}

// prepare writes the head, with the highest version that the values of a shard need.
func (f *rdbFile) prepare(shards []*replayed) error {
	version := rdb.VersionDefault
	for _, s := range shards {
		file, err := os.Open(s.path)
		if err != nil {
			return err
		}
		in := rdb.NewScanner(file, false)
		_, err = in.Next()
		err = cmp.Or(err, file.Close())
		if err != nil {
			return err
		}
		version = max(version, in.Version())
	}
	return f.write(f.finisher.AppendAux(rdb.AppendHead(nil, version), "ctime", strconv.FormatInt(time.Now().Unix(), 10)))
}

func (f *rdbFile) library(code []byte) error {
	return f.write(f.finisher.AppendFunction(f.buffer, code, rdb.Options{}))
}

func (f *rdbFile) key(it *rdb.Item, value []byte) error {
	b := f.buffer
	if it.DB != f.db {
		b, f.db = rdb.AppendDB(b, it.DB, 0, 0), it.DB
	}
	return f.write(rdb.AppendKey(b, it, value))
}

func (f *rdbFile) finish() (int64, error) {
	_ = f.write(rdb.AppendEnd(f.buffer)) // out keeps its first error
	_ = f.write(rdb.AppendSum(f.buffer, f.sum))
	err := f.out.Flush()
	if err == nil {
		err = f.temp.Sync()
	}
	if err := cmp.Or(err, f.temp.Close()); err != nil {
		return 0, err
	}
	return 0, vfs.Install(f.temp.Name(), f.path)
}

// close removes a file that is not complete.
func (f *rdbFile) close() {
	_ = f.temp.Close()
	_ = os.Remove(f.temp.Name())
}
