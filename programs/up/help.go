package up

import (
	"strconv"

	"kvorum/base/usage"
)

const about = `Starts a complete deployment on this machine, waits until it is healthy, and
reports events until Ctrl-C stops it. Data persists across restarts.

A new deployment with two replicas per master, or a witness, replicates
synchronously: a failover loses no acknowledged write. An existing directory
keeps its mode and its nodes.

Each cluster node has a proxy port (its port + 250) for clients that are not
cluster-aware. The kind proxy is a cluster with kvorum proxy in front of it.
With sentinel and replication, the master endpoint (first port + 250) follows
the master through failovers. Sentinels listen on the first port + 20000 and up.
The directive --requirepass also configures replicas, Sentinels and the proxy,
and makes the dashboard require a login.
Directives override the nodes' configuration files. The directory keeps them for
later starts, until others of the same names replace them, or --forget removes
them. They then yield to what CONFIG REWRITE or you write into those files, and
to shared settings. A crashed node is restarted with the settings that were
saved since the start, except those in a file given with --include.
`

var groups = []usage.Group[request]{{Title: "options", Rows: []usage.Setting[request]{
	option("masters", "N", "number of masters in a cluster (3)", number(func(r *request) *int { return &r.want.Masters })),
	option("replicas", "N", "replicas per master (2; 1 in a cluster with --async); with fewer than 2, replication is asynchronous",
		number(func(r *request) *int { return &r.want.Replicas })),
	option("sync", "", "require synchronous replication (min-sync-replicas 1): refuse too few replicas, or an asynchronous directory",
		usage.Switch(func(r *request) *bool { return &r.want.Sync })),
	option("async", "", "asynchronous replication, as in Redis: a crash or a failover can lose acknowledged writes", usage.Switch(func(r *request) *bool { return &r.async })),
	option("witness", "", "with sentinel: only one replica; unless --async is given, a witness without data takes the place of the second",
		usage.Switch(func(r *request) *bool { return &r.want.Witness })),
	option("port", "N", "port of the proxy or the first node; the others follow (6379)", number(func(r *request) *int { return &r.want.Port })),
	option("tls", "", "use TLS for all connections, with generated certificates", usage.Switch(func(r *request) *bool { return &r.want.TLS })),
	option("dir", "DIR", "data directory (~/.local/share/kvorum/KIND; KIND-PORT for another deployment of the same kind on another port)",
		func(r *request, v string) error { r.dir = v; return nil }),
	option("forget", "NAME,...", "remove directives of earlier starts, also from the nodes' configuration files", (*request).addForget),
	option("detach", "", "run in the background", usage.Switch(func(r *request) *bool { return &r.detach })),
	option("dashboard", "N", "port of the dashboard (first port + 240), or off", func(r *request, v string) error { r.page = v; return nil }),
}}, usage.Help[request]()}

// option returns a row that also notes that it was given.
func option(name, value, help string, set func(*request, string) error) usage.Setting[request] {
	return usage.Row("--"+name, value, help, func(r *request, v string) error { r.given[name] = true; return set(r, v) })
}

func number(field func(*request) *int) func(*request, string) error {
	return func(r *request, v string) error {
		n, err := strconv.ParseInt(v, 0, 0)
		if err != nil {
			return &usage.BadValue{Problem: "invalid value '" + v + "': a whole number is expected"}
		}
		*field(r) = int(n)
		return nil
	}
}

// Page returns the description of the program.
func Page() *usage.Page {
	const args = "[OPTION]... [-- DIRECTIVE...]"
	options := []string{groups[0].Title}
	return usage.Describe(usage.Page{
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
		Examples: []usage.Example{
			{Line: "kvorum up", Does: "Start three masters, each with two replicas"},
			{Line: "kvorum up sentinel --port 7000", Does: "Start a master with automatic failover"},
			{Line: "kvorum up single -- --maxmemory 1gb", Does: "Pass a directive to the server"},
			{Line: "kvorum up down", Does: "Stop the running deployments"},
		},
		SeeAlso: []string{"kvorum", "kvorum-cluster", "kvorum-server"},
	}, groups)
}
