package main

import (
	"fmt"
	"os"

	"kvorum/base/usage"
	"kvorum/server"
)

// manual prints the manual page of a program, or that of the whole binary, for man.
func manual(args []string) int {
	if len(args) == 1 {
		if p := manuals()[args[0]]; p != nil {
			fmt.Print(p.Manual(server.Version))
			return 0
		}
	}
	fmt.Fprint(os.Stderr, shortHelp["manual"])
	return 1
}

// manuals returns the descriptions of all programs that have a manual page; "kvorum" is the page of the whole binary.
func manuals() map[string]*usage.Page {
	all := pages()
	all["kvorum"] = binaryPage()
	all["server"] = serverPage()
	all["sentinel"] = sentinelPage()
	return all
}

func binaryPage() *usage.Page {
	p := &usage.Page{
		Name: "kvorum", Summary: "a Redis-compatible in-memory data store", Usage: []string{"PROGRAM [ARGUMENT]..."},
		About: []string{
			"One binary is all programs. A link whose name ends in -server, -sentinel, -cli, -benchmark, -check-aof, -check-rdb or -trib is that program.",
			"Pages for operators are in /usr/share/doc/kvorum/docs/ops if kvorum came as a package.",
		},
		Examples: []usage.Example{
			{Line: "kvorum server /etc/kvorum/kvorum.conf", Does: "Run a server with a configuration file, which may be a redis.conf"},
			{Line: "kvorum cli SET greeting hello", Does: "Send a command to the server on this machine"},
			{Line: "kvorum up cluster", Does: "Start a cluster of nine nodes on this machine"},
		},
		SeeAlso: []string{"kvorum-server", "kvorum-sentinel", "kvorum-up", "kvorum-cluster", "kvorum-cli", "kvorum-benchmark"},
	}
	for _, c := range subcommands() {
		p.Commands = append(p.Commands, usage.Command{Name: c.Name, Help: c.Summary})
	}
	return p
}

// processSignals describes the signals of servers and Sentinels.
var processSignals = usage.Section{Title: "signals", Options: []usage.Option{
	{Names: []string{"SIGTERM", "SIGQUIT"}, Help: "shut down gracefully, as set by shutdown-on-sigterm"},
	{Names: []string{"SIGINT"}, Help: "shut down as set by shutdown-on-sigint; a second SIGINT exits at once"},
	{Names: []string{"SIGALRM"}, Help: "write the stacks of all goroutines to the log file"},
}}

func serverPage() *usage.Page {
	return &usage.Page{
		Name: "kvorum server", Alias: "redis-server", Summary: "the data server",
		Usage: []string{"[FILE] [--DIRECTIVE VALUE]... [-]"},
		About: []string{
			"Serves clients until it is shut down. FILE is a configuration file; a redis.conf works as it is. Directives on the command line come after those of FILE, and - reads more of them from standard input.",
			"/usr/share/doc/kvorum/kvorum.conf explains every directive.",
		},
		Sections: []usage.Section{{Title: "options", Options: []usage.Option{
			{Names: []string{"--DIRECTIVE"}, Value: "VALUE", Help: "set any directive of the configuration, such as --port 7000"},
			{Names: []string{"--sentinel"}, Help: "run as a Sentinel"},
			{Names: []string{"--check-system"}, Help: "check the kernel settings of this machine"},
			{Names: []string{"--test-memory"}, Value: "MEGABYTES", Help: "test the memory of this machine"},
			{Names: []string{"-v", "--version"}, Help: "print the version"},
			{Names: []string{"-h", "--help"}, Help: "print the usage"},
		}}, processSignals, {Title: "files", Options: []usage.Option{
			{Names: []string{"/etc/kvorum/kvorum.conf"}, Help: "configuration of the service kvorum"},
			{Names: []string{"/var/lib/kvorum"}, Help: "data of the service"},
			{Names: []string{"/var/log/kvorum/kvorum.log"}, Help: "log file of the service"},
		}}},
		Examples: []usage.Example{
			{Line: "kvorum server --port 7000 --maxmemory 2gb", Does: "Serve on another port, with a memory limit"},
			{Line: "kvorum server --port 7001 --replicaof 127.0.0.1 7000", Does: "Run as a replica of that server"},
		},
		SeeAlso: []string{"kvorum", "kvorum-sentinel", "kvorum-cli"},
	}
}

func sentinelPage() *usage.Page {
	return &usage.Page{
		Name: "kvorum sentinel", Alias: "redis-sentinel", Summary: "monitoring and automatic failover",
		Usage: []string{"FILE [--DIRECTIVE VALUE]..."},
		About: []string{
			"Sentinels provide high availability: they monitor a master and its replicas, promote a replica when the master fails, and notify clients.",
			"FILE is the configuration, and must be writable: the Sentinel saves its state there. /usr/share/doc/kvorum/sentinel.conf explains every directive.",
		},
		Sections: []usage.Section{processSignals, {Title: "files", Options: []usage.Option{
			{Names: []string{"/etc/kvorum/sentinel.conf"}, Help: "configuration and state of the service kvorum-sentinel"},
			{Names: []string{"/var/log/kvorum/sentinel.log"}, Help: "log file of the service"},
		}}},
		Examples: []usage.Example{
			{Line: "kvorum sentinel /etc/kvorum/sentinel.conf", Does: "Run a Sentinel"},
			{Line: "kvorum cli -p 26379 SENTINEL EXPLAIN mymaster", Does: "Explain the state of a master in plain text"},
		},
		SeeAlso: []string{"kvorum", "kvorum-server", "kvorum-cli"},
	}
}
