package sentinel

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/base/quote"
	"kvorum/config"
)

// With a line "sentinel state-file PATH" the Sentinel never writes its configuration file, which may be
// read-only then. The configuration says which masters are watched and with which settings; the state
// file has what the Sentinel has learned of them: addresses, epochs, replicas, other Sentinels.
//
// COMPAT: sentinel-state-file: Redis has no such line and always writes its configuration file.

// learned are the lines that say what a Sentinel has learned.
var learned = []string{"myid", "current-epoch", "config-epoch", "leader-epoch", "known-replica", "known-slave", "known-sentinel"}

// StateFile returns the path of the state file that the lines of a configuration name, "" if they name none.
func StateFile(lines []config.Line) (path string) {
	for _, line := range lines {
		if len(line.Args) == 3 && strings.EqualFold(line.Args[1], "state-file") {
			path = line.Args[2]
		}
	}
	return path
}

func setStateFile(m *Machine, value string) error {
	if value != "" && !filepath.IsAbs(value) {
		return errLineStateFile
	}
	m.settings.StateFile = value
	return nil
}

// StateFile returns the path of the machine's state file, "" if the configuration file has the state.
func (m *Machine) StateFile() string { return m.settings.StateFile }

// Recall returns the lines of a configuration file, changed by what the text of a state file says about
// their masters. Masters that the configuration does not name are forgotten.
func Recall(conf []config.Line, state string) ([]config.Line, error) {
	var known []config.Line
	at := make(map[string][]string) // words of the line "monitor" by the master's name
	for i, text := range strings.Split(state, "\n") {
		words, ok := quote.Words(text)
		if ok && len(words) == 0 {
			continue
		}
		if !ok || len(words) < 3 || words[0] != "sentinel" {
			return nil, fmt.Errorf("line %d is not valid in a Sentinel state file: %q", i+1, text)
		}
		if words[1] == "monitor" && len(words) == 6 {
			at[words[2]] = words
		}
		known = append(known, config.Line{Number: i + 1, Text: text, Args: words})
	}
	if len(known) == 0 {
		return conf, nil
	}
	var lines []config.Line
	named := make(map[string]bool) // masters of the configuration
	for _, line := range conf {
		name := strings.ToLower(line.Args[1])
		if slices.Contains(learned, name) {
			continue
		}
		if name == "monitor" && len(line.Args) == 6 {
			named[line.Args[2]] = true
			if now := at[line.Args[2]]; now != nil {
				line.Args = slices.Concat(line.Args[:3], now[3:5], line.Args[5:])
			}
		}
		lines = append(lines, line)
	}
	for _, line := range known {
		if slices.Contains(learned, line.Args[1]) && (own[line.Args[1]] != nil || named[line.Args[2]]) {
			lines = append(lines, line)
		}
	}
	return lines, nil
}

// StateText returns the text of the state file for the result of Lines.
func StateText(lines []config.Lines) []byte {
	var text []byte
	for _, option := range lines {
		for _, line := range option.Lines {
			text = append(append(text, line...), '\n')
		}
	}
	return text
}
