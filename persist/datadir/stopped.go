package datadir

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"kvorum/base/vfs"
	"kvorum/client"
	"kvorum/config"
)

// What programs do with the record of a stopped server.

// Master returns the address of the master with which the server starts, "" if it starts as a master. A remembered role counts while
// replicaof is unchanged.
func (s *State) Master(cfg *config.Config) string {
	configured := ""
	if host, port, ok := cfg.ReplicaOf(); ok {
		configured = client.Address(host, port)
	}
	if role := s.Record.Replication.Role; role != nil && role.Configured == configured {
		return role.Master
	}
	return configured
}

// UsedInstead returns an RDB file or an AOF that the server has recorded, if it has recorded none under the configured name.
func UsedInstead(cfg *config.Config) (used Place, found bool) {
	l := LayoutOf(cfg)
	r, _ := read(vfs.OS{}, l.Record) // a damaged record says nothing
	if r == nil {
		return Place{}, false
	}
	for _, want := range []Place{l.RDB, l.AOF} {
		files := slices.DeleteFunc(slices.Clone(r.Files), func(f File) bool { return !f.Exists() || f.IsAOF() != want.IsAOF() })
		if len(files) > 0 && !slices.ContainsFunc(files, func(f File) bool { return f.In(want.Dir) == want }) {
			return files[len(files)-1].Place, true
		}
	}
	return Place{}, false
}

// ForgetRole makes a stopped server start in its configured role, whatever a failover had made it.
func ForgetRole(cfg *config.Config) error {
	s := Inspect(vfs.OS{}, cfg)
	if s.Record.Replication.Role == nil || inUse(vfs.OS{}, s.Layout.Record) {
		return nil
	}
	s.Record.Replication.Role = nil
	return s.Record.replace(s.Layout.Record)
}

// MarkRestored records that the RDB file of a stopped server is a backup, so that the server does not recover later writes from its
// replicas. It keeps its identity and its role. s is the state before the files were exchanged.
func (s *State) MarkRestored() error {
	r := s.Record
	r.Restored, r.Files = true, []File{Stat(vfs.OS{}, s.Layout.RDB)}
	r.Files[0].Adopted = true
	return r.replace(s.Layout.Record)
}

// UnmarkRestored undoes MarkRestored, and what a server has recorded since, when the former files are back.
func (s *State) UnmarkRestored() error {
	if !s.Recorded {
		return vfs.Gone(os.Remove(s.Layout.Record.Path()))
	}
	return s.Record.replace(s.Layout.Record)
}

// replace writes the record for a server that may run as another user: the owner of the directory.
func (r *Record) replace(at Place) error {
	r.NoteInodes(vfs.OS{})
	f, err := r.Write(vfs.OS{}, at)
	if err != nil {
		return err
	}
	info, err := os.Stat(at.Dir)
	if err == nil && os.Geteuid() == 0 {
		owner := info.Sys().(*syscall.Stat_t)
		err = os.Lchown(at.Path(), int(owner.Uid), int(owner.Gid))
	}
	if errors.Is(err, fs.ErrPermission) {
		err = nil // the server need only read the file
	}
	return errors.Join(err, f.Close())
}
