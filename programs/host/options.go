package host

import (
	"errors"
	"fmt"
	"io"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvorum/base/usage"
	"kvorum/client/resolve"
	"kvorum/config"
)

// initOptions is the command line of kvorum init. Zero values were not given.
type initOptions struct {
	given []string // the names of the options

	kind             kind
	dir              string
	hosts, zones     []string
	port, shards     int
	maxMemory, certs string
	sync, async      bool
	noTLS, renew     bool
	adoptDefaults    bool

	adopt, decline []laterDefault
	dataDir        string
	appUser        string
	databases      int
	certNames      []certName
	lookup         resolve.LookupFunc // finds the addresses for certificates; nil finds none

	standbyHosts, standbyZones, sites []string

	witness            string
	backup, backupHost string
	lostSite           bool

	remove   []string
	rotateCA rotationStep
}

// listed returns the hosts of both sites.
func (o *initOptions) listed() []string { return slices.Concat(o.firstSite(), o.standbyHosts) }

// hostOptions is the command line of kvorum host.
type hostOptions struct {
	force      bool
	revert     bool
	keepBackup bool
	timeout    time.Duration

	restoreAt time.Time

	followsProgress bool // no --timeout is given, so the timeout counts from the last progress
}

const defaultTimeout = 10 * time.Minute

func initGroups() []usage.Group[initOptions] {
	return []usage.Group[initOptions]{
		{Title: "The deployment", Rows: []usage.Setting[initOptions]{
			usage.Row("--hosts", "HOST,...", "three or more names or IP addresses, as clients and the other hosts reach them", func(o *initOptions, v string) error {
				return addHosts(&o.hosts, v)
			}),
			usage.Row("--witness", "HOST", "with Sentinels and two --hosts: a small third host, which votes and has no data", setWitness),
			usage.Row("--remove", "HOST,...", "hosts that leave, dead or alive; new names in --hosts take their places", func(o *initOptions, v string) error {
				return addHosts(&o.remove, v)
			}),
			usage.Row("--lost-site", "", "all hosts are gone for good: new ones, under any names, get the same secrets and restore the backup", usage.Flag(func(o *initOptions) { o.lostSite = true })),
			usage.Row("--backup", "REPOSITORY", "run the continuous backup on one host, to s3://BUCKET/PREFIX or a directory", setBackup),
			usage.Row("--backup-host", "HOST", "the data host that runs it, at either site (the last of --hosts)", setBackupHost),
			usage.Row("--zones", "ZONE,...", "the availability zone of each host, in the order of --hosts, and then of --witness", func(o *initOptions, v string) error {
				o.zones = splitList(v)
				return nil
			}),
			usage.Row("--sync", "", "synchronous replication, the default of a new deployment: no failover loses an acknowledged write", usage.Flag(func(o *initOptions) { o.sync = true })),
			usage.Row("--async", "", "asynchronous replication for a new deployment: a failover can lose writes, and a shard has one replica instead of two", usage.Flag(func(o *initOptions) { o.async = true })),
			usage.Row("--shards", "N", "masters of a cluster (one per host)", func(o *initOptions, v string) error { return setCount(&o.shards, v) }),
			usage.Row("--maxmemory", "SIZE", "memory limit of each data server, such as 4gb (none)", setMaxMemory),
			usage.Row("--port", "PORT", "the first client port; all other ports move with it (6379)", func(o *initOptions, v string) error { return setCount(&o.port, v) }),
			usage.Row("--data-dir", "DIR", "where the hosts of a new deployment keep their data ("+defaultDataDir+")", setDataDir),
			usage.Row("--app-user", "NAME", "the applications' user in a new deployment: default for clients that send only a password (app)", setAppUser),
			usage.Row("--databases", "N", "databases of a new cluster (1)", setDatabases),
			usage.Row("--adopt-defaults", "", "give an existing deployment the newer defaults that init lists", usage.Flag(func(o *initOptions) { o.adoptDefaults = true })),
			usage.Row("--decline", "NAME,...", "do without these newer defaults, from now on", func(o *initOptions, v string) error { return addDefaults(&o.decline, v) }),
			usage.Row("--adopt", "NAME,...", "adopt these newer defaults, even if they were declined", func(o *initOptions, v string) error { return addDefaults(&o.adopt, v) }),
		}},
		{Title: "A standby site, for a cluster", Rows: []usage.Setting[initOptions]{
			usage.Row("--standby-hosts", "HOST,...", "three or more hosts of a second site, which begins as the standby", func(o *initOptions, v string) error {
				return addHosts(&o.standbyHosts, v)
			}),
			usage.Row("--standby-zones", "ZONE,...", "the availability zone of each of these hosts", func(o *initOptions, v string) error {
				o.standbyZones = splitList(v)
				return nil
			}),
			usage.Row("--sites", "NAME,NAME", "names of the sites of --hosts and --standby-hosts (site1,site2)", func(o *initOptions, v string) error {
				o.sites = splitList(v)
				return nil
			}),
		}},
		{Title: "TLS", Rows: []usage.Setting[initOptions]{
			usage.Row("--renew", "", "issue new certificates for all hosts", usage.Flag(func(o *initOptions) { o.renew = true })),
			usage.Row("--rotate-ca", "STEP", "replace the CA in three steps: trust, issue, finish", func(o *initOptions, v string) error {
				o.rotateCA = rotationStep(v)
				if !slices.Contains([]rotationStep{trustNewCA, issueFromNewCA, dropOldCA}, o.rotateCA) {
					return &usage.BadValue{Problem: "must be trust, issue or finish"}
				}
				return nil
			}),
			usage.Row("--cert-names", "NAME,...", "further names or addresses in all certificates, or HOST=NAME in one; none clears the list", addCertNames),
			usage.Row("--certs", "DIR", "use your own ca.crt, HOST.crt and HOST.key from this directory", func(o *initOptions, v string) error {
				o.certs = v
				return nil
			}),
			usage.Row("--no-tls", "", "send passwords and data unencrypted", usage.Flag(func(o *initOptions) { o.noTLS = true })),
		}},
		{Title: "About the program", Rows: usage.About[initOptions]()},
	}
}

