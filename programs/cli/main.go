package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"kvorum/command"
	"kvorum/programs/cmdline/edit"
	"kvorum/programs/cmdline/link"
)

// program is a run of the client.
type program struct {
	*options
	version string
	in      *os.File
	out     *bufio.Writer
	errOut  io.Writer
}

// Main is the program redis-cli: args are the words after the program's name, version is that of
// kvorum. It returns the exit status.
func Main(args []string, version string) int {
	// FAKETTY lets test suites have the output of a terminal in a pipe.
	terminal := edit.IsTerminal(os.Stdout) || os.Getenv("FAKETTY") != ""
	p := &program{options: newOptions(terminal), version: version, in: os.Stdin, out: bufio.NewWriter(os.Stdout), errOut: os.Stderr}
	status := p.run(args)
	if err := p.out.Flush(); err != nil && status == 0 {
		return 1
	}
	return status
}

func (p *program) run(args []string) int {
	words, err := p.parse(args)
	if err != nil {
		return p.fail(err)
	}
	switch p.show {
	case "--help":
		p.print(Page().Help("All options: kvorum help cli. Commands: type help at the prompt."))
		return 0
	case "--version":
		p.print("redis-cli " + command.RedisVersion + " (kvorum " + p.version + ")\n")
		return 0
	}
	if p.link.Login && !p.noWarn {
		fmt.Fprintln(p.errOut, "Warning: Using a password with '-a' or '-u' option on the command line interface may not be safe.")
	}
	if err := p.aim(); err != nil {
		return p.fail(err)
	}
	switch {
	case p.mode != nil:
		return p.special()
	case p.script != "":
		return p.eval(words)
	case len(words) == 0:
		return p.interact()
	}
	return p.once(words)
}

// aim sets the server and the credentials.
func (p *program) aim() error {
	if err := p.link.Resolve(); err != nil {
		return err
	}
	if p.askPass {
		password, err := edit.Password(p.in, "Please input password: ", os.Stdout)
		if err != nil {
			return fmt.Errorf("the password cannot be read: %w", err)
		}
		p.link.SetPassword(password)
	}
	return p.link.Aim(&p.target)
}

// print writes text to standard output. An error shows up when the output is flushed.
func (p *program) print(text string) { _, _ = p.out.WriteString(text) }

// fail reports an error and returns the exit status for it.
func (p *program) fail(err error) int {
	if err := p.out.Flush(); err != nil {
		return 1
	}
	fmt.Fprintln(p.errOut, err)
	return 1
}

// once runs the command on the command line.
func (p *program) once(words []string) int {
	words, err := p.arguments(words)
	if errors.Is(err, errQuotes) {
		p.print(err.Error() + "\n") // redis-cli does not write this one to standard error
		return 1
	}
	if err != nil {
		return p.fail(err)
	}
	s := newSession(p)
	defer s.close()
	if err := s.connect(); err != nil && !isConnectError(err) {
		fmt.Fprintln(p.errOut, err) // the command is sent all the same: a server may allow it
	}
	if strings.EqualFold(words[0], "help") || words[0] == "?" {
		p.print(s.helpText(words[1:]))
		return 0
	}
	if strings.EqualFold(words[0], "peek") && len(words) == 2 {
		if err := s.connectAndPeek(words[1]); err != nil {
			return p.status(err)
		}
		return 0
	}
	if err := s.run(words, p.repeat); err != nil {
		return p.status(err)
	}
	for s.subscribed() {
		if err := s.show(); err != nil {
			return p.status(err)
		}
	}
	return 0
}

// status reports an error of a session and returns the exit status.
func (p *program) status(err error) int {
	var refused errReply
	switch {
	case errors.Is(err, errShutdown):
		return 0
	case errors.As(err, &refused):
		return p.fail(err)
	case isConnectError(err):
		return p.fail(err)
	}
	return p.fail(fmt.Errorf("Error: %s", link.Reason(err)))
}

var errQuotes = errors.New("Invalid quoted string")

// arguments returns the command with what -x, -X and --quoted-input make of it.
func (p *program) arguments(words []string) ([]string, error) {
	if p.quoted {
		for i := range words {
			plain, ok := unquote(words[i])
			if !ok {
				return nil, errQuotes
			}
			words[i] = plain
		}
	}
	if !p.last && p.tag == "" {
		return words, nil
	}
	at := len(words)
	if p.tag != "" {
		for at = 0; at < len(words) && words[at] != p.tag; at++ {
		}
		if at == len(words) {
			return nil, errors.New("Using -X option but stdin tag not match.")
		}
	}
	text, err := io.ReadAll(p.in)
	if err != nil {
		return nil, fmt.Errorf("standard input: %w", err)
	}
	if at == len(words) {
		return append(words, string(text)), nil
	}
	words[at] = string(text)
	return words, nil
}
