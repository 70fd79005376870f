package backup

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"kvorum/admin/backup"
	"kvorum/base/usage"
	"kvorum/programs/cmdline/link"
)

var page = usage.Page{
	Name: "kvorum backup", Summary: "backup, restore and point-in-time recovery",
	Usage: []string{"COMMAND LOCATION [OPTION]..."},
	About: []string{
		"Backs up a server, a master that Sentinels monitor, or a cluster, once or continuously, and restores keys into any of them. A continuous backup restores any second. The servers may be kvorum, Redis or Valkey.",
		"REPOSITORY is a directory or s3://BUCKET/PREFIX. S3 needs the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or KVORUM_S3_CREDENTIALS with profile, web-identity, container or instance. It reads AWS_ENDPOINT_URL, AWS_REGION and AWS_SESSION_TOKEN, and retries a request for five minutes.",
		"BACKUP is a repository, a directory of save or of kvorum cluster backup, an RDB file, or an AOF or its directory. It is only read.",
		"ADDRESS is HOST:PORT, a redis:// or rediss:// URI, or a Unix socket. A connection file can supply it.",
		"If /etc/kvorum/backup.env is readable, as with sudo, it supplies missing S3 credentials, and for its own repository the connection and all other variables.",
	},
	Commands: []usage.Command{
		{Name: "save", Args: "DIRECTORY --from ADDRESS", Help: "take one backup of a deployment, into a new directory",
			Example: "/backup/today --from 10.0.0.1:6379", Sections: groupsOf["save"]},
		{Name: "run", Args: "REPOSITORY --from ADDRESS", Help: "back up a deployment until the process is stopped",
			Example: "s3://bucket/shop --from 10.0.0.1:6379 --keep 14d", Sections: groupsOf["run"]},
		{Name: "list", Args: "REPOSITORY", Help: "show what can be restored, with gaps, restarts and flushes",
			Example: "/backup/shop"},
		{Name: "verify", Args: "REPOSITORY", Help: "read all objects, and report those that are missing or damaged",
			Example: "/backup/shop"},
		{Name: "restore", Args: "BACKUP --to ADDRESS|--rdb FILE", Help: "restore a backup; of a repository, by default the newest recovery point",
			Example: "/backup/shop --to 10.0.1.1:6379 --at '10m ago'", Sections: groupsOf["restore"]},
		{Name: "shared", Args: "REPOSITORY [--at TIME]", Help: "print the shared users and settings, with their secrets, as a payload for SHARED MERGE",
			Example: "/backup/shop"},
	},
	Examples: []usage.Example{
		{Line: "kvorum backup save /backup/today --from 10.0.0.1:26379", Does: "Take one backup through a Sentinel"},
		{Line: "kvorum backup run s3://bucket/shop --from 10.0.0.1:7000 --keep 14d", Does: "Back up a cluster"},
		{Line: "kvorum backup restore /backup/shop --to 10.0.1.1:6379 --at 2027-01-05T09:30:00Z", Does: "Fill an empty server"},
		{Line: "kvorum backup restore /backup/shop --to 10.0.0.1:7000 --before-flush --match 'cart:*'", Does: "Bring back some keys after a FLUSHALL"},
	},
	SeeAlso: []string{"kvorum", "kvorum-cluster"},
}

// options are the command line.
type options struct {
	command, repository string
	given               []string // titles of the groups of the options that were given, each followed by the option

	run     backup.Options
	restore backup.Restore
	assumed string // what --at has left open
	metrics string

	link    link.Options
	service Environment
}

var linkRows = link.Rows[options](func(o *options) *link.Options { return &o.link })

// The titles of the groups of options.
const (
	forSource   = "Options of save and run"
	forRun      = "Options of run"
	forRestore  = "Options of restore"
	forServers  = "Connections to the servers"
	forSecurity = "Encryption"
)

type setting = usage.Setting[options]

var row = usage.Row[options]

func text(name, value, help string, of func(*options) *string) setting {
	return row(name, value, help, usage.NotEmpty(func(o *options, v string) error { *of(o) = v; return nil }))
}

