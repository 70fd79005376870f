package up

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"kvorum/base/quote"
	"kvorum/config"
)

// With requirepass, everybody who talks to the servers needs the password: this program, replicas, Sentinels and proxies. The dashboard
// does not get it, because it would let in whoever opens the page.

// passwordFile is in the directory of a node that has a password. It is for up status, which does not get the directives.
const passwordFile = "password"

// locked is the trouble of a node that refuses this program, as with an ACL file in which the user default is off.
const locked = "cannot be checked: it wants other credentials than requirepass"

func (n *node) isLocked() bool { return n.seen.trouble == locked }

// refusesLogin reports whether the text of an error reply says that a client lacks credentials or permissions.
func refusesLogin(text string) bool {
	return strings.Contains(text, "NOAUTH") || strings.Contains(text, "WRONGPASS") || strings.Contains(text, "NOPERM")
}

// directiveOf returns the last value of a directive in a configuration file, which need not exist, and the directives after it; "" if
// there is none.
func directiveOf(name, file string, args []string) (value string) {
	text, _ := os.ReadFile(file) // the server reports a file that it cannot read
	options := config.ParseArgs(append([]string{file}, args...)).Options
	for line := range strings.Lines(string(config.Decode(text)) + "\n" + options) {
		if words, ok := quote.Words(strings.TrimSpace(line)); ok && len(words) == 2 && strings.EqualFold(words[0], name) {
			value = words[1]
		}
	}
	return value
}

// passwordArgs returns the directives by which a node authenticates at a master that has a password.
func (n *node) passwordArgs(password string) []string {
	file := filepath.Join(n.dir, configFile)
	switch {
	case password == "":
	case n.role == isSentinel:
		return []string{"--sentinel", "auth-pass", masterName, password}
	case n.hasData() && directiveOf("masteruser", file, n.args) == "":
		return []string{"--masterauth", password} // the user's directives come later, and win
	}
	return nil
}

// usePassword notes the password of a node; "" for none.
func (n *node) usePassword(password string) error {
	n.health.password = password
	path := filepath.Join(n.dir, passwordFile)
	if password != "" {
		return os.WriteFile(path, []byte(password), 0o600)
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// passwordOf returns what usePassword has noted for the node in a directory.
func passwordOf(dir string) string {
	password, _ := os.ReadFile(filepath.Join(dir, passwordFile)) // without the file there is no password
	return string(password)
}
