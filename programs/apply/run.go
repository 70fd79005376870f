package apply

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"kvorum/client/topology"
	"kvorum/programs/host"
)

// run is one kvorum apply.
type run struct {
	Options
	deployment *host.Inventory
	connect    Connect
	in         *bufio.Reader
	out        io.Writer

	listed  []*target // without the skipped hosts
	leaving []*target
}

func (r *run) say(format string, args ...any) { fmt.Fprintf(r.out, format+"\n", args...) }

// Run applies a directory through the connections of connect.
func Run(o Options, connect Connect, in *bufio.Reader, out io.Writer) error {
	d, err := host.ReadInventory(o.Dir)
	if err != nil {
		return err
	}
	r := &run{Options: o, deployment: d, connect: connect, in: in, out: out}
	defer func() {
		for _, t := range slices.Concat(r.listed, r.leaving) {
			t.Close()
		}
	}()

	steps, err := r.agreeOnPlan()
	if err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	if o.DryRun {
		return nil
	}
	if err := r.carryOut(steps); err != nil {
		return fmt.Errorf("%w\nThe later steps were not taken. To continue, repeat this command", err)
	}
	return r.showStatus(len(steps) > 0)
}

func (r *run) agreeOnPlan() ([]step, error) {
	for _, phase := range []func() error{r.connectListed, r.examineListed, r.examineLeaving, r.keepBackups} {
		if err := phase(); err != nil {
			return nil, err
		}
	}
	d, steps := r.deployment, plan(r.listed, r.leaving)
	for _, t := range r.listed {
		for _, flaw := range t.Flaws {
			r.say("Warning: %s: %s.", t.name, flaw)
		}
	}
	if d.Unrendered {
		r.say("Note: the hosts' files in %s are from another version, or from before an edit of deployment.json or backup.env. To update them: kvorum init %s %[1]s", r.Dir, d.Kind)
	}
	if r.RestoreAt != "" && !has(steps, restore) {
		return nil, errors.New("--at is for a lost site, and no restore is due. See kvorum backup restore")
	}
	if len(steps) == 0 {
		r.say("Nothing to change.")
		return nil, nil
	}

	r.say("\nThe plan for %s:\n%s", d.Name, describe(steps))
	if err := r.checkEmptyStart(steps); err != nil {
		return nil, err
	}
	if err := r.checkRefusals(steps); err != nil {
		return nil, err
	}
	isNewSite := !slices.ContainsFunc(r.listed, func(t *target) bool { return t.Installed })
	if len(d.Lost) > 0 && isNewSite {
		r.say("If the lost machines %s came back, applications could write to two deployments.", strings.Join(d.Lost, ", "))
		if err := r.confirm("Will they stay off?"); err != nil {
			return nil, err
		}
	}
	return steps, r.confirm("Apply this plan?")
}

// checkEmptyStart looks for a forgotten --lost-site, if the plan creates an empty deployment. Applications would use that at once, and
// its backup would put empty recovery points after the last good one.
func (r *run) checkEmptyStart(steps []step) error {
	d := r.deployment
	if !r.startsEmpty(steps) {
		return nil
	}
	lostSite := fmt.Sprintf("kvorum init %s %s --lost-site", d.Kind, r.Dir)
	for _, t := range r.listed {
		if t.HasBackup && r.forceOption(t) == nil {
			return fmt.Errorf("this would create an empty deployment, although its repository has a backup. To restore that, first run: %s\n"+
				"To begin empty, give kvorum init --backup another repository, or add --force %s", lostSite, t.name)
		}
	}
	if len(d.Lost) == 0 {
		r.say("This creates an empty deployment. If you are replacing lost hosts and want their backup, first run: %s", lostSite)
	}
	return nil
}