func flag(name, help string, of func(*options) *bool) setting {
	return row(name, "", help, usage.Flag(func(o *options) { *of(o) = true }))
}

func duration(name, help string, lowest, highest time.Duration, of func(*options) *time.Duration) setting {
	return row(name, "DURATION", help, func(o *options, v string) (err error) {
		*of(o), err = usage.Duration(v)
		if err != nil || *of(o) < lowest || *of(o) > highest {
			return &usage.BadValue{Problem: fmt.Sprintf("a duration from %s to %s is expected, with one of the units s, m, h, d and w", backup.FormatDuration(lowest), backup.FormatDuration(highest))}
		}
		return nil
	})
}

func setMetrics(o *options, address string) error {
	o.metrics = address
	if _, _, err := net.SplitHostPort(address); err != nil {
		return &usage.BadValue{Problem: "HOST:PORT or :PORT is expected"}
	}
	return nil
}

func addSeeds(o *options, list string) error { return o.link.Add(list) }

func sections() []usage.Group[options] {
	groups := []usage.Group[options]{
		{Title: forSource, Rows: []setting{
			row("--from", "ADDRESS", "a server, Sentinel or cluster node; several are separated by commas", addSeeds),
		}},
		{Title: forRun, Rows: []setting{
			duration("--keep", "how long recovery points are kept; the repository remembers it (14d)", time.Minute, 3650*usage.Day, func(o *options) *time.Duration { return &o.run.Keep }),
			flag("--shorten-now", "apply a --keep of less than half the present one at once, not after three days", func(o *options) *bool { return &o.run.ShortenNow }),
			duration("--base-every", "time between two RDB files of a shard; a restore replays the writes since the last one (24h)", time.Second, 365*usage.Day, func(o *options) *time.Duration { return &o.run.BaseEvery }),
			duration("--upload-every", "time between two uploads of the newest writes (10s)", time.Second, 5*time.Minute, func(o *options) *time.Duration { return &o.run.UploadEvery }),
			row("--metrics", "HOST:PORT", "serve Prometheus metrics at /metrics on this address", setMetrics),
			flag("--new-source", "the deployment replaces the one whose backup the repository has", func(o *options) *bool { return &o.run.NewSource }),
		}},
		{Title: forRestore, Rows: []setting{
			row("--to", "ADDRESS", "a server, Sentinel or cluster node of the target, which must be empty without --match, --databases or --slots", addSeeds),
			text("--rdb", "FILE", "write a new RDB file instead", func(o *options) *string { return &o.restore.File }),
			row("--at", "TIME", "the newest recovery point that is not after this time: '2027-01-05 09:30 UTC', Unix time, the time of a log line, or '10m ago'", setTime),
			flag("--before-flush", "the state just before a FLUSHALL or FLUSHDB; --at chooses among several", func(o *options) *bool { return &o.restore.BeforeFlush }),
			row("--match", "PATTERN", "only keys that match; may be repeated. Keys that the target has stay", usage.NotEmpty(addPattern)),
			row("--databases", "N,...", "only keys of these databases", addDatabases),
			row("--slots", "RANGE,...", "only keys of these hash slots, such as 0-5460", addSlots),
			flag("--replace", "with --match, --databases or --slots: overwrite keys that the target has", func(o *options) *bool { return &o.restore.Replace }),
			flag("--ignore-memory", "restore even if the target has too little memory, and accept evictions", func(o *options) *bool { return &o.restore.IgnoreMemory }),
			flag("--drop-search-indexes", "restore the keys of a backup that has search indexes, without the indexes", func(o *options) *bool { return &o.restore.DropSearchIndexes }),
			flag("--allow-differences", "restore even if commands may have had another result on the source", func(o *options) *bool { return &o.restore.AllowDifferences }),
		}},
		{Title: forServers, Rows: slices.Concat(linkRows.Login(), linkRows.Master(), linkRows.Sentinels())},
		{Title: forSecurity, Rows: linkRows.TLS()},
	}
	for _, g := range groups {
		for i, r := range g.Rows {
			g.Rows[i].Set = func(o *options, v string) error {
				o.given = append(o.given, g.Title, r.Names[0])
				return r.Set(o, v)
			}
		}
	}
	help := row("--help", "", "print this help", func(*options, string) error { return usage.Shown("--help") })
	help.Names = append(help.Names, "-h")
	return append(groups, usage.Group[options]{Title: "Other options", Rows: []setting{help}})
}

