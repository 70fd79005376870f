//go:build linux

package tools

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// screen is what a person sees on a terminal of 80 columns: text, and the escape sequences that our
// programs use to move the cursor and to erase.
type screen struct {
	mu      sync.Mutex
	changed chan struct{} // closed at each change, and replaced
	rows    [][]rune
	column  int
	escape  string // begun escape sequence
}

const screenColumns = 80

func (s *screen) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range string(b) {
		s.put(r)
	}
	close(s.changed)
	s.changed = make(chan struct{})
	return len(b), nil
}

func (s *screen) put(r rune) {
	row := &s.rows[len(s.rows)-1]
	switch {
	case s.escape != "":
		s.escape += string(r)
		if r >= '@' && r <= '~' && r != '[' {
			s.sequence(r, s.escape[2:len(s.escape)-1])
			s.escape = ""
		}
	case r == '\x1b':
		s.escape = "\x1b"
	case r == '\r':
		s.column = 0
	case r == '\n':
		s.rows = append(s.rows, nil)
	case r >= ' ':
		if s.column == screenColumns {
			s.rows = append(s.rows, nil)
			row, s.column = &s.rows[len(s.rows)-1], 0
		}
		for len(*row) <= s.column {
			*row = append(*row, ' ')
		}
		(*row)[s.column] = r
		s.column++
	}
}

// sequence does what the escape sequence ESC [ number final means.
func (s *screen) sequence(final rune, number string) {
	n, err := strconv.Atoi(number)
	switch last := len(s.rows) - 1; {
	case final == 'G' && err == nil:
		s.column = max(n-1, 0)
	case final == 'K' && n == 2:
		s.rows[last] = nil
	case final == 'K':
		s.rows[last] = s.rows[last][:min(s.column, len(s.rows[last]))]
	case final == 'J' && n == 2:
		s.rows, s.column = [][]rune{nil}, 0
	}
}

// text returns the rows, without blanks at their ends.
func (s *screen) text() string {
	var b strings.Builder
	for _, row := range s.rows {
		b.WriteString(strings.TrimRight(string(row), " ") + "\n")
	}
	return b.String()
}

// terminal is a program on a pseudo-terminal.
type terminal struct {
	*screen
	t    *testing.T
	keys *os.File
	pid  int
	done chan error
}

// open starts a program on a new pseudo-terminal of 80 columns.
func (c *call) open(t *testing.T) *terminal {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = master.Close() }) // nothing was written that matters
	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		err = unix.IoctlSetWinsize(int(master.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: screenColumns})
	}
	if err != nil {
		t.Fatal(err)
	}
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer slave.Close()
	cmd := c.command(t)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	term := &terminal{t: t, keys: master, pid: cmd.Process.Pid, done: make(chan error, 1),
		screen: &screen{changed: make(chan struct{}), rows: [][]rune{nil}}}
	go func() {
		buf := make([]byte, 4096)
		for {
			n, err := master.Read(buf)
			_, _ = term.Write(buf[:n]) // cannot fail
			if err != nil {
				break // the program has closed the terminal
			}
		}
		term.done <- cmd.Wait()
	}()
	t.Cleanup(func() { _ = cmd.Process.Kill() }) // fails if the program has ended
	return term
}

// press types keys.
func (s *terminal) press(keys string) {
	s.t.Helper()
	if _, err := s.keys.WriteString(keys); err != nil {
		s.t.Fatal(err)
	}
}

// await waits until the screen has a text.
func (s *terminal) await(want string) {
	s.t.Helper()
	s.awaitMatch(regexp.MustCompile(regexp.QuoteMeta(want)))
}

// awaitMatch waits until the screen matches a pattern.
func (s *terminal) awaitMatch(want *regexp.Regexp) {
	s.t.Helper()
	late := time.After(limit)
	for {
		s.mu.Lock()
		shown, changed := s.text(), s.changed
		s.mu.Unlock()
		if want.MatchString(shown) {
			return
		}
		select {
		case <-changed:
		case <-late:
			s.t.Fatalf("no %q on the screen:\n%s", want, shown)
		}
	}
}

// awaitEnd waits until the program has ended, and returns its error.
func (s *terminal) awaitEnd() error {
	s.t.Helper()
	select {
	case err := <-s.done:
		return err
	case <-time.After(limit):
		s.t.Fatalf("the program still runs; its screen:\n%s", s.text())
		return nil
	}
}
