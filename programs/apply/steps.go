package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/process"
)

const (
	// After a change, kvorum status may report what the nodes have not told each other yet.
	statusTimeout = 20 * time.Second
	statusEvery   = 2 * time.Second

	newShardTimeout = 2 * time.Minute // its replicas have no keys to copy
)

// carryOut takes the steps, until one fails.
func (r *run) carryOut(steps []step) error {
	for _, t := range r.listed {
		if !t.AddsShards {
			continue
		}
		if err := t.Record(rebalance, true); err != nil { // afterwards, an uneven cluster may be what the operator wants
			return fmt.Errorf("%s: %w", t.name, err)
		}
	}
	for i, s := range steps {
		r.say("[%d/%d] %s", i+1, len(steps), s)
		if err := r.take(s.action, s.on); err != nil {
			return fmt.Errorf("step %d has failed: %w", i+1, err)
		}
	}
	return nil
}

func (r *run) take(a Action, t *target) error {
	switch a {
	case installPackage:
		isListed := slices.Contains(r.listed, t)
		if err := t.Record(install, isListed); err != nil {
			return err
		}
		if err := t.Record(restart, isListed && t.Installed); err != nil {
			return err
		}
		return recorded(t, a, t.InstallPackage)
	case retire:
		return r.install(t)
	case conclude:
		return r.conclude(t)
	case install:
		return recorded(t, a, func() error { return r.install(t) })
	case restart:
		if err := r.kvorum(t, append([]string{"host", "restart"}, r.forceOption(t)...)...); err != nil {
			return err
		}
		return t.Record(restart, false)
	case rebalance:
		return r.rebalance(t)
	case restore:
		return r.restore(t)
	}
	return fmt.Errorf("unknown action %q", a)
}

func (r *run) restore(t *target) error {
	options := r.forceOption(t)
	if r.RestoreAt != "" {
		options = append(options, "--at", r.RestoreAt)
	}
	return r.kvorum(t, append([]string{"host", "restore"}, options...)...)
}

// recorded takes a step that stays pending until it has succeeded.
func recorded(t *target, a Action, do func() error) error {
	if err := t.Record(a, true); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	return t.Record(a, false)
}

func (r *run) install(t *target) error {
	return r.kvorum(t, append([]string{"host", "install", t.Source()}, r.installOptions(t)...)...)
}

// conclude installs again where that still does something: files that were held back during a change are pending after it.
func (r *run) conclude(first *target) error {
	now, err := first.Examine(r.installOptions(first)...)
	if err == nil && now.Unfinished != "" {
		err = r.take(install, first)
	}
	if err != nil {
		return err
	}
	for _, t := range r.listed {
		now, err := t.Examine(r.installOptions(t)...)
		if err == nil && now.Unfinished != "" {
			return fmt.Errorf("%s cannot %s: %s", t.name, now.Unfinished, cmp.Or(now.Obstacle, "not all hosts have the new files. See kvorum status"))
		}
		if err == nil && len(now.Files) > 0 {
			err = r.take(install, t)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
	}
	return nil
}

func (r *run) rebalance(t *target) error {
	hosts := r.deployment.Hosts // the host's own name may lead to a loopback address
	entry := client.Address(hosts[slices.IndexFunc(hosts, func(name string) bool { return name != t.name })], r.deployment.Port)
	if err := r.awaitNewShards(t); err != nil {
		return err
	}
	err := r.kvorum(t, append([]string{"cluster", "rebalance", entry, "--use-empty-masters", "--resume", "--yes"}, r.forceOption(t)...)...)
	if err != nil {
		return fmt.Errorf("%w\nIf it has asked for --force, that is --force %s here", err, t.name)
	}
	err = r.kvorum(t, "cluster", "spread", entry, "--move-replicas", "--yes")
	for _, each := range r.listed {
		if err == nil {
			err = each.Record(rebalance, false)
		}
	}
	return err
}

// awaitNewShards waits until the masters without slots have their replicas.
func (r *run) awaitNewShards(t *target) error {
	reported := ""
	for range process.Polls(context.Background(), statusEvery, newShardTimeout) {
		now, err := t.Examine(r.installOptions(t)...)
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", t.name, err)
		case now.UnreadyShard == "":
			return nil
		case r.forceOption(t) != nil:
			r.say("Warning: %s", now.UnreadyShard)
			return nil
		case now.UnreadyShard != reported:
			reported = now.UnreadyShard
			r.say("Waiting: %s", reported)
		}
	}
	return fmt.Errorf("%s, so no slot was moved. Start all hosts, and repeat this command without --skip.\n"+
		"To go on all the same, add --force %s", reported, t.name)
}

func (r *run) kvorum(t *target, args ...string) error {
	if err := t.Run(indented{r.out}, args...); err != nil {
		return fmt.Errorf("kvorum %s %s on %s: %w", args[0], args[1], t.name, err)
	}
	return nil
}

// indented sets a host's output off from the steps. It gets whole lines.
type indented struct{ out io.Writer }

func (w indented) Write(lines []byte) (int, error) {
	for line := range strings.Lines(string(lines)) {
		if strings.Trim(line, "#\n") != "" { // a progress bar arrives only when it is full
			fmt.Fprint(w.out, "      ", line)
		}
	}
	return len(lines), nil
}

func (r *run) showStatus(changed bool) (err error) {
	t := r.listed[0]
	var text strings.Builder
	process.Until(context.Background(), statusEvery, statusTimeout, func() bool {
		text.Reset()
		err = t.Run(&text, "status")
		return err == nil || !changed || errors.Is(err, ErrUnreachable)
	})
	if errors.Is(err, ErrUnreachable) {
		return fmt.Errorf("no step is left, but %s is %w", t.name, err)
	}
	fmt.Fprintf(r.out, "\n%s", &text)
	if err != nil {
		return errors.New("no step is left, but kvorum status reports problems")
	}
	return nil
}
