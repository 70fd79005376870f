package check

import (
	"io"
	"time"

	"kvorum/base/vfs"
)

// preamble checks the snapshot at the beginning of a file of an AOF, and returns the offset where the
// snapshot ends.
func (c *aofCheck) preamble(path string, f vfs.File, size int64) (end int64, err error) {
	r := &rdbCheck{out: c.out, trouble: c.out, nowMs: time.Now().UnixMilli()}
	if !r.run(path, io.NewSectionReader(f, 0, size)) {
		return 0, c.stop("RDB preamble of AOF file is not sane, aborting.")
	}
	c.say("RDB preamble is OK, proceeding with AOF tail...")
	return r.scan.Offset(), nil
}
