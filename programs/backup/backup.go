// Package backup is the program kvorum backup: the command line, the output and the metrics of package admin/backup.
//
// The package must not take a secret from an option, nor print one other than in the payload of the command shared.
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"kvorum/admin/backup"
	"kvorum/admin/backup/store"
	"kvorum/base/usage"
)

// flushesShown is how many of the newest flushes list prints.
const flushesShown = 100

// Main runs the program and returns the exit status.
func Main(args []string, out, errOut io.Writer) int {
	if len(args) == 0 {
		fmt.Fprint(errOut, Page().Full())
		return 1
	}
	if len(args) == 2 && args[0] == storeCommand {
		return serveStore(args[1], out, errOut)
	}
	o, err := parse(args)
	if errors.As(err, new(usage.Shown)) {
		fmt.Fprint(out, Page().Full())
		return 0
	}
	if err == nil {
		o.printTime(out, errOut)
		err = o.execute(out, errOut)
	}
	if err != nil {
		fmt.Fprintf(errOut, "kvorum backup: %v\n", err)
		return 1
	}
	return 0
}

// printTime prints how --at was understood.
func (o *options) printTime(out, errOut io.Writer) {
	if o.command == "shared" { // its output is a payload
		out = errOut
	}
	if at := o.restore.At; !at.IsZero() {
		fmt.Fprintf(out, "--at is %s%s.\n", backup.Format(at), o.assumed)
	}
}

// open opens the repository. Under sudo, the service's own one is read as the service does it.
func (o *options) open() (s store.Store, release func(), err error) {
	if os.Geteuid() == 0 && o.service.Names(o.repository) && o.command != "run" {
		return o.service.OpenForPerson(o.repository)
	}
	s, err = store.Open(o.repository, o.service.Getenv)
	return s, func() {}, err
}

func (o *options) execute(out, errOut io.Writer) error {
	s, release, err := o.open()
	if err != nil {
		return err
	}
	defer release()
	if (o.command == "list" || o.command == "verify") && hasOnlyRDBFiles(o.repository) {
		return fmt.Errorf("%s has RDB files, as backup save writes them, and is no repository of backup run. "+
			"kvorum check-rdb FILE verifies each file, and with --report it lists the contents", o.repository)
	}
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup has it ignored
		signals = append(signals, syscall.SIGHUP)
	}
	ctx := store.WithObserver(context.Background(), store.Observer{Notice: func(text string) { fmt.Fprintln(errOut, text) }})
	ctx, stop := signal.NotifyContext(ctx, signals...)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	switch repo := (backup.Repository{Store: s}); o.command {
	case "save":
		return o.save(ctx, s, out)
	case "run":
		return o.follow(ctx, repo, out)
	case "list":
		return list(ctx, repo, out)
	case "verify":
		return verify(ctx, repo, out)
	case "shared":
		payload, err := repo.Shared(ctx, o.restore.At)
		fmt.Fprint(out, payload)
		return err
	default:
		return o.restoreFrom(ctx, repo, out)
	}
}

// hasOnlyRDBFiles reports whether a location is a directory with RDB files and without a repository.
func hasOnlyRDBFiles(location string) bool {
	entries, _ := os.ReadDir(location) // none if it is no directory
	isRDB := func(e os.DirEntry) bool { return filepath.Ext(e.Name()) == ".rdb" }
	return slices.ContainsFunc(entries, isRDB) && !backup.IsRepository(location)
}

func (o *options) save(ctx context.Context, s store.Store, out io.Writer) error {
	if _, local := s.(store.Directory); !local {
		return errors.New("save writes to a local directory; run writes to S3, too")
	}
	from, err := o.deployment()
	if err != nil {
		return err
	}
	if err := from.Save(ctx, o.repository, out); err != nil {
		return err
	}
	fmt.Fprintf(out, "Saved. To restore it: kvorum backup restore %s --to ADDRESS\n", o.repository)
	return nil
}

