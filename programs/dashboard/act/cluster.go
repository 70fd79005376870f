package act

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin"
	"kvorum/admin/plan"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/slot"
)

// entry returns the address of a node of the cluster through which the manager finds the others. The node except is never chosen.
func (p *planner) entry(except *survey.Node) (string, error) {
	if !p.overview.Cluster {
		return "", text.Say("error.cluster")
	}
	working := p.overview.Where(func(n *survey.Node) bool { return n.ID != "" && n.Works() && n != except })
	if len(working) == 0 {
		return "", text.Say("error.nobody")
	}
	return working[0].Address, nil
}

// adminOptions are those of an operation whose dry run the person accepts in the page: it asks nothing.
func (p *planner) adminOptions(out io.Writer) admin.Options {
	return admin.Options{
		Console: admin.Console{Out: out, Err: out}, Dialer: p.Login, Yes: true, CoverSlots: true, Force: p.Force == "yes",
		WithUnreachable: p.abandoned != nil, Abandon: p.abandoned,
	}
}

// manage adds an operation as a step, and what its dry run foresees to the plan.
func (p *planner) manage(says text.Phrase, op admin.Operation) error {
	var out strings.Builder
	dry := p.adminOptions(&out)
	var findings plan.Findings
	dry.DryRun, dry.Found = true, func(f plan.Finding) { findings = append(findings, f) }
	changes, err := admin.Run(p.ctx, op, dry)
	if refusal, refused := errors.AsType[*admin.Refusal](err); refused {
		findings = append(refusal.Findings, findings...)
		p.Remedies = refusal.Remedies()
		p.Refused = p.Action != "repair" || len(changes) == 0 // a repair still finishes open slots
	} else if failure, failed := errors.AsType[*admin.Failure](err); failed && !failure.Repairable {
		return text.Say("error.manager", failure.Reason)
	}
	if err := p.checkTargets(changes); err != nil {
		return err
	}
	p.found(findings...)
	p.describe(changes)
	p.DryRun = Condense(out.String())
	p.step(says, func(ctx context.Context, progress Progress) (outcome error) {
		o := p.adminOptions(progress)
		o.Found = func(f plan.Finding) {
			if f.Kind.IsLoss() { // the person has accepted the others
				progress.Step(f.Phrase())
				outcome = text.Say("error.losses")
			}
		}
		switch _, err := admin.Run(ctx, op, o); {
		case errors.As(err, new(*admin.Refusal)):
			return text.Say("error.refused")
		case err != nil:
			return text.Say("error.failed")
		}
		return outcome
	})
	return nil
}

// checkTargets returns an error if slots would migrate to a master that commits no writes. Force cannot make it accept their keys.
func (p *planner) checkTargets(changes []admin.Change) error {
	if p.Action == "repair" { // an open slot keeps a group broken until the repair has closed it
		return nil
	}
	for _, c := range changes {
		if c.Kind == admin.Migrate && p.server(c.To).Group.Broken() {
			return text.Say("error.target.group", c.To, p.server(c.To).Group.Reason)
		}
	}
	return nil
}

// describe puts the changes of slots into words.
func (p *planner) describe(changes []admin.Change) {
	for _, c := range changes {
		count, ranges := c.Slots.Len(), plan.RangesText(&c.Slots)
		switch c.Kind {
		case admin.Migrate:
			p.Changes = append(p.Changes, text.Say("change.migrate", count, ranges, c.From, c.To))
		case admin.Collect:
			p.Changes = append(p.Changes, text.Say("change.collect", ranges, c.From, c.To))
			p.riskRevival(c)
		case admin.Reveal:
			p.riskRevival(c)
		case admin.Discard:
			p.risk("risk.discard", ranges, c.From)
		case admin.Assign:
			p.Changes = append(p.Changes, text.Say("change.assign", count, ranges, c.To))
		case admin.Close:
			p.Changes = append(p.Changes, text.Say("change.close", ranges))
		}
	}
	if len(changes) == 0 && !p.Refused && (p.Action == "balance" || p.Action == "repair") {
		p.Changes = append(p.Changes, text.Say("change.none"))
	}
}

// riskRevival adds the risk of a change that shows keys to clients, unless the manager has found it.
func (p *planner) riskRevival(c admin.Change) {
	risk := plan.Collection(c.From, &c.Slots).Phrase()
	if !slices.ContainsFunc(p.Risks, func(r text.Phrase) bool { return sameStep(r, risk) }) {
		p.Risks = append(p.Risks, risk)
	}
}

