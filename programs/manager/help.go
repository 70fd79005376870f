package manager

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/admin"
	"kvorum/base/usage"
)

// subcommand is a row of the table of commands.
type subcommand struct {
	name      string
	arity     int                                              // number of arguments; negative: at least as many
	operation func(o *options, words []string) admin.Operation // nil for help
	args      string
	options   string
}

// anyNode is what commands say that take the address of any node.
const anyNode = "<host:port> or <host> <port> - separated by either colon or space"

// commands returns the table of commands, in the order of the help text.
func commands() []subcommand {
	return []subcommand{
		{"create", -2, createOperation, "host1:port1 ... hostN:portN", "replicas <arg>"},
		{"check", -1, checkOperation, anyNode, "search-multiple-owners,without <host|zone>"},
		{"info", -1, infoOperation, anyNode, ""},
		{"fix", -1, fixOperation, anyNode, "search-multiple-owners,fix-with-unreachable-masters,misplaced <move|delete>,force,ignore-standbys"},
		{"reshard", -1, reshardOperation, anyNode, "from <arg>,to <arg>,slots <arg>,yes,timeout <arg>,pipeline <arg>,replace,key-by-key,use-atomic-slot-migration,force,ignore-standbys"},
		{"rebalance", -1, rebalanceOperation, anyNode, "weight <node1=w1...nodeN=wN>,use-empty-masters,timeout <arg>,simulate,pipeline <arg>,threshold <arg>,replace,key-by-key,use-atomic-slot-migration,force,ignore-standbys,by <slots|keys|bytes|requests>"},
		{"drain", -2, drainOperation, "host:port node_id ...", "timeout <arg>,pipeline <arg>,replace,key-by-key,use-atomic-slot-migration,force,ignore-standbys"},
		{"spread", -1, spreadOperation, anyNode, "avoid <host|zone>,partial,include-avoided,move-replicas"},
		{"add-node", 2, addNodeOperation, "new_host:new_port existing_host:existing_port", "slave,master-id <arg>"},
		{"del-node", 2, delNodeOperation, "host:port node_id", ""},
		{"meet", -1, meetOperation, "host1:port1 ... hostN:portN", ""},
		{"call", -2, callOperation, "host:port command arg arg .. arg", "only-masters,only-replicas"},
		{"set-timeout", 2, setTimeoutOperation, "host:port milliseconds", ""},
		{"import", 1, importOperation, "host:port", "from <arg>,from-user <arg>,from-pass <arg>,from-askpass,from-tls,copy,replace,from-file <arg>,from-master <arg>,from-sentinels <arg>,databases <arg>,pattern <arg>,drop-search-indexes,allow-differences,master-name <arg>,resume,from-pool <arg>,from-codis <arg>,pool <arg>,strays <leave|take>,leftovers <delete|keep>,same-pool,hold <arg>,back,prefer <cluster|old>,close"},
		{"backup", 2, backupOperation, "host:port backup_directory", ""},
		{"site add", -2, siteAddOperation, "host:port new_host:new_port ...", ""},
		{"site status", 1, siteStatusOperation, "host:port", ""},
		{"site switchover", 1, siteSwitchoverOperation, "host:port", ""},
		{"site promote", 1, sitePromoteOperation, "host:port", "accept-loss,accept-missing-slots,accept-split-brain,async"},
		{"site rejoin", -2, siteRejoinOperation, "host:port old_host:old_port ...", ""},
		{"help", 0, nil, "", ""},
	}
}

func helpText() string {
	const column = 15
	var b strings.Builder
	b.WriteString("Cluster Manager Commands:\n")
	for _, c := range commands() {
		fmt.Fprintf(&b, "  %-*s%s\n", column, c.name+" ", c.args)
		for o := range strings.SplitSeq(c.options, ",") {
			if o != "" {
				fmt.Fprintf(&b, "%*s  --cluster-%s\n", column, "", o)
			}
		}
	}
	b.WriteString("\nFor check, fix, reshard, del-node, set-timeout, info, rebalance, call, import, backup you can specify the host and port of any working node in the cluster.\n" +
		"\nCluster Manager Options:\n  --cluster-yes  Automatic yes to cluster commands prompts\n" +
		"  --cluster-dry-run  Show what would be done, and change nothing\n" +
		"  --cluster-resume  First finish what an interrupted command has begun\n" +
		"  --tls, --cacert <file>, --cert <file>, --key <file>, --sni <name>, --insecure  Encrypted connections, as for kvorum cli\n")
	return b.String()
}

