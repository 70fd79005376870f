package host

// What kvorum host install does for a deployment with --backup.

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"kvorum/admin/backup"
	"kvorum/base/nodeinfo"
	"kvorum/base/vfs"
	backupprogram "kvorum/programs/backup"
)

const (
	backupUnit   = "kvorum-backup.service"
	backupDropIn = "etc/systemd/system/" + backupUnit + ".d/repository.conf"
)

// backupVariables returns the variables in a directory's backupFile.
func backupVariables(dir directory) backupprogram.Environment {
	content, _ := dir.read(backupFile) // a missing file has none
	return backupprogram.ParseEnvironment(content)
}

// accessVariables returns those of a service's variables that say where the repository is, and how to reach it.
func accessVariables(all backupprogram.Environment) backupprogram.Environment {
	access := maps.Clone(all)
	delete(access, "OPTIONS")
	delete(access, "KVORUM_CONNECTION")
	return access
}

// checkBackup returns an error if the service could not start with the files. Each host checks that, since it may stop a backup that works.
func (s *session) checkBackup(source directory) error {
	if !s.Backup.isOn() || s.self().Witness {
		return nil
	}
	refuse := func(err error) error {
		return fmt.Errorf("%w. Nothing was installed. Edit %s/%s, and repeat kvorum init", err, s.Name, backupFile)
	}
	installed := backupFileFlaws(directory{path: s.etc("")})
	for _, f := range backupFileFlaws(source) {
		if !slices.ContainsFunc(installed, func(other flaw) bool { return other.text == f.text }) {
			return refuse(f.err)
		}
	}
	if err := s.Backup.checkAccess(backupVariables(source)); err != nil {
		return refuse(err)
	}
	return nil
}

// installedBackupFlaws returns a sentence for each line of this host's own backupFile that the service drops, or ends with.
func (s *session) installedBackupFlaws() (flaws []string) {
	if !s.Backup.isOn() {
		return nil
	}
	etc := directory{path: s.etc("")}
	for _, f := range backupFileFlaws(etc) {
		flaws = append(flaws, f.err.Error())
	}
	content, _ := etc.read(backupFile) // missing at first
	assignments, _ := backupprogram.ParseAssignments(content)
	for _, a := range assignments {
		if a.Exported {
			flaws = append(flaws, fmt.Sprintf("%s, line %d: the service does not get %s, because systemd drops a line that begins with export",
				s.etc(backupFile), a.Line, a.Name))
		}
	}
	return flaws
}

func (s *session) isFounded() bool {
	if s.Kind == clustered {
		return s.hasSlots()
	}
	return s.hasMaster()
}

// withBackup calls join, and then gives the backup its place. On a host that is installed early, the service waits for the deployment.
func (s *session) withBackup(join func() error) error {
	if !s.Backup.isOn() {
		return join()
	}
	for _, own := range s.own() {
		if own.program == dataServer { // from now on kvorum status misses the backup
			_ = s.send(own.address(), "REPLCONF", "EXPECT-BACKUP", "yes") // the installation does not depend on it
		}
	}
	existed := s.isFounded()
	if err := join(); err != nil {
		return err
	}
	if s.lacksRestore() {
		return s.announceRestore()
	}

	place := s.yieldBackup
	if s.Host == s.Backup.Host {
		place = s.startBackup
	}
	if err := place(); err != nil {
		return err
	}
	if (s.Host == s.Backup.Host || !existed) && s.isFounded() {
		s.awaitBackup()
	}
	return nil
}

// hasPlannedBackup reports whether this host's service is set up for the repository of --backup.
func (s *session) hasPlannedBackup() bool {
	return exists(s.path(backupDropIn)) || backupVariables(directory{path: s.etc("")}).Names(s.Backup.location(s.root))
}

