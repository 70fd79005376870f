package cli

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/base/usage"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/cmdline/reply"
)

// page is the part of the description that is not in sections.
var page = usage.Page{
	Name: "kvorum cli", Alias: "redis-cli",
	Summary: "command-line client, interactive or in scripts",
	Usage:   []string{"[OPTION]... [COMMAND [ARGUMENT]...]"},
	About: []string{
		"Sends a command to a Redis-compatible server and prints the reply. Without a command it reads commands from the terminal or from standard input, one per line.",
		"On a terminal, replies show their types. In a pipe they are plain bytes, one element per line.",
	},
	Examples: []usage.Example{
		{Line: "kvorum cli SET greeting hello", Does: "Send one command"},
		{Line: "kvorum cli -h db1 -p 7000", Does: "Type commands"},
		{Line: "kvorum cli -x SET picture <cat.png", Does: "Store a file"},
		{Line: "kvorum cli -r -1 -i 1 INFO stats | grep ops_per_sec", Does: "Watch a metric"},
	},
}

// sections are all options.
var sections = []usage.Group[options]{
	{Title: "Server", Rows: serverRows},
	{Title: "Encryption", Rows: linkRows.TLS()},
	{Title: "Commands", Rows: commandRows},
	{Title: "Output", Rows: outputRows},
	{Title: "Keys", Rows: keyRows},
	{Title: "Measurements", Rows: probeRows},
	{Title: "Data", Rows: dataRows},
	{Title: "Scripts", Rows: scriptRows},
	{Title: "Other", Rows: otherRows},
}

var linkRows = link.Rows[options](func(o *options) *link.Options { return &o.link })

var serverRows = slices.Concat(linkRows.Server(), linkRows.Login(), linkRows.Master(), linkRows.Sentinels(), []row{
	{Option: usage.Option{Names: []string{"--askpass"}, Help: "ask for the password"}, Set: usage.Flag(func(o *options) { o.askPass = true })},
	{Option: usage.Option{Names: []string{"--no-auth-warning"}, Help: "do not warn of a password on the command line"},
		Set: usage.Flag(func(o *options) { o.noWarn = true })},
	{Option: usage.Option{Names: []string{"-n"}, Value: "DB", Help: "database number (0)", Common: true},
		Set: func(o *options, v string) error {
			n, err := usage.Number(v)
			o.link.DB = int(n)
			return err
		}},
	{Option: usage.Option{Names: []string{"--name"}, Value: "NAME", Help: "name of the connection in CLIENT LIST"},
		Set: func(o *options, v string) error { o.target.Name = v; return nil }},
	{Option: usage.Option{Names: []string{"-c"}, Help: "cluster mode: follow MOVED and ASK redirections", Common: true},
		Set: usage.Flag(func(o *options) { o.cluster = true })},
	{Option: usage.Option{Names: []string{"-t"}, Value: "SECONDS", Help: "connect timeout; 0 uses the system default"},
		Set: func(o *options, v string) (err error) { o.target.Timeout, err = usage.Seconds(v); return err }},
	{Option: usage.Option{Names: []string{"-2"}, Help: "use the RESP2 protocol"}, Set: usage.Flag(func(o *options) { o.proto2 = true })},
	{Option: usage.Option{Names: []string{"-3"}, Help: "use the RESP3 protocol"}, Set: usage.Flag(func(o *options) { o.proto3 = true })},
	{Option: usage.Option{Names: []string{"-4"}, Help: "use IPv4 only"}, Set: usage.Flag(func(o *options) { o.target.Network = "tcp4" })},
	{Option: usage.Option{Names: []string{"-6"}, Help: "use IPv6 only"}, Set: usage.Flag(func(o *options) { o.target.Network = "tcp6" })},
})

var commandRows = []row{
	{Option: usage.Option{Names: []string{"-r"}, Value: "COUNT", Help: "send the command COUNT times; -1 means forever", Common: true},
		Set: func(o *options, v string) (err error) { o.repeat, err = usage.Number(v); return err }},
	{Option: usage.Option{Names: []string{"-i"}, Value: "SECONDS", Help: "wait between repetitions; 0.1 works", Common: true},
		Set: func(o *options, v string) (err error) { o.interval, err = usage.Seconds(v); return err }},
	{Option: usage.Option{Names: []string{"-x"}, Help: "read the last argument from standard input", Common: true},
		Set: usage.Flag(func(o *options) { o.last = true })},
	{Option: usage.Option{Names: []string{"-X"}, Value: "TAG", Help: "read the argument that equals TAG from standard input"},
		Set: func(o *options, v string) error { o.tag = v; return nil }},
	{Option: usage.Option{Names: []string{"--quoted-input"}, Help: `arguments have quotes and escapes: '"a\x00b"'`},
		Set: usage.Flag(func(o *options) { o.quoted = true })},
	{Option: usage.Option{Names: []string{"-e"}, Help: "exit with status 1 after an error reply", Common: true},
		Set: usage.Flag(func(o *options) { o.errors = true })},
}

// format returns the effect of an option that chooses the form of output.
func format(f reply.Format) func(*options, string) error {
	return usage.Flag(func(o *options) { o.style.Format = f })
}

var outputRows = []row{
	{Option: usage.Option{Names: []string{"--raw"}, Help: "plain bytes, as in a pipe", Common: true}, Set: format(reply.Raw)},
	{Option: usage.Option{Names: []string{"--no-raw"}, Help: "types and quotes, as on a terminal"}, Set: format(reply.Standard)},
	{Option: usage.Option{Names: []string{"--csv"}, Help: "comma-separated values"}, Set: format(reply.CSV)},
	{Option: usage.Option{Names: []string{"--json"}, Help: "JSON; uses RESP3 unless -2 is given", Common: true}, Set: format(reply.JSON)},
	{Option: usage.Option{Names: []string{"--quoted-json"}, Help: "JSON in ASCII: other bytes become escapes"}, Set: format(reply.QuotedJSON)},
	{Option: usage.Option{Names: []string{"-d"}, Value: "TEXT", Help: "delimiter between the elements of a raw reply (newline)"},
		Set: func(o *options, v string) error { o.style.ElemDelim = v; return nil }},
	{Option: usage.Option{Names: []string{"-D"}, Value: "TEXT", Help: "delimiter after each raw reply (newline)"},
		Set: func(o *options, v string) error { o.style.Delim = v; return nil }},
	{Option: usage.Option{Names: []string{"--show-pushes"}, Value: "YES|NO", Help: "print RESP3 push messages (yes on a terminal)", Choice: []string{"yes", "no"}},
		Set: func(o *options, v string) error {
			yes, no := strings.HasPrefix(strings.ToLower(v), "y"), strings.HasPrefix(strings.ToLower(v), "n")
			if !yes && !no {
				return fmt.Errorf("Unknown --show-pushes value '%s' (valid: '[y]es', '[n]o')", v)
			}
			o.pushes = yes
			return nil
		}},
}

var otherRows = append([]row{
	{Option: usage.Option{Names: []string{"--verbose"}, Help: "report redirections on standard error"}, Set: usage.Flag(func(o *options) { o.verbose = true })},
}, usage.About[options]()...)
