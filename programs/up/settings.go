package up

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/base/quote"
	"kvorum/base/vfs"
	"kvorum/config"
)

// A node has its settings from its configuration file and from the directives on its command line. CONFIG REWRITE merges both, and the
// changes made at runtime, into the file. Which one wins depends on who starts the node:
//
//	the user types kvorum up      the directives, typed or remembered (remember.go); prepareConfig removes from the file what would override them
//	kvorum up restarts a node     the file if it was rewritten since; otherwise the directives, as before
//
// A file that was only edited, or restored from a copy, may lack the directives, and the password among them. So each run adds a directive
// of its own with a random value, the mark: a file has it only if CONFIG REWRITE has saved the directives of this run there.

// markDirective carries the mark. A server accepts and saves it, but it has no effect.
const markDirective = "proc-title-template"

// notRewritten are the directives that CONFIG REWRITE does not save, and dir: the node's own --dir would override the saved one.
var notRewritten = []string{"rename-command", "include", "loadmodule", "dir"}

func newMark() string { return "kvorum-up-" + rand.Text() }

// wordsOf returns the words of a configuration line, with the directive's name in lower case. There are at least two, which may be empty.
func wordsOf(line string) []string {
	words, _ := quote.Words(line) // the server reports unbalanced quotes, and what CheckLine finds
	if len(words) < 2 || config.CheckLine(config.Unquoted(line)) != "" {
		return []string{"", ""}
	}
	words[0] = strings.ToLower(words[0])
	return words
}

// directivesOf returns the directives of a command line, each as wordsOf does.
func directivesOf(args []string) (list [][]string) {
	for line := range strings.Lines(config.ParseArgs(append([]string{configFile}, args...)).Options) {
		list = append(list, wordsOf(line))
	}
	return list
}

// argsOf is the inverse of directivesOf.
func argsOf(directives [][]string) (args []string) {
	for _, words := range directives {
		args = append(append(args, "--"+words[0]), words[1:]...)
	}
	return args
}

// directivesIn returns the lines of a configuration file, which need not exist, each as wordsOf does.
func directivesIn(file string) (list [][]string) {
	text, _ := os.ReadFile(file) // the server reports a file that it cannot read
	for line := range strings.Lines(string(config.Decode(text))) {
		list = append(list, wordsOf(line))
	}
	return list
}

// directiveOf returns the last value of a directive in a configuration file and the directives after it.
func directiveOf(name, file string, args []string) (value string, found bool) {
	for _, words := range append(directivesIn(file), directivesOf(args)...) {
		if len(words) == 2 && words[0] == name {
			value, found = words[1], true
		}
	}
	return value, found
}

func (n *node) configPath() string { return filepath.Join(n.dir, configFile) }

// rewritten reports whether CONFIG REWRITE has saved the directives of this run in the node's file.
func (n *node) rewritten() bool {
	mark, _ := directiveOf(markDirective, n.configPath(), nil)
	return mark == n.mark
}

// directives returns the directives for the next start of a server or a Sentinel.
func (n *node) directives() []string {
	all := append([]string{"--" + markDirective, n.mark}, n.first...)
	if n.hasData() {
		all = append(all, n.args...)
	}
	if !n.rewritten() {
		return all
	}
	return argsOf(slices.DeleteFunc(directivesOf(all), func(words []string) bool { return !slices.Contains(notRewritten, words[0]) }))
}

// prepareConfig makes the file of a server or a Sentinel yield to the user's directives, unless it already has them. A dir line
// that this start does not use gets the directory that it uses.
func (n *node) prepareConfig() error {
	if n.rewritten() {
		return nil
	}
	path := n.configPath()
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	_ = os.Chmod(path, secretMode) // CONFIG REWRITE may add a password at any time, and keeps the mode; the file may be another user's
	old, _ := os.ReadFile(path)    // the node reports a file that it cannot read
	old = config.Decode(old)
	password, hasPassword := directiveOf("requirepass", "", n.args)
	typedUsers := map[string]bool{}
	for _, words := range directivesOf(n.args) {
		if words[0] == "user" && n.hasData() {
			typedUsers[words[1]] = true
		}
	}
	_, missing := os.Stat(n.workDir())
	hasWorkDir := missing == nil // otherwise the start fails, and the line must go on naming the data
	var text, tail strings.Builder
	for line := range strings.Lines(string(old)) {
		words := wordsOf(line)
		isUser := words[0] == "user" && (n.hasData() || n.auth)
		switch {
		case words[0] == "dir" && !n.worksIn(words[1]) && hasWorkDir:
			text.WriteString(configLine([]string{"dir", n.workDir()}))
		case isUser && typedUsers[words[1]]: // a server refuses a user that is declared twice
		case isUser && words[1] == "default" && hasPassword && !hasOnlyPassword(words[2:], password):
			rules := slices.DeleteFunc(words[2:], isPasswordRule)
			if isUnrestricted(rules) {
				continue // requirepass says all that the line did
			}
			// The permissions must stay, and the line overrides requirepass. So the file gets the password, as if it were set at runtime.
			text.WriteString(configLine(slices.Concat(words[:2], rules, []string{passwordRule(password)})))
			for _, words := range directivesOf(append(n.passwordArgs(), "--requirepass", password)) {
				tail.WriteString(configLine(words))
			}
		default:
			text.WriteString(line)
		}
	}
	if tail.Len() > 0 {
		text.WriteString("\n" + tail.String())
	}
	if text.String() == string(old) {
		return nil
	}
	return vfs.ReplaceText(path, text.String(), secretMode)
}

// configLine is the inverse of wordsOf.
func configLine(words []string) string {
	line := []byte(words[0])
	for _, word := range words[1:] {
		line = quote.Append(append(line, ' '), word)
	}
	return string(line) + "\n"
}

// passwordRule returns the ACL rule that CONFIG REWRITE writes for a value of requirepass.
func passwordRule(password string) string {
	if password == "" {
		return "nopass"
	}
	return fmt.Sprintf("#%x", sha256.Sum256([]byte(password)))
}

func isPasswordRule(rule string) bool {
	return strings.IndexAny(rule, "><#!") == 0 || strings.EqualFold(rule, "nopass") || strings.EqualFold(rule, "resetpass")
}

// hasOnlyPassword reports whether ACL rules have a password and no other.
func hasOnlyPassword(rules []string, password string) bool {
	own := slices.DeleteFunc(slices.Clone(rules), func(rule string) bool { return !isPasswordRule(rule) })
	return len(own) == 1 && (own[0] == passwordRule(password) || own[0] == ">"+password)
}

// isUnrestricted reports whether ACL rules without passwords are those that CONFIG REWRITE writes for an unchanged default user.
func isUnrestricted(rules []string) bool {
	return strings.Replace(strings.Join(rules, " "), " sanitize-payload", "", 1) == "on ~* &* +@all"
}
