package manager

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin"
	"kvorum/base/usage"
	"kvorum/programs/cmdline/link"
)

// options are the options of all commands.
type options struct {
	admin.Options
	askPassword bool
	link        link.Options
	from        string   // of reshard and of import
	fromTLS     bool     // the server that is imported wants TLS, too
	warnings    []string // of options that the command ignores

	// The operations that have options of their own.
	create    admin.Create
	fix       admin.Fix
	check     admin.Check
	spread    admin.Spread
	reshard   admin.Reshard
	rebalance admin.Rebalance
	addNode   admin.AddNode
	call      admin.Call
	promote   admin.SitePromote
	source    admin.Import
}

var linkRows = link.Rows[options](func(o *options) *link.Options { return &o.link })

// option is an option and what it does.
type option struct {
	names string // without "--" and "cluster-", separated by blanks; the first one is in the manual
	value string // what stands behind the option, in capitals; "" if nothing does
	help  string
	file  bool     // the value is the name of a file
	kinds []string // the possible values, if they are few
	set   func(o *options, value string) error
}

// name returns the first of the option's names.
func (o option) name() string { return strings.Fields(o.names)[0] }

func flagOption(names, help string, to func(*options) *bool) option {
	return option{names: names, help: help, set: func(o *options, _ string) error { *to(o) = true; return nil }}
}

func textOption(names, value, help string, to func(*options) *string) option {
	return option{names: names, value: value, help: help, set: func(o *options, v string) error { *to(o) = v; return nil }}
}

func numberOption(names, value, help string, to func(*options) *int) option {
	return option{names: names, value: value, help: help, set: func(o *options, v string) (err error) {
		if *to(o), err = strconv.Atoi(v); err != nil || *to(o) < 0 {
			return fmt.Errorf("%q is not a number of this kind", v)
		}
		return nil
	}}
}

// optionSection is the options of some commands.
type optionSection struct {
	title string
	rows  []option
}

// Titles of the sections that the help of a command shows.
const (
	forCreate      = "For create"
	forCheckAndFix = "For check and fix"
	forCheck       = "For check"
	forSpread      = "For spread"
	forCall        = "For call"
	forAddNode     = "For add-node"
	forMoves       = "For reshard, rebalance and drain"
	forPromote     = "For site promote"
	forImport      = "For import"
	forSentinels   = "For import into a Sentinel deployment"
	forPools       = "For import of a pool behind proxies"
)

// optionSections have the names of redis-cli, of valkey-cli and of redis-trib.
func optionSections() []optionSection {
	return []optionSection{
		{"For every command", append(linkOptions(linkRows.Login()), commonRows...)},
		{"Encryption", linkOptions(linkRows.TLS())},
		{forCreate, []option{numberOption("replicas", "COUNT", "replicas of each master", func(o *options) *int { return &o.create.Replicas })}},
		{forCheckAndFix, checkRows},
		{forCheck, []option{domainOption("without", "fail unless this host or zone may stop now", func(o *options) *string { return &o.check.Without })}},
		{forSpread, spreadRows},
		{forCall, []option{
			flagOption("only-masters only-primaries", "ask only masters", func(o *options) *bool { return &o.call.OnlyMasters }),
			flagOption("only-replicas", "ask only replicas", func(o *options) *bool { return &o.call.OnlyReplicas }),
		}},
		{forAddNode, []option{
			flagOption("slave replica", "the new node becomes a replica", func(o *options) *bool { return &o.addNode.Replica }),
			textOption("master-id primary-id primaries-id", "ID", "its master, instead of the one with the fewest replicas", func(o *options) *string { return &o.addNode.MasterID }),
		}},
		{forMoves, moveRows},
		{forPromote, promoteRows},
		{forImport, importRows},
		{forSentinels, linkOptions(slices.Concat(linkRows.Master(), linkRows.Sentinels()))},
		{forPools, poolRows},
	}
}

var commonRows = []option{
	flagOption("askpass", "ask for the password", func(o *options) *bool { return &o.askPassword }),
	textOption("name", "NAME", "name of the connections in CLIENT LIST", func(o *options) *string { return &o.Dialer.Name }),
	flagOption("yes", "answer questions with yes", func(o *options) *bool { return &o.Yes }),
	flagOption("force", "move keys although they may be evicted, lose persistence or synchronous replication, or were deleted", func(o *options) *bool { return &o.Force }),
	flagOption("dry-run", "show what would be done, and change nothing", func(o *options) *bool { return &o.DryRun }),
	flagOption("resume", "first finish what an interrupted command started", func(o *options) *bool { return &o.Resume }),
	flagOption("verbose", "say more", func(o *options) *bool { return &o.Verbose }),
	flagOption("4", "prefer IPv4 addresses of names", func(*options) *bool { return new(bool) }), // IPv4 addresses are preferred already, unless -6 is given
	flagOption("6", "prefer IPv6 addresses of names", func(o *options) *bool { return &o.PreferIPv6 }),
	flagOption("no-auth-warning", "accepted, without effect: there is no such warning", func(*options) *bool { return new(bool) }),
}

