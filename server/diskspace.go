package server

import (
	"os"
	"sync/atomic"

	"kvorum/base/vfs"
)

// diskSpace is the free space of the data directory. INFO must not wait for a disk that may hang, so it shows the last measurement and
// starts the next one.
type diskSpace struct {
	bytes     atomic.Int64 // -1 if the file system does not tell
	measuring atomic.Bool
}

func (d *diskSpace) measure(dir string) {
	free := int64(-1)
	if f, err := os.Open(dir); err == nil {
		if space, err := vfs.FreeSpace(f); err == nil {
			free = space
		}
		_ = f.Close() // nothing was written
	}
	d.bytes.Store(free)
}

// diskAvailable returns the row disk_available_bytes, which a server without persistence lacks.
func (r *report) diskAvailable() any {
	if !r.files().AOF.Enabled && !r.s.files.HasSavePoints() {
		return nil
	}
	d, dir := &r.s.diskSpace, r.s.files.Dir()
	if d.measuring.CompareAndSwap(false, true) {
		go func() {
			d.measure(dir)
			d.measuring.Store(false)
		}()
	}
	if free := d.bytes.Load(); free >= 0 {
		return free
	}
	return nil
}
