package up

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"kvorum/base/usage"
	"kvorum/config"
	"kvorum/process"
	"kvorum/programs/safety"
)

// request is a command line.
type request struct {
	action string          // up, status or down
	want   deployment      // what a new directory gets; not checked yet
	kind   string          // as given; may be empty
	given  map[string]bool // the options by name; --async also counts as "sync"
	dir    string
	detach bool
	async  bool
	page   string   // value of --dashboard
	args   []string // directives for servers
	forget []string // names after --forget
}

// parse reads a command line.
func parse(args []string) (*request, error) {
	r := &request{action: "up", want: deployment{Port: usualPort}, given: map[string]bool{}}
	if at := slices.Index(args, "--"); at >= 0 {
		args, r.args = args[:at], config.SplitAssignments(args[at+1:])
	}
	words, err := usage.TakeFlags(r, groups, args)
	switch {
	case slices.Contains(words, "help"):
		return nil, usage.Shown("--help")
	case errors.As(err, new(usage.BadOption)):
		return nil, fmt.Errorf("%w; see kvorum up --help. Directives for the servers follow a separate --, as in: kvorum up single -- --maxmemory 1gb", err)
	case err != nil:
		return nil, err
	}
	for _, word := range words {
		switch {
		case (word == "status" || word == "down") && r.action == "up" && r.kind == "":
			r.action = word
		case slices.Contains(kinds, word) && r.kind == "":
			r.kind = word
		default:
			return nil, fmt.Errorf("unexpected argument %q; the kinds are %s", word, strings.Join(kinds, ", "))
		}
	}
	if r.action != "up" {
		if len(r.args) > 0 || len(r.given) > 1 || len(r.given) == 1 && r.dir == "" {
			return nil, fmt.Errorf("up %s accepts only --dir", r.action)
		}
		return r, nil
	}
	if r.given["sync"] && r.given["async"] && r.want.Sync == r.async {
		return nil, errors.New("--sync and --async contradict each other")
	}
	if r.given["async"] {
		r.want.Sync, r.given["sync"] = !r.async, true
	}
	r.want.Kind = cmp.Or(r.kind, clustered)
	r.want = r.want.withDefaults(r.given)
	if r.given["dashboard"] {
		if err := checkPagePort(r.page); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// Main is the program kvorum up. It returns the exit status.
func Main(args []string, out, errOut io.Writer) int {
	r, err := parse(args)
	if errors.As(err, new(usage.Shown)) {
		fmt.Fprint(out, Page().Full())
		return 0
	}
	status := 0
	if err == nil {
		if isBackground() {
			r.args = inheritedDirectives()
		}
		switch r.action {
		case "status":
			status, err = r.status(out)
		case "down":
			err = r.down(out)
		default:
			err = r.up(out)
		}
	}
	if err != nil {
		fmt.Fprintf(errOut, "kvorum up: %v\n", err)
		return 1
	}
	return status
}

// up starts the deployment, and returns when it has ended or, in the background, when it is healthy.
func (r *request) up(out io.Writer) (err error) {
	dir, err := r.chosenDir()
	if err != nil {
		return err
	}
	d, err := r.choose(dir)
	if err != nil {
		return err
	}
	if err := d.checkDirectives(r.args); err != nil {
		return err
	}
	if err := checkIdle(dir); err != nil {
		return err
	}
	inBackground := isBackground()
	if r.detach && !inBackground {
		return detach(dir, r.args, out)
	}
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return err
	}
	run := &run{d: d, dir: dir, out: out}
	ready := func(bool) {}
	if inBackground {
		run.out, ready = backgroundOutput(out)
		defer func() {
			if err != nil {
				run.say("%v", err)
			}
			ready(false)
		}()
	}
	locks, err := lockDir(dir, run.say)
	if err != nil {
		return err
	}
	if err := r.checkPorts(d, dir); err != nil {
		return err
	}
	_, err = os.Stat(filepath.Join(dir, stateFile))
	isNew := err != nil
	if isNew {
		if err := makeNodes(dir, d); err != nil {
			return err
		}
	}
	makePrivate(dir, d)
	run.locks = locks
	run.say("Starting %s.", d.describe())
	if isNew && !d.Sync && d.Replicas > 0 {
		run.say("%s", safety.AsyncPrice)
	}
	run.sayLastKills()
	defer func() { err = errors.Join(err, run.end(), run.reshareDirectives(), run.dropTyped()) }()
	healthy, err := run.begin(r.args, r.forget)
	if err != nil || !healthy {
		return err
	}
	run.unshared = unshared{} // the directives are in force
	run.findMaster()
	defer run.startWatching()()
	defer run.openProxy()()
	run.say("\n%s", run.ways())
	run.openPage(r.page)
	defer run.closePage()
	run.say("Data directory: %s (kept after shutdown)", dir)
	if inBackground {
		run.say("%s shows the nodes, %s stops them.", r.command("status"), command("down", "--dir", dir))
	} else {
		run.say("Ctrl-C stops all nodes.")
	}
	ready(true)
	run.say("")
	run.follow()
	run.say("Stopping all nodes.")
	return nil
}

// status shows all nodes. The exit status is 1 if one is not healthy, or nothing runs.
func (r *request) status(out io.Writer) (int, error) {
	dirs, err := r.chosenDirs()
	if err != nil {
		return 1, err
	}
	result, found := 0, false
	for _, dir := range dirs {
		d, err := readState(dir)
		if err != nil {
			return 1, err
		}
		if d == nil {
			if r.dir != "" {
				fmt.Fprintf(out, "There is no deployment in %s.\n", dir)
			}
			continue
		}
		pid, err := runningAs(dir)
		if err != nil {
			return 1, err
		}
		if pid == 0 {
			if r.dir != "" || r.kind != "" {
				fmt.Fprintf(out, "%s in %s is not running.\n", d.describe(), dir)
			}
			continue
		}
		found = true
		fmt.Fprintf(out, "%s, process %d, data in %s\n", d.describe(), pid, dir)
		trust, err := d.trust(dir)
		if err != nil {
			return 1, err
		}
		if !showNodes(out, d, dir, trust) {
			result = 1
		}
		if address := proxyOf(dir); address != "" {
			fmt.Fprintf(out, "  Master endpoint: %s\n", address)
		}
		if page := pageOf(dir); page != "" {
			fmt.Fprintf(out, "  Dashboard: %s\n", page)
		}
	}
	if !found {
		if r.dir == "" && r.kind == "" {
			fmt.Fprintln(out, noneRuns+"\n"+otherDirs)
		}
		return 1, nil
	}
	return result, nil
}

// What status and down say if they find nothing.
const (
	noneRuns  = "No deployment is running."
	otherDirs = "One that was started with --dir is found only with the same --dir."
)

// down ends deployments and waits until their nodes have ended.
func (r *request) down(out io.Writer) error {
	dirs, err := r.chosenDirs()
	if err != nil {
		return err
	}
	found := false
	var kills error
	for _, dir := range dirs {
		pid, err := runningAs(dir)
		if err != nil {
			return err
		}
		if pid == 0 {
			continue
		}
		found = true
		if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
			return fmt.Errorf("process %d: %w", pid, err)
		}
		for range process.Polls(context.Background(), pollInterval, process.Forever) {
			if now, err := runningAs(dir); err != nil {
				return err
			} else if now != pid {
				break
			}
		}
		fmt.Fprintf(out, "Stopped. The data remains in %s.\n", dir)
		kills = errors.Join(kills, lastKills(dir))
	}
	if !found {
		fmt.Fprintln(out, noneRuns)
		if r.dir == "" {
			fmt.Fprintln(out, otherDirs)
		}
	}
	return kills
}