// yieldBackup stops the service on a host that is not the backup's, unless the operator runs it for another repository.
func (s *session) yieldBackup() error {
	if s.systemctl("is-enabled", backupUnit) != nil && s.systemctl("is-active", backupUnit) != nil {
		return nil
	}
	switch {
	case !s.Backup.isOn():
		s.say("Warning: kvorum-backup keeps running here. Move it to another host.")
		return nil
	case s.keepBackup:
		s.say("kvorum-backup keeps running here.")
		return nil
	case !s.hasPlannedBackup():
		s.say("Warning: kvorum-backup keeps running here, with another repository than %s.", s.Backup.Repository)
		return nil
	}
	s.say("Stopping and disabling %s: %s runs the backup.", backupUnit, s.Backup.Host)
	if err := s.systemctl("stop", backupUnit); err != nil {
		return err
	}
	if err := s.systemctl("disable", backupUnit); err != nil {
		return err
	}
	return vfs.Gone(os.Remove(s.path(backupDropIn)))
}

// startBackup starts the service, or restarts it if its variables have changed.
func (s *session) startBackup() error {
	variables, location := backupVariables(directory{path: s.etc("")}), s.Backup.location(s.root)
	if !variables.Names(location) {
		return fmt.Errorf("%s has another REPOSITORY than --backup, so the backup stays as it is. Write REPOSITORY=%s there, and repeat this command",
			s.etc(backupFile), location)
	}
	dropIn := &text{}
	dropIn.line("# Written by kvorum host install, for the version %.4x of %s.", sha256.Sum256(fmt.Append(nil, variables)), backupFile)
	if s.Backup.isLocal() {
		dropIn.line("[Unit]\nRequiresMountsFor=%s\n\n[Service]\nReadWritePaths=%[1]s", location)
	}
	path := s.path(backupDropIn)
	installed, _ := os.ReadFile(path) // missing at first
	if string(installed) == dropIn.String() && s.systemctl("is-active", backupUnit) == nil {
		return s.systemctl("enable", backupUnit)
	}

	if err := backupprogram.CheckRunOptions(variables["OPTIONS"]); err != nil { // after an edit on this host
		return fmt.Errorf("the OPTIONS in %s are wrong, so the backup stays as it is: %v", s.etc(backupFile), err)
	}
	if err := s.prepareRepository(); err != nil {
		return err
	}
	s.say("Starting %s.", backupUnit)
	// The service stops first, so that the drop-in never describes a process with older variables.
	if err := s.systemctl("stop", backupUnit); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := vfs.ReplaceText(path, dropIn.String(), 0o644); err != nil {
		return err
	}
	if err := s.systemctl("daemon-reload"); err != nil {
		return err
	}
	if err := s.systemctl("enable", backupUnit); err != nil {
		return err
	}
	return s.systemctl("start", backupUnit)
}

// prepareRepository creates a local repository, and gives it to the services' user, who may have had another ID on the former host.
func (s *session) prepareRepository() error {
	if !s.Backup.isLocal() {
		return nil
	}
	path := s.Backup.location(s.root)
	user, err := s.user()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	entries, _ := os.ReadDir(path) // OpenRoot fails alike
	if !backup.IsRepository(path) && slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "lost+found" }) {
		return fmt.Errorf("%s has other files than a backup. Give kvorum init --backup a directory of its own", path)
	}
	tree, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	defer tree.Close()
	err = fs.WalkDir(tree.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err == nil {
			err = tree.Lchown(name, user.uid, user.gid)
		}
		return vfs.Gone(err) // a running backup deletes files
	})
	if err != nil { // a network file system may refuse that, and let the user write all the same
		s.say("Warning: %s cannot be given to the user %s: %v", path, serviceUser, err)
	}
	return nil
}

// awaitBackup waits a while for the first recovery point. A backup that fails must not hold up other changes: kvorum status reports it.
func (s *session) awaitBackup() {
	stores := func(a answer) bool {
		return a.Backup == nodeinfo.BackupConnected && (a.BackupPoint.Exists || !a.BackupPoint.Reported)
	}
	err := s.await(stepTimeout, func() error {
		if !slices.ContainsFunc(s.survey(s.all(dataServer)), stores) {
			return errors.New("the backup has stored no recovery point yet")
		}
		return nil
	})
	if err != nil {
		s.say("Warning: %v. See journalctl -u kvorum-backup on %s.", err, s.Backup.Host)
	}
}
