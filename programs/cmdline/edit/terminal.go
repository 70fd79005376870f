package edit

import (
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/nyaosorg/go-readline-ny/keys"
	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// terminal is the console as the editor sees it: a source of keys.
type terminal Console

// IsOpen implements readline's Tty: false, so that each line calls Open.
func (t *terminal) IsOpen() bool { return false }

// Open lets keys arrive one by one.
func (t *terminal) Open(func(int, int)) error {
	(*Console)(t).enterKeys(false)
	return nil
}

// Close does nothing: Line ends the mode when its output is complete.
func (t *terminal) Close() error { return nil }

// Size returns columns and rows of the screen.
func (t *terminal) Size() (width, height int, err error) {
	width, height, err = term.GetSize(int(t.in.Fd()))
	if err != nil || width == 0 {
		return 80, 24, nil // a terminal without a size, such as one of a test
	}
	return width, height, nil
}

// searchKeys are the control keys that the editor understands during a search: it goes on, or is given up.
const searchKeys = keys.Backspace + keys.CtrlH + keys.CtrlC + keys.CtrlG + keys.CtrlR + keys.CtrlS + keys.Escape

// GetKey returns the next key. Any other control key than searchKeys ends a search: the editor gets Enter, by which it takes
// the line that was found, and then this key.
func (t *terminal) GetKey() (string, error) {
	if key := t.after; key != "" {
		t.after = ""
		return key, nil
	}
	key, err := t.readKey()
	if err == nil && t.searching && key[0] < ' ' && !strings.Contains(searchKeys, key) {
		t.searching, t.after = false, key
		return keys.Enter, nil
	}
	return key, err
}

// readKey returns the next character, or a whole escape sequence. The bytes of a sequence arrive
// together.
func (t *terminal) readKey() (string, error) {
	r, _, err := t.keys.ReadRune()
	if err != nil {
		return "", err
	}
	if r != '\x1b' || t.keys.Buffered() == 0 {
		return string(r), nil
	}
	key := []byte{'\x1b'}
	for t.keys.Buffered() > 0 {
		b, err := t.keys.ReadByte()
		if err != nil {
			return "", err
		}
		key = append(key, b)
		introducer := len(key) == 2 && (b == '[' || b == 'O')
		if !introducer && b >= '@' && b <= '~' || b < ' ' || b >= utf8.RuneSelf {
			break
		}
	}
	return string(key), nil
}

// enterKeys lets keys arrive one by one and unseen. signals says whether Ctrl-C stays a signal.
func (c *Console) enterKeys(signals bool) {
	c.leaveKeys()
	fd := int(c.in.Fd())
	old, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return // no terminal after all: its input is read as it comes
	}
	mode := *old
	mode.Lflag &^= unix.ECHO | unix.ICANON | unix.IEXTEN
	if !signals {
		mode.Lflag &^= unix.ISIG
		mode.Iflag &^= unix.ICRNL | unix.IXON
	}
	mode.Cc[unix.VMIN], mode.Cc[unix.VTIME] = 1, 0
	if unix.IoctlSetTermios(fd, setTermios, &mode) == nil {
		c.restore = func() { _ = unix.IoctlSetTermios(fd, setTermios, old) } // nothing can be done about an error
	}
}

func (c *Console) leaveKeys() {
	if c.restore != nil {
		c.restore()
		c.restore = nil
	}
}

// Usable reports whether lines can be edited on a terminal: its type must know escape sequences.
func Usable(f *os.File) bool {
	kind := strings.ToLower(os.Getenv("TERM"))
	return IsTerminal(f) && kind != "" && kind != "dumb" && kind != "cons25" && kind != "emacs"
}

// IsTerminal reports whether a file is a terminal.
func IsTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// Password asks for a password, which is not shown. out must not keep the prompt back.
func Password(f *os.File, prompt string, out io.StringWriter) (string, error) {
	// The echo ends before the prompt appears: somebody may type at once.
	if before, err := unix.IoctlGetTermios(int(f.Fd()), getTermios); err == nil {
		silent := *before
		silent.Lflag &^= unix.ECHO
		if err := unix.IoctlSetTermios(int(f.Fd()), setTermios, &silent); err != nil {
			return "", err
		}
		defer func() { _ = unix.IoctlSetTermios(int(f.Fd()), setTermios, before) }() // the terminal may be gone
	}
	if _, err := out.WriteString(prompt); err != nil {
		return "", err
	}
	text, err := term.ReadPassword(int(f.Fd()))
	_, _ = out.WriteString("\n") // the password matters, not the line end
	return string(text), err
}
