package manager

import (
	"crypto/tls"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"kvorum/client"
	"kvorum/programs/cli/link"
)

// options are the options of all commands.
type options struct {
	user, password string
	login          bool // there is a password
	ask            bool // ask for the password
	yes            bool
	ipv6           bool // prefer IPv6 addresses of host names
	verbose        bool
	replicas       int
	owners         bool // look for slots with several owners
	force          bool // repair although masters cannot be reached
	onlyMasters    bool
	onlyReplicas   bool

	from, to               string // IDs of nodes; from may be several, or all
	slots                  int
	timeout                int  // longest time for a MIGRATE, in milliseconds
	pipeline               int  // keys per MIGRATE; 0 lets their number follow from how long they take
	replace                bool // overwrite keys that the target has already
	keyByKey               bool // MIGRATE moves the keys even if the nodes could move whole slots
	weights                []string
	empty                  bool // masters without slots get some, too
	simulate               bool
	threshold              float64
	security               link.Security
	tls                    *tls.Config // for connections to nodes; nil: plain connections
	connName               string      // name of the connections to nodes; "" for none
	fromTLS                bool        // the server that is imported wants TLS, too
	fromUser, fromPassword string      // login at the server that is imported
	fromAsk                bool        // ask for that password
	fromFile               string      // RDB file or log to import
	fromMaster             string      // name by which Sentinels know the server that is imported
	fromSentinels          string      // addresses of these Sentinels
	sentinelUser           string      // login at these Sentinels
	sentinelPassword       string
	pool                   poolOptions
	databasesGiven         bool
	databases              []int  // databases to import; nil for all
	pattern                string // only keys that match
	copy                   bool   // the source keeps its keys
	resume                 bool   // finish moves that were interrupted, then go on
	by                     string // what a rebalancing makes equal: one of measures
	dryRun                 bool   // show what would be done
	replica                bool   // the new node becomes a replica
	masterID               string // ID of the master that the new replica gets
}

// Defaults of redis-cli.
const (
	migrateTimeout     = 60000 // milliseconds
	rebalanceThreshold = 2     // percent
)

// nodeLogin returns how the nodes of the cluster let somebody in.
func (o *options) nodeLogin() client.Dialer {
	d := client.Dialer{User: o.user, Password: o.password, TLS: o.tls, Name: o.connName}
	if o.login {
		d.Auth = client.AuthAlways
	}
	return d
}

// option is an option and what it does.
type option struct {
	names string // without "--" and "cluster-", separated by blanks; the first one is in the manual
	value string // what stands behind the option, in capitals; "" if nothing does
	help  string
	file  bool     // the value is the name of a file
	kinds []string // the possible values, if they are few
	set   func(o *options, value string) error
}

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

// optionSections have the names of redis-cli, of valkey-cli and of redis-trib.
func optionSections() []optionSection {
	return []optionSection{
		{"For every command", commonRows},
		{"Encryption", securityRows()},
		{"For create", []option{numberOption("replicas", "COUNT", "replicas of each master", func(o *options) *int { return &o.replicas })}},
		{"For check and fix", checkRows},
		{"For call", []option{
			flagOption("only-masters only-primaries", "ask only masters", func(o *options) *bool { return &o.onlyMasters }),
			flagOption("only-replicas", "ask only replicas", func(o *options) *bool { return &o.onlyReplicas }),
		}},
		{"For add-node", []option{
			flagOption("slave replica", "the new node becomes a replica", func(o *options) *bool { return &o.replica }),
			textOption("master-id primary-id", "ID", "its master, instead of the one with the fewest replicas", func(o *options) *string { return &o.masterID }),
		}},
		{"For reshard, rebalance and drain", moveRows},
		{"For import", importRows},
		{"For import of a pool behind proxies", poolRows},
	}
}

