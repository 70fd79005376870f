package host

// kvorum host restore fills the deployment that has replaced a lost site. Each step can be repeated until the tombstone of lostsite.go:
//
//	choose a point ─► shared entries ─► keys and functions ─► take the repository over ─► tombstone ─► start the backup
//
// The shared entries come first, because the keys may need their maxmemory. No key is ever overwritten.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"kvorum/admin/backup"
	"kvorum/admin/backup/store"
	"kvorum/base/vfs"
	"kvorum/client"
	backupprogram "kvorum/programs/backup"
	rules "kvorum/rules/shared"
)

// begunFile has the backup.Choice of a restore that has not finished.
const begunFile = ".restore.json"

const skipRestoreAdvice = "To do without a restore: kvorum shared delete --connection /etc/kvorum/admin.connection user " + client.RestoreUser + ", and repeat this command"

func setRestoreTime(o *hostOptions, value string) (err error) {
	o.restoreAt, err = backupprogram.ParseTime(value)
	return err
}

// restore is kvorum host restore.
func (s *session) restore() error {
	if err := s.openInstalled(); err != nil {
		return err
	}
	switch {
	case !s.Lost.Restore:
		return errors.New("this command follows kvorum init --lost-site with a backup. For other restores, see kvorum backup restore")
	case s.Host != s.Backup.Host:
		return fmt.Errorf("run this command on %s, which has the backup", s.Backup.Host)
	case s.awaitsRestore():
		if err := s.restoreBackup(); err != nil {
			return err
		}
	case !s.restoreAt.IsZero():
		return fmt.Errorf("%s has been restored before, so --at cannot apply. See kvorum backup restore", s.Name)
	default:
		s.say("%s needs no restore, and keeps its data.", s.Name)
	}
	if err := vfs.Gone(os.Remove(s.etc(begunFile))); err != nil {
		return err
	}
	if err := s.startBackup(); err != nil {
		return err
	}
	s.awaitBackup()
	return nil
}

func (s *session) restoreBackup() error {
	if set, err := s.sharedEntries(); err != nil || isRestored(set) || !s.isFounded() {
		return errors.Join(fmt.Errorf("%s is not ready. Run kvorum host install on all hosts, and repeat this command", s.Name), err)
	}
	if err := s.await(s.timeout, s.settled); err != nil {
		return err
	}
	open := backupprogram.Environment.OpenForPerson
	if os.Getenv(AppliedVariable) != "" { // as the examination has tried it
		open = backupprogram.Environment.OpenAsService
	}
	objects, release, err := open(backupVariables(directory{path: s.etc("")}), s.Backup.location(s.root))
	if err != nil {
		return err
	}
	defer release()
	ctx := store.WithObserver(context.Background(), store.Observer{Notice: func(text string) { s.say("%s", text) }})
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM) // the temporary files are as large as the data
	defer stop()
	context.AfterFunc(ctx, stop)

	repo := backup.Repository{Store: objects}
	o := backup.Restore{To: &backup.Deployment{Seeds: s.seeds(), Servers: s.dialer, Sentinels: s.dialer}}
	if s.Kind == monitored {
		o.To.MasterName = s.Name
	}
	backupprogram.Show(&o, s.out)
	if err := s.choosePoint(ctx, repo, &o); err != nil {
		return err
	}
	if err := s.restoreShared(ctx, repo, o.At); err != nil {
		return err
	}
	done, err := repo.Restore(ctx, o)
	if err != nil {
		return fmt.Errorf("%w\nThe restore continues when you repeat this command", err)
	}
	s.say("Restored %d keys; %d were there already, and %d have expired.", done.Keys, done.Kept, done.Expired)
	if err := repo.ChangeSource(ctx, *o.To); err != nil {
		return err
	}
	return s.shareUnlessRestored(rules.Entry{Key: restoreKey, Deleted: true})
}

