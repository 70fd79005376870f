package edit

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"github.com/nyaosorg/go-readline-ny"
	"github.com/nyaosorg/go-readline-ny/keys"
)

// ErrInterrupt is returned by Line after Ctrl-C.
var ErrInterrupt = errors.New("edit: interrupted")

// Console reads lines from a terminal. The fields may be set before the first line.
type Console struct {
	// Hint returns what may follow a line; it is shown in gray behind the cursor.
	Hint func(line string) string
	// Complete returns the words that may stand in place of line[from:].
	Complete func(line string) (from int, words []string)
	// Known reports whether a line begins with a command, and how many bytes its name takes.
	Known   func(line string) (size int, known bool)
	Colors  bool
	History *History

	in      *os.File
	keys    *Input
	out     io.Writer
	editor  *readline.Editor
	restore func() // ends the mode in which keys arrive at once; nil outside of it

	searching bool   // Ctrl-R was pressed, and no line has been chosen yet
	after     string // key that has ended the search, and is still to be executed; "" if there is none
}

// Open returns a console on a terminal. out is the same terminal.
func Open(in *os.File, out io.Writer) *Console {
	return &Console{in: in, out: out, keys: NewInput(in), History: &History{}}
}

// Line reads a line. Errors: io.EOF after Ctrl-D on an empty line, ErrInterrupt after Ctrl-C; the
// text of an interrupted line is returned with the error.
func (c *Console) Line(prompt string) (string, error) {
	if c.editor == nil {
		c.build()
	}
	c.editor.PromptWriter = func(w io.Writer) (int, error) { return io.WriteString(w, prompt) }
	text, err := c.editor.ReadLine(context.Background())
	c.leaveKeys()
	if errors.Is(err, readline.CtrlC) {
		err = ErrInterrupt
	}
	return text, err
}

// Ready returns a channel that is closed when a key has been pressed. The key is the first one of
// the next line.
func (c *Console) Ready() <-chan struct{} {
	if c.restore == nil {
		c.enterKeys(true)
	}
	return c.keys.Ready()
}

// Rest ends the waiting of Ready: typed characters are shown again.
func (c *Console) Rest() {
	c.keys.Rest()
	c.leaveKeys()
}

func (c *Console) build() {
	e := &readline.Editor{
		Tty: (*terminal)(c), Writer: c.out, History: c.History,
		OnAfterRender:  c.showHint,
		LineFeedWriter: func(_ readline.Result, w io.Writer) (int, error) { return io.WriteString(w, "\n") },
	}
	if c.Colors {
		e.ResetColor, e.DefaultColor = "\x1b[0m", "\x1b[0m"
		e.Highlight = []readline.Highlight{
			{Pattern: numbers{}, Sequence: "\x1b[36m"},
			{Pattern: quoted{}, Sequence: "\x1b[33m"},
			{Pattern: commands{c}, Sequence: "\x1b[1;32m"},
		}
	}
	e.BindKey(keys.CtrlI, readline.AnonymousCommand(c.complete))
	e.BindKey(keys.CtrlM, readline.AnonymousCommand(accept))
	e.BindKey(keys.CtrlJ, readline.AnonymousCommand(accept))
	e.BindKey(keys.CtrlC, readline.AnonymousCommand(interrupt))
	e.BindKey(keys.CtrlR, readline.AnonymousCommand(c.search))
	e.BindKey("\x1b[1~", readline.CmdBeginningOfLine)
	e.BindKey("\x1b[4~", readline.CmdEndOfLine)
	e.BindKey("\x1bOH", readline.CmdBeginningOfLine)
	e.BindKey("\x1bOF", readline.CmdEndOfLine)
	readline.EnableSurrogatePair(true)
	c.editor = e
}

// showHint draws the hint behind a line whose cursor is at the end. The editor puts the cursor back
// afterwards.
func (c *Console) showHint(b *readline.Buffer, columns int) {
	if c.Hint == nil || b.Cursor != len(b.Buffer) || len(b.Buffer) == 0 {
		return
	}
	hint := c.Hint(b.String())
	if len(hint) > columns {
		hint = hint[:max(columns, 0)]
	}
	if hint == "" {
		return
	}
	if c.Colors {
		hint = "\x1b[90m" + hint + "\x1b[0m"
	}
	_, _ = b.Out.WriteString(hint) // the next flush returns the error
}

// accept ends the line. The hint disappears first.
func accept(ctx context.Context, b *readline.Buffer) readline.Result {
	eraseHint(ctx, b)
	return readline.ENTER
}

// search looks for an earlier line with some letters. As in bash, the key that ends the search is then executed on the line
// that was found: Enter sends the line, and arrow keys move in it.
func (c *Console) search(ctx context.Context, b *readline.Buffer) readline.Result {
	c.searching = true
	defer func() { c.searching = false }()
	return readline.CmdISearchBackward.Call(ctx, b)
}

func interrupt(ctx context.Context, b *readline.Buffer) readline.Result {
	eraseHint(ctx, b)
	_, _ = b.Out.WriteString("^C") // the next flush returns the error
	return readline.INTR
}

func eraseHint(ctx context.Context, b *readline.Buffer) {
	after := b.OnAfterRender
	b.OnAfterRender = func(*readline.Buffer, int) {}
	readline.CmdEndOfLine.Call(ctx, b)
	b.OnAfterRender = after
}

// complete replaces the last word by the only word that fits, or by what all fitting words begin
// with. If that changes nothing, it lists them.
func (c *Console) complete(_ context.Context, b *readline.Buffer) readline.Result {
	if c.Complete == nil || b.Cursor != len(b.Buffer) {
		return readline.CONTINUE
	}
	line := b.String()
	from, words := c.Complete(line)
	if len(words) == 0 {
		return readline.CONTINUE
	}
	longer := words[0]
	for _, w := range words[1:] {
		longer = commonStart(longer, w)
	}
	if len(words) == 1 {
		longer += " "
	}
	if len(longer) > len(line)-from || len(words) == 1 {
		b.ReplaceAndRepaint(readline.MojiCountInString(line[:from]), longer)
		return readline.CONTINUE
	}
	width, _, err := (*terminal)(c).Size()
	if err != nil {
		width = 80
	}
	_, _ = b.Out.WriteString("\n" + columns(words, width)) // the next flush returns the error
	b.RepaintAll()
	return readline.CONTINUE
}

// commonStart returns what two words begin with; the case of letters does not count.
func commonStart(a, b string) string {
	n := 0
	for n < len(a) && n < len(b) && strings.EqualFold(a[n:n+1], b[n:n+1]) {
		n++
	}
	return a[:n]
}

// listMax is the largest number of words that completion lists.
const listMax = 200

// columns writes words in columns that fill the width of the screen.
func columns(words []string, width int) string {
	more := len(words) - listMax
	words = words[:min(len(words), listMax)]
	widest := 0
	for _, w := range words {
		widest = max(widest, len(w))
	}
	perLine := max(1, width/(widest+2))
	var b strings.Builder
	for i, w := range words {
		b.WriteString(w)
		if (i+1)%perLine == 0 || i == len(words)-1 {
			b.WriteString("\n")
		} else {
			b.WriteString(strings.Repeat(" ", widest+2-len(w)))
		}
	}
	if more > 0 {
		b.WriteString("...\n")
	}
	return b.String()
}