var commonRows = []option{
	{names: "a pass password", value: "PASSWORD", help: "password of the nodes; safer in the variable REDISCLI_AUTH", set: func(o *options, v string) error {
		o.password, o.login = v, true
		return nil
	}},
	flagOption("askpass", "ask for the password", func(o *options) *bool { return &o.ask }),
	textOption("user", "NAME", "ACL username", func(o *options) *string { return &o.user }),
	flagOption("yes", "answer questions with yes", func(o *options) *bool { return &o.yes }),
	flagOption("dry-run", "show what would be done, and change nothing", func(o *options) *bool { return &o.dryRun }),
	flagOption("resume", "first finish what an interrupted command started", func(o *options) *bool { return &o.resume }),
	flagOption("verbose", "say more", func(o *options) *bool { return &o.verbose }),
	flagOption("4", "prefer IPv4 addresses of names", func(*options) *bool { return new(bool) }), // IPv4 addresses are preferred already, unless -6 is given
	flagOption("6", "prefer IPv6 addresses of names", func(o *options) *bool { return &o.ipv6 }),
	flagOption("no-auth-warning", "accepted, without effect: there is no such warning", func(*options) *bool { return new(bool) }),
}

// securityRows returns the options for encrypted connections that all tools have.
func securityRows() (rows []option) {
	for _, o := range link.SecurityOptions(func(o *options) *link.Security { return &o.security }) {
		rows = append(rows, option{names: strings.TrimPrefix(o.Names[0], "--"), value: o.Value, help: o.Help, file: o.File, set: o.Set})
	}
	return rows
}

var checkRows = []option{
	flagOption("search-multiple-owners", "look for slots that several masters serve or have keys of", func(o *options) *bool { return &o.owners }),
	flagOption("fix-with-unreachable-masters fix-with-unreachable-primaries", "repair although masters cannot be reached: their slots go to others, without their keys",
		func(o *options) *bool { return &o.force }),
}

var moveRows = []option{
	textOption("from", "ID,...", "source masters of reshard; all for all masters", func(o *options) *string { return &o.from }),
	textOption("to", "ID", "target master", func(o *options) *string { return &o.to }),
	numberOption("slots", "COUNT", "number of slots to migrate", func(o *options) *int { return &o.slots }),
	{names: "weight", value: "ID=WEIGHT", help: "weight of a master for rebalance (1); 0 drains the master", set: func(o *options, v string) error {
		o.weights = append(o.weights, v)
		return nil
	}},
	flagOption("use-empty-masters use-empty-primaries", "also assign slots to masters that have none", func(o *options) *bool { return &o.empty }),
	{names: "by", value: "MEASURE", help: "what rebalance evens out (slots)", kinds: measures, set: func(o *options, v string) error {
		if !slices.Contains(measures, v) {
			return fmt.Errorf("%q is none of %s", v, strings.Join(measures, ", "))
		}
		o.by = v
		return nil
	}},
	{names: "threshold", value: "PERCENT", help: "imbalance that rebalance tolerates (2)", set: func(o *options, v string) (err error) {
		if o.threshold, err = strconv.ParseFloat(v, 32); err != nil {
			return fmt.Errorf("%q is not a number", v)
		}
		return nil
	}},
	flagOption("simulate", "only show which slots rebalance would migrate", func(o *options) *bool { return &o.simulate }),
	flagOption("key-by-key", "migrate keys with MIGRATE even if the nodes support atomic slot migration", func(o *options) *bool { return &o.keyByKey }),
	numberOption("timeout", "MS", "timeout of each MIGRATE, in milliseconds (60000)", func(o *options) *int { return &o.timeout }),
	numberOption("pipeline", "COUNT", "keys per MIGRATE; by default adapted to how long one takes", func(o *options) *int { return &o.pipeline }),
	flagOption("replace", "overwrite keys that the target has already, also those of an import", func(o *options) *bool { return &o.replace }),
}

