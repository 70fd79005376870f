package sentinelcmd

import "kvorum/command"

// row returns the row of a subcommand.
func row(name string, arity int, since, complexity, summary string, handler command.Handler, args ...command.Arg) *command.Spec {
	return &command.Spec{
		Name: name, Since: since, Group: "sentinel", Complexity: complexity, Summary: summary,
		Arity: arity, Flags: command.Admin, Args: args, Handler: handler,
	}
}

var masterName = command.Arg{Name: "master-name", Type: "string"}

// subcommands are the rows of SENTINEL.
//
// COMPAT: sentinel-rows: EXPLAIN is kvorum's own, and the names with "primary" are those of Valkey 8.
var subcommands = []*command.Spec{
	row("ckquorum", 3, "2.8.4", "", "Checks whether enough Sentinels are reachable for a failover.", ckquorum, masterName),
	{
		Name: "config", Since: "6.2.0", Group: "sentinel", Complexity: "O(N) when N is the number of configuration parameters provided",
		Summary: "Reads and changes settings of this Sentinel.",
		Arity:   -4, Flags: command.Admin,
		History: []command.Change{{Since: "7.2.0", Text: "Added the ability to set and get multiple parameters in one call."}},
		Args: []command.Arg{{Name: "action", Type: "oneof", Args: []command.Arg{
			{Name: "set", Type: "block", Token: "SET", Multiple: true, Args: []command.Arg{
				{Name: "parameter", Type: "string"},
				{Name: "value", Type: "string"},
			}},
			{Name: "parameter", Type: "string", Token: "GET", Multiple: true},
		}}},
		Handler: config,
	},
	row("debug", -2, "7.0.0", "O(N) where N is the number of configurable parameters", "Shows and changes periods and timeouts, in milliseconds.", debug,
		command.Arg{Name: "data", Type: "block", Optional: true, Multiple: true, Args: []command.Arg{
			{Name: "parameter", Type: "string"},
			{Name: "value", Type: "string"},
		}}),
	row("explain", 3, "7.2.0", "O(N) where N is the number of replicas and Sentinels", "Says in plain words how the master is, and what will happen next.", explain, masterName),
	{
		Name: "failover", Since: "2.8.4", Group: "sentinel",
		Summary: "Forces a failover of a master to one of its replicas, or with COORDINATED asks for one that loses no write.",
		Arity:   3, More: 1, Flags: command.Admin, Handler: failover,
		History: []command.Change{{Since: "9.0.0", Text: "Added the `COORDINATED` option."}},
		Args:    []command.Arg{masterName, {Name: "coordinated", Type: "pure-token", Token: "COORDINATED", Since: "9.0.0", Optional: true}},
	},
	row("flushconfig", 2, "2.8.4", "O(1)", "Rewrites the configuration file with the state of this Sentinel.", flushconfig),
	row("get-master-addr-by-name", 3, "2.8.4", "O(1)", "Tells the address of a master.", getAddress, masterName),
	row("get-primary-addr-by-name", 3, "8.0.0", "O(1)", "Is GET-MASTER-ADDR-BY-NAME.", getAddress, masterName),
	{
		Name: "help", Since: "6.2.0", Group: "sentinel", Complexity: "O(1)",
		Summary: "Shows the subcommands.",
		Arity:   2, Flags: command.Loading | command.Stale, Handler: command.HelpOfRows,
	},
	row("info-cache", -3, "3.2.0", "O(N) where N is the number of instances", "Shows the last INFO replies of masters and their replicas.", infoCache,
		command.Arg{Name: "nodename", Type: "string", Multiple: true}),
	row("is-master-down-by-addr", 6, "2.8.4", "O(1)", "Tells another Sentinel whether a master is down, and votes for it.", isMasterDown, isDownArgs...),
	row("is-primary-down-by-addr", 6, "8.0.0", "O(1)", "Is IS-MASTER-DOWN-BY-ADDR.", isMasterDown, isDownArgs...),
	row("master", 3, "2.8.4", "O(1)", "Shows what is known about a master.", master, masterName),
	row("masters", 2, "2.8.4", "O(N) where N is the number of masters", "Shows all masters that this Sentinel monitors.", masters),
	row("monitor", 6, "2.8.4", "O(1)", "Starts monitoring a master.", monitor,
		command.Arg{Name: "name", Type: "string"}, command.Arg{Name: "ip", Type: "string"},
		command.Arg{Name: "port", Type: "integer"}, command.Arg{Name: "quorum", Type: "integer"}),
	row("myid", 2, "6.2.0", "O(1)", "Tells the run ID of this Sentinel.", myID),
	row("pending-scripts", 2, "2.8.4", "", "Shows the scripts that run or wait.", pendingScripts),
	row("primaries", 2, "8.0.0", "O(N) where N is the number of masters", "Is MASTERS.", masters),
	row("primary", 3, "8.0.0", "O(1)", "Is MASTER.", master, masterName),
	row("remove", 3, "2.8.4", "O(1)", "Stops monitoring a master.", remove, masterName),
	row("replicas", 3, "5.0.0", "O(N) where N is the number of replicas", "Shows the replicas of a master.", replicas, masterName),
	row("reset", 3, "2.8.4", "O(N) where N is the number of monitored masters", "Forgets the replicas and the other Sentinels of masters, which are then found anew.", reset,
		command.Arg{Name: "pattern", Type: "pattern"}),
	row("sentinels", 3, "2.8.4", "O(N) where N is the number of Sentinels", "Shows the other Sentinels that monitor a master.", sentinels, masterName),
	row("set", -5, "2.8.4", "O(1)", "Changes settings of a master.", set, masterName,
		command.Arg{Name: "data", Type: "block", Multiple: true, Args: []command.Arg{
			{Name: "option", Type: "string"},
			{Name: "value", Type: "string"},
		}}),
	row("simulate-failure", -3, "3.2.0", "", "Makes this Sentinel crash in the middle of a failover, for tests.", simulateFailure,
		command.Arg{Name: "mode", Type: "oneof", Optional: true, Multiple: true, Args: []command.Arg{
			{Name: "crash-after-election", Type: "pure-token", Token: "CRASH-AFTER-ELECTION"},
			{Name: "crash-after-promotion", Type: "pure-token", Token: "CRASH-AFTER-PROMOTION"},
			{Name: "help", Type: "pure-token", Token: "HELP"},
		}}),
	{
		Name: "slaves", Since: "2.8.0", Group: "sentinel", Complexity: "O(N) where N is the number of replicas.",
		Summary: "Shows the replicas of a master.",
		Arity:   3, Flags: command.Admin, Deprecated: "5.0.0", ReplacedBy: "`SENTINEL REPLICAS`",
		Args: []command.Arg{masterName}, Handler: replicas,
	},
}

var isDownArgs = []command.Arg{
	{Name: "ip", Type: "string"}, {Name: "port", Type: "integer"},
	{Name: "current-epoch", Type: "integer"}, {Name: "runid", Type: "string"},
}
