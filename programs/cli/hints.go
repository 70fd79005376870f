package cli

import (
	"fmt"
	"os"
	"strings"

	"kvorum/base/quote"
	"kvorum/programs/cli/tool"
	"kvorum/programs/cmdline/guide"
)

// table returns the commands of the server, or ours if there is no server.
func (p *program) table() *guide.Guide {
	s := newSession(p)
	defer s.close()
	if err := s.connect(); err != nil && s.conn != nil {
		s.close()
	}
	return s.guide()
}

// Commands returns the names of all commands, for the completion of shells.
func Commands() []string {
	var names []string
	for _, n := range guide.Own().Names("") {
		if !strings.Contains(n, " ") {
			names = append(names, n)
		}
	}
	return append(names, "peek")
}

// checkHints compares hints with those in a file. Each line has the beginning of a command and its
// hint, both in quotes; lines that begin with # are comments.
func (p *program) checkHints(t *tool.Tool, path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	table, good, bad := p.table(), 0, 0
	for line := range strings.Lines(string(text)) {
		words, ok := quote.Words(line)
		if strings.HasPrefix(line, "#") || !ok || len(words) == 0 {
			continue // redis-cli skips lines with unbalanced quotes, too
		}
		if len(words) < 2 {
			return fmt.Errorf("%s: a hint is missing: %s", path, line)
		}
		if hint := table.Hint(words[0]); hint == words[1] {
			good++
		} else {
			bad++
			fmt.Fprintf(t.Err, "Test case '%s' FAILED: expected '%s', got '%s'\n", words[0], words[1], hint)
		}
	}
	result := "SUCCESS"
	if bad > 0 {
		result = "FAILURE"
	}
	t.Printf("%s: %d/%d passed\n", result, good, good+bad)
	if bad > 0 {
		return errHints
	}
	return nil
}