var importRows = []option{
	textOption("from", "HOST:PORT", "the source: a server, or any node of a cluster", func(o *options) *string { return &o.from }),
	{names: "from-file", value: "FILE", help: "import an RDB file, an AOF (its file, manifest or directory), or the directory of a cluster backup", file: true,
		set: func(o *options, v string) error { o.fromFile = v; return nil }},
	textOption("from-master from-primary", "NAME", "import the master that Sentinels know by this name", func(o *options) *string { return &o.fromMaster }),
	textOption("from-sentinels", "HOST:PORT,...", "addresses of these Sentinels", func(o *options) *string { return &o.fromSentinels }),
	textOption("from-sentinel-user", "NAME", "user of the Sentinels", func(o *options) *string { return &o.sentinelUser }),
	textOption("from-sentinel-pass", "PASSWORD", "password of the Sentinels", func(o *options) *string { return &o.sentinelPassword }),
	textOption("from-user", "NAME", "username for the source", func(o *options) *string { return &o.fromUser }),
	textOption("from-pass", "PASSWORD", "password for the source", func(o *options) *string { return &o.fromPassword }),
	flagOption("from-askpass", "ask for this password", func(o *options) *bool { return &o.fromAsk }),
	flagOption("from-tls", "use TLS for the source", func(o *options) *bool { return &o.fromTLS }),
	flagOption("copy", "the source keeps its keys", func(o *options) *bool { return &o.copy }),
	{names: "databases", value: "N,...", help: "databases to import (0); all for all of them", set: setDatabases},
	textOption("pattern", "PATTERN", "import only keys that match; needs --copy", func(o *options) *string { return &o.pattern }),
}

func setDatabases(o *options, v string) error {
	o.databases, o.databasesGiven = nil, true
	if v == "all" {
		return nil
	}
	for word := range strings.SplitSeq(v, ",") {
		n, err := strconv.Atoi(word)
		if err != nil || n < 0 {
			return fmt.Errorf("%q is not the number of a database. Write numbers with commas between them, or all", word)
		}
		if !slices.Contains(o.databases, n) {
			o.databases = append(o.databases, n)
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

// usageError is a mistake in the command line. redis-cli reports it in the same words.
type usageError string

func (e usageError) Error() string { return string(e) }

// parse divides a command line into the command, its arguments and the options. Options may be anywhere.
// The word --cluster before the command may be left out. Behind the command that call sends to the nodes, only
// --dry-run and names that begin with --cluster- are options.
func parse(args []string) (command string, words []string, o *options, err error) {
	o = &options{yes: os.Getenv("REDISCLI_CLUSTER_YES") == "1", timeout: migrateTimeout, threshold: rebalanceThreshold, databases: []int{0}}
	sections := optionSections()
	for i := 0; i < len(args); i++ {
		word := args[i]
		if word == "--cluster" && command == "" {
			continue
		}
		sent := command == "call" && len(words) > 1 && word != "--dry-run" && !strings.HasPrefix(word, "--cluster-")
		if len(word) < 2 || word[0] != '-' || sent {
			if command == "" {
				command = word
			} else {
				words = append(words, word)
			}
			continue
		}
		opt := findOption(word, sections)
		if opt == nil || opt.value != "" && i+1 == len(args) {
			return "", nil, nil, usageError("Unrecognized option or bad number of args for: '" + word + "'")
		}
		value := ""
		if opt.value != "" {
			i++
			value = args[i]
		}
		if err := opt.set(o, value); err != nil {
			return "", nil, nil, usageError(word + ": " + err.Error())
		}
		// --cluster-weight takes several words, as in redis-cli.
		for opt.names == "weight" && i+1 < len(args) && !strings.HasPrefix(args[i+1], "-") && strings.Contains(args[i+1], "=") {
			i++
			o.weights = append(o.weights, args[i])
		}
	}
	if auth := os.Getenv("REDISCLI_AUTH"); auth != "" && !o.login {
		o.password, o.login = auth, true
	}
	if o.security.On {
		if o.tls, err = o.security.Config(); err != nil {
			return "", nil, nil, usageError(err.Error())
		}
	}
	return command, words, o, nil
}
