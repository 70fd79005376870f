// Package verify is the program kvorum verify: its options, its progress bar and its report. Package admin/verify compares.
package verify

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"kvorum/admin/bar"
	"kvorum/admin/verify"
	"kvorum/base/usage"
	"kvorum/process"
	"kvorum/programs/cmdline/edit"
	"kvorum/programs/cmdline/link"
)

// The exit statuses besides 0.
const (
	exitDifferent  = 1
	exitIncomplete = 2 // also for a wrong command line
)

// Main is the program kvorum verify. It returns the exit status.
func Main(args []string, version string, out, errOut io.Writer) int {
	ctx, stop := process.CatchInterrupt(context.Background())
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	return Run(ctx, args, version, out, errOut)
}

// Run is Main for a caller that handles signals itself. If ctx ends, it prints the result so far.
func Run(ctx context.Context, args []string, version string, out, errOut io.Writer) int {
	c, err := parse(args)
	switch shown, _ := errors.AsType[usage.Shown](err); {
	case shown == "--help":
		fmt.Fprint(out, Page().Help("All options: kvorum help verify"))
		return 0
	case shown != "":
		fmt.Fprintln(out, "kvorum verify", version)
		return 0
	}
	var r *report
	if err == nil {
		r, err = c.run(ctx, errOut)
	}
	if err != nil {
		fmt.Fprintf(errOut, "kvorum verify: %v\n", link.Redact(err))
		if errors.As(err, new(usage.BadOption)) {
			fmt.Fprintln(errOut, "kvorum help verify lists the options.")
		}
		return exitIncomplete
	}
	_, err = io.WriteString(out, r.text())
	switch {
	case slices.ContainsFunc(r.Results, differs):
		return exitDifferent
	case err != nil || r.incomplete():
		return exitIncomplete
	}
	return 0
}

func (c *commandLine) run(ctx context.Context, errOut io.Writer) (r *report, err error) {
	c.options.Progress = new(verify.Progress)
	if f, ok := errOut.(*os.File); ok && edit.IsTerminal(f) {
		defer bar.Start(errOut, func(took time.Duration) string { return progressLine(c.options.Progress, took) }).End()
	}
	r = &report{options: c.options, ofReplicas: c.other == nil}
	if r.ofReplicas {
		r.Outcome, err = verify.Replicas(ctx, c.own, c.options)
		if err == nil && len(r.Results) == 0 {
			err = fmt.Errorf("%s has no replica to compare with. --against names another server or deployment", c.own.Seeds[0])
		}
		return r, err
	}
	r.Outcome, err = verify.Against(ctx, c.own, *c.other, c.options)
	return r, err
}

func progressLine(p *verify.Progress, took time.Duration) string {
	done, total := p.Done.Load(), p.Total.Load()
	total = max(total, done)
	return bar.Text(float64(done)/float64(max(total, 1)), fmt.Sprintf("%d of %d", done, total), done, "keys", took)
}
