package act

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"kvorum/admin"
	"kvorum/admin/ingest"
	"kvorum/admin/plan"
	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/quote"
)

const (
	backupNameLayout = "2006-01-02T15-04-05.000Z" // a backup's directory is named after the time of its plan
	incompleteMark   = "INCOMPLETE"               // a file in that directory, until all masters are saved
)

// NewestBackup returns the time of the newest complete backup that the dashboard has made in a directory; ok is false if there is none.
func NewestBackup(parent string) (at time.Time, ok bool) {
	entries, _ := os.ReadDir(parent) // what cannot be read cannot be restored
	for _, e := range slices.Backward(entries) {
		at, err := time.Parse(backupNameLayout, e.Name())
		if err != nil {
			continue
		}
		dir := filepath.Join(parent, e.Name())
		if _, err := os.Stat(filepath.Join(dir, incompleteMark)); os.IsNotExist(err) && len(ingest.SavedIn(dir)) > 0 {
			return at, true
		}
	}
	return time.Time{}, false
}

// beginBackup makes the directory of a backup, and its parent if somebody has deleted that.
func beginBackup(dir string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, incompleteMark), nil, 0o600)
}

// finishBackup adds the step that marks a backup as complete, and tells how to restore each of some paths.
func (p *planner) finishBackup(dir string, paths ...string) {
	p.step(text.Say("step.backup.complete"), func(_ context.Context, progress Progress) error {
		if err := os.Remove(filepath.Join(dir, incompleteMark)); err != nil {
			return err
		}
		for _, path := range paths {
			progress.Step(text.Say("step.restore", "kvorum backup restore "+quote.Shell(path)+" --to HOST:PORT"))
		}
		return nil
	})
}

// backup saves the data of all masters in a new directory of the machine on which the dashboard runs.
func (p *planner) backup() error {
	if p.BackupDir == "" {
		return text.Say("error.backups")
	}
	if len(p.overview.Groups) == 0 {
		return text.Say("error.nobody")
	}
	if err := p.checkAdministrator(); err != nil { // the directory is made before a server could refuse
		return err
	}
	dir, err := filepath.Abs(filepath.Join(p.BackupDir, time.Now().UTC().Format(backupNameLayout)))
	if err != nil {
		return err
	}
	p.step(text.Say("step.folder", dir), func(context.Context, Progress) error { return beginBackup(dir) })
	masters := map[*survey.Group]*survey.Node{}
	for _, g := range p.overview.Groups {
		masters[g] = p.currentMaster(p.ctx, g)
	}
	for _, g := range p.overview.Holders() {
		if master := masters[g]; master.State == survey.Silent {
			return text.Say("error.silent", master.Address, master.Reason)
		}
	}
	if err := p.coverAllKeys(); err != nil {
		return err
	}
	if p.overview.Cluster {
		entry, err := p.entry(nil)
		if err != nil {
			return err
		}
		// There is no dry run, because the manager's would want a directory that exists.
		p.step(text.Say("step.backup.cluster", len(p.overview.Groups)), func(ctx context.Context, progress Progress) error {
			if _, err := admin.Run(ctx, admin.Backup{Node: entry, Dir: dir}, p.adminOptions(progress)); err != nil {
				return text.Say("error.failed")
			}
			return nil
		})
		p.finishBackup(dir, dir)
		return nil
	}
	var paths []string
	for _, g := range p.overview.Holders() {
		master := masters[g]
		if p.overview.Unrouted(g) {
			p.risk("risk.unrouted", master.Address)
		}
		for _, address := range p.answering(g.Replicas) {
			if plan.HasLastCopy(p.server(master.Address), p.server(address)) {
				p.risk("risk.backup.empty", master.Address, address)
			}
		}
		host, port := reach.Split(master.Address)
		file := fmt.Sprintf("%s-%s.rdb", host, port)
		paths = append(paths, filepath.Join(dir, file))
		p.step(text.Say("step.backup", master.Address, file), func(ctx context.Context, progress Progress) error {
			if p.currentMaster(ctx, g) != master {
				return text.Say("error.outdated")
			}
			return admin.SaveData(ctx, master.Address, filepath.Join(dir, file), p.adminOptions(progress))
		})
	}
	p.finishBackup(dir, paths...)
	return nil
}