// linkOptions converts the connection options that all tools have.
func linkOptions(settings []usage.Setting[options]) (rows []option) {
	for _, s := range settings {
		var names []string
		for _, name := range s.Names {
			names = append(names, strings.TrimLeft(name, "-"))
		}
		rows = append(rows, option{names: strings.Join(names, " "), value: s.Value, help: s.Help, file: s.File, set: s.Set})
	}
	return rows
}

var checkRows = []option{
	{names: "misplaced", value: "CHOICE", help: "what fix does with keys in slots of other nodes: move, or delete if they are outdated", kinds: admin.MisplacedChoices,
		set: func(o *options, v string) error {
			if !slices.Contains(admin.MisplacedChoices, v) {
				return fmt.Errorf("%q is neither move nor delete", v)
			}
			o.fix.Misplaced = v
			return nil
		}},
	flagOption("search-multiple-owners", "look for slots that several masters serve or have keys of", func(o *options) *bool { return &o.SearchOwners }),
	flagOption("fix-with-unreachable-masters fix-with-unreachable-primaries", "repair although masters cannot be reached: their slots go to others, without their keys",
		func(o *options) *bool { return &o.WithUnreachable }),
}

var spreadRows = []option{
	domainOption("avoid", "move all masters out of this host or zone, before maintenance", func(o *options) *string { return &o.spread.Avoid }),
	flagOption("partial", "with --avoid: move what can be moved, even if the maintenance will stop writes", func(o *options) *bool { return &o.spread.Partial }),
	flagOption("include-avoided", "end an earlier --avoid whose nodes have not restarted", func(o *options) *bool { return &o.spread.IncludeAvoided }),
	flagOption("move-replicas", "also give replicas other masters, with full resyncs; asks first", func(o *options) *bool { return &o.spread.MoveReplicas }),
}

// domainOption refuses an empty name: a script with an unset variable must not be told that its host may stop.
func domainOption(names, help string, to func(*options) *string) option {
	return option{names: names, value: "DOMAIN", help: help, set: func(o *options, v string) error {
		if v == "" {
			return errors.New("the name of the host or zone is empty")
		}
		*to(o) = v
		return nil
	}}
}

var moveRows = []option{
	textOption("from", "ID,...", "source masters of reshard; all for all masters", func(o *options) *string { return &o.from }),
	textOption("to", "ID", "target master of reshard", func(o *options) *string { return &o.reshard.To }),
	numberOption("slots", "COUNT", "number of slots that reshard migrates", func(o *options) *int { return &o.reshard.Slots }),
	{names: "weight", value: "ID=WEIGHT", help: "weight of a master for rebalance (1); 0 drains the master", set: func(o *options, v string) error {
		o.rebalance.Weights = append(o.rebalance.Weights, v)
		return nil
	}},
	flagOption("use-empty-masters use-empty-primaries", "rebalance also assigns slots to masters that have none", func(o *options) *bool { return &o.rebalance.UseEmpty }),
	{names: "by", value: "MEASURE", help: "what rebalance evens out (slots)", kinds: admin.Measures, set: func(o *options, v string) error {
		if !slices.Contains(admin.Measures, v) {
			return fmt.Errorf("%q is none of %s", v, strings.Join(admin.Measures, ", "))
		}
		o.rebalance.By = v
		return nil
	}},
	{names: "threshold", value: "PERCENT", help: "imbalance that rebalance tolerates (2)", set: func(o *options, v string) (err error) {
		o.rebalance.Threshold, err = strconv.ParseFloat(v, 32)
		if err != nil {
			return fmt.Errorf("%q is not a number", v)
		}
		return nil
	}},
	flagOption("simulate", "only show which slots rebalance would migrate", func(o *options) *bool { return &o.Simulate }),
	flagOption("ignore-standbys", "migrate or reassign slots although standbys may lose their keys", func(o *options) *bool { return &o.IgnoreStandbys }),
	flagOption("key-by-key", "migrate keys with MIGRATE even if the nodes support atomic slot migration", func(o *options) *bool { return &o.KeyByKey }),
	flagOption("use-atomic-slot-migration", "fail instead of using MIGRATE if the nodes cannot migrate slots atomically", func(o *options) *bool { return &o.AtomicOnly }),
	numberOption("timeout", "MS", "timeout of each MIGRATE, in milliseconds (60000); if given, it also ends a wait of more than 90 s for a node that loads", func(o *options) *int { return &o.MigrateTimeoutMs }),
	numberOption("pipeline", "COUNT", "keys per MIGRATE; by default adapted to how long one takes", func(o *options) *int { return &o.Pipeline }),
	flagOption("replace", "overwrite keys that the target has already, also those of an import", func(o *options) *bool { return &o.Replace }),
}

