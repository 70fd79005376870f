package up

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/base/vfs"
	"kvorum/config"
)

// A node remembers the user's directives for later starts. Each node does so by itself, because each has its own configuration file, to
// which a directive yields. It is remembered until:
//
//	the user types another one of the same name, or --forget
//	CONFIG REWRITE has saved it, or a newer value, in the file
//	the file gets a new line of the same name
//
// Unlike a typed directive, a remembered one does not delete a shared setting, which so overrides it. replicaof is never remembered: a
// server that was promoted would lose its data to the former master.

// memoryPath returns the file with a node's memory as JSON. It is outside of the node's directory, which users empty to discard the data.
func (n *node) memoryPath() string {
	return filepath.Join(filepath.Dir(n.dir), "directives-"+n.name()+".json")
}

// memory is what a start leaves for the next one. Lines are those of configLine: JSON would not keep all bytes of a password.
type memory struct {
	Mark       string   `json:"mark"`
	Directives []string `json:"directives"`
	Overridden []string `json:"overridden"` // the lines of the same names that the configuration file had
}

// outsideTable are the directives that package config has no row for. A line of each names its subject first.
var outsideTable = []string{"user", "rename-command", "include", "loadmodule"}

// nameOf returns the name of a directive, also for its alias.
func nameOf(word string) string {
	if d, known := config.Lookup(word); known {
		return d.Name
	}
	return word
}

// replaces reports whether two directives set the same thing.
func replaces(a, b []string) bool {
	name := nameOf(a[0])
	hasSubject := slices.Contains(outsideTable, name) || name == "client-output-buffer-limit"
	return name == nameOf(b[0]) && (!hasSubject || a[1] == b[1])
}

// like returns the directives of a list that replace one.
func like(words []string, list [][]string) [][]string {
	return slices.DeleteFunc(slices.Clone(list), func(other []string) bool { return !replaces(words, other) })
}

// addForget takes the names in a value of --forget.
func (r *request) addForget(list string) error {
	for word := range strings.SplitSeq(strings.ToLower(list), ",") {
		_, known := config.Lookup(word)
		switch {
		case !known && !slices.Contains(outsideTable, word):
			return fmt.Errorf("--forget takes names of directives, as in --forget maxmemory,requirepass, and %q is none", word)
		case nameOf(word) == "replicaof":
			return errors.New("--forget does not change roles: send REPLICAOF to the server")
		}
		r.forget = append(r.forget, nameOf(word))
	}
	return nil
}

// recall gives a node its directives for this run, and saves them for the next one. forget are the names of those that end.
func (n *node) recall(d *deployment, forget []string) error {
	kept, err := n.remembered(d)
	if err != nil {
		return err
	}
	if err := n.resetConfig(d, forget); err != nil {
		return err
	}
	n.kept = slices.DeleteFunc(kept, func(words []string) bool { return slices.Contains(forget, nameOf(words[0])) })

	typed := directivesOf(n.typed)
	replaced := slices.Clone(typed)
	_, newPassword := directiveOf("requirepass", "", n.typed)
	if old, _ := directiveOf("requirepass", "", argsOf(n.kept)); newPassword {
		if auth, _ := directiveOf("masterauth", "", argsOf(n.kept)); auth == old { // it follows the password: see passwordArgs
			replaced = append(replaced, []string{"masterauth", auth})
		}
	}
	kept = slices.DeleteFunc(slices.Clone(n.kept), func(words []string) bool { return len(like(words, replaced)) > 0 })
	n.args = append(argsOf(kept), n.typed...)
	return n.remember(n.mark, append(kept, typed...))
}

