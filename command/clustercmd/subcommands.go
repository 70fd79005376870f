package clustercmd

import "kvorum/command"

// subcommands are the rows of CLUSTER.
var subcommands = []*command.Spec{
	{
		Name: "addslots", Since: "3.0.0", Group: "cluster", Complexity: "O(N) where N is the total number of hash slot arguments",
		Summary: "Assigns hash slots to this node.",
		Arity:   -3, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		Args: []command.Arg{
			{Name: "slot", Type: "integer", Multiple: true},
		},
		Mode:      command.Exclusive,
		BriefTask: true,
		Handler:   inCluster(setSlots),
	},
	{
		Name: "addslotsrange", Since: "7.0.0", Group: "cluster", Complexity: "O(N) where N is the total number of the slots between the start slot and end slot arguments.",
		Summary: "Assigns ranges of hash slots to this node.",
		Arity:   -4, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		Args: []command.Arg{
			{Name: "range", Type: "block", Multiple: true, Args: []command.Arg{
				{Name: "start-slot", Type: "integer"},
				{Name: "end-slot", Type: "integer"},
			}},
		},
		Mode:      command.Exclusive,
		BriefTask: true,
		Handler:   inCluster(setSlots),
	},
	{
		Name: "avoid", Since: "7.2.0", Group: "cluster", Complexity: "O(N) where N is the total number of Cluster nodes",
		Summary: "Suspends the spreading of masters towards this node, before maintenance; 0 resumes it.",
		Arity:   3, Flags: command.NoAsyncLoading | command.Admin | command.Stale | command.NoScript,
		Args: []command.Arg{
			{Name: "seconds", Type: "integer"},
		},
		Handler: inCluster(avoid),
	},
	{
		Name: "bumpepoch", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Raises the configuration epoch of this node.",
		Arity:   2, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		Tips:      []string{"nondeterministic_output"},
		BriefTask: true,
		Handler:   inCluster(bumpepoch),
	},
	{
		Name: "cancelslotmigrations", Since: "7.2.0", Group: "cluster", Complexity: "O(N), where N is the number of slot migration operations being cancelled.",
		Summary: "Cancels all slot migrations from this node.",
		Arity:   2, Flags: command.NoAsyncLoading | command.Admin | command.Stale, AllDBs: true,
		Handler: inCluster(cancelslotmigrations),
	},
	{
		Name: "count-failure-reports", Since: "3.0.0", Group: "cluster", Complexity: "O(N) where N is the number of failure reports",
		Summary: "Tells how many nodes report that a node has failed.",
		Arity:   3, Flags: command.Admin | command.Loading | command.Stale, LoadingSince8: true,
		Tips: []string{"nondeterministic_output"},
		Args: []command.Arg{
			{Name: "node-id", Type: "string"},
		},
		Handler: inCluster(failureReports),
	},
	{
		Name: "countkeysinslot", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Tells how many keys a hash slot has.",
		Arity:   3, Flags: command.Stale | command.Shows,
		Args: []command.Arg{
			{Name: "slot", Type: "integer"},
		},
		Mode:    command.LocksItself,
		Handler: inCluster(countkeysinslot),
	},
	{
		Name: "delslots", Since: "3.0.0", Group: "cluster", Complexity: "O(N) where N is the total number of hash slot arguments",
		Summary: "Unassigns hash slots.",
		Arity:   -3, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		Args: []command.Arg{
			{Name: "slot", Type: "integer", Multiple: true},
		},
		Mode:      command.Exclusive,
		BriefTask: true,
		Handler:   inCluster(setSlots),
	},
	{
		Name: "delslotsrange", Since: "7.0.0", Group: "cluster", Complexity: "O(N) where N is the total number of the slots between the start slot and end slot arguments.",
		Summary: "Unassigns ranges of hash slots.",
		Arity:   -4, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		Args: []command.Arg{
			{Name: "range", Type: "block", Multiple: true, Args: []command.Arg{
				{Name: "start-slot", Type: "integer"},
				{Name: "end-slot", Type: "integer"},
			}},
		},
		Mode:      command.Exclusive,
		BriefTask: true,
		Handler:   inCluster(setSlots),
	},
	{
		Name: "failover", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Starts a manual failover of the master to this replica.",
		Arity:   -2, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		Args: []command.Arg{
			{Name: "options", Type: "oneof", Optional: true, Args: []command.Arg{
				{Name: "force", Type: "pure-token", Token: "FORCE"},
				{Name: "takeover", Type: "pure-token", Token: "TAKEOVER"},
			}},
		},
		Handler: inCluster(failover),
	},
	flushslotSpec,
	{
		Name: "flushslots", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Unassigns all hash slots of this node.",
		Arity:   2, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		Mode:      command.Exclusive,
		BriefTask: true,
		Handler:   inCluster(flushslots),
	},
	{
		Name: "forget", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Removes a node from those that are known.",
		Arity:   3, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		Args: []command.Arg{
			{Name: "node-id", Type: "string"},
		},
		Handler: inCluster(forget),
	},
	{
		Name: "getkeysinslot", Since: "3.0.0", Group: "cluster", Complexity: "O(N) where N is the number of requested keys",
		Summary: "Lists keys of a hash slot.",
		Arity:   4, Flags: command.Stale | command.Shows,
		Tips: []string{"nondeterministic_output"},
		Args: []command.Arg{
			{Name: "slot", Type: "integer"},
			{Name: "count", Type: "integer"},
		},
		Mode:    command.LocksItself,
		Handler: inCluster(getkeysinslot),
	},
	{
		Name: "getslotmigrations", Since: "7.2.0", Group: "cluster", Complexity: "O(N), where N is the number of active slot import and export jobs.",
		Summary: "Lists the running and recently ended atomic slot migrations.",
		Arity:   2, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		Handler: inCluster(getslotmigrations), Heartbeat: true,
	},
	{
		Name: "help", Since: "5.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Lists the subcommands.",
		Arity:   2, Flags: command.Loading | command.Stale,
		Handler: inCluster(command.HelpOfRows),
	},
	{
		Name: "info", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Tells the state of the cluster as this node sees it.",
		Arity:   2, Flags: command.Loading | command.Stale, LoadingSince8: true,
		Tips:    []string{"nondeterministic_output"},
		Handler: inCluster(info), Heartbeat: true,
	},
	{
		Name: "keyslot", Since: "3.0.0", Group: "cluster", Complexity: "O(N) where N is the number of bytes in the key",
		Summary: "Tells the hash slot of a key.",
		Arity:   3, Flags: command.Loading | command.Stale, LoadingSince8: true,
		Args: []command.Arg{
			{Name: "key", Type: "string"},
		},
		Handler: inCluster(keyslot),
	},
	{
		Name: "links", Since: "7.0.0", Group: "cluster", Complexity: "O(N) where N is the total number of Cluster nodes",
		Summary: "Lists the cluster bus connections to other nodes.",
		Arity:   2, Flags: command.Loading | command.Stale, LoadingSince8: true,
		Tips:    []string{"nondeterministic_output"},
		Handler: inCluster(links),
	},
	{
		Name: "meet", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Introduces another node.",
		Arity:   -4, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		History: []command.Change{
			{Since: "4.0.0", Text: "Added the optional `cluster_bus_port` argument."},
		},
		Args: []command.Arg{
			{Name: "ip", Type: "string"},
			{Name: "port", Type: "integer"},
			{Name: "cluster-bus-port", Type: "integer", Since: "4.0.0", Optional: true},
		},
		Handler: inCluster(meet),
	},
	{
		Name: "migrateslots", Since: "7.2.0", Group: "cluster", Complexity: "O(N) where N is the total number of the slots between all start slot and end slot arguments.",
		Summary: "Migrates slots of this node to other nodes, online.",
		Arity:   -4, Flags: command.NoAsyncLoading | command.Admin | command.Stale, AllDBs: true,
		Args: []command.Arg{
			{Name: "migration-group", Type: "block", Multiple: true, Args: []command.Arg{
				{Name: "slotsrange-token", Type: "pure-token", Token: "SLOTSRANGE"},
				{Name: "range", Type: "block", Multiple: true, Args: []command.Arg{
					{Name: "start-slot", Type: "integer"},
					{Name: "end-slot", Type: "integer"},
				}},
				{Name: "node-token", Type: "pure-token", Token: "NODE"},
				{Name: "node-id", Type: "string"},
			}},
		},
		Handler: inCluster(migrateslots),
	},
	migrationSpec,
	{
		Name: "myid", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Tells the ID of this node.",
		Arity:   2, Flags: command.Loading | command.Stale, LoadingSince8: true,
		Handler: inCluster(myid),
	},
	{
		Name: "myshardid", Since: "7.2.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Tells the ID of the shard of this node.",
		Arity:   2, Flags: command.Loading | command.Stale, LoadingSince8: true,
		Tips:    []string{"nondeterministic_output"},
		Handler: inCluster(myshardid),
	},
	{
		Name: "nodes", Since: "3.0.0", Group: "cluster", Complexity: "O(N) where N is the total number of Cluster nodes",
		Summary: "Lists the nodes as the configuration file has them.",
		Arity:   2, Flags: command.Loading | command.Stale, LoadingSince8: true,
		Tips:    []string{"nondeterministic_output"},
		Handler: inCluster(nodes), Heartbeat: true,
	},
	{
		Name: "replicas", Since: "5.0.0", Group: "cluster", Complexity: "O(N) where N is the number of replicas.",
		Summary: "Lists the replicas of a master.",
		Arity:   3, Flags: command.Admin | command.Loading | command.Stale, LoadingSince8: true,
		Tips: []string{"nondeterministic_output"},
		Args: []command.Arg{
			{Name: "node-id", Type: "string"},
		},
		Handler: inCluster(replicas),
	},
	{
		Name: "replicate", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Makes this node the replica of a master, or with NO ONE an empty master.",
		Arity:   3, More: 1, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		History: []command.Change{{Since: "9.0.0", Text: "Added NO ONE."}},
		Args: []command.Arg{
			{Name: "args", Type: "oneof", Args: []command.Arg{
				{Name: "node-id", Type: "string"},
				{Name: "no-one", Type: "block", Since: "9.0.0", Args: []command.Arg{
					{Name: "no", Type: "pure-token", Token: "NO"},
					{Name: "one", Type: "pure-token", Token: "ONE"},
				}},
			}},
		},
		Handler: namesMaster(inCluster(replicate)),
	},
	{
		Name: "reset", Since: "3.0.0", Group: "cluster", Complexity: "O(N) where N is the number of known nodes. The command may execute a FLUSHALL as a side effect.",
		Summary: "Has this node forget the cluster.",
		Arity:   -2, Flags: command.Admin | command.Stale | command.NoScript,
		Args: []command.Arg{
			{Name: "reset-type", Type: "oneof", Optional: true, Args: []command.Arg{
				{Name: "hard", Type: "pure-token", Token: "HARD"},
				{Name: "soft", Type: "pure-token", Token: "SOFT"},
			}},
		},
		Mode:    command.LocksItself,
		Handler: inCluster(reset),
	},
	{
		Name: "saveconfig", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Writes the configuration file of the cluster.",
		Arity:   2, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		Handler: inCluster(saveconfig),
	},
	{
		Name: "set-config-epoch", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Sets the configuration epoch of a new node.",
		Arity:   3, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		Args: []command.Arg{
			{Name: "config-epoch", Type: "integer"},
		},
		Handler: inCluster(setConfigEpoch),
	},
	{
		Name: "setslot", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
		Summary: "Sets the owner or the migration state of a hash slot.",
		Arity:   -4, Flags: command.NoAsyncLoading | command.Admin | command.Stale,
		Args: []command.Arg{
			{Name: "slot", Type: "integer"},
			{Name: "subcommand", Type: "oneof", Args: []command.Arg{
				{Name: "importing", Type: "string", Display: "node-id", Token: "IMPORTING"},
				{Name: "migrating", Type: "string", Display: "node-id", Token: "MIGRATING"},
				{Name: "node", Type: "string", Display: "node-id", Token: "NODE"},
				{Name: "stable", Type: "pure-token", Token: "STABLE"},
			}},
			{Name: "timeout", Type: "integer", Token: "TIMEOUT", Since: "8.0.0", Optional: true},
		},
		History:   []command.Change{{Since: "8.0.0", Text: "Added the `TIMEOUT` option."}},
		Mode:      command.Exclusive,
		BriefTask: true,
		Handler:   inCluster(setslot),
	},
	{
		Name: "shards", Since: "7.0.0", Group: "cluster", Complexity: "O(N) where N is the total number of cluster nodes",
		Summary: "Lists the shards with their nodes and hash slots.",
		Arity:   2, Flags: command.Loading | command.Stale,
		Tips:    []string{"nondeterministic_output"},
		Handler: inCluster(unlessFenced(shards)),
	},
	{
		Name: "site", Since: "7.2.0", Group: "cluster", Complexity: "O(N) where N is the total number of Cluster nodes",
		Summary: "Lists the sites of the nodes, changes the site role of this node, or ends its wait for standbys. kvorum cluster site uses it.",
		Arity:   -3, Flags: command.Admin | command.Stale | command.NoScript | command.NoMulti,
		Args: []command.Arg{
			{Name: "action", Type: "oneof", Args: []command.Arg{
				{Name: "nodes", Type: "pure-token", Token: "NODES"},
				{Name: "standby", Type: "pure-token", Token: "STANDBY"},
				{Name: "active", Type: "pure-token", Token: "ACTIVE"},
				{Name: "skipwait", Type: "pure-token", Token: "SKIPWAIT"},
				{Name: "takeover", Type: "pure-token", Token: "TAKEOVER"},
				{Name: "reset", Type: "pure-token", Token: "RESET"},
				{Name: "generation", Type: "integer", Token: "PROMOTE"},
			}},
		},
		Handler: inCluster(site),
	},
	{
		Name: "slaves", Since: "3.0.0", Group: "cluster", Complexity: "O(N) where N is the number of replicas.",
		Summary: "Does what CLUSTER REPLICAS does.",
		Arity:   3, Flags: command.Admin | command.Loading | command.Stale, LoadingSince8: true,
		Deprecated: "5.0.0", ReplacedBy: "`CLUSTER REPLICAS`",
		Tips: []string{"nondeterministic_output"},
		Args: []command.Arg{
			{Name: "node-id", Type: "string"},
		},
		Handler: inCluster(replicas),
	},
	slotStatsSpec,
	{
		Name: "slots", Since: "3.0.0", Group: "cluster", Complexity: "O(N) where N is the total number of Cluster nodes",
		Summary: "Lists ranges of hash slots with their nodes.",
		Arity:   2, Flags: command.Loading | command.Stale,
		Deprecated: "7.0.0", ReplacedBy: "`CLUSTER SHARDS`",
		Tips: []string{"nondeterministic_output"},
		History: []command.Change{
			{Since: "4.0.0", Text: "Added node IDs."},
			{Since: "7.0.0", Text: "Added additional networking metadata field."},
		},
		Handler: inCluster(unlessFenced(slots)),
	},
	{
		Name: "syncslots", Since: "7.2.0", Group: "cluster", Complexity: "Depends on subcommand.",
		Summary: "Carries a slot migration from one server to another; internal.",
		Arity:   -3, Flags: command.NoAsyncLoading | command.Admin | command.Stale | command.NoScript | command.NoMulti, AllDBs: true,
		Handler: inCluster(syncslots),
	},
}
