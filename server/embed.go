package server

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/base/vnet"
	"kvorum/config"
	"kvorum/process"
	"kvorum/process/configfile"
)

// EmbedOptions are the options of Embed.
type EmbedOptions struct {
	Log        io.Writer     // gets the log, whatever the directive logfile says
	Sentinel   bool          // the server is a Sentinel
	NewCluster bool          // nodes.conf was written for a cluster that has never run, so the node serves without the delay of a restart
	Ahead      time.Duration // see SetAhead

	// A virtual machine, for kvorum's own tests. The zero values are the real one.
	Network vnet.Host // needs the build tag portable
	Disk    vfs.FS    // must lead to the real files, as some are read without it
	CPUs    int
}

// Embed builds a server from a configuration file, for a process that belongs to another program. It reads the file as Main does,
// and dir is the directory of the file. file must be absolute. The caller calls Run and then Close, also if Run fails.
//
// Tests use package kvorumtest, which is built on Embed.
func Embed(file string, o EmbedOptions) (*Server, error) {
	process.Share()
	role := logx.RoleMaster
	if o.Sentinel {
		role = logx.RoleSentinel
	}
	b := &boot{file: file, watches: o.Sentinel, log: logx.New(logx.Options{Stdout: o.Log, Role: role})}
	b.cfg = config.New(config.Options{Dir: filepath.Dir(file), Chdir: ownDirectory(filepath.Dir(file)), Warn: b.warn})
	text, err := vfs.ReadLimited(file, config.FileBytesMax)
	if err != nil {
		return nil, configfile.CannotOpen(file, err)
	}
	if err := b.parse(config.Decode(text)); err != nil {
		return nil, err
	}
	env := environment{network: o.Network, disk: o.Disk, cpus: o.CPUs}
	machine, err := b.machine(env)
	if err != nil {
		return nil, err
	}
	s, err := newServer(b.cfg, file, b.log, b.extra.table, machine, env)
	if err != nil {
		return nil, err
	}
	if err := s.AdoptUsers(b.extra.users); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.clock.ShiftWall(o.Ahead.Milliseconds())
	if o.NewCluster && s.cluster != nil {
		s.cluster.machine.Found()
	}
	return s, nil
}

// ownDirectory returns a config.Options.Chdir for a server that begins in dir and must leave the working directory of the process
// alone. As with chdir, a relative path starts at the server's present directory, and a path that is no directory is refused.
func ownDirectory(dir string) func(path string) (string, error) {
	return func(path string) (string, error) {
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		info, err := os.Stat(path)
		if err == nil && !info.IsDir() {
			err = syscall.ENOTDIR
		}
		if err != nil {
			return "", errors.New(logx.Reason(err))
		}
		dir = filepath.Clean(path)
		return dir, nil
	}
}

// Kill does what Stop does, and from now on no reply leaves the server, as if its process had been killed. Any goroutine may call it,
// before Close.
func (s *Server) Kill() {
	s.front.Silence()
	s.Stop()
}

// Terminate does what SIGTERM does, and reports whether the server ends. Any goroutine may call it, before Close.
func (s *Server) Terminate() bool {
	s.cfgMu.RLock()
	flags := s.cfg.EnumBits("shutdown-on-sigterm")
	s.cfgMu.RUnlock()
	return s.shutdown.shutDownBySignal(flags)
}

// IsReplica reports whether the server is a replica. It never waits. Any goroutine may call it.
func (s *Server) IsReplica() bool { return s.eng.IsReplica() }

// SetAhead sets the wall clock of a running server ahead of the machine's, by ten years at most. Commands that arrive afterwards see
// the new time. The monotonic clock, by which servers detect failures, does not change. Any goroutine may call it, before Close.
func (s *Server) SetAhead(by time.Duration) {
	s.clock.ShiftWall(by.Milliseconds())
	time.Sleep(time.Millisecond) // commands read the time once per millisecond
	for _, l := range s.front.Loops() {
		l.Post(func() {}) // the loop may sleep until a timeout that has now passed
	}
}