func (r *run) confirm(question string) error {
	if r.Yes || r.DryRun {
		return nil
	}
	fmt.Fprintf(r.out, "%s (yes/no): ", question)
	answer, err := readAnswer(r.in)
	if err != nil {
		r.say("")
		return fmt.Errorf("%w before the answer; --yes answers questions", err)
	}
	if !slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer))) {
		return errors.New("the answer was not yes")
	}
	return nil
}

// connectListed takes one host at a time, since ssh and sudo may ask questions.
func (r *run) connectListed() (failures error) {
	d := r.deployment
	for _, name := range slices.Concat(r.Skip, r.Force) {
		if !slices.Contains(slices.Concat(d.Hosts, d.Removed), name) {
			return fmt.Errorf("%s has no host %q", d.Name, name)
		}
	}
	names := slices.DeleteFunc(slices.Clone(d.Hosts), func(name string) bool { return slices.Contains(r.Skip, name) })
	if len(names) == 0 {
		return errors.New("--skip names all hosts")
	}

	r.say("Examining %s.", strings.Join(names, ", "))
	for _, name := range names {
		h, err := r.connect(d, name)
		switch {
		case errors.Is(err, ErrUnreachable):
			failures = errors.Join(failures, fmt.Errorf("%s is %w", name, err))
		case err != nil:
			return fmt.Errorf("%s: %w", name, err)
		default:
			r.listed = append(r.listed, &target{Host: h, name: name})
		}
	}
	if failures != nil {
		return fmt.Errorf("%w\nTo go on without a host, add --skip HOST. If it is gone for good, see kvorum init --remove", failures)
	}
	if r.DryRun {
		return nil
	}
	for _, t := range slices.SortedFunc(slices.Values(r.listed), func(a, b *target) int { return strings.Compare(a.name, b.name) }) {
		if err := t.Lock(); err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
	}
	return nil
}

func (r *run) forceOption(t *target) []string {
	if slices.Contains(r.Force, t.name) {
		return []string{"--force"}
	}
	return nil
}

func (r *run) installOptions(t *target) []string {
	options := r.forceOption(t)
	if r.Revert {
		options = append(options, "--revert")
	}
	if t.keepsBackup {
		options = append(options, "--keep-backup")
	}
	return options
}

func (r *run) examine(t *target) (err error) {
	t.State, err = t.Examine(r.installOptions(t)...)
	return err
}

// examineListed reports each failure once, with all hosts that have it.
func (r *run) examineListed() (failures error) {
	hosts := map[string][]string{}
	for i, err := range topology.AskAll(r.listed, r.examine) {
		if err != nil {
			hosts[err.Error()] = append(hosts[err.Error()], r.listed[i].name)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(hosts)) {
		failures = errors.Join(failures, fmt.Errorf("%s: %s", strings.Join(hosts[reason], ", "), reason))
	}
	return failures
}

// examineLeaving contacts only the removed hosts of which a listed one still knows. They are not locked: a run with an older copy of
// the directory may hold them while it waits for this one.
func (r *run) examineLeaving() error {
	d := r.deployment
	for _, name := range d.Removed {
		isKnown := slices.ContainsFunc(r.listed, func(t *target) bool { return slices.Contains(t.Leaving, name) })
		if !isKnown || slices.Contains(r.Skip, name) {
			continue
		}
		if slices.Contains(d.Lost, name) { // it has data of its own, and nobody to hand them to
			r.say("Warning: the lost host %s runs again, and applications may write to it. Switch it off.", name)
			continue
		}
		h, err := r.connect(d, name)
		if errors.Is(err, ErrUnreachable) {
			r.say("The removed host %s is %v\nMake sure that it stays off.", name, err)
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}

		t := &target{Host: h, name: name}
		err = r.examine(t)
		if err == nil && t.Installed {
			r.leaving = append(r.leaving, t)
			continue
		}
		t.Close()
		if err != nil && !errors.Is(err, errNoBinary) {
			return fmt.Errorf("%s: %w\nIf that host is broken, switch it off", name, err)
		}
	}
	return nil
}
