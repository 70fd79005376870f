package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// The suite tests for each port whether it is free, and also the port 10000 above. The ranges
	// are below the ports that systems use for outgoing connections.
	portFirst = 11100
	portCount = 400 // number of ports for one run
	portSlots = 20  // ranges to choose from

	lineBytesMax  = 64 << 20 // longest line of output: failures quote values
	crashLinesMax = 60       // lines of a server's standard error shown
	detailMax     = 8 << 10  // bytes of a failure's text shown
)

// defaultBasePort gives concurrent runs different port ranges. The suite still tests each port
// before it uses it.
func defaultBasePort(pid int) int { return portFirst + portCount*(pid%portSlots) }

// runUnit runs one unit in a new temporary tree. The error says why the unit could not start;
// later errors are in the result.
func runUnit(ctx context.Context, o options, unit string, skips []skipLine, w io.Writer) (res *result, err error) {
	dir, err := os.MkdirTemp("", "suite") // short: the servers have Unix sockets deep below it
	if err != nil {
		return nil, err
	}
	if o.keep {
		fmt.Fprintf(w, "%s: scratch tree %s\n", unit, dir)
	} else {
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	if err := buildOverlay(dir, o.src, o.server, unit, skips); err != nil {
		return nil, err
	}
	if o.tls {
		if err := makeCertificates(dir); err != nil {
			return nil, err
		}
		o.extra = append(slices.Clone(o.extra), "--tls")
	}
	res = &result{unit: unit, skips: skips}
	program, logs := "runtest", filepath.Join("tests", "tmp", "server*", "stderr")
	var args []string
	if subdir, name, ok := ownRunner(unit); ok {
		if err := addInstances(dir, subdir, o, unit, skips); err != nil {
			return nil, err
		}
		program, logs = "runtest-"+subdir, filepath.Join("tests", subdir, "tmp", "*", "err.txt")
		args = []string{"--single", name, "--dont-clean"}
	} else if args, err = unitArgs(o, dir, unit, skips); err != nil {
		return nil, err
	}
	start := time.Now()
	if err := runTests(ctx, o, filepath.Join(dir, program), append(args, o.extra...), res, w); err != nil {
		return nil, err
	}
	res.seconds = time.Since(start).Seconds()
	if !res.passed() {
		res.notes = append(res.notes, crashOutput(filepath.Join(dir, logs))...)
	}
	return res, nil
}

// unitArgs returns the options of runtest for a unit, and writes the skip file that they name.
func unitArgs(o options, dir, unit string, skips []skipLine) ([]string, error) {
	args := []string{"--single", unit, "--clients", "1", "--durable", "--dont-clean",
		"--timeout", strconv.Itoa(int(o.idle.Seconds())),
		"--baseport", strconv.Itoa(o.basePort), "--portcount", strconv.Itoa(portCount)}
	if o.noSkip {
		return args, nil
	}
	skipPath := filepath.Join(dir, "skipfile.txt")
	more, text := suiteArgs(skips, skipPath)
	return append(args, more...), os.WriteFile(skipPath, []byte(text), 0o644)
}

// runTests starts the runner, a program of the temporary tree, and reads its output into res.
func runTests(ctx context.Context, o options, runner string, args []string, res *result, w io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, runner, args...)
	cmd.Dir = filepath.Dir(runner)
	cmd.Env = append(os.Environ(), "TERM=dumb") // under xterm the suite's output has colours
	// The process group contains the test clients and the servers that they start.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	// A server that outlives the suite keeps the pipe open, so do not wait for the end of the
	// output.
	out, in, err := os.Pipe()
	if err != nil {
		return err
	}
	defer out.Close()
	cmd.Stdout, cmd.Stderr = in, in
	err = cmd.Start()
	if cerr := in.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return err
	}
	// The suite has its own idle timer, but the timer stops if the suite hangs or dies.
	watchdog := time.AfterFunc(o.idle+time.Minute, cancel)
	defer watchdog.Stop()
	exited := make(chan error, 1)
	go func() {
		exited <- cmd.Wait()
		// The usual error is ESRCH: the group is empty.
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	}()
	p := outputParser{res: res}
	line := p.line
	if _, _, ok := ownRunner(res.unit); ok {
		line = p.instanceLine
	}
	sc := bufio.NewScanner(out)
	sc.Buffer(make([]byte, 0, 64<<10), lineBytesMax)
	for sc.Scan() {
		if o.verbose {
			fmt.Fprintf(w, "| %s\n", sc.Text())
		}
		if line(sc.Text()) {
			watchdog.Reset(o.idle + time.Minute)
		}
	}
	if err := sc.Err(); err != nil {
		res.notes = append(res.notes, "reading the output: "+err.Error())
		cancel()
	}
	res.exitErr = <-exited
	return nil
}

// crashOutput returns the first lines that each server has written to standard error: they show
// the cause of a crash.
func crashOutput(pattern string) []string {
	paths, err := filepath.Glob(pattern)
	if err != nil {
		return nil // the only possible error is a malformed pattern
	}
	var notes []string
	for _, path := range paths {
		b, err := os.ReadFile(path)
		if err != nil || len(b) == 0 {
			continue
		}
		lines := strings.Split(strings.TrimSpace(string(b)), "\n")
		if len(lines) > crashLinesMax {
			lines = append(lines[:crashLinesMax:crashLinesMax], "...")
		}
		notes = append(notes, "standard error of "+filepath.Base(filepath.Dir(path))+":\n"+strings.Join(lines, "\n"))
	}
	return notes
}

// report prints the result of a unit: counts, failures with their details, skipped tests with
// their reasons, and entries of the skip file that are not needed.
func report(w io.Writer, r *result, o options) {
	word := "PASS"
	if !r.passed() {
		word = "FAIL"
	}
	fmt.Fprintf(w, "%s %s: %d passed, %d failed, %d skipped (%.1f s)\n",
		word, r.unit, r.count(passed), r.count(failed), r.count(skipped), r.seconds)
	for i := range r.outcomes {
		t := &r.outcomes[i]
		name := t.name
		if name == "" {
			name = "(outside a test)"
		}
		switch t.verdict {
		case passed:
			if o.verbose {
				fmt.Fprintf(w, "  passed   %s\n", name)
			}
		case skipped:
			if t.name == "" {
				name = "(a block of tests)"
			}
			fmt.Fprintf(w, "  skipped  %s  # %s\n", name, r.reasonOf(t))
		case failed:
			fmt.Fprintf(w, "  FAILED   %s\n%s", name, indent(t.detail))
		}
	}
	if !r.ended {
		fmt.Fprintf(w, "  the suite did not reach its end: %v\n", r.exitErr)
	}
	for _, n := range r.notes {
		fmt.Fprintf(w, "  note:\n%s", indent(n))
	}
	if o.noSkip {
		for _, s := range r.needless() {
			fmt.Fprintf(w, "  needless skip line %d: %s\n", s.line, s.text)
		}
	} else if r.ended {
		for _, s := range r.unused() {
			fmt.Fprintf(w, "  unused skip line %d: %s\n", s.line, s.text)
		}
	}
}

// indent returns the lines of s, at most detailMax bytes, indented below their heading, or "" if
// there are none.
func indent(s string) string {
	s = strings.Trim(s, "\n")
	if s == "" {
		return ""
	}
	if len(s) > detailMax {
		s = s[:detailMax] + "..."
	}
	return "           " + strings.ReplaceAll(s, "\n", "\n           ") + "\n"
}
