package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"kvorum/base/usage"
	"kvorum/programs/apply"
	"kvorum/programs/backup"
	"kvorum/programs/cli"
	"kvorum/programs/dashboard"
	"kvorum/programs/host"
	"kvorum/programs/kube/health"
	"kvorum/programs/kube/pod"
	"kvorum/programs/loadgen"
	"kvorum/programs/manager"
	"kvorum/programs/proxy"
	"kvorum/programs/shared"
	"kvorum/programs/status"
	"kvorum/programs/up"
	"kvorum/programs/verify"
)

// pages returns the descriptions of the programs that have one.
func pages() map[string]*usage.Page {
	return map[string]*usage.Page{
		"backup": backup.Page(), "cli": cli.Page(), "benchmark": loadgen.Page(), "cluster": manager.Page(), "proxy": proxy.Page(), "health": health.Page(),
		"dashboard": dashboard.Page(), "status": status.Page(), "shared": shared.Page(), "init": host.InitPage(), "host": host.Page(),
		"apply": apply.Page(), "up": up.Page(), "pod": pod.Page(), "verify": verify.Page(),
	}
}

// shortHelp explains programs that have no page and do not answer --help with a text of their own.
var shortHelp = map[string]string{
	"sentinel": `usage: kvorum sentinel FILE [--DIRECTIVE VALUE]...

Monitors masters and their replicas, and fails over to a replica when a master
is down. Run three Sentinels on three machines. FILE is the configuration; it
must be writable, because Sentinel saves its state there. It begins with one
line for each master:

  sentinel monitor NAME ADDRESS PORT QUORUM

kvorum sentinel --check-config FILE checks the file without starting.

examples:
  kvorum sentinel /etc/kvorum/sentinel.conf
`,
	"container": `usage: kvorum container [COMMAND] [ARGUMENT]...

The entry point of the container image. Without a command it starts a server, as
the official images of Redis and Valkey and those of Bitnami do, with their
arguments, variables and directories. See docs/ops/containers.md.

examples:
  kvorum container redis-server --appendonly yes
`,
	"completion": "usage: kvorum completion " + strings.Join(usage.Shells, "|") +
		"\n\nPrints a shell completion script. For bash, put the example into ~/.bashrc.\n\nexamples:\n  source <(kvorum completion bash)\n",
	"manual": "usage: kvorum manual kvorum|server|sentinel|up|init|apply|host|status|verify|dashboard|proxy|cli|benchmark|cluster|backup|shared|health\n\n" +
		"Prints a manual page in the format of man.\n\nexamples:\n  kvorum manual cli | man -l -\n",
	"version": "usage: kvorum version\n\nPrints the version of kvorum, and the Redis version that it is compatible with.\n\nexamples:\n  kvorum version\n",
	"help":    "usage: kvorum help [PROGRAM [COMMAND]]\n\nPrints the list of programs, or all options of one of them.\n\nexamples:\n  kvorum help cluster create\n",
}

// requestedHelp returns the text for a command line that has nothing but the name of a command before --help or -h. It is "" for any other
// command line, and where the program answers by itself.
func requestedHelp(program string, args []string) string {
	last := len(args) - 1
	if last < 0 || !usage.IsHelp(args[last]) {
		return ""
	}
	switch page := pages()[program]; {
	case last == 0 && program == "pod":
		return page.Full()
	case last == 0:
		return shortHelp[program]
	case page != nil:
		return page.CommandHelp(args[:last]...)
	}
	return ""
}

// help prints what the programs are, or all options of one of them.
func help(args []string) int {
	if len(args) == 0 {
		fmt.Print(programs)
		return 0
	}
	name := args[0]
	if p := pages()[name]; p != nil {
		fmt.Print(cmp.Or(p.CommandHelp(args[1:]...), p.Full()))
		return 0
	}
	if text := shortHelp[name]; text != "" {
		fmt.Print(text)
		return 0
	}
	if !slices.ContainsFunc(subcommands(), func(p usage.Program) bool { return p.Name == name }) {
		return run("kvorum "+name, name, nil) // says that there is no such program
	}
	os.Stderr = os.Stdout // some programs answer --help as Redis does, on standard error and with the status 1
	run("kvorum "+name, name, []string{"--help"})
	return 0
}

// completion prints a script that lets a shell complete command lines.
func completion(args []string) int {
	if len(args) == 1 {
		if script, ok := usage.Completion(args[0], subcommands()); ok {
			fmt.Print(script)
			return 0
		}
	}
	fmt.Fprint(os.Stderr, shortHelp["completion"])
	return 1
}

// subcommands returns the programs in the order of the help text.
func subcommands() []usage.Program {
	_, list, _ := strings.Cut(programs, "programs:\n")
	list, _, _ = strings.Cut(list, "\n\n")
	described := pages()
	var all []usage.Program
	for line := range strings.Lines(list) {
		name, summary, _ := strings.Cut(strings.TrimSpace(line), " ")
		p := usage.Program{Name: name, Summary: strings.TrimSpace(summary), Page: described[name]}
		if name == "cli" {
			p.Words = cli.Commands()
		}
		if p.Page != nil {
			for _, c := range p.Page.Commands {
				p.Words = append(p.Words, c.Name)
			}
		}
		all = append(all, p)
	}
	return all
}
