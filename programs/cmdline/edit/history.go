package edit

import (
	"os"
	"strings"
)

// historyMax is the number of lines that the file keeps.
const historyMax = 2000

// History is the list of lines typed before, oldest first.
type History struct {
	lines []string
	path  string // file that new lines are added to; "" if there is none
}

// LoadHistory returns the history in a file, which need not exist. Errors leave the history empty
// and without a file.
func LoadHistory(path string) (*History, error) {
	text, err := os.ReadFile(path)
	if err != nil && !os.IsNotExist(err) {
		return &History{}, err
	}
	h := &History{path: path}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimRight(line, "\r\n"); line != "" {
			h.lines = append(h.lines, line)
		}
	}
	if len(h.lines) > 2*historyMax {
		h.lines = h.lines[len(h.lines)-historyMax:]
		return h, os.WriteFile(path, []byte(strings.Join(h.lines, "\n")+"\n"), 0o600)
	}
	return h, nil
}

// Add adds a line; secret lines stay out of the file.
func (h *History) Add(line string, secret bool) error {
	if n := len(h.lines); n > 0 && h.lines[n-1] == line {
		return nil
	}
	h.lines = append(h.lines, line)
	if secret || h.path == "" {
		return nil
	}
	f, err := os.OpenFile(h.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(line + "\n")
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	return err
}

// Len returns the number of lines.
func (h *History) Len() int { return len(h.lines) }

// At returns line i, 0 being the oldest.
func (h *History) At(i int) string { return h.lines[i] }
