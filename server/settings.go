package server

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/command"
	"kvorum/config"
	"kvorum/persist"
)

// hookConfig registers the functions that apply changes of directives. They read the
// configuration, which the caller has locked, and publish copies.
func (s *Server) hookConfig() {
	s.cfg.OnChange(s.warnOfMaxMemory)
	s.cfg.OnChange(s.applyEngine)
	s.cfg.OnChange(s.applyUserSettings)
	s.cfg.OnChange(s.applyLog)
	s.front.FollowConfig()
}

// applyEngine publishes a new copy of the engine's settings.
func (s *Server) applyEngine() error {
	next := *s.eng.Settings()
	next.Read(s.cfg.Snapshot())
	next.Memory = s.memoryLimit()
	next.DumpForm.TrustSum = s.files.TrustsChecksums()
	if next.Memory.Compression != s.eng.Settings().Memory.Compression {
		s.noteCapacity() // a load, or the expansion of all values, may begin before cron looks
	}
	if next.CompatibleWith != 0 && s.eng.Settings().CompatibleWith == 0 && s.eng.KS.Len() > 0 {
		s.log.Warningf("compatible-with does not convert existing keys: an older server cannot load a snapshot that has JSON documents " +
			"or probabilistic types. 'kvorum cli --bigkeys' counts the keys of each type.")
	}
	before := s.eng.Settings().Memory
	s.eng.Apply(next)
	if now := next.Memory; (now.Max != before.Max || now.Compression != before.Compression) && now.Max > 0 && s.eng.KS.Len() > 0 && s.eng.UsedMemory() > now.Max {
		s.files.Dumps().BeginRefit()
	}
	s.front.Slowlog.SetOn(next.SlowlogUsec >= 0)
	return nil
}

func (s *Server) applyLog() error {
	if level, ok := logx.ParseLevel(s.cfg.Enum("loglevel")); ok {
		s.log.SetLevel(level)
	}
	s.log.SetFormat(s.cfg.Enum("log-format"), s.cfg.Enum("log-timestamp-format"))
	return nil
}

// ConfigGet implements command.ConfigHost.
func (s *Server) ConfigGet(patterns []string) []config.Pair {
	s.cfgMu.RLock()
	defer s.cfgMu.RUnlock()
	return s.cfg.Get(patterns...)
}

// ConfigSet implements command.ConfigHost.
func (s *Server) ConfigSet(pairs [][2]string, sess *command.Session) error {
	s.cfgMu.Lock()
	defer s.cfgMu.Unlock()
	password := s.cfg.String("requirepass")
	err := s.cfg.Set(pairs, config.SetContext{
		AllowProtected: allowed(s.protectFor, sess), Loading: s.files.ReadsFile(),
	})
	if err == nil {
		if now := s.cfg.String("requirepass"); now != password {
			s.eng.Users.SetPassword(now)
		}
		s.logIneffective()
	}
	return err
}

// ConfigRewrite implements command.ConfigHost. The new text replaces the file in one step: a
// reader, also one after a crash, finds either the old text or the new one.
func (s *Server) ConfigRewrite(all bool) error {
	switch {
	case s.file == "" && all:
		return errors.New("ERR CONFIG-REWRITE-FORCE-ALL failed: Bad address")
	case s.file == "":
		return errors.New("ERR The server is running without a config file")
	}
	s.repl.NoteRole()
	s.rewriteMu.Lock()
	defer s.rewriteMu.Unlock()
	err := s.files.RewriteConfig(func() error { return s.rewriteFile(config.RewriteOptions{All: all}) }, s.nextConfig)
	s.repl.ConfigRewritten()
	switch {
	case err != nil && all:
		return fmt.Errorf("ERR CONFIG-REWRITE-FORCE-ALL failed: %s", logx.Reason(err))
	case err != nil:
		s.log.Warningf("CONFIG REWRITE failed: %s", logx.Reason(err))
		return fmt.Errorf("ERR Rewriting config file: %s", logx.Reason(err))
	case !all:
		s.log.Noticef("CONFIG REWRITE executed with success.")
	}
	return nil
}

// rewriteFile writes the configuration file anew. rewriteMu is held.
func (s *Server) rewriteFile(o config.RewriteOptions) error {
	old, err := vfs.ReadLimited(s.file, config.FileBytesMax)
	if err != nil && !os.IsNotExist(err) {
		return err
	}
	s.cfgMu.RLock()
	users := config.Lines{Option: "user"}
	if s.cfg.String("aclfile") == "" {
		users.Lines = s.eng.Users.ConfigLines()
	}
	o.Extra = append(o.Extra, users)
	text := s.cfg.Rewrite(old, o)
	s.cfgMu.RUnlock()
	return s.writeAnew(s.file, text)
}

// writeAnew replaces the text of a file, in one step if the file can be replaced.
func (s *Server) writeAnew(path string, text []byte) error {
	if len(text) > config.FileBytesMax { // the next start would refuse the file, so the old one stays
		return &vfs.TooLargeError{Limit: config.FileBytesMax}
	}
	err := s.replaceFile(path, text)
	if errors.Is(err, syscall.EBUSY) || errors.Is(err, syscall.EROFS) || errors.Is(err, os.ErrPermission) {
		return overwriteFile(path, text)
	}
	return err
}

// overwriteFile writes text into an existing file. It is for files that cannot be replaced: those that
// are mounted into a container by themselves, or whose directory is not writable. If the process is
// killed, the file has the old text or the new one; if the machine fails, it may have parts of both.
//
// COMPAT: rewrite-mounted: Redis does not save then.
func overwriteFile(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil {
		rest := max(int(info.Size())-len(text), 0) // empty lines over what is left of a longer text
		_, err = f.WriteAt(append(bytes.Clone(text), bytes.Repeat([]byte("\n"), rest)...), 0)
	}
	if err == nil {
		err = f.Truncate(int64(len(text)))
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// replaceFile writes text to a temporary file, brings it to the disk and renames it to path. The
// new file has the permissions of the old one. Unlike those of vfs.Replace, the temporary file has a
// name by which the shutdown, and the start after a crash, find and remove it.
//
// COMPAT: rewrite-mode: Redis makes a file that every user may read.
func (s *Server) replaceFile(path string, text []byte) error {
	fsys, temp := s.fileSystem(), path+".temp-"+persist.TempID()
	f, done, err := s.files.CreateTemp(fsys, temp)
	if err != nil {
		return err
	}
	defer done()
	if old, statErr := os.Stat(path); statErr == nil {
		err = os.Chmod(temp, old.Mode().Perm())
	}
	if err == nil {
		_, err = f.Write(text)
	}
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = fsys.Rename(temp, path)
	}
	if err != nil {
		_ = fsys.Remove(temp) // the caller needs the first error
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}
