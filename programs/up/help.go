package up

import "kvorum/base/usage"

const about = `Starts a complete deployment on this machine, waits until it is healthy, and
reports events until Ctrl-C stops it. Data persists across restarts.

A new deployment with two replicas per master, or a witness, replicates
synchronously: a failover loses no acknowledged write. An existing directory
keeps its mode and its nodes.

Each cluster node has a proxy port (its port + 250) for clients that are not
cluster-aware. The kind proxy is a cluster with kvorum proxy in front of it.
With sentinel and replication, the master endpoint (first port + 250) follows
the master through failovers. The directive --requirepass also configures
replicas, Sentinels and the proxy, and makes the dashboard require a login.
Directives override the nodes' configuration files. The directory keeps them for
later starts, until others of the same names replace them, or --forget removes
them. They then yield to what CONFIG REWRITE or you write into those files, and
to shared settings. A crashed node is restarted with the settings that were
saved since the start, except those in a file given with --include.
`

// Page returns the description of the program.
func Page() *usage.Page {
	const title, args = "options", "[OPTION]... [-- DIRECTIVE...]"
	options := []string{title}
	return &usage.Page{
		Name: "kvorum up", Summary: "start a local deployment", Usage: []string{"[KIND] " + args, "status|down [KIND] [--dir DIR]"}, Text: about,
		Commands: []usage.Command{
			{Name: clustered, Args: args, Help: "three masters, each with two replicas (the default)", Example: "--masters 4", Sections: options},
			{Name: proxied, Args: args, Help: "a cluster behind a proxy", Example: "--port 7000", Sections: options},
			{Name: sentinel, Args: args, Help: "a master with replicas and automatic failover", Example: "--port 7000", Sections: options},
			{Name: replication, Args: args, Help: "a master with replicas", Example: "--replicas 1", Sections: options},
			{Name: single, Args: args, Help: "one server", Example: "-- --maxmemory 1gb", Sections: options},
			{Name: "status", Args: "[KIND] [--dir DIR]", Help: "show the nodes of the running deployments", Example: clustered},
			{Name: "down", Args: "[KIND] [--dir DIR]", Help: "stop the running deployments; their data stay", Example: clustered},
		},
		Sections: []usage.Section{{Title: title, Options: []usage.Option{
			{Names: []string{"--masters"}, Value: "N", Help: "number of masters in a cluster (3)"},
			{Names: []string{"--replicas"}, Value: "N", Help: "replicas per master (2; 1 in a cluster with --async); with fewer than 2, replication is asynchronous"},
			{Names: []string{"--sync"}, Help: "require synchronous replication (min-sync-replicas 1): refuse too few replicas, or an asynchronous directory"},
			{Names: []string{"--async"}, Help: "asynchronous replication, as in Redis: a crash or a failover can lose acknowledged writes"},
			{Names: []string{"--witness"}, Help: "with sentinel: only one replica; unless --async is given, a witness without data takes the place of the second"},
			{Names: []string{"--port"}, Value: "N", Help: "port of the proxy or the first node; the others follow (6379)"},
			{Names: []string{"--tls"}, Help: "use TLS for all connections, with generated certificates"},
			{Names: []string{"--dir"}, Value: "DIR", File: true,
				Help: "data directory (~/.local/share/kvorum/KIND; KIND-PORT for another deployment of the same kind on another port)"},
			{Names: []string{"--forget"}, Value: "NAME,...", Help: "remove directives of earlier starts, also from the nodes' configuration files"},
			{Names: []string{"--detach"}, Help: "run in the background"},
			{Names: []string{"--dashboard"}, Value: "N", Help: "port of the dashboard (first port + 240), or off"},
		}}},
		Examples: []usage.Example{
			{Line: "kvorum up", Does: "Start three masters, each with two replicas"},
			{Line: "kvorum up sentinel --port 7000", Does: "Start a master with automatic failover"},
			{Line: "kvorum up single -- --maxmemory 1gb", Does: "Pass a directive to the server"},
			{Line: "kvorum up down", Does: "Stop the running deployments"},
		},
		SeeAlso: []string{"kvorum", "kvorum-cluster", "kvorum-server"},
	}
}
