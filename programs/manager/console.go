package manager

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"kvorum/programs/cli/edit"
)

// console is where the user reads messages and answers questions.
type console struct {
	in     *bufio.Reader
	keys   *os.File // the terminal that in reads; nil if answers come from elsewhere
	out    io.Writer
	errOut io.Writer
	colors bool
}

func newConsole(in io.Reader, out, errOut io.Writer) console {
	// As in redis-cli, the terminal's name decides, even if the output goes to a file.
	c := console{in: bufio.NewReader(in), out: out, errOut: errOut, colors: strings.Contains(os.Getenv("TERM"), "xterm")}
	if f, ok := in.(*os.File); ok && edit.IsTerminal(f) {
		c.keys = f
	}
	return c
}

// Colors of messages, as parameters of the terminal's escape sequence.
const (
	bold   = "29;1m"
	red    = "31;1m"
	green  = "32;1m"
	yellow = "33;1m"
)

func (c *console) printf(format string, args ...any) { fmt.Fprintf(c.out, format, args...) }

func (c *console) colored(color, format string, args ...any) {
	_, _ = io.WriteString(c.out, c.paint(color, fmt.Sprintf(format, args...))) // nobody could be told of the error
}

// paint returns a text in a color, if the terminal has colors.
func (c *console) paint(color, text string) string {
	if c.colors {
		return "\x1b[" + color + text + "\x1b[0m"
	}
	return text
}

// step announces what is done now.
func (c *console) step(format string, args ...any) { c.colored(bold, format, args...) }

func (c *console) good(format string, args ...any) { c.colored(green, format, args...) }

func (c *console) warn(format string, args ...any) { c.colored(yellow, format, args...) }

func (c *console) bad(format string, args ...any) { c.colored(red, format, args...) }

// wouldDo says what a dry run leaves undone.
func (c *console) wouldDo(format string, args ...any) { c.step(">>> Dry run: "+format+"\n", args...) }

// errEnd says that a question got no answer.
var errEnd = errors.New("standard input has ended before the answer; --yes answers questions")

// answer reads a line.
func (c *console) answer() (string, error) {
	line, err := c.in.ReadString('\n')
	if line == "" && err != nil {
		return "", errEnd
	}
	return strings.TrimSpace(line), nil
}

// WriteString prints to standard output.
func (c *console) WriteString(text string) (int, error) { return io.WriteString(c.out, text) }

// askPassword asks for a password. A terminal does not show what is typed.
func (c *console) askPassword(question string) (string, error) {
	if c.keys != nil {
		return edit.Password(c.keys, question, c)
	}
	c.printf("%s", question)
	return c.answer()
}

// confirm asks a question that "yes" accepts.
func (c *console) confirm(question string) bool {
	c.printf("%s (type 'yes' to accept): ", question)
	answer, err := c.answer()
	return err == nil && answer == "yes"
}
