package rdbfile

// Files that are written in the background are sent to the disk while they grow
// (rdb-save-incremental-fsync, aof-rewrite-incremental-fsync). So the disk works from the
// beginning, and little is left for the sync at the end.
//
//	| on disk | being written: at most writeBackAhead | < writeBackStep |
//	          ^ waited for                            ^ begun           ^ written
//
// The goroutine that writes waits for the disk only if the disk falls behind. If it synced each
// part, processor and disk would wait for each other in turn.
//
// The system's copies of bytes that are on disk are dropped, so that it reuses a few pages of
// memory for the next parts. This way the file does not push other data out of the page cache.
// Unused pages can also be expensive: on a virtual machine whose hypervisor provided them only on
// first use, 3 GB cost 5.9 s of processor time instead of 0.5 s.

const (
	// writeBackStep is how many bytes are sent to the disk at once.
	writeBackStep = 4 << 20
	// writeBackAhead is how many bytes may be on their way to the disk: enough for a disk that
	// stalls now and then.
	writeBackAhead = 64 << 20
)

// BackWriter sends a file to the disk while it grows.
type BackWriter struct {
	written int64 // bytes written to the file
	begun   int64 // bytes that have been sent to the disk
	waited  int64 // bytes that are known to be on disk
}

// Wrote records that n more bytes have been written to the file.
func (b *BackWriter) Wrote(f Target, n int) error {
	b.written += int64(n)
	if b.written-b.begun < writeBackStep {
		return nil
	}
	if err := f.WriteBack(b.begun, b.written-b.begun, false); err != nil {
		return err
	}
	b.begun = b.written
	if b.begun-b.waited <= writeBackAhead {
		return nil
	}
	to := b.begun - writeBackAhead
	if err := f.WriteBack(b.waited, to-b.waited, true); err != nil {
		return err
	}
	b.waited = to
	b.forget(f, to)
	return nil
}

// forget drops the system's copies of the file's bytes before offset to. Bytes that the disk had
// not taken yet at the last call are included once more.
func (b *BackWriter) forget(f Target, to int64) {
	from := max(to-2*writeBackAhead, 0)
	f.Forget(from, to-from)
}

// end is called when the whole file is on disk. A small file may stay in memory for its next
// reader.
func (b *BackWriter) end(f Target) {
	if b.written > writeBackAhead {
		b.forget(f, b.written)
	}
}