// Page returns the description of the program.
func Page() *usage.Page {
	p := &usage.Page{
		Name: "kvorum cluster", Summary: "create, check, repair and reshard clusters",
		Usage: []string{"COMMAND [ARGUMENT]... [OPTION]..."},
		About: []string{
			"Manages kvorum, Redis and Valkey clusters. NODE is the address of any healthy node: HOST:PORT, or a redis:// or rediss:// URI. A connection file can supply it.",
			"Commands, options and output are those of redis-cli --cluster. Each option may also be written as redis-cli has it: --cluster-replicas is the same as --replicas. " +
				"Options may stand anywhere. A command warns of those that it ignores.",
			"site add NODE NEW... makes empty nodes standbys, and site status NODE shows their lag. site switchover NODE makes the site of NODE active, without loss; " +
				"site promote NODE does so after a disaster, and site rejoin NODE OLD... then brings fenced nodes back.",
		},
		Commands: []usage.Command{
			{Name: "create", Args: "NODE...", Help: "create a cluster from empty nodes",
				Example: "h1:7000 h2:7000 h3:7000", Sections: []string{forCreate}},
			{Name: "check", Args: "NODE", Help: "check the cluster for problems",
				Example: "h1:7000", Sections: []string{forCheckAndFix, forCheck}},
			{Name: "info", Args: "NODE", Help: "show keys, slots and replicas of each master",
				Example: "h1:7000"},
			{Name: "fix", Args: "NODE", Help: "repair what check finds",
				Example: "h1:7000 --dry-run", Sections: []string{forCheckAndFix}},
			{Name: "reshard", Args: "NODE", Help: "migrate slots to one master",
				Example: "h1:7000 --from all --to ID --slots 1000", Sections: []string{forMoves}},
			{Name: "rebalance", Args: "NODE", Help: "distribute the slots evenly over the masters",
				Example: "h1:7000 --use-empty-masters", Sections: []string{forMoves}},
			{Name: "drain", Args: "NODE ID...", Help: "migrate all slots away from some masters",
				Example: "h1:7000 ID", Sections: []string{forMoves}},
			{Name: "spread", Args: "NODE", Help: "spread the masters over hosts or zones",
				Example: "h1:7000 --avoid h2", Sections: []string{forSpread}},
			{Name: "add-node", Args: "NEW NODE", Help: "add an empty node",
				Example: "h4:7000 h1:7000 --replica", Sections: []string{forAddNode}},
			{Name: "del-node", Args: "NODE ID", Help: "remove a node without slots",
				Example: "h1:7000 ID"},
			{Name: "meet", Args: "NODE...", Help: "reunite nodes whose addresses have changed",
				Example: "h1:7000 h2:7000 h3:7000"},
			{Name: "call", Args: "NODE WORD...", Help: "send a command to all nodes",
				Example: "h1:7000 DBSIZE", Sections: []string{forCall}},
			{Name: "set-timeout", Args: "NODE MS", Help: "change cluster-node-timeout of all nodes",
				Example: "h1:7000 5000"},
			{Name: "import", Args: "NODE", Help: "copy a server, a cluster, a pool or a file into the cluster, or into the master of a Sentinel",
				Example: "h1:7000 --from old:6379 --copy", Sections: []string{forImport, forSentinels, forPools}},
			{Name: "backup", Args: "NODE DIR", Help: "save an RDB file of each master",
				Example: "h1:7000 /backup/today"},
			{Name: "site", Args: "VERB NODE...", Help: "standby site: add, status, switchover, promote, rejoin",
				Example: "status h1:7000", Commands: siteCommands},
			{Name: "help", Help: "show the options of each command"},
		},
		Examples: []usage.Example{
			{Line: "kvorum cluster create h1:7000 h2:7000 h3:7000", Does: "Create a cluster of three masters"},
			{Line: "kvorum cluster rebalance h1:7000 --use-empty-masters", Does: "Give slots to new masters"},
			{Line: "kvorum cluster import h1:7000 --from old:6379 --copy", Does: "Copy a server while clients write to it"},
		},
		SeeAlso: []string{"kvorum-cli", "kvorum-benchmark"},
	}
	for _, s := range optionSections() {
		section := usage.Section{Title: s.title}
		for _, o := range s.rows {
			names := strings.Fields(o.names)
			for i, n := range names {
				names[i] = "--" + n
				if len(n) == 1 {
					names[i] = "-" + n
				}
			}
			section.Options = append(section.Options, usage.Option{
				Names: names, Value: o.value, Help: o.help, File: o.file, Choice: o.kinds, Common: slices.Contains(commonOptions, names[0]),
			})
		}
		p.Sections = append(p.Sections, section)
	}
	return p
}

var siteCommands = []usage.Command{
	{Name: "add", Args: "NODE NEW...", Help: "make empty nodes the standbys of the cluster", Example: "h1:7000 s1:7000 s2:7000 s3:7000"},
	{Name: "status", Args: "NODE", Help: "show the standbys and their lag", Example: "h1:7000"},
	{Name: "switchover", Args: "NODE", Help: "make the site of NODE active, without loss", Example: "s1:7000"},
	{Name: "promote", Args: "NODE", Help: "make the site of NODE active after a disaster", Example: "s1:7000 --accept-loss", Sections: []string{forPromote}},
	{Name: "rejoin", Args: "NODE OLD...", Help: "bring fenced nodes back as standbys", Example: "s1:7000 h1:7000 h2:7000 h3:7000"},
}

// usageHint returns a line for a command line that names no command, or has the wrong number of arguments. It follows the error text of
// redis-cli.
func usageHint(command string) string {
	page := Page()
	if own := page.Of(strings.Split(command, " ")...); own != nil {
		return strings.TrimSpace("usage: " + own.Name + " " + own.Usage[0])
	}
	var names []string
	for _, c := range page.Commands {
		names = append(names, c.Name)
	}
	return "The commands are " + strings.Join(names, ", ") + "."
}

// commonOptions are in the short help.
var commonOptions = []string{"-a", "--yes", "--dry-run", "--resume", "--replicas"}
