package act

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/admin/reach"
	"kvorum/admin/shared"
	"kvorum/admin/text"
	"kvorum/client"
	rules "kvorum/rules/shared"
)

// sharedAnswerMax is how long a node may take to answer about its shared entries, which includes an fsync.
const sharedAnswerMax = 5 * time.Second

// openShared connects to the deployment of the targets. The last one is a master, if one answers.
func (p *planner) openShared(ctx context.Context, targets []target) (*shared.Deployment, error) {
	login := p.Login
	login.Timeout = sharedAnswerMax
	locate := func(namedBy, address string) string { return reach.NamedBy(ctx, namedBy, address) }
	return shared.Open(ctx, targets[len(targets)-1].Address, shared.Access{Server: login, Locate: locate})
}

// sharedEntries returns the shared entries of a target. ok is false if it has some that the user may not read.
func (p *planner) sharedEntries(t target) (set rules.Set, ok bool) {
	login := p.Login
	login.Timeout = sharedAnswerMax
	c, err := login.Dial(p.ctx, t.Address)
	if err != nil {
		return set, false
	}
	defer c.Close()
	if info, _ := client.AskStatus(c.Do, "kvorum"); info.Shared.Digest == "" { // the overview may be older than the first entry
		return set, true
	}
	set, err = shared.Read(c.Do)
	return set, err == nil
}

func isShared(entries rules.Set, key rules.Key) bool {
	e, found := entries.Find(key)
	return found && !e.Deleted
}

// mayShare reports whether a shared entry reaches no other servers than CONFIG SET would, and those that are down. outside are the targets
// that it does not reach.
func (p *planner) mayShare(name string, targets []target) (outside []target, ok bool) {
	name, ok = rules.SettingName(name)
	if !ok || p.Node != "" || !p.overview.Cluster && !p.overview.HasOneMaster() ||
		slices.ContainsFunc(targets, func(t target) bool { return !t.Kvorum }) || len(targets) != len(p.servers()) {
		return nil, false
	}
	if set, _ := p.sharedEntries(targets[len(targets)-1]); set.Empty() {
		return nil, false // without waiting for servers that are down
	}
	d, err := p.openShared(p.ctx, targets)
	if err != nil {
		return nil, false
	}
	defer d.Close()
	entries, err := d.Entries()
	switch {
	case err != nil, !reachesOnly(d, targets):
		return nil, false
	case entries.Live() == 0: // entries override the configuration from then on, which the operator has to choose
		return nil, false
	case (name == rules.MasterAuth || name == rules.MasterUser) && !isShared(entries, rules.Key{Kind: rules.Setting, Name: name}):
		return nil, false // a later change of requirepass sets masterauth with CONFIG SET
	}
	nodes, err := d.Check(shared.SetConfig(name, p.Value))
	if err != nil {
		return nil, false
	}
	if slices.ContainsFunc(p.Risks, func(risk text.Phrase) bool { return risk.Key == "risk.missed" }) && d.MayExchange() {
		for i, risk := range p.Risks {
			if risk.Key == "risk.missed" {
				p.Risks[i].Key = "risk.missed.shared"
			}
		}
	}
	for _, address := range d.Separate() {
		p.risk("risk.shared.separate", address)
	}
	return slices.DeleteFunc(slices.Clone(targets), func(t target) bool {
		return !slices.ContainsFunc(nodes, func(n *shared.Node) bool { return n.RunID == t.RunID })
	}), true
}

// reachesOnly reports whether the nodes that answer are the targets, and all have shared entries as a feature.
func reachesOnly(d *shared.Deployment, targets []target) bool {
	reached := 0
	for _, n := range d.Nodes {
		isTarget := slices.ContainsFunc(targets, func(t target) bool { return t.RunID == n.RunID })
		if errors.Is(n.Err, rules.ErrUnsupported) || client.IsReply(n.Err) || n.Err == nil && !isTarget {
			return false
		}
		if n.Err == nil {
			reached++
		}
	}
	return reached == len(targets)
}

// share adds the steps that make a setting a shared entry, and change it with CONFIG SET on the targets that this does not reach.
func (p *planner) share(name string, targets, outside []target) {
	for _, t := range outside {
		p.set(t, name, true)
	}
	p.riskOfSharedEntry(name, outside)
	p.riskOfDirective(name)
	master := targets[len(targets)-1]
	if reach.Secret(name) {
		master.old = hidden
	}
	says := text.Say("step.shared", name, p.Request.ForLog().Value, master.old, master.Address)
	if p.Value == "" {
		says = text.Say("step.shared.unset", name, master.old, master.Address)
	}
	p.step(says, func(ctx context.Context, progress Progress) error {
		d, err := p.openShared(ctx, targets)
		if err != nil {
			return err
		}
		defer d.Close()
		if err := d.Detach(); err != nil { // the plan has named the risk
			return err
		}
		result, err := d.Apply(shared.SetConfig(name, p.Value).Reviewed(), false)
		if err != nil {
			return err
		}
		return reportShared(d, result, targets, outside, progress)
	})
}

// reportShared returns an error if a target has not got a change, unless it is one of outside.
func reportShared(d *shared.Deployment, result *shared.Result, targets, outside []target, progress Progress) (err error) {
	among := func(list []target, address string) bool {
		at := slices.IndexFunc(d.Nodes, func(n *shared.Node) bool { return n.Address == address })
		return slices.ContainsFunc(list, func(t target) bool { return t.Address == address || at >= 0 && t.RunID == d.Nodes[at].RunID })
	}
	for _, note := range slices.Concat(result.Missed, result.Failed) {
		fmt.Fprintf(progress, "%s: %s\n", note.Address, note.Text)
		if among(targets, note.Address) && !among(outside, note.Address) {
			err = text.Say("error.shared", note.Address, note.Text)
		}
	}
	for _, advice := range result.Advice {
		fmt.Fprintln(progress, advice)
	}
	return err
}

// riskOfSharedEntry warns that a shared entry undoes CONFIG SET at the next restart.
func (p *planner) riskOfSharedEntry(name string, targets []target) {
	sharedName, canBeShared := rules.SettingName(name)
	keys := []rules.Key{{Kind: rules.Setting, Name: sharedName}}
	if name == "requirepass" {
		keys = []rules.Key{{Kind: rules.User, Name: rules.DefaultUser}}
		if p.Node == "" {
			keys = append(keys, rules.Key{Kind: rules.Setting, Name: rules.MasterAuth})
		}
	}
	if !canBeShared && name != "requirepass" {
		return
	}
	sets, readable := make([]rules.Set, len(targets)), make([]bool, len(targets))
	reach.Each(len(targets), func(i int) {
		readable[i] = true
		if targets[i].Kvorum {
			sets[i], readable[i] = p.sharedEntries(targets[i])
		}
	})
	for _, key := range keys {
		if slices.ContainsFunc(sets, func(set rules.Set) bool { return isShared(set, key) }) {
			p.risk("risk.shared.entry", key.String())
		}
	}
	if at := slices.Index(readable, false); at >= 0 {
		p.risk("risk.shared.unknown", targets[at].Address)
	}
}
