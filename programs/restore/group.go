package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/config"
	"kvorum/process"
	"kvorum/rules/quorum"
)

// A member of a group with min-sync-replicas that starts with older data gets the newest ones back from the others, which would undo the
// restore. With a mark in its group file it wins an election with its own data instead, and all members resync from it.

// groupFile is the group file of a member.
type groupFile struct {
	path         string
	id           string // ID of the member
	markRestored func(dir, name string) (member bool, err error)

	// mark sets the following fields.
	owner          owner
	mode           os.FileMode
	before, marked []byte // contents of the file; marked is nil until the marked file is in place
}

// findGroupFile returns the group file of the server, or nil if the server is no member of a group.
func findGroupFile(server Server, cfg *config.Config, dir string) (*groupFile, error) {
	path := filepath.Join(dir, server.GroupFile(cfg))
	text, err := os.ReadFile(path)
	var state quorum.State
	if err == nil {
		state, err = quorum.ParseState(text)
	}
	// A member whose configuration does not name min-sync-replicas gets the value of its group.
	off := cfg.Int("min-sync-replicas") == 0
	own := slices.IndexFunc(state.Group.Members, func(m quorum.Member) bool { return m.ID == state.ID })
	switch {
	case err != nil && off:
		return nil, nil
	case errors.Is(err, os.ErrNotExist):
		return nil, refuseFileOfOtherPort(server.FileOfOtherPort(cfg, dir), path)
	case err != nil:
		return nil, fmt.Errorf("the group file %s cannot be used (%w); nothing was changed. Restore on another member", path, err)
	case state.Setting() == 0:
		return nil, nil
	case off && cfg.IsSet("min-sync-replicas"):
		return nil, fmt.Errorf("%s says that the server belongs to a group, and its configuration has min-sync-replicas 0; nothing was changed. "+
			"Correct the configuration, or remove this file if the server is to leave the group", path)
	case own < 0:
		return nil, errors.New("this server is no member of its group, whose data would replace those of the backup: restore on the master")
	case cfg.String("min-sync-file") != "" && len(state.Group.Members) > 1 && !hasPort(cfg, state.Group.Members[own].At.Port):
		return nil, fmt.Errorf("%s is the group file of a member with another port; nothing was changed. "+
			"Remove it if this server is a copy of that member. If it is the member itself, restore on another member", path)
	}
	return &groupFile{path: path, id: state.ID, markRestored: server.MarkRestored}, nil
}

// refuseFileOfOtherPort returns an error if the server would start with the group file of another port, whose path is other. Nobody can
// tell whether it is that member, or a copy on which somebody rehearses the restore. own is the path of the file that the server lacks.
func refuseFileOfOtherPort(other, own string) error {
	if other == "" {
		return nil
	}
	return fmt.Errorf("%s is the group file of a member with another port; nothing was changed. "+
		"Remove it if this server is a copy of that member. If it is the member itself, rename the file to %s", other, filepath.Base(own))
}

// hasPort reports whether a server with a configuration listens on a port, or announces it.
func hasPort(cfg *config.Config, port int) bool {
	names := []string{"port", "tls-port", "replica-announce-port", "cluster-announce-port", "cluster-announce-tls-port"}
	return slices.ContainsFunc(names, func(name string) bool { return cfg.Int(name) == int64(port) })
}

// mark replaces the file of the stopped server by a marked one. A copy is marked, so that the file has its owner at every moment.
func (g *groupFile) mark() error {
	info, err := os.Stat(g.path)
	if err != nil {
		return err
	}
	g.owner, g.mode = ownerOf(info), info.Mode().Perm()
	g.before, err = os.ReadFile(g.path)
	if err != nil {
		return err
	}
	temp, err := g.writeTemp(g.before)
	if err != nil {
		return err
	}
	defer os.Remove(temp)
	member, err := g.markRestored(filepath.Split(temp))
	if err != nil {
		return err
	}
	if !member {
		return errors.New("the server is no longer a member of its group: restore on a member")
	}
	marked, err := os.ReadFile(temp)
	if err != nil {
		return err
	}
	if err := g.replace(marked); err != nil {
		return err
	}
	g.marked = marked
	return nil
}

// unmark undoes mark. The server must not have changed the file since.
func (g *groupFile) unmark() error {
	if g.marked == nil {
		return nil
	}
	return g.replace(g.before)
}

// hasChanged reports whether the server may have written the file since mark. g may be nil.
func (g *groupFile) hasChanged() bool {
	if g == nil {
		return false
	}
	text, err := os.ReadFile(g.path)
	return err != nil || !bytes.Equal(text, g.marked)
}

// wasApplied reports whether the server has won an election with a backup since mark.
func (g *groupFile) wasApplied() bool {
	text, errRead := os.ReadFile(g.path)
	now, errNow := quorum.ParseState(text)
	before, errBefore := quorum.ParseState(g.before)
	return errors.Join(errRead, errNow, errBefore) == nil && now.Group.Restorer == g.id && now.Group.Restored > before.Group.Restored
}

