package repl

import (
	"errors"
	"io"
	"strconv"
	"time"

	"kvorum/base/vfs"
	"kvorum/data/keyspace"
	"kvorum/data/snapshot"
	"kvorum/internal/invariants"
	"kvorum/process"
)

// Writing snapshots for replicas, in the format of package rdb.

// walksRetry is the time between two attempts to begin a snapshot while too many others are
// running.
const walksRetry = 100 * time.Millisecond

// write writes the data for replicas. It calls begun with the offset of the cut.
func (s *snapshots) write(p *syncSnapshot, filter string, begun func(offset int64)) error {
	whole := filter == "" || filter == filterValkey
	all := s.node.files.Dumps().NewTransfer(whole || filter == filterFunctions, filter == filterValkey)
	var offset int64
	var stream *streamWriter // keeps the stream behind the cut
	for {
		var err error
		s.node.eng.Exclusive(func() {
			if err = all.Cut(whole); err == nil {
				offset, stream = s.keepFromHere()
			}
		})
		if err == nil {
			break
		}
		if !errors.Is(err, keyspace.ErrWalks) || p.isStopped() {
			return err
		}
		time.Sleep(walksRetry)
	}
	process.StepBack() // not earlier, because during the cut all clients wait for this thread
	if err := p.keepStream(stream); err != nil {
		all.Cancel(err)
		return err
	}
	s.node.group.Sending(offset)
	begun(offset)
	if snap := all.Snapshot(); snap != nil {
		p.begun(snap)
	}
	return all.WriteTo(p, p.isStopped)
}

// keepFromHere returns the end of the stream, and a writer that keeps the stream from there on. No
// command runs meanwhile.
func (s *snapshots) keepFromHere() (offset int64, stream *streamWriter) {
	offset = s.node.eng.Feed.Cut()
	stream, err := s.node.onDisk.prepare(offset)
	if err != nil {
		invariants.Fail("node: a cut at %d that is not in the stream: %v", offset, err)
	}
	return offset, stream
}

// keepStream keeps the stream behind the cut for as long as further replicas may need the snapshot.
func (p *syncSnapshot) keepStream(stream *streamWriter) error {
	hold, err := stream.d.hold(stream, "")
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.noNewReaders {
		hold.release()
		return errSnapshotStopped
	}
	p.stream = hold
	return nil
}

// closeAside closes a large file on another goroutine, because freeing its blocks
// takes tens of milliseconds.
func (s *snapshots) closeAside(f io.Closer) {
	go s.node.guard(func() {
		process.StepBack()
		f.Close()
	})
}

// begun makes the snapshot of the keys known, so that stop can cancel it. It cancels the snapshot
// at once if stop has been called already.
func (p *syncSnapshot) begun(snap *snapshot.Snapshot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.snap = snap
	if p.stopped {
		snap.Cancel(errSnapshotStopped)
	}
}

// isStopped reports whether no replica needs the snapshot any more.
func (p *syncSnapshot) isStopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stopped
}

// WriteBack implements rdbfile.Target. Replicas do not wait for the disk: bytes that are not on
// disk yet are still in memory.
func (p *syncSnapshot) WriteBack(offset, size int64, wait bool) error {
	part, _ := p.partAt(offset)
	if wait || part.inMemory {
		return nil
	}
	return vfs.Of(part.file).WriteBack(offset, size, false)
}

// Forget implements rdbfile.Target. Replicas that are far behind read these bytes from the disk.
func (p *syncSnapshot) Forget(offset, size int64) {
	if part, _ := p.partAt(offset); !part.inMemory {
		vfs.Of(part.file).Forget(offset, size)
	}
}

// Sync implements rdbfile.Target.
func (p *syncSnapshot) Sync() error { return nil }

// Aux returns the aux fields that name the replication ID of the data at an offset, and the
// scripts that the stream may name from there on. It is called while no command runs.
func (r *Node) Aux(offset int64) (list [][2]string) {
	db := r.StreamDB()
	if id := *r.replID.Load(); id != "" {
		list = [][2]string{{"repl-stream-db", strconv.Itoa(db)}, {"repl-id", id}, {"repl-offset", strconv.FormatInt(offset, 10)}}
	}
	for _, text := range r.eng.MasterScripts() {
		list = append(list, [2]string{"lua", text})
	}
	return list
}
