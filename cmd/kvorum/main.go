// Command kvorum is the whole system in one binary. The first argument names the
// program to be; started under a name such as redis-server, it is that program.
package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"kvorum/nodes/cluster"
	"kvorum/nodes/quorum"
	"kvorum/process"
	"kvorum/programs/apply"
	"kvorum/programs/backup"
	"kvorum/programs/check"
	"kvorum/programs/cli"
	"kvorum/programs/dashboard"
	"kvorum/programs/host"
	"kvorum/programs/kube/container"
	"kvorum/programs/kube/health"
	"kvorum/programs/kube/pod"
	"kvorum/programs/loadgen"
	"kvorum/programs/manager"
	"kvorum/programs/proxy"
	"kvorum/programs/restore"
	"kvorum/programs/shared"
	"kvorum/programs/status"
	"kvorum/programs/up"
	"kvorum/programs/verify"
	"kvorum/server"
)

const programs = `kvorum: a Redis-compatible in-memory data store

usage: kvorum <program> [arguments]

programs:
  up        start a local deployment: cluster, sentinel, replication, proxy, single
  init      write the configuration of a production deployment on several hosts
  apply     install, change or upgrade all hosts of such a deployment, over ssh
  host      install, restart or stop this host's part of such a deployment
  cluster   create, check and reshard clusters (redis-cli --cluster, redis-trib)
  shared    set users, settings and functions once for a whole deployment
  status    nodes, problems and fault tolerance of a deployment
  verify    check that replicas, or two deployments, hold the same data
  dashboard web dashboard to monitor and manage a deployment
  server    the data server (arguments of redis-server)
  sentinel  monitoring and automatic failover (arguments of redis-sentinel)
  proxy     sharding proxy: many servers behind one address (arguments of nutcracker or codis-proxy)
  cli       command-line client, interactive or in scripts (arguments of redis-cli)
  benchmark measure throughput and latency (arguments of redis-benchmark)
  check-aof check and repair an AOF (arguments of redis-check-aof)
  check-rdb check or analyze an RDB file (arguments of redis-check-rdb; --report)
  backup    back up a deployment, once or continuously; restore keys into a running one
  restore   stop one server, replace its files with an RDB file, and start it again
  health    liveness and readiness check; the exit status is the result
  container the entry point of the container image
  pod       the entry point of the containers of the Helm chart
  completion  shell completion for bash, zsh or fish
  manual    print a manual page: manual kvorum, manual server, manual cli
  version   print the version

kvorum help PROGRAM lists all options of a program; kvorum PROGRAM COMMAND --help explains one command.
A link whose name ends in -server, -sentinel, -cli, -benchmark, -check-aof, -check-rdb or -trib is that program; nutcracker and codis-proxy are the proxy.
`

// byName maps the ending of the name the binary is started under to a program.
var byName = map[string]string{"-server": "server", "-sentinel": "sentinel", "-cli": "cli", "-benchmark": "benchmark", "-check-aof": "check-aof", "-check-rdb": "check-rdb",
	"-trib": "cluster", "-trib.rb": "cluster", "nutcracker": "proxy", "codis-proxy": "proxy", "entrypoint.sh": "container", "run.sh": "container"}

func main() {
	nameBuild()
	name := filepath.Base(os.Args[0])
	for suffix, program := range byName {
		if strings.HasSuffix(name, suffix) {
			os.Exit(run(name, program, os.Args[1:]))
		}
	}
	if len(os.Args) < 2 {
		fmt.Fprint(os.Stderr, programs)
		os.Exit(1)
	}
	program, args := os.Args[1], os.Args[2:]
	if text := requestedHelp(program, args); text != "" {
		fmt.Print(text)
		return
	}
	if len(args) == 1 && args[0] == "-h" { // with a value, -h names a host
		args = []string{"--help"}
	}
	os.Exit(run("kvorum "+program, program, args))
}

// run runs a program; name is how the operator called it, for its messages.
func run(name, program string, args []string) int {
	if program == "container" {
		return container.Main(name, args, server.Start)
	}
	if program == "pod" {
		return pod.Main(args, server.Start, server.Version)
	}
	if program != "server" && program != "sentinel" { // these two handle signals themselves
		process.QuitEnds()
	} else if container.Inside() {
		return container.Serve(args, program == "sentinel", server.Start)
	}
	switch program {
	case "server":
		return server.Main(args)
	case "sentinel":
		return server.MainSentinel(args)
	case "cluster":
		return manager.Main(args, os.Stdin, os.Stdout, os.Stderr)
	case "shared":
		return shared.Main(args, server.Version, os.Stdin, os.Stdout, os.Stderr)
	case "init":
		return host.Init(args, server.Version, os.Stdout, os.Stderr)
	case "apply":
		return apply.Main(args, server.Version, os.Stdin, os.Stdout, os.Stderr)
	case "host":
		return host.Main(args, server.Version, os.Stdout, os.Stderr)
	case "up":
		return up.Main(args, os.Stdout, os.Stderr)
	case "status":
		return status.Main(args, server.Version, os.Stdout, os.Stderr)
	case "verify":
		return verify.Main(args, server.Version, os.Stdout, os.Stderr)
	case "dashboard":
		return dashboard.Main(args, server.Version, os.Stdout, os.Stderr)
	case "cli":
		if cli.ManagesCluster(args) {
			return manager.Main(args, os.Stdin, os.Stdout, os.Stderr)
		}
		return cli.Main(args, server.Version)
	case "benchmark":
		return loadgen.Main(args, server.Version)
	case "check-aof":
		return check.AOF(name, args, os.Stdin, os.Stdout)
	case "check-rdb":
		return check.RDB(name, args, server.RedisVersion, os.Stdout, os.Stderr)
	case "proxy":
		return proxy.Main(name, args, server.Version, os.Stdout, os.Stderr)
	case "backup":
		return backup.Main(args, os.Stdout, os.Stderr)
	case "restore":
		parts := restore.Server{ReadConfig: server.ReadConfig, GroupFile: quorum.FileName, FileOfOtherPort: quorum.FileOfOtherPort, MarkRestored: quorum.MarkRestored,
			ReadNodes: cluster.ReadFile}
		return restore.Main(args, parts, os.Stdout, os.Stderr)
	case "health":
		return health.Main(args, os.Stdout)
	case "version", "-v", "--version":
		fmt.Println(versionLine())
		return 0
	case "completion":
		return completion(args)
	case "manual":
		return manual(args)
	case "help", "-h", "--help":
		return help(args)
	}
	fmt.Fprintf(os.Stderr, "kvorum: there is no program %q\n\n%s", program, programs)
	return 1
}