var (
	slotLine = regexp.MustCompile(`^ *(?:Moving slot|>>> Covering slot) (\d+) (\w+ [^ ]+(?: to [^ ]+)?)`)
	marks    = regexp.MustCompile(`#{61,}`)
)

// Condense returns output of the manager as harmless text, in which lines that differ only in their slot are one.
func Condense(output string) string {
	var b strings.Builder
	var run []string // the match of the first line of a run
	count := 0
	end := func() {
		if count > 1 {
			fmt.Fprintf(&b, "      ... and %d more slots\n", count-1)
		}
		run, count = nil, 0
	}
	for line := range strings.Lines(marks.ReplaceAllString(output, strings.Repeat("#", 60)+"...")) {
		match := slotLine.FindStringSubmatch(line)
		if match != nil && run != nil && (match[2] == run[2] || strings.HasPrefix(line, ">>>")) {
			count++
			continue
		}
		end()
		if match != nil {
			run, count = match, 1
		}
		b.WriteString(line)
	}
	end()
	return text.Lines(b.String())
}

// master returns a master of the cluster.
func (p *planner) master(address string) (*survey.Node, error) {
	n, err := p.node(address)
	if err == nil && (n.Role != survey.Master || n.ID == "") {
		err = text.Say("error.master", address)
	}
	return n, err
}

func (p *planner) move() error {
	entry, err := p.entry(nil)
	if err != nil {
		return err
	}
	from, err := p.master(p.Node)
	if err != nil {
		return err
	}
	to, err := p.master(p.To)
	if err != nil {
		return err
	}
	if from == to {
		return text.Say("error.same")
	}
	count, err := strconv.Atoi(p.Slots)
	if err != nil || count < 1 || count > min(from.SlotCount, slot.Count) {
		return text.Say("error.slots", from.Address, from.SlotCount)
	}
	return p.manage(text.Say("step.move", count, from.Address, to.Address), admin.Reshard{Node: entry, From: []string{from.ID}, To: to.ID, Slots: count})
}

func (p *planner) drain() error {
	entry, err := p.entry(nil)
	if err != nil {
		return err
	}
	n, err := p.master(p.Node)
	if err != nil {
		return err
	}
	return p.manage(text.Say("step.drain", n.Address, n.SlotCount), admin.Drain{Node: entry, IDs: []string{n.ID}})
}

func (p *planner) balance() error {
	entry, err := p.entry(nil)
	if err != nil {
		return err
	}
	says := text.Say("step.balance")
	if p.By != "" && p.By != "slots" {
		says = text.Say("step.balance.load")
	}
	return p.manage(says, admin.Rebalance{Node: entry, UseEmpty: true, Threshold: admin.DefaultThreshold, By: p.By})
}

func (p *planner) spread() error {
	entry, err := p.entry(nil)
	if err != nil {
		return err
	}
	// The dry run would wait for the master.
	if down := p.overview.Where(func(n *survey.Node) bool { return n.SlotCount > 0 && !n.Works() }); len(down) > 0 {
		return text.Say("error.spread", down[0].Name())
	}
	return p.manage(text.Say("step.spread"), admin.Spread{Node: entry})
}

func (p *planner) repair() error {
	entry, err := p.entry(nil)
	if err != nil {
		return err
	}
	if p.Abandon != "yes" {
		err := p.manage(text.Say("step.repair"), admin.Fix{Node: entry})
		silent := p.overview.Where(func(n *survey.Node) bool { return n.SlotCount > 0 && n.State == survey.Silent })
		if err != nil && len(silent) > 0 { // the manager's reason names an option of the command line
			return text.Say("error.repair", silent[0].Address)
		}
		return err
	}
	p.abandoned = []string{}
	for _, n := range p.overview.Where(func(n *survey.Node) bool { return n.SlotCount > 0 && !n.Works() }) {
		if successor := p.overview.Successor(p.overview.GroupOf(n.Address)); successor != nil {
			return text.Say("error.abandon", successor.Address, n.Address)
		}
		if standby := p.overview.StandbyCopy(n); standby != nil {
			return text.Say("error.abandon.standby", standby.Address, n.Address)
		}
		p.risk("risk.abandon", n.Address, n.SlotCount)
		p.abandoned = append(p.abandoned, n.ID)
	}
	for _, n := range p.overview.Where(func(n *survey.Node) bool { return n.Role == survey.Master && n.SlotCount == 0 && !n.Works() }) {
		p.risk("risk.abandon.target", n.Address)
	}
	return p.manage(text.Say("step.repair"), admin.Fix{Node: entry})
}
