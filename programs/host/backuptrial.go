package host

// What kvorum host examine finds out about the backup. kvorum apply decides what follows from it.

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"time"

	"kvorum/admin/backup"
	"kvorum/admin/backup/store"
	backupprogram "kvorum/programs/backup"
)

// TrialTimeout is how long the repository may take to answer.
const TrialTimeout = 10 * time.Second

// RepositoryFailure says that the backup's host cannot read the repository with the settings that it is about to get.
type RepositoryFailure struct {
	Reason string `json:"reason"`
	Outage bool   `json:"outage,omitempty"` // it may pass without a change of the settings
	IsNew  bool   `json:"isNew,omitempty"`  // this host has not had the backup with these settings
}

// reportBackup foresees what withBackup will do. before is the installed deployment, if any.
func (s *session) reportBackup(r *Report, source directory, before *deployment) error {
	r.Restore = s.awaitsRestore()
	if !s.Backup.isOn() {
		return nil
	}
	if s.Host != s.Backup.Host {
		s.reportYielding(r)
		return nil
	}

	next, err := s.nextBackupVariables(source)
	if err != nil {
		return err
	}
	isNew := before.Backup != s.Backup || !maps.Equal(accessVariables(next), accessVariables(backupVariables(directory{path: s.etc("")})))
	runs := s.systemctl("is-active", backupUnit) == nil
	r.StopsBackup = runs && isNew
	if !runs && !r.Restore {
		r.Start = append(r.Start, backupUnit)
	}
	if runs && !isNew && !r.Restore {
		return nil
	}

	found, err := s.tryRepository(next)
	r.HasBackup = found && !r.Installed
	if err == nil && !found && r.Restore {
		err = errors.New("there is no backup to restore. If it is a directory, mount or copy it first")
	}
	if err != nil {
		r.Repository = &RepositoryFailure{Reason: s.Backup.Repository + ": " + err.Error(), Outage: errors.Is(err, store.ErrOutage), IsNew: isNew}
	}
	return nil
}

// reportYielding foresees what yieldBackup will do.
func (s *session) reportYielding(r *Report) {
	r.StopsBackup = s.Backup.isOn() && !s.keepBackup && s.systemctl("is-active", backupUnit) == nil && s.hasPlannedBackup()
	if !r.StopsBackup {
		return
	}
	if exists(s.path(backupDropIn)) { // so there is a step also after an earlier --keep-backup
		r.Files = append(r.Files, s.path(backupDropIn))
	}
	s.say("Warning: the backup stops here, and %s runs it. A local repository and your edits of %s do not move.", s.Backup.Host, s.etc(backupFile))
	s.say("To keep it here, give kvorum init the option --backup-host %s.", s.Host)
}

// nextBackupVariables returns the variables that the service has after an installation, which keeps edits of the installed file.
func (s *session) nextBackupVariables(source directory) (backupprogram.Environment, error) {
	text, err := source.read(backupFile)
	if err != nil {
		return nil, err
	}
	trial, _, err := s.trial(directory{path: s.etc("")}, nil, []file{{backupFile, text}}, io.Discard)
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(trial.path)
	return backupVariables(trial), nil
}

// tryRepository reports whether the repository of --backup is in use already. It only reads.
func (s *session) tryRepository(variables backupprogram.Environment) (found bool, err error) {
	objects, release, err := variables.OpenAsService(s.Backup.location(s.root))
	if err != nil {
		return false, err
	}
	defer release()
	ctx, cancel := context.WithTimeout(context.Background(), TrialTimeout)
	defer cancel()
	return backup.Repository{Store: objects}.Exists(ctx)
}
