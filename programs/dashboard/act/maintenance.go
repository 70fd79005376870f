package act

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"kvorum/admin"
	"kvorum/admin/plan"
	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
	"kvorum/programs/dashboard/keys"
)

// save lets a server write its data to its own disk, which ends its refusal of writes when there is free space again.
func (p *planner) save() error {
	n, err := p.node(p.Node)
	if err != nil {
		return err
	}
	info, err := p.info(p.ctx, n.Address)
	if err != nil {
		return err
	}
	finished := func(failed func(nodeinfo.Persistence) bool) func(context.Context) (bool, error) {
		return func(ctx context.Context) (bool, error) {
			info, err := p.info(ctx, n.Address)
			busy := info.Persistence.Saving || info.Persistence.Rewriting || info.Persistence.RewriteScheduled
			done := err == nil && !busy
			if done && failed(info.Persistence) {
				return true, text.Say("error.save", n.Address)
			}
			return done, err
		}
	}
	p.send(text.Say("step.save", n.Address), n.Address, []string{"BGSAVE"})
	p.await(text.Say("step.await.save"), finished(func(s nodeinfo.Persistence) bool { return s.SaveFailed }))
	if info.Persistence.RewriteFailed {
		p.send(text.Say("step.log", n.Address), n.Address, []string{"BGREWRITEAOF"})
		p.await(text.Say("step.await.save"), finished(func(s nodeinfo.Persistence) bool { return s.RewriteFailed }))
	}
	return nil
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
	dir := filepath.Join(p.BackupDir, time.Now().UTC().Format("2006-01-02T15-04-05.000Z"))
	p.step(text.Say("step.folder", dir), func(context.Context, Progress) error { return os.Mkdir(dir, 0o700) })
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
		return nil
	}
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
		p.step(text.Say("step.backup", master.Address, file), func(ctx context.Context, progress Progress) error {
			if p.currentMaster(ctx, g) != master {
				return text.Say("error.outdated")
			}
			return admin.SaveData(ctx, master.Address, filepath.Join(dir, file), p.adminOptions(progress))
		})
	}
	return nil
}

// coverAllKeys returns an error if an action on all keys would miss some, and adds a risk if it may.
func (p *planner) coverAllKeys() error {
	for _, address := range p.overview.Unknown() {
		p.risk("risk.unknown.node", address)
	}
	return p.overview.CheckComplete()
}

// countMax is how long the keys of a prefix are counted for a plan.
const countMax = 2 * time.Second

// purge deletes all keys that begin with a prefix.
func (p *planner) purge() error {
	prefix, err := text.Unescape(p.Prefix)
	if err != nil {
		return err
	}
	if prefix == "" {
		return text.Say("error.prefix")
	}
	if err := p.coverAllKeys(); err != nil {
		return err
	}
	store := keys.Store{Overview: p.overview, Login: p.Login, Database: p.Database}
	counting, cancel := context.WithTimeout(p.ctx, countMax)
	defer cancel()
	count, err := store.Count(counting, prefix)
	switch {
	case errors.Is(counting.Err(), context.DeadlineExceeded) && err != nil && !client.IsReply(err):
		p.risk("risk.purge.least", p.counted(prefix, count))
	case err != nil:
		return err
	default:
		p.risk("risk.purge", p.counted(prefix, count))
	}
	if slices.ContainsFunc(p.ownLines(nil), func(n nodetable.Node) bool { return len(n.Migrating)+len(n.Importing) > 0 }) {
		p.risk("risk.purge.open")
	}
	for _, g := range p.overview.Holders() {
		p.step(text.Say("step.purge", g.Master, p.Prefix, p.Database), func(ctx context.Context, progress Progress) error {
			if p.currentMaster(ctx, g).Address != g.Master { // a former master accepts the deletions, and then gets the keys again
				return text.Say("error.outdated")
			}
			deleted, err := store.Purge(ctx, g.Master, prefix)
			progress.Step(text.Say("step.purged", deleted))
			return err
		})
	}
	return nil
}
