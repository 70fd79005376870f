package cli

import (
	"errors"
	"slices"
	"strings"
	"time"

	"kvorum/base/quote"
	"kvorum/base/usage"
	"kvorum/programs/cli/keyscan"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/cmdline/reply"
)

// options are the command line of the program.
type options struct {
	link        link.Options
	target      link.Target
	askPass     bool
	noWarn      bool
	proto2      bool
	proto3      bool
	style       reply.Style
	pushes      bool // show messages that come without a request
	repeat      int64
	interval    time.Duration
	last        bool   // standard input becomes the last argument
	tag         string // the argument that standard input replaces; "" if none
	quoted      bool   // arguments are in the form of package quote
	errors      bool   // an error reply ends the program with status 1
	cluster     bool   // follow redirections
	verbose     bool
	mode        mode // nil: commands
	keys        keyscan.Options
	pipeTimeout time.Duration // --pipe waits this long for a reply after the last request
	mono        bool          // gray spectrum
	samples     int64         // number for the option SAMPLES of MEMORY USAGE
	top         int64         // keys that --keystats prints
	snapshots   []bool        // for each --rdb false, for each --functions-rdb true
	script      string        // file of --eval
	debug       string        // yes or sync: --eval runs in the debugger
	show        string        // --help or --version: print that instead of connecting
}

// row is an option and what it does.
type row = usage.Setting[options]

// newOptions returns the options of a program whose output goes to a terminal or not.
func newOptions(terminal bool) *options {
	o := &options{repeat: 1, pushes: terminal, pipeTimeout: pipeTimeoutDefault, top: 10}
	o.style = reply.Style{Format: reply.Raw, ElemDelim: "\n", Delim: "\n"}
	if terminal {
		o.style.Format = reply.Standard
	}
	return o
}

// ManagesCluster reports whether the options before the command have --cluster: then the arguments are
// for the manager of clusters. Its own options, such as --cluster-yes, may stand before --cluster.
func ManagesCluster(args []string) bool {
	_, err := newOptions(false).take(args)
	unknown := usage.BadOption("")
	return errors.As(err, &unknown) && (unknown == "--cluster" || strings.HasPrefix(string(unknown), "--cluster-") && slices.Contains(args, "--cluster"))
}

// take applies the options and returns the rest of the arguments.
func (o *options) take(args []string) (command []string, err error) {
	return usage.Take(o, append(slices.Clone(sections), usage.Group[options]{Rows: hiddenRows}), args)
}

// parse reads the options before the command and returns the command. Options behind the first word
// that is none belong to the command.
func (o *options) parse(args []string) (command []string, err error) {
	command, err = o.take(args)
	unknown, shown := usage.BadOption(""), usage.Shown("")
	switch {
	case errors.As(err, &shown):
		o.show = string(shown)
		return nil, nil
	case errors.As(err, &unknown) && unknown == "-h":
		o.show = "--help" // without a value, -h asks for help
		return nil, nil
	case err != nil:
		return nil, link.Redact(err)
	case o.script == "" && len(command) > 0 && link.IsURI(command[0]):
		return nil, link.ErrStrayURI
	}
	return command, o.check()
}

// check finds options that exclude each other.
func (o *options) check() error {
	switch {
	case o.link.First().Socket != "" && o.cluster:
		return errors.New("Options -c and -s are mutually exclusive.")
	case o.proto2 && o.proto3:
		return errors.New("Options -2 and -3 are mutually exclusive.")
	case o.debug != "" && o.script == "":
		return errors.New("Options --ldb and --ldb-sync-mode require --eval.\nTry redis-cli --help for more information.")
	case o.last && o.tag != "":
		return errors.New("Options -x and -X are mutually exclusive.")
	}
	asJSON := o.style.Format == reply.JSON || o.style.Format == reply.QuotedJSON
	if o.proto3 || asJSON && !o.proto2 {
		o.target.Proto, o.target.ProtoTry = 3, !o.proto3
	}
	return nil
}

// unquote reads an argument in the form of package quote: at most one word, in quotes or not.
func unquote(text string) (plain string, ok bool) {
	words, ok := quote.Words(text)
	return strings.Join(words, ""), ok && len(words) <= 1
}

// Page describes the program for help, the manual and completion.
func Page() *usage.Page { return usage.Describe(page, sections) }
