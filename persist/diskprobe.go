package persist

import (
	"time"

	"kvorum/base/vfs"
)

// When a master's disk stalls, its clients wait, and so its replicas have nothing more to write. A replica whose disk stalls a moment
// later would not notice, and would be promoted in vain. So for a while after its last write, a replica's AOF writer writes a byte to
// the lock file, and removes it again. DiskState sees a probe that does not return as it sees any other write.
//
// Afterwards the disk may rest: a master can only stall with a new write, which its replicas get, too.

const (
	probeEvery = 500 * time.Millisecond // with serving.StallMs, less than the shortest time after which a master yields
	probeFor   = time.Minute            // twice the longest default failure timeout
)

// diskProbe has monotonic times in ns. It belongs to whoever has the writer's turn.
type diskProbe struct{ nextAt, until int64 }

// noteWrite postpones the next probe, because the stream has just tried the disk.
func (p *diskProbe) noteWrite(now int64) {
	p.nextAt, p.until = now+int64(probeEvery), now+int64(probeFor)
}

// probeDisk tries a replica's disk if it is time to, and returns the time after which it must be called again.
func (w *aofWriter) probeDisk() time.Duration {
	p, now := &w.probe, w.owner.clock.MonoNs()
	if now >= p.until || !w.owner.eng.IsReplica() {
		return time.Hour
	}
	if now < p.nextAt {
		return time.Duration(p.nextAt - now)
	}

	if file := w.owner.claim.lockFile(); file != nil {
		// Only the duration matters. Errors count when they hit the AOF itself.
		w.progress.at.Store(now)
		_, _ = file.Write([]byte{'\n'})
		if w.syncsAtOnce() {
			_ = file.Sync()
		}
		_ = file.Truncate(0)
		w.progress.at.Store(0)
	}
	p.nextAt = w.owner.clock.MonoNs() + int64(probeEvery)
	return probeEvery
}

// lockFile returns the locked file, or nil. It may be closed at any time.
func (c *aofClaim) lockFile() vfs.File {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.file
}