var importRows = []option{
	textOption("from", "HOST:PORT", "the source: a server, or any node of a cluster", func(o *options) *string { return &o.from }),
	{names: "from-file", value: "FILE", help: "import an RDB file, an AOF (its file, manifest or directory), or the directory of a cluster backup", file: true,
		set: func(o *options, v string) error { o.source.File = v; return nil }},
	textOption("from-master from-primary", "NAME", "import the master that Sentinels know by this name", func(o *options) *string { return &o.source.Master }),
	textOption("from-sentinels", "HOST:PORT,...", "addresses of these Sentinels", func(o *options) *string { return &o.source.Sentinels }),
	textOption("from-sentinel-user", "NAME", "user of the Sentinels", func(o *options) *string { return &o.source.SentinelUser }),
	textOption("from-sentinel-pass", "PASSWORD", "password of the Sentinels", func(o *options) *string { return &o.source.SentinelPassword }),
	textOption("from-user", "NAME", "username for the source", func(o *options) *string { return &o.source.Dialer.User }),
	textOption("from-pass", "PASSWORD", "password for the source", func(o *options) *string { return &o.source.Dialer.Password }),
	flagOption("from-askpass", "ask for this password", func(o *options) *bool { return &o.source.AskPassword }),
	flagOption("from-tls", "use TLS for the source", func(o *options) *bool { return &o.fromTLS }),
	flagOption("copy", "the source keeps its keys", func(o *options) *bool { return &o.source.Copy }),
	{names: "databases", value: "N,...", help: "databases to import (0); all for all of them", set: setDatabases},
	textOption("pattern", "PATTERN", "import only keys that match; needs --copy", func(o *options) *string { return &o.source.Pattern }),
	flagOption("drop-search-indexes", "import the keys of a source that has search indexes, without the indexes", func(o *options) *bool { return &o.source.DropSearchIndexes }),
	flagOption("allow-differences", "import an AOF even if commands of it fail, or may have had another result on its server", func(o *options) *bool { return &o.source.AllowDifferences }),
}

var poolRows = []option{
	{names: "from-pool", value: "FILE", help: "migrate a pool of this nutcracker.yml to the cluster, and switch its proxies", file: true,
		set: func(o *options, v string) error { o.source.Pool.File = v; return nil }},
	textOption("from-codis", "HOST:PORT", "migrate all groups of this codis-dashboard to the cluster, and switch its proxies", func(o *options) *string { return &o.source.Pool.Dashboard }),
	textOption("pool", "NAME", "the pool, if several of the file have moves_to", func(o *options) *string { return &o.source.Pool.Name }),
	{names: "strays", value: "CHOICE", help: "what to do with keys that are only on a server that they do not hash to, in a pool or a cluster backup", kinds: admin.StrayChoices,
		set: func(o *options, v string) error {
			if !slices.Contains(admin.StrayChoices, v) {
				return fmt.Errorf("%q is neither leave nor take", v)
			}
			o.source.Pool.Strays = v
			return nil
		}},
	{names: "leftovers", value: "CHOICE", help: "what to do with keys in the cluster that an earlier attempt or a rollback may have left", kinds: admin.LeftoverChoices,
		set: func(o *options, v string) error {
			if !slices.Contains(admin.LeftoverChoices, v) {
				return fmt.Errorf("%q is neither delete nor keep", v)
			}
			o.source.Pool.Leftovers = v
			return nil
		}},
	{names: "hold", value: "MS", help: "abort the cutover if clients are paused for longer than this (300)", set: func(o *options, v string) (err error) {
		o.source.Pool.HoldMs, err = strconv.Atoi(v)
		if err != nil || o.source.Pool.HoldMs < 1 {
			return fmt.Errorf("%q is not a number of milliseconds", v)
		}
		return nil
	}},
	flagOption("same-pool", "the migration record with the pool's name is this pool's, although it has other servers", func(o *options) *bool { return &o.source.Pool.Same }),
	flagOption("back", "roll back: move the keys from the cluster to the old servers", func(o *options) *bool { return &o.source.Pool.Back }),
	{names: "prefer", value: "SIDE", help: "with --back: the side that wins in a database that was not migrated and has keys on both", kinds: admin.PreferChoices,
		set: func(o *options, v string) error {
			if !slices.Contains(admin.PreferChoices, v) {
				return fmt.Errorf("%q is neither cluster nor old", v)
			}
			o.source.Pool.Prefer = v
			return nil
		}},
	flagOption("close", "finalize the migration; rollback is no longer possible", func(o *options) *bool { return &o.source.Pool.Close }),
}