func hostGroups() []usage.Group[hostOptions] {
	return []usage.Group[hostOptions]{
		{Title: "Options", Rows: []usage.Setting[hostOptions]{
			usage.Row("--force", "", "restart or stop even if the deployment cannot do without this host; install even if the other hosts reject the files or memory is short, or form a new cluster without its standby site; restore beside existing keys, or without unreadable shared entries", usage.Flag(func(o *hostOptions) { o.force = true })),
			usage.Row("--revert", "", "install files from an outdated copy of the directory, although they undo later changes", usage.Flag(func(o *hostOptions) { o.revert = true })),
			usage.Row("--keep-backup", "", "install without stopping a backup that another host is to run", usage.Flag(func(o *hostOptions) { o.keepBackup = true })),
			usage.Row("--timeout", "SECONDS", "how long to wait until all nodes are in sync (as long as they make progress, and 600 without any)", func(o *hostOptions, v string) (err error) {
				o.followsProgress = false
				o.timeout, err = usage.Seconds(v)
				if err == nil && o.timeout <= 0 {
					return &usage.BadValue{Problem: "must be more than 0"}
				}
				return err
			}),
		}},
		{Title: "Options of restore", Rows: []usage.Setting[hostOptions]{
			usage.Row("--at", "TIME", "the last recovery point up to this time, such as '2027-01-05 09:30 UTC' (the newest)", setRestoreTime),
		}},
		{Title: "About the program", Rows: usage.About[hostOptions]()},
	}
}

