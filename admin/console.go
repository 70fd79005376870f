package admin

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Console is where the user reads messages and answers questions. Several goroutines may write to Out and Err.
type Console struct {
	In       *bufio.Reader // nil answers no question
	Out, Err io.Writer
	Colors   bool
	// ReadSecret asks a question at a terminal, which does not show the answer. If it is nil, In has the answer.
	ReadSecret func(question string) (string, error)
}

// Colors of messages, as parameters of the terminal's escape sequence.
const (
	bold   = "29;1m"
	red    = "31;1m"
	green  = "32;1m"
	yellow = "33;1m"
)

func (c *Console) printf(format string, args ...any) { fmt.Fprintf(c.Out, format, args...) }

func (c *Console) colored(color, format string, args ...any) {
	_, _ = io.WriteString(c.Out, c.paint(color, fmt.Sprintf(format, args...))) // nobody could be told of the error
}

// paint returns a text in a color, if the terminal has colors.
func (c *Console) paint(color, text string) string {
	if c.Colors {
		return "\x1b[" + color + text + "\x1b[0m"
	}
	return text
}

// step announces what is done now.
func (c *Console) step(format string, args ...any) { c.colored(bold, format, args...) }

func (c *Console) good(format string, args ...any) { c.colored(green, format, args...) }

func (c *Console) warn(format string, args ...any) { c.colored(yellow, format, args...) }

func (c *Console) bad(format string, args ...any) { c.colored(red, format, args...) }

// wouldDo says what a dry run leaves undone.
func (c *Console) wouldDo(format string, args ...any) { c.step(">>> Dry run: "+format+"\n", args...) }

// errEnd says that a question got no answer.
var errEnd = errors.New("standard input has ended before the answer; --yes answers questions")

// answer reads a line.
func (c *Console) answer() (string, error) {
	if c.In == nil {
		return "", errEnd
	}
	line, err := c.In.ReadString('\n')
	if line == "" && err != nil {
		return "", errEnd
	}
	return strings.TrimSpace(line), nil
}

// AskPassword asks for a password. A terminal does not show what is typed.
func (c *Console) AskPassword(question string) (string, error) {
	if c.ReadSecret != nil {
		return c.ReadSecret(question)
	}
	c.printf("%s", question)
	return c.answer()
}

// confirm asks a question that "yes" accepts.
func (c *Console) confirm(question string) bool {
	c.printf("%s (type 'yes' to accept): ", question)
	answer, err := c.answer()
	return err == nil && answer == "yes"
}