// remembered returns the directives of earlier starts that have not yielded to the node's file.
func (n *node) remembered(d *deployment) (kept [][]string, err error) {
	path, file := n.memoryPath(), directivesIn(n.configPath())
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return n.notedPassword(d), nil
	}
	var m memory
	if err == nil {
		err = json.Unmarshal(text, &m)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w. Remove the file, and give the directives again", path, err)
	}
	mark, _ := directiveOf(markDirective, n.configPath(), nil)
	for _, line := range m.Directives {
		words := wordsOf(line)
		saved := like(words, file)
		edited := slices.ContainsFunc(saved, func(other []string) bool { return !slices.Contains(m.Overridden, configLine(other)) })
		switch {
		case mark != m.Mark && !edited, slices.Contains(notRewritten, words[0]):
			kept = append(kept, words)
		case "--"+words[0] == plainDirective || d.TLS && slices.Contains(tlsArgs("", &n.spec), "--"+words[0]):
			// The deployment's own directive would override the file.
			if len(saved) > 0 {
				words = saved[len(saved)-1]
			}
			kept = append(kept, words)
		}
	}
	return kept, nil
}

// notedPassword returns the directive for the password that a node without a memory last had, unless its file has one. Earlier releases have
// noted nothing else, and that only in the directories of servers. So a Sentinel and an emptied node get the password of a server.
func (n *node) notedPassword(d *deployment) [][]string {
	_, err := os.Stat(filepath.Join(n.dir, logFile))
	emptied := err != nil
	password := ""
	if n.role != isSentinel {
		password = passwordOf(n.dir)
	}
	for _, s := range d.nodes() {
		if s.hasData() && (n.role == isSentinel || emptied) {
			password = cmp.Or(password, passwordOf(filepath.Join(filepath.Dir(n.dir), s.name())))
		}
	}
	saved := slices.ContainsFunc(directivesIn(n.configPath()), func(words []string) bool {
		return n.hasData() && words[0] == "requirepass" || words[0] == "sentinel" && strings.EqualFold(words[1], "auth-pass")
	})
	if password != "" && !saved {
		return [][]string{{"requirepass", password}}
	}
	return nil
}

// remember saves the directives for the next start.
func (n *node) remember(mark string, directives [][]string) error {
	m, file := memory{Mark: mark}, directivesIn(n.configPath())
	for _, words := range directives {
		if words[0] == "" || nameOf(words[0]) == "replicaof" {
			continue
		}
		m.Directives = append(m.Directives, configLine(words))
		for _, other := range like(words, file) {
			m.Overridden = append(m.Overridden, configLine(other))
		}
	}
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return vfs.ReplaceText(n.memoryPath(), string(text)+"\n", secretMode)
}

// dropTyped undoes what recall has saved, after a start that has failed. Otherwise a mistake would make all later starts fail.
// All nodes have ended.
func (r *run) dropTyped() (err error) {
	nodes := r.failed
	for _, n := range nodes {
		kept := n.kept
		if _, typed := directiveOf("requirepass", "", n.typed); typed && n.role == isSentinel && n.cmd != nil {
			// A Sentinel may have saved the password, so the next start must give it that of the servers again.
			password, _ := directiveOf("requirepass", nodes[0].configPath(), argsOf(nodes[0].kept))
			kept = append(kept, []string{"requirepass", password})
		}
		err = errors.Join(err, n.remember(newMark(), kept))
	}
	return err
}

// resetConfig gives a server's file the lines that a new one has for some directives, which are mostly none. dir stays for checkSavedDir.
func (n *node) resetConfig(d *deployment, names []string) error {
	if !n.hasData() || len(names) == 0 {
		return nil
	}
	named := func(line string) bool {
		name := nameOf(wordsOf(line)[0])
		return name != "dir" && slices.Contains(names, name)
	}
	path, err := filepath.EvalSymlinks(n.configPath())
	if err != nil {
		return err
	}
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	lines := slices.DeleteFunc(strings.Split(strings.TrimSuffix(string(config.Decode(old)), "\n"), "\n"), named)
	for _, line := range d.serverConfig(&n.spec) {
		if named(line) {
			lines = append(lines, line)
		}
	}
	return vfs.ReplaceText(path, text(lines), secretMode)
}
