package manager

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin"
	"kvorum/base/usage"
	"kvorum/client"
	"kvorum/process"
	"kvorum/programs/cmdline/edit"
	"kvorum/programs/cmdline/link"
)

// Main is the program kvorum cluster. args may have the form of redis-cli, with --cluster before the command
// and --cluster- before its options, or that of redis-trib. It returns the exit status.
func Main(args []string, in io.Reader, out, errOut io.Writer) int {
	return run(args, in, out, errOut, process.CatchInterrupt)
}

// MainWithoutSignals is Main for a test in virtual time, which cannot use os/signal.
func MainWithoutSignals(args []string, in io.Reader, out, errOut io.Writer) int {
	return run(args, in, out, errOut, context.WithCancel)
}

func run(args []string, in io.Reader, out, errOut io.Writer, catchInterrupt func(context.Context) (context.Context, context.CancelFunc)) int {
	if len(args) == 1 && args[0] == "-h" {
		args = []string{"--help"}
	}
	op, o, err := prepare(args, newConsole(in, out, errOut))
	switch command, wantsHelp := errors.AsType[usage.Shown](err); {
	case wantsHelp:
		page := Page()
		fmt.Fprint(out, cmp.Or(page.CommandHelp(strings.Fields(string(command))...), page.Help("All options: kvorum help cluster")))
		return 0
	case err != nil:
		fmt.Fprintln(errOut, link.Redact(err))
		return 1
	case op == nil:
		fmt.Fprintln(out, helpText())
		return 1 // as redis-cli
	}
	o.CatchInterrupt = catchInterrupt
	if _, err := admin.Run(context.Background(), op, o.Options); err != nil {
		return 1
	}
	return 0
}

func newConsole(in io.Reader, out, errOut io.Writer) admin.Console {
	// As in redis-cli, the terminal's name decides, even if the output goes to a file.
	c := admin.Console{In: bufio.NewReader(in), Out: out, Err: errOut, Colors: strings.Contains(os.Getenv("TERM"), "xterm")}
	if f, ok := in.(*os.File); ok && edit.IsTerminal(f) {
		c.ReadSecret = func(question string) (string, error) { return edit.Password(f, question, stringWriter{out}) }
	}
	return c
}

type stringWriter struct{ w io.Writer }

func (s stringWriter) WriteString(text string) (int, error) { return io.WriteString(s.w, text) }

// prepare turns a command line into an operation, which is nil for the command help.
func prepare(args []string, console admin.Console) (admin.Operation, *options, error) {
	name, words, o, err := parse(args)
	if err != nil {
		return nil, nil, err
	}
	o.Console = console
	if o.askPassword {
		password, err := o.AskPassword("Please input password: ")
		if err != nil {
			return nil, nil, err
		}
		o.Dialer.Password, o.Dialer.Auth = password, client.AuthAlways
	}
	if name == "" {
		return nil, nil, errors.New(helpText())
	}
	all := commands()
	at := slices.IndexFunc(all, func(c subcommand) bool { return c.name == name })
	hint := ""
	if !slices.Contains(args, "--cluster") { // scripts read the texts of redis-cli
		hint = "\n" + usageHint(name)
	}
	if at < 0 {
		return nil, nil, errors.New("Unknown --cluster subcommand" + hint)
	}
	c := all[at]
	if c.arity >= 0 && len(words) != c.arity || len(words) < -c.arity {
		return nil, nil, errors.New("[ERR] Wrong number of arguments for specified --cluster sub command" + hint)
	}
	if c.operation == nil {
		return nil, o, nil
	}
	for _, warning := range o.warnings {
		fmt.Fprintln(console.Err, warning)
	}
	return c.operation(o, words), o, nil
}

// address returns the node that is named by HOST:PORT, or by HOST and PORT as two words.
func address(words []string) string { return strings.Join(words[:min(len(words), 2)], ":") }

func infoOperation(_ *options, w []string) admin.Operation { return admin.Info{Node: address(w)} }
func drainOperation(_ *options, w []string) admin.Operation {
	return admin.Drain{Node: w[0], IDs: w[1:]}
}
func delNodeOperation(_ *options, w []string) admin.Operation {
	return admin.DelNode{Node: w[0], ID: w[1]}
}
func meetOperation(_ *options, w []string) admin.Operation { return admin.Meet{Nodes: w} }
func backupOperation(_ *options, w []string) admin.Operation {
	return admin.Backup{Node: w[0], Dir: w[1]}
}

func fixOperation(o *options, w []string) admin.Operation {
	o.fix.Node = address(w)
	return o.fix
}

func checkOperation(o *options, w []string) admin.Operation {
	o.check.Node = address(w)
	return o.check
}

func spreadOperation(o *options, w []string) admin.Operation {
	o.spread.Node = address(w)
	return o.spread
}

func createOperation(o *options, w []string) admin.Operation {
	o.create.Nodes = w
	return o.create
}

func reshardOperation(o *options, w []string) admin.Operation {
	o.reshard.Node = address(w)
	if o.from != "" {
		o.reshard.From = strings.Split(o.from, ",")
	}
	return o.reshard
}

func rebalanceOperation(o *options, w []string) admin.Operation {
	o.rebalance.Node = address(w)
	return o.rebalance
}

func addNodeOperation(o *options, w []string) admin.Operation {
	o.addNode.New, o.addNode.Node = w[0], w[1]
	return o.addNode
}

func callOperation(o *options, w []string) admin.Operation {
	o.call.Node, o.call.Command = w[0], w[1:]
	return o.call
}

func setTimeoutOperation(_ *options, w []string) admin.Operation {
	ms, err := strconv.Atoi(w[1])
	if err != nil {
		ms = 0 // refused as too short, as by redis-cli
	}
	return admin.SetTimeout{Node: w[0], TimeoutMs: ms}
}

func importOperation(o *options, w []string) admin.Operation {
	o.source.Node, o.source.From = w[0], o.from
	to := &o.source.To
	to.MasterName, to.Addresses = o.link.MasterName, o.link.Addresses
	to.User, to.Password = o.link.SentinelUser, o.link.SentinelPassword
	return o.source
}