// replace gives the file other contents in one step. Unlike vfs.Install it leaves the fsync of the directory to the caller, which
// must first fsync the directory with the old data.
func (g *groupFile) replace(text []byte) error {
	temp, err := g.writeTemp(text)
	if err != nil {
		return err
	}
	defer os.Remove(temp) // it is gone if all went well
	return os.Rename(temp, g.path)
}

// writeTemp makes a file beside the group file, with its owner and its mode.
func (g *groupFile) writeTemp(text []byte) (path string, err error) {
	path, err = writeTemp(filepath.Dir(g.path), "restore-*.json", bytes.NewReader(text), g.owner)
	if err == nil {
		_ = os.Chmod(path, g.mode) // otherwise only the owner can read the file, which is enough for the server
	}
	return path, err
}

const (
	pollInterval   = 50 * time.Millisecond // between two questions to the server
	reportInterval = 5 * time.Second       // between two lines about a wait
	resyncWaitMax  = time.Hour             // longest wait for a load and a full resync that are under way
)

// awaitGroup waits until the restarted server is a master that commits writes. Its replicas have the backup then. file is nil
// if the server was no member: then it founds a new group.
func (r *request) awaitGroup(s *service, file *groupFile, out io.Writer) error {
	began, marked := time.Now(), file != nil
	progressAt, reportedAt := began, began
	var info nodeinfo.Status
	var reason string
	for range process.Polls(context.Background(), pollInterval, process.Forever) {
		var err error
		info, err = s.askInfo()
		reason = info.Group.Reason
		isMaster, holds := info.IsMaster(), info.Group.Holds
		resyncs := isMaster && info.ReplicaCount >= int64(info.Group.Needed)
		isNewMember := marked && info.Group.MemberID != "" && info.Group.MemberID != file.id
		switch {
		case err != nil:
			reason = err.Error()
		case info.Persistence.Loading:
			reason, progressAt = "the server loads the backup", time.Now()
		case isNewMember && !isMaster:
			return errors.New("the server was no longer a member of its group. It joins the group again, whose data replace those of the backup. " +
				"Run kvorum restore once more when it says sync_promise:holds")
		case isNewMember:
			return errors.New("the server was no longer a member of its group, or is a copy of one. It has founded a new group with the backup, " +
				"and the old group is unchanged. To replace the data of that group, restore on one of its members")
		case !marked && info.Group.Size > 1 && info.Group.Epoch != 1: // a founder has the first epoch
			return errors.New("the server had no group file, so it has joined its former group as a new member, whose data replace those of the backup. " +
				"Run kvorum restore once more when it says sync_promise:holds")
		case isMaster && holds && marked && !file.wasApplied():
			return errors.New("the restore was canceled by a restart, or by a restore on another member. The server is the master, " +
				"with the data of its group and not those of this backup. To restore it, run kvorum restore once more")
		case isMaster && holds:
			if !info.Persistence.AOF {
				s.saveEpoch()
			}
			fmt.Fprintln(out, "The server is the master of its group, which serves the data of the backup: sync_promise:holds.")
			return nil
		case holds:
			return fmt.Errorf("the server follows %s:%d now, and may have the data from before the restore, or those of another restore. Look at the data, and if so, restore on that server",
				info.Link.Host, info.Link.Port)
		case resyncs:
			progressAt = time.Now()
		}
		if time.Since(progressAt) > r.timeout || time.Since(began) > max(resyncWaitMax, r.timeout) {
			break
		}
		if time.Since(reportedAt) > reportInterval {
			fmt.Fprintf(out, "Waiting: %s.\n", reason)
			reportedAt = time.Now()
		}
	}
	return fmt.Errorf("the backup is in place, but the group does not serve it yet: %s.\n%s", reason, nextStep(info, marked))
}

// nextStep says what makes the group serve the backup. info is zero if the server does not tell how it is.
func nextStep(info nodeinfo.Status, marked bool) string {
	const then = " The restore is complete when INFO replication says role:master and sync_promise:holds here."
	switch {
	case !info.HasRole():
		return "See in its log whether the server runs. If it refuses the password, add --connection or --password next time." + then
	case !marked:
		return "This server was no member, so it has founded a new group. Start its replicas, and say REPLICAOF with its address and then SYNCGROUP LEAVE on those that belong to an old group." + then
	case info.IsMaster():
		return "Start the other members: they resync from this server." + then
	}
	return "Start the members that are down: the backup replaces the data of the group as soon as enough of them answer. " +
		"If they are gone for good, see SYNCGROUP SALVAGE. Do not repeat the restore on another member: the others have the only current data." + then
}

// saveEpoch returns when the new master of a group without an AOF has replaced the backup by a snapshot. The backup names no epoch, so
// after a crash of all members it would lose the election against their snapshots from before the restore.
func (s *service) saveEpoch() {
	if err := s.saveSnapshot(); err != nil {
		fmt.Fprintf(s.out, "Warning: no snapshot is confirmed (%v). Without one, a crash of all members brings back the data from before the restore.\n", err)
	}
}