// choosePoint completes o, and notes that the restore begins. Keys in the deployment must be from an attempt at the same point.
func (s *session) choosePoint(ctx context.Context, repo backup.Repository, o *backup.Restore) error {
	etc, servers := directory{path: s.etc("")}, s.survey(s.all(dataServer))
	var begun backup.Choice
	if err := vfs.Gone(etc.readJSON(begunFile, &begun)); err != nil {
		return err
	}
	hasKeys := slices.ContainsFunc(servers, func(a answer) bool { return a.Keys() > 0 })
	o.At = s.restoreAt
	if o.At.IsZero() {
		o.At = begun.Time
	}
	point, err := repo.Choose(ctx, *o)
	if err != nil {
		return fmt.Errorf("%w\nMake %s available on %s, or choose a time that kvorum backup list shows, and repeat this command.\n%s",
			err, s.Backup.Repository, s.Host, skipRestoreAdvice)
	}

	resumes := point.Time.Equal(begun.Time) && point.Newest.Equal(begun.Newest) // newer points mean that life has gone on
	switch {
	case slices.ContainsFunc(servers, func(a answer) bool { return point.IsOf(a.Position) }):
		return fmt.Errorf("the recovery point of %s is of these very servers. Give --at the lost site's last one, which kvorum backup list shows.\n%s",
			backup.Format(point.Time), skipRestoreAdvice)
	case hasKeys && !resumes && !s.force:
		return fmt.Errorf("%s has keys that are not from the recovery point of %s, so nothing was restored. Stop the applications and flush the "+
			"masters, or keep these keys and add the missing ones: kvorum host restore --force\n%s", s.Name, backup.Format(point.Time), skipRestoreAdvice)
	}
	o.At, o.Resume = point.Time, hasKeys || s.force
	_, err = etc.write(jsonFile(begunFile, point))
	return err
}

// ownEntries say how the nodes, Sentinels, proxies and tools authenticate. These go by their files, so the servers must, too.
var ownEntries = []rules.Key{
	{Kind: rules.User, Name: "admin"}, {Kind: rules.User, Name: "replication"}, {Kind: rules.User, Name: "sentinel"}, {Kind: rules.User, Name: "proxy"},
	{Kind: rules.Setting, Name: rules.MasterUser}, {Kind: rules.Setting, Name: rules.MasterAuth},
}

// restoreShared restores the shared entries of a point, so that all passwords of the files keep working.
func (s *session) restoreShared(ctx context.Context, repo backup.Repository, at time.Time) error {
	set, err := repo.SharedSet(ctx, at)
	switch {
	case errors.Is(err, backup.ErrNoShared):
	case errors.Is(err, backup.ErrSharedUnknown) && s.force:
		s.say("Warning: %v.", err)
	case errors.Is(err, backup.ErrSharedUnknown):
		return fmt.Errorf("%w, or restore without them: kvorum host restore --force", err)
	case err != nil:
		return err
	}
	conf, err := directory{path: s.etc("")}.read(s.own()[0].file())
	if err != nil {
		return err
	}
	var entries []rules.Entry
	for _, e := range set.Entries {
		inFile := linesOf(conf, "user "+e.Name)
		switch {
		case e.Key == restoreKey: // of an earlier loss
			continue
		case slices.Contains(ownEntries, e.Key) && (e.Kind == rules.Setting || inFile != ""):
			s.say("The shared %s is not restored: the files of kvorum init apply.", e.Key)
			continue
		case e.Kind == rules.User:
			if both := withPasswords(e, inFile); both != e.Value {
				s.say("The shared %s has another password than the files of kvorum init. Both work now.", e.Key)
				e.Value = both
			}
		}
		entries = append(entries, rules.Entry{Key: e.Key, Value: e.Value, Deleted: e.Deleted})
	}
	return s.shareUnlessRestored(entries...)
}

// withPasswords returns the rules of a shared user who has passwords, with those of a line in a configuration file added.
func withPasswords(user rules.Entry, line string) string {
	hashes := rules.AccountOf(user).Hashes
	for _, hash := range rules.AccountOf(rules.Entry{Value: strings.TrimSpace(line)}).Hashes {
		if len(hashes) > 0 && !slices.Contains(hashes, hash) {
			user.Value = strings.Replace(user.Value, "#"+hashes[0], "#"+hashes[0]+" #"+hash, 1)
		}
	}
	return user.Value
}