func setDatabases(o *options, v string) error {
	o.source.Databases, o.source.DatabasesGiven = nil, true
	if v == "all" {
		return nil
	}
	for word := range strings.SplitSeq(v, ",") {
		n, err := strconv.Atoi(word)
		if err != nil || n < 0 {
			return fmt.Errorf("%q is not the number of a database. Write numbers with commas between them, or all", word)
		}
		if !slices.Contains(o.source.Databases, n) {
			o.source.Databases = append(o.source.Databases, n)
		}
	}
	return nil
}

// findOption returns the option that a word names: --cluster-NAME, --NAME, or -a.
func findOption(word string, sections []optionSection) *option {
	name, long := strings.CutPrefix(word, "--")
	if !long {
		name = strings.TrimPrefix(word, "-")
	}
	name = strings.TrimPrefix(name, "cluster-")
	for _, s := range sections {
		for i := range s.rows {
			for n := range strings.FieldsSeq(s.rows[i].names) {
				if n == name && long == (len(n) > 1) {
					return &s.rows[i]
				}
			}
		}
	}
	return nil
}

// parse divides a command line into the command, its arguments and the options. Options may be anywhere.
// The word --cluster before the command may be left out. Behind the command that call sends to the nodes, most
// words are its arguments. After --help the error is usage.Shown, with the command.
func parse(args []string) (command string, words []string, o *options, err error) {
	o = &options{rebalance: admin.Rebalance{Threshold: admin.DefaultThreshold}, source: admin.Import{Databases: []int{0}}}
	o.Yes = cmp.Or(os.Getenv("REDISCLI_CLUSTER_YES"), os.Getenv("VALKEYCLI_CLUSTER_YES")) == "1"
	sections := optionSections()
	var given []givenOption
	for i := 0; i < len(args); i++ {
		word := args[i]
		if word == "--cluster" && command == "" {
			continue
		}
		sent := command == "call" && len(words) > 1 && !isOptionAnywhere(word)
		if sent {
			o.warnOfSentOption(word, sections)
		}
		if len(word) < 2 || word[0] != '-' || sent {
			switch command {
			case "":
				command = word
			case "site":
				command += " " + word
			default:
				words = append(words, word)
			}
			continue
		}
		if word == "--help" {
			return "", nil, nil, usage.Shown(command)
		}
		name, value, assigned := usage.CutAssignment(word)
		opt := findOption(name, sections)
		switch {
		case opt == nil:
			return "", nil, nil, o.unknownOption(command, word)
		case assigned == (opt.value != ""): // a flag, or --name=value
		case assigned || i+1 == len(args):
			return "", nil, nil, usage.BadOption(word)
		default:
			i++
			value = args[i]
		}
		if err := opt.set(o, value); err != nil {
			return "", nil, nil, errors.New(name + ": " + err.Error())
		}
		given = append(given, givenOption{name: opt.name(), word: name, empty: opt.value != "" && value == ""})
		// --cluster-weight takes several words, as in redis-cli.
		for opt.names == "weight" && i+1 < len(args) && !strings.HasPrefix(args[i+1], "-") && strings.Contains(args[i+1], "=") {
			i++
			o.rebalance.Weights = append(o.rebalance.Weights, args[i])
		}
	}
	o.source.To.Required = o.link.MasterName+o.link.SentinelUser+o.link.SentinelPassword != ""
	if o.AtomicOnly && o.KeyByKey {
		return "", nil, nil, errors.New("--key-by-key and --use-atomic-slot-migration exclude each other")
	}
	if err := o.checkSiteOptions(command); err != nil {
		return "", nil, nil, err
	}
	if err := o.checkScopes(command, given); err != nil {
		return "", nil, nil, err
	}
	words, err = o.connect(command, words)
	return command, words, o, err
}
