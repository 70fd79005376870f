package server

import (
	"syscall"

	"kvorum/process"
)

// HoldEvicting prevents that clients are closed for their memory until release is called.
func (s *Server) HoldEvicting() (release func()) {
	s.front.Memory.Evicting.Lock()
	return s.front.Memory.Evicting.Unlock
}

// RestartAOF restarts the AOF as a replica does that takes over other data.
func (s *Server) RestartAOF(fn func()) { s.files.RestartAOF(fn) }

// HoldAOF blocks the goroutine that manages the AOF until release is called.
func (s *Server) HoldAOF() (release func()) {
	return s.files.HoldAOF()
}

// LongUnderWay reports whether a long command is running.
func (s *Server) LongUnderWay() bool { return s.ks.Pins.Any() }

// LogState logs the state of the server as cron does.
func (s *Server) LogState() { s.reports.logState() }

// ErrDiskFull is the system's error of a full disk.
var ErrDiskFull error = syscall.ENOSPC

// StreamOnDisk returns how many bytes of the replication stream are in files.
func (s *Server) StreamOnDisk() int64 { bytes, _ := s.repl.StreamOnDisk(); return bytes }

// StreamHolds returns for how many replicas and snapshots the replication stream is kept on disk.
func (s *Server) StreamHolds() int { _, holds := s.repl.StreamOnDisk(); return holds }

// FailStreamDisk makes the files for the stream fail with err from now on, or work again if err
// is nil. lagMax is how many bytes may wait for them.
func (s *Server) FailStreamDisk(err error, lagMax int64) { s.repl.SetStreamDisk(err, -1, lagMax) }

// LimitStreamDisk pretends that the files for the stream are on a disk of size bytes. lagMax is
// how many bytes may wait for it.
func (s *Server) LimitStreamDisk(size, lagMax int64) { s.repl.SetStreamDisk(nil, size, lagMax) }

// ToolBeside returns the name of a tool in messages if the server was started as program.
func ToolBeside(program, tool string) string { return process.ToolBeside(program, tool) }

// SetAvailable sets how many bytes of memory the server believes it can have.
func (s *Server) SetAvailable(bytes int64) {
	s.availableFixed.Store(true)
	s.available.Store(bytes)
}

// ClientShare returns the memory that all clients may take, which follows SetAvailable a moment later.
func (s *Server) ClientShare() int64 { return s.front.Memory.Share.Load() }

// OverwriteFile is overwriteFile.
func OverwriteFile(path string, text []byte) error { return overwriteFile(path, text) }

// WatchHeld tells from now on, for each reply that is held, whether all clients of its event loop wait for the AOF.
func (s *Server) WatchHeld() (allWait <-chan bool) {
	held := make(chan bool, 100)
	s.front.HoldReplies(func(_, allWait bool) { held <- allWait })
	return held
}

// Freeze delays changes of the data as a failover does, and as a master that looks for the lost end of its AOF.
func (s *Server) Freeze() (thaw func()) {
	s.freeze(frozenForFailover)
	return func() { s.thaw(frozenForFailover) }
}

// Heartbeats returns how many times clients have sent nothing but heartbeats.
func (s *Server) Heartbeats() uint64 { return s.front.SumLoops().Heartbeats }

// SentReplies returns how many bytes of replies the event loops have counted for instantaneous_output_kbps.
func (s *Server) SentReplies() uint64 { return s.front.SumLoops().NetOut }

// WorkMeter returns a function that reports whether clients have sent more than heartbeats since its last call, as cron
// sees it.
func (s *Server) WorkMeter() (worked func() bool) {
	p := &pace{step: 1}
	return func() bool {
		worked, _ := s.worked(p)
		return worked
	}
}

// MemorySample returns a value that changes with each round of cron.
func (s *Server) MemorySample() any { return s.stats.sampled.Load() }