func splitList(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

func addHosts(hosts *[]string, list string) error {
	if len(splitList(list)) == 0 {
		return &usage.BadValue{Problem: "lists no host"}
	}
	for _, name := range splitList(strings.ToLower(list)) {
		name = canonicalHost(name)
		if slices.Contains(*hosts, name) {
			return &usage.BadValue{Problem: "lists " + name + " twice"}
		}
		*hosts = append(*hosts, name)
	}
	return nil
}

func setCount(count *int, value string) (err error) {
	*count, err = strconv.Atoi(value)
	if err != nil || *count <= 0 {
		return &usage.BadValue{Problem: "must be a positive number"}
	}
	return nil
}

func setMaxMemory(o *initOptions, size string) error {
	const leastBytes = 1 << 20 // below that, the unit was forgotten
	parsed := config.New(config.Options{})
	err := parsed.Set([][2]string{{"maxmemory", size}}, config.SetContext{})
	if err != nil || (size != "0" && parsed.Int("maxmemory") < leastBytes) {
		return &usage.BadValue{Problem: "must be a size such as 512mb or 4gb, or 0 for no limit"}
	}
	o.maxMemory = size
	return nil
}

func setAppUser(o *initOptions, name string) error {
	if name != usualAppUser && name != defaultUser {
		return &usage.BadValue{Problem: "must be app or default"}
	}
	o.appUser = name
	return nil
}

func setDatabases(o *initOptions, count string) error {
	directive, _ := config.Lookup(databasesDirective)
	if setCount(&o.databases, count) != nil || uint64(o.databases) > directive.Max {
		return &usage.BadValue{Problem: fmt.Sprintf("must be between 1 and %d", directive.Max)}
	}
	return nil
}

// InitPage returns the description of kvorum init.
func InitPage() *usage.Page {
	return usage.Describe(usage.Page{
		Name: "kvorum init", Summary: "write the configuration of a production deployment",
		Usage: []string{"cluster|sentinel NAME --hosts HOST,... [OPTION]..."},
		About: []string{
			"Writes the directory NAME with a CA, passwords, connection files, and a directory for each host, which kvorum apply installs. It looks up the addresses for new certificates, but contacts no host.",
			"Run again, it keeps the secrets, your edits and the options that you do not repeat. It can add, replace and remove hosts, add a standby site, turn on --sync, renew certificates, and change --maxmemory and --zones.",
		},
		Commands: []usage.Command{
			{Name: "cluster", Args: "NAME", Help: "shards with replicas on other hosts",
				Example: "shop --hosts a,b,c", Sections: []string{"The deployment", "A standby site, for a cluster", "TLS"}},
			{Name: "sentinel", Args: "NAME", Help: "one master; each host has a data server, a Sentinel and a proxy",
				Example: "shop --hosts a,b,c --maxmemory 4gb", Sections: []string{"The deployment", "TLS"}},
		},
		Examples: []usage.Example{
			{Line: "kvorum init sentinel shop --hosts a,b,c", Does: "Describe a deployment that loses no acknowledged write"},
			{Line: "kvorum init cluster shop --hosts a,b,c", Does: "The same with shards"},
			{Line: "kvorum init cluster shop --hosts d,b,c --remove a", Does: "Replace the host a by d"},
			{Line: "kvorum init cluster shop --standby-hosts x,y,z", Does: "Add a standby site"},
			{Line: "kvorum init cluster shop --renew", Does: "Renew its certificates"},
		},
		SeeAlso: []string{"kvorum-apply", "kvorum-host"},
	}, initGroups())
}

// Page returns the description of kvorum host.
func Page() *usage.Page {
	return usage.Describe(usage.Page{
		Name: "kvorum host", Summary: "install, restart or stop this host's part of a deployment",
		Usage: []string{"COMMAND [OPTION]..."},
		About: []string{"kvorum apply runs these commands on all hosts. They need root and systemd, ask no questions, and can be repeated. Restart or stop one host at a time."},
		Commands: []usage.Command{
			{Name: "install", Args: "DIR", Help: "install or update the files from kvorum init, start the services, and form, join or leave the deployment",
				Example: "shop/a", Sections: []string{"Options"}},
			{Name: "examine", Args: "DIR [BINARY]", Help: "make the checks of install, also with another kvorum binary, and print as JSON what is left to do",
				Example: "shop/a", Sections: []string{"Options"}},
			{Name: "restart", Help: "fail the masters over, restart or start the services, and wait until all is in sync",
				Example: "--timeout 900", Sections: []string{"Options"}},
			{Name: "stop", Help: "fail the masters over, and stop the services until a restart or reboot",
				Sections: []string{"Options"}},
			{Name: "restore", Help: "after kvorum init --lost-site: restore the backup once, and then continue it",
				Example: "--at '2027-01-05 09:30 UTC'", Sections: []string{"Options", "Options of restore"}},
		},
		Examples: []usage.Example{
			{Line: "sudo kvorum host install shop/a", Does: "Set up the host a"},
			{Line: "sudo kvorum host install shop/app_proxy", Does: "Set up the proxy on an application host"},
			{Line: "sudo kvorum host restart", Does: "Run a newly installed version"},
		},
		SeeAlso: []string{"kvorum-init", "kvorum-apply"},
	}, hostGroups())
}

// parse applies the options, wherever they stand, and returns the other words.
func parse[T any](options *T, groups []usage.Group[T], args []string) (words []string, err error) {
	isEmpty := func(arg string) bool {
		_, value, assigned := usage.CutAssignment(arg)
		return arg == "" || (assigned && value == "")
	}
	if slices.ContainsFunc(args, isEmpty) {
		return nil, errors.New("an argument is empty")
	}
	return usage.TakeAll(options, groups, args)
}

// joinLists undoes what the shell does to a list with spaces after its commas.
func joinLists(args []string) (joined []string) {
	for i, arg := range args {
		if i > 0 && strings.HasSuffix(args[i-1], ",") && !strings.HasPrefix(arg, "-") {
			joined[len(joined)-1] += arg
		} else {
			joined = append(joined, arg)
		}
	}
	return joined
}

func parseInit(args []string) (*initOptions, error) {
	o := &initOptions{}
	words, err := parse(o, initGroups(), args)
	if len(words) > 2 {
		o = &initOptions{}
		words, err = parse(o, initGroups(), joinLists(args))
	}
	if err != nil {
		return nil, err
	}
	if len(words) > 2 {
		return nil, fmt.Errorf("unexpected argument %q. Separate hosts by commas, as in: kvorum init cluster shop --hosts a,b,c", words[2])
	}
	if len(words) < 2 {
		return nil, errors.New("expected cluster or sentinel, and a name, as in: kvorum init cluster shop --hosts a,b,c")
	}
	o.kind, o.dir, o.given = kind(words[0]), words[1], optionNames(args)
	if o.lostSite { // a new host may have the name of a lost one
		o.remove = slices.DeleteFunc(o.remove, func(host string) bool { return slices.Contains(o.firstSite(), host) })
	}
	switch {
	case slices.Contains(o.hosts, o.witness), slices.Contains(o.remove, o.witness):
		return nil, errors.New("the --witness must be a host of its own, which is in neither --hosts nor --remove")
	case o.zones != nil && o.witness != "" && len(o.zones) != len(o.firstSite()):
		return nil, errors.New("--zones needs one zone for each of --hosts, and then one for --witness")
	case o.zones != nil && len(o.zones) != len(o.firstSite()):
		return nil, fmt.Errorf("--zones has %d entries and --hosts has %d: give one zone for each host", len(o.zones), len(o.hosts))
	case o.standbyZones != nil && len(o.standbyZones) != len(o.standbyHosts):
		return nil, errors.New("--standby-zones needs one zone for each of --standby-hosts")
	case slices.ContainsFunc(o.standbyHosts, func(host string) bool { return slices.Contains(o.hosts, host) }):
		return nil, errors.New("a host cannot be in both --hosts and --standby-hosts")
	case slices.ContainsFunc(o.remove, func(host string) bool { return slices.Contains(o.listed(), host) }):
		return nil, errors.New("a host cannot be in both --hosts and --remove")
	case slices.ContainsFunc(o.adopt, func(name laterDefault) bool { return slices.Contains(o.decline, name) }):
		return nil, errors.New("a default cannot be in both --adopt and --decline")
	case o.sync && o.async:
		return nil, errors.New("--sync and --async exclude each other")
	case o.rotateCA != "" && o.certs != "":
		return nil, errors.New("--rotate-ca creates a CA, and --certs brings your own: give one of them")
	case o.shards != 0 && o.kind == monitored:
		return nil, errors.New("--shards is for a cluster")
	case o.databases != 0 && o.kind == monitored:
		return nil, errors.New("--databases is for a cluster. With Sentinels, the servers have 16")
	case o.noTLS && (o.renew || o.certs != ""):
		return nil, errors.New("--no-tls excludes --certs and --renew")
	}
	return o, nil
}

// Init runs kvorum init, and returns its exit status.
func Init(args []string, version string, stdout, stderr io.Writer) int {
	return initWith(resolve.Default.Lookup, args, version, stdout, stderr)
}

func initWith(lookup resolve.LookupFunc, args []string, version string, stdout, stderr io.Writer) int {
	o, err := parseInit(args)
	if err == nil {
		o.lookup = lookup
		err = initialize(o, func(string) root { return "/" }, stdout)
	}
	return Exit(InitPage(), err, version, stdout, stderr)
}

// Main runs kvorum host, and returns its exit status.
func Main(args []string, version string, stdout, stderr io.Writer) int {
	// A broken ssh connection must not end this command, or its systemctl, between stopping and starting.
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	return Exit(Page(), run(args, thisMachine, stdout), version, stdout, stderr)
}

func run(args []string, open func() (machine, error), out io.Writer) error {
	s := &session{hostOptions: hostOptions{timeout: defaultTimeout, followsProgress: true}, out: out}
	words, err := parse(&s.hostOptions, hostGroups(), args)
	var command func() error
	switch {
	case err != nil:
		return err
	case s.revert && len(words) == 1:
		return errors.New("--revert is for install DIR")
	case s.keepBackup && len(words) == 1:
		return errors.New("--keep-backup is for install DIR")
	case slices.Equal(words, []string{"restore"}):
		command = s.restore
	case !s.restoreAt.IsZero():
		return errors.New("--at is an option of restore")
	case slices.Equal(words, []string{"restart"}):
		command = s.restart
	case slices.Equal(words, []string{"stop"}):
		command = s.stop
	case len(words) == 2 && words[0] == "examine":
		command = func() error { return s.examine(directory{path: words[1]}, "") }
	case len(words) == 3 && words[0] == "examine":
		command = func() error { return s.examine(directory{path: words[1]}, absolute(words[2])) }
	case len(words) != 2 || words[0] != "install":
		return errors.New("expected install DIR, examine DIR, restart, stop or restore. See kvorum host --help")
	default:
		command = func() error { return s.install(directory{path: words[1]}) }
	}
	s.machine, err = open()
	if err != nil {
		return err
	}
	defer s.disconnect()
	if words[0] == "examine" { // a dry run must not make another operator's step fail
		return command()
	}
	unlock, err := s.lock()
	if err != nil {
		return err
	}
	defer unlock()
	return command()
}

// Exit prints the help, the version or the error that a program has ended with, and returns the exit status.
func Exit(page *usage.Page, err error, version string, stdout, stderr io.Writer) int {
	switch shown, _ := errors.AsType[usage.Shown](err); {
	case shown == "--version":
		fmt.Fprintln(stdout, page.Name, version)
	case shown != "":
		fmt.Fprint(stdout, page.Full())
	case err != nil:
		fmt.Fprintf(stderr, "%s: %v\n", page.Name, err)
		if errors.As(err, new(usage.BadOption)) {
			fmt.Fprintf(stderr, "%s --help lists the options.\n", page.Name)
		}
		return 1
	}
	return 0
}
