// Package shared is the program kvorum shared: it reads the command line, has package admin/shared do the work, and prints the outcome.
//
// It prints neither passwords nor masterauth, and its errors quote no argument that may be one.
package shared

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	admin "kvorum/admin/shared"
	"kvorum/base/logx"
	"kvorum/base/usage"
	"kvorum/base/vfs"
	"kvorum/programs/cmdline/link"
	rules "kvorum/rules/shared"
)

// run is one run of the program.
type run struct {
	*commandLine
	in  io.Reader
	out io.Writer
}

var commands = map[string]func(*run) error{"set": (*run).set, "delete": (*run).delete, "list": (*run).list, "status": (*run).status}

// Main is the program kvorum shared. It returns the exit status.
func Main(args []string, version string, in io.Reader, out, errOut io.Writer) int {
	c, err := parse(args)
	switch shown, _ := errors.AsType[usage.Shown](err); {
	case shown == "--help":
		fmt.Fprint(out, Page().Help("All options: kvorum help shared"))
		return 0
	case shown != "":
		fmt.Fprintln(out, "kvorum shared", version)
		return 0
	case err == nil:
		err = commands[c.command](&run{c, in, out})
	}
	if _, canForce := errors.AsType[*admin.RefusedError](err); canForce {
		fmt.Fprintf(errOut, "kvorum shared: refused: %v. --force overrides this check.\n", err)
	} else if err != nil {
		fmt.Fprintf(errOut, "kvorum shared: %v\n", link.Redact(err))
	}
	if err != nil {
		return 1
	}
	return 0
}

func (r *run) open() (*admin.Deployment, error) {
	access, err := r.access()
	if err != nil {
		return nil, err
	}
	return admin.Open(context.Background(), r.link.Reachable(), access)
}

func (r *run) set() error {
	args := r.args
	if r.fromStdin {
		last, err := io.ReadAll(io.LimitReader(r.in, rules.TextBytesMax))
		if err != nil {
			return fmt.Errorf("cannot read standard input: %w", err)
		}
		word := strings.TrimSuffix(strings.TrimSuffix(string(last), "\n"), "\r")
		if word == "" || strings.Contains(word, "\n") {
			return errors.New("-x needs one line on standard input")
		}
		args = append(args, word)
	}
	switch {
	case len(args) >= 2 && args[0] == string(rules.User):
		return withoutRules(r.apply(admin.SetUser(args[1], args[2:]...)), args[2:], r.fromStdin)
	case len(args) >= 3 && len(args)%2 == 1 && args[0] == string(rules.Setting):
		return r.apply(admin.SetConfig(args[1:]...))
	case len(args) == 2 && args[0] == string(rules.Library):
		code, err := vfs.ReadLimited(args[1], rules.TextBytesMax)
		if err != nil {
			return fmt.Errorf("cannot read %s: %s", args[1], logx.Reason(err))
		}
		return r.apply(admin.SetLibrary(string(code)))
	}
	return errors.New("after the address, set takes user NAME [RULE]..., config NAME VALUE [NAME VALUE]..., or library FILE")
}

// withoutRules hides the rules that may be passwords in the error of a server, which quotes the one that it rejects.
func withoutRules(err error, words []string, lastIsSecret bool) error {
	for i, word := range words {
		secret := strings.HasPrefix(word, ">") || strings.HasPrefix(word, "<") || lastIsSecret && i == len(words)-1
		if err != nil && secret && strings.Contains(err.Error(), "'"+word+"'") {
			err = errors.New(strings.ReplaceAll(err.Error(), "'"+word+"'", "(hidden)"))
		}
	}
	return err
}

func (r *run) delete() error {
	if len(r.args) == 2 {
		switch kind := rules.Kind(r.args[0]); kind {
		case rules.User, rules.Setting, rules.Library:
			return r.apply(admin.Delete(rules.Key{Kind: kind, Name: r.args[1]}))
		}
	}
	return errors.New("after the address, delete takes user NAME, config NAME or library NAME")
}

func (r *run) apply(change admin.Change) error {
	d, err := r.open()
	if err != nil {
		return err
	}
	defer d.Close()
	result, err := d.Apply(change, r.force)
	if err != nil {
		return err
	}
	for _, e := range result.Entries {
		fmt.Fprintln(r.out, describe(e))
	}
	fmt.Fprintf(r.out, "Stored on %d of %s.\n", len(result.Stored), count(len(d.Nodes)+len(d.Former), "node", "nodes"))
	for _, note := range append(result.Missed, result.Failed...) {
		fmt.Fprintf(r.out, "%s: %s\n", note.Address, note.Text)
	}
	for _, advice := range result.Advice {
		fmt.Fprintln(r.out, advice)
	}
	if len(result.Failed) > 0 {
		return errors.New("the change was made, but not every node has saved and applied it")
	}
	return nil
}

// describe returns the line of an entry.
func describe(e rules.Entry) string {
	head := string(e.Kind) + " " + word(e.Name)
	switch {
	case e.Deleted:
		return head + " (deleted)"
	case e.Kind == rules.User:
		return head + " " + e.Value
	case e.Kind != rules.Setting:
		return fmt.Sprintf("%s (%d bytes)", head, len(e.Value))
	case e.Name == rules.MasterAuth && e.Value != "":
		return head + " (hidden)"
	}
	return head + " " + word(e.Value)
}

// word quotes a text that would not be one readable word.
func word(text string) string {
	if quoted := strconv.Quote(text); text == "" || strings.Contains(text, " ") || len(quoted) > len(text)+2 {
		return quoted
	}
	return text
}

func count(n int, one, several string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + several
}

func (r *run) list() error {
	d, err := r.open()
	if err != nil {
		return err
	}
	defer d.Close()
	set, err := d.Entries()
	for _, e := range set.Entries {
		fmt.Fprintln(r.out, describe(e))
	}
	return err
}

func (r *run) status() error {
	d, err := r.open()
	if err != nil {
		return err
	}
	defer d.Close()
	set, err := d.Entries()
	if err != nil {
		return err
	}
	fmt.Fprintf(r.out, "%s on %s.\n", count(set.Live(), "shared entry", "shared entries"), count(len(d.Nodes), "node", "nodes"))
	troubled := 0
	for _, n := range d.Nodes {
		problems := d.Problems(n, set)
		if problems == nil {
			fmt.Fprintf(r.out, "%s: in sync\n", n.Address)
			continue
		}
		troubled++
		for _, problem := range problems {
			fmt.Fprintf(r.out, "%s: %s\n", n.Address, problem)
		}
	}
	for _, address := range d.Former {
		fmt.Fprintf(r.out, "%s: not checked: down, or detached a moment ago\n", address)
	}
	if troubled > 0 {
		return errors.New(count(troubled, "node has", "nodes have") + " a problem")
	}
	return nil
}
