package apply

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"kvorum/base/usage"
	"kvorum/programs/backup"
	"kvorum/programs/cmdline/edit"
	"kvorum/programs/host"
)

// Options is the command line of kvorum apply.
type Options struct {
	Dir                   string
	Packages, Skip, Force []string
	DryRun, Yes, Revert   bool
	RestoreAt             string
	Ignore                []host.Check
}

func groups() []usage.Group[Options] {
	option := func(name, value, help string, set func(*Options, string)) usage.Setting[Options] {
		return usage.Setting[Options]{
			Option: usage.Option{Names: []string{name}, Value: value, Help: help, Common: true},
			Set: func(o *Options, v string) error {
				if value != "" && v == "" {
					return &usage.BadValue{Problem: "must not be empty"}
				}
				set(o, v)
				return nil
			},
		}
	}
	return []usage.Group[Options]{
		{Title: "Options", Rows: []usage.Setting[Options]{
			option("--package", "FILE", "also install this Debian package or tarball; repeat it for hosts of another architecture",
				func(o *Options, v string) { o.Packages = append(o.Packages, v) }),
			option("--dry-run", "", "only print what would change and restart", func(o *Options, _ string) { o.DryRun = true }),
			option("--yes", "", "answer all questions with yes", func(o *Options, _ string) { o.Yes = true }),
			option("--skip", "HOST,...", "leave these hosts as they are",
				func(o *Options, v string) { o.Skip = append(o.Skip, strings.Split(strings.ToLower(v), ",")...) }),
			option("--force", "HOST,...", "give --force to kvorum host and kvorum cluster on these hosts, which can cause an outage or lose keys",
				func(o *Options, v string) { o.Force = append(o.Force, strings.Split(strings.ToLower(v), ",")...) }),
			{
				Option: usage.Option{Names: []string{"--ignore"}, Value: "CHECK,...", Help: "go on although these checks fail: " + ignorableChecks(), Common: true},
				Set:    (*Options).ignore,
			},
			option("--revert", "", "undo changes that this directory does not know of", func(o *Options, _ string) { o.Revert = true }),
			option("--at", "TIME", "restore a lost site as it was then (the newest point)", func(o *Options, v string) { o.RestoreAt = v }),
		}},
		{Title: "About the program", Rows: usage.About[Options]()},
	}
}

// Page returns the description of kvorum apply.
func Page() *usage.Page {
	return usage.Describe(usage.Page{
		Name: "kvorum apply", Summary: "bring all hosts to what the directory of kvorum init says",
		Usage: []string{"DIR [OPTION]..."},
		About: []string{
			"Examines all hosts, prints what will change and restart, and asks. Then it runs kvorum host on one host after the other, stops at the first failure, and ends with kvorum status. It can be interrupted and repeated.",
			"It runs ssh, so users, ports and jump hosts belong into ~/.ssh/config. Users other than root need sudo, which may ask for a password.",
			"The exit status is 0 if all steps succeed and the deployment is healthy, and otherwise 1.",
		},
		Examples: []usage.Example{
			{Line: "kvorum apply shop", Does: "Install or change the deployment shop"},
			{Line: "kvorum apply shop --package kvorum.deb", Does: "Also install or upgrade kvorum"},
		},
		SeeAlso: []string{"kvorum-init", "kvorum-host"},
	}, groups())
}

// Main runs kvorum apply, and returns its exit status.
func Main(args []string, version string, stdin io.Reader, stdout, stderr io.Writer) int {
	return host.Exit(Page(), runOverSSH(args, stdin, stdout), version, stdout, stderr)
}

func runOverSSH(args []string, stdin io.Reader, out io.Writer) error {
	var o Options
	words, err := usage.TakeAll(&o, groups(), args)
	switch {
	case err != nil:
		return err
	case len(words) == 0 || words[0] == "":
		return errors.New("expected the directory of kvorum init, as in: kvorum apply shop")
	case len(words) > 1:
		return fmt.Errorf("unexpected argument %q. Expected one directory, and one file after each --package", words[1])
	}
	o.Dir = words[0]
	if _, err := backup.ParseTime(o.RestoreAt); err != nil && o.RestoreAt != "" {
		return fmt.Errorf("--at: %w", err)
	}

	answers := bufio.NewReader(stdin)
	hosts := &fleet{Options: o, out: out}
	hosts.sudo.ask = func(question string) (string, error) {
		if f, ok := stdin.(*os.File); ok && edit.IsTerminal(f) {
			return edit.Password(f, question, os.Stderr)
		}
		return readAnswer(answers)
	}
	hosts.packages, err = readPackages(o.Packages)
	if err != nil {
		return err
	}
	return Run(o, hosts.connect, answers, out)
}

func readAnswer(in *bufio.Reader) (string, error) {
	line, err := in.ReadString('\n')
	if line == "" && err != nil {
		return "", errors.New("standard input has ended")
	}
	return strings.TrimRight(line, "\r\n"), nil
}