func list(ctx context.Context, repo backup.Repository, out io.Writer) error {
	c, err := repo.List(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "Recovery points:")
	for i, w := range c.Windows {
		if w.NewSource {
			fmt.Fprintln(out, "  another deployment from here on")
		} else if i > 0 {
			fmt.Fprintf(out, "  gap of %s\n", max(w.First.Sub(c.Windows[i-1].Last).Round(time.Second), time.Second))
		}
		fmt.Fprintf(out, "  %s to %s\n", backup.Format(w.First), backup.Format(w.Last))
	}
	if len(c.Broken) > 0 {
		fmt.Fprintln(out, "Cannot be restored (kvorum backup verify says why):")
	}
	for _, w := range c.Broken {
		fmt.Fprintf(out, "  %s to %s\n", backup.Format(w.First), backup.Format(w.Last))
	}
	if len(c.Restarts) > 0 {
		fmt.Fprintln(out, "Restarts and failovers that may have lost data, by the last point before each:")
	}
	for _, r := range c.Restarts {
		fmt.Fprintf(out, "  %s\n", r)
	}
	if n := len(c.Flushes); n > flushesShown {
		fmt.Fprintf(out, "The last %d of %d flushes:\n", flushesShown, n)
	} else if n > 0 {
		fmt.Fprintln(out, "Flushes:")
	}
	for _, f := range c.Flushes[max(len(c.Flushes)-flushesShown, 0):] {
		fmt.Fprintf(out, "  %s %s", backup.Format(f.Time), f.Command)
		if f.Shards > 1 {
			fmt.Fprintf(out, " on %d shards", f.Shards)
		}
		fmt.Fprintln(out)
	}
	if len(c.Windows) == 0 {
		return errors.New("no recovery point can be restored")
	}
	if ahead := time.Until(c.Newest).Round(time.Second); ahead > 0 {
		fmt.Fprintf(out, "The newest recovery point is %s ahead of this machine's clock.", ahead)
	} else {
		fmt.Fprintf(out, "The newest recovery point is %s old.", time.Since(c.Windows[len(c.Windows)-1].Last).Round(time.Second))
	}
	if c.Keep > 0 {
		fmt.Fprintf(out, " Points are kept for %s.", backup.FormatDuration(c.Keep))
	}
	fmt.Fprintln(out)
	if c.PendingKeep != "" {
		fmt.Fprintln(out, c.PendingKeep+".")
	}
	return nil
}

func verify(ctx context.Context, repo backup.Repository, out io.Writer) error {
	v, err := repo.Verify(ctx, (&display{out: out}).begin)
	if err != nil {
		return fmt.Errorf("the repository is not verified: %w", err)
	}
	for _, problem := range append(v.Notes, v.Problems...) {
		fmt.Fprintln(out, problem)
	}
	if len(v.Problems) > 0 {
		return fmt.Errorf("the repository is damaged. Delete the damaged objects, if any: %d of the %d readable recovery points can be restored without them. "+
			"Then restart kvorum backup run, which stores a new base if it needs one", v.Points-v.Broken, v.Points)
	}
	if v.NeedsBase {
		return fmt.Errorf("no object is damaged, but the newest recovery point cannot be restored; %d of %d can. Remove the cause on the master. "+
			"kvorum backup run stores a new base by itself, and at once if you restart it", v.Points-v.Broken, v.Points)
	}
	if v.Broken > 0 {
		fmt.Fprintf(out, "No object is damaged. %d of %d recovery points can be restored, including the newest.\n", v.Points-v.Broken, v.Points)
		return nil
	}
	fmt.Fprintf(out, "All %d recovery points are intact: %d objects with %d bytes of data.\n", v.Points, v.Objects, v.Bytes)
	return nil
}

func (o *options) restoreFrom(ctx context.Context, repo backup.Repository, out io.Writer) error {
	r := o.restore
	Show(&r, out)
	if r.File == "" {
		to, err := o.deployment()
		if err != nil {
			return err
		}
		r.To = &to
	}
	restore := repo.Restore
	if _, local := repo.Store.(store.Directory); local && !backup.IsRepository(o.repository) {
		restore = backup.Files(o.repository).Restore
	}
	done, err := restore(ctx, r)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Restored %d keys.\n", done.Keys)
	if done.Kept > 0 {
		fmt.Fprintf(out, "%d keys exist in the target, and were not replaced.\n", done.Kept)
	}
	if done.Expired > 0 {
		fmt.Fprintf(out, "%d keys were left out because their TTL has ended.\n", done.Expired)
	}
	return nil
}