// Page describes the program.
func Page() *usage.Page { return usage.Describe(page, sections()) }

// groupsOf has the groups of options that each command takes.
var groupsOf = map[string][]string{
	"save": {forSource, forServers, forSecurity}, "run": {forSource, forRun, forServers, forSecurity},
	"restore": {forRestore, forServers, forSecurity}, "list": nil, "verify": nil, "shared": nil,
}

// CheckRunOptions returns the error with which the service would end for a value of OPTIONS. It reads no file.
func CheckRunOptions(value string) error {
	_, err := parseArguments(append([]string{"run", "REPOSITORY"}, splitWords(value)...))
	switch {
	case errors.As(err, new(usage.Shown)):
		return errors.New("--help is no option of the service")
	case errors.Is(err, errTooManyArguments):
		return errors.New("a word is neither an option nor its value. A comment needs a line of its own")
	}
	return link.Redact(err)
}

var errTooManyArguments = errors.New("too many arguments: put a time with spaces, or a pattern, in quotes")

// parseArguments reads a command line, and checks what does not depend on this machine. Options may stand anywhere.
func parseArguments(args []string) (*options, error) {
	o := &options{}
	words, err := usage.TakeAll(o, sections(), args)
	if err != nil {
		return nil, err
	}
	if len(words) > 2 {
		return nil, errTooManyArguments
	}
	if len(words) != 2 {
		return nil, errors.New("a command and a repository are expected: save, run, list, verify, restore or shared, and a directory or s3://BUCKET/PREFIX")
	}
	o.command, o.repository = words[0], words[1]
	groups, known := groupsOf[o.command]
	if !known {
		return nil, fmt.Errorf("unknown command %q: use save, run, list, verify, restore or shared", o.command)
	}
	for given := range slices.Chunk(o.given, 2) {
		if !slices.Contains(groups, given[0]) && (o.command != "shared" || given[1] != "--at") {
			return nil, fmt.Errorf("%s is no option of %s", given[1], o.command)
		}
		if o.restore.File != "" && given[0] != forRestore {
			return nil, fmt.Errorf("%s has no effect with --rdb", given[1])
		}
	}
	if o.run.ShortenNow && o.run.Keep == 0 {
		return nil, errors.New("--shorten-now needs --keep")
	}
	return o, nil
}

// parse reads a command line, and completes it from the connection file and the service's variables.
func parse(args []string) (o *options, err error) {
	defer func() { err = link.Redact(err) }()
	o, err = parseArguments(args)
	if err != nil {
		return nil, err
	}
	o.service = serviceEnvironment()
	groups := groupsOf[o.command]
	if slices.Contains(groups, forServers) && o.restore.File == "" {
		if o.service.Names(o.repository) {
			o.link.DefaultFile(o.service["KVORUM_CONNECTION"])
		}
		if err := o.link.Resolve(); err != nil {
			return nil, err
		}
	}
	switch r := &o.restore; {
	case slices.Contains(groups, forSource) && o.link.Addresses == nil:
		return nil, errors.New(o.command + " needs --from")
	case o.command == "restore" && (o.link.Addresses == nil) == (r.File == ""):
		return nil, errors.New("restore needs either --to or --rdb")
	case r.IgnoreMemory && r.File != "":
		return nil, errors.New("--ignore-memory has no effect with --rdb")
	case r.Replace && (!r.Partial() || r.File != ""):
		return nil, errors.New("--replace needs --to, and --match, --databases or --slots; --match '*' selects all keys")
	}
	return o, nil
}

// deployment returns how to reach the servers.
func (o *options) deployment() (d backup.Deployment, err error) {
	d = backup.Deployment{Seeds: o.link.Addresses, MasterName: o.link.MasterName}
	d.Servers, d.Sentinels, err = o.link.Dialers()
	d.Servers.Name, d.Sentinels.Name = "kvorum-backup", "kvorum-backup"
	return d, err
}
