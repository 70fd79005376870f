package act

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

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
	allowed := int64(math.MaxInt64) // keys that the steps may still delete
	switch {
	case errors.Is(counting.Err(), context.DeadlineExceeded) && err != nil && !client.IsReply(err):
		p.risk("risk.purge.least", count)
	case err != nil:
		return err
	default:
		p.risk("risk.purge", count)
		allowed = count + p.counted(prefix, count).Tolerance()
	}
	if slices.ContainsFunc(p.ownLines(nil), func(n nodetable.Node) bool { return len(n.Migrating)+len(n.Importing) > 0 }) {
		p.risk("risk.purge.open")
	}
	for _, g := range p.overview.Holders() {
		p.step(text.Say("step.purge", g.Master, p.Prefix, p.Database), func(ctx context.Context, progress Progress) error {
			if p.currentMaster(ctx, g).Address != g.Master { // a former master accepts the deletions, and then gets the keys again
				return text.Say("error.outdated")
			}
			deleted, err := store.Purge(ctx, g.Master, prefix, allowed)
			allowed -= deleted
			progress.Step(text.Say("step.purged", deleted))
			return err
		})
	}
	return nil
}
