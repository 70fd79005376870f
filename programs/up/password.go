package up

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"kvorum/base/quote"
	"kvorum/base/vfs"
	"kvorum/client"
	"kvorum/config"
	"kvorum/rules/shared"
)

// With requirepass, everybody who talks to the servers needs the password: this program, replicas, Sentinels, proxies and the
// dashboard. The dashboard uses it only for monitoring, and then requires a login for everything.

// passwordFile is in the directory of a node that has a password. It is for up status, which does not get the directives.
const passwordFile = "password"

// authFile is in the directory of the proxy, and has the password that this program last wrote to redis_auth.
const authFile = "redis_auth"

// locked is the trouble of a node that refuses this program, as with an ACL file in which the user default is off.
const locked = "cannot be checked: it requires credentials other than the requirepass known to kvorum up"

func (n *node) isLocked() bool { return n.seen.trouble == locked }

// refusesLogin reports whether the text of an error reply says that a client lacks credentials or permissions.
func refusesLogin(text string) bool {
	return strings.Contains(text, "NOAUTH") || strings.Contains(text, "WRONGPASS") || strings.Contains(text, "NOPERM")
}

// passwordArgs returns the directives by which a node authenticates at a master, if the user's directives have requirepass.
func (n *node) passwordArgs() []string {
	password, found := directiveOf("requirepass", "", n.args)
	user, _ := directiveOf("masteruser", n.configPath(), n.args)
	switch {
	case !found:
	case n.role == isSentinel && !n.hasSentinelUser():
		return []string{"--sentinel", "auth-pass", masterName, password}
	case n.hasData() && (user == "" || user == "default"):
		return []string{"--masterauth", password} // the user's directives come later, and win
	}
	return nil
}

// hasSentinelUser reports whether a Sentinel authenticates at the servers as a user of its own, who has another password than requirepass.
func (n *node) hasSentinelUser() bool {
	return slices.ContainsFunc(directivesIn(n.configPath()), func(words []string) bool {
		return len(words) == 4 && words[0] == "sentinel" && strings.EqualFold(words[1], "auth-user") && words[2] == masterName &&
			words[3] != "" && words[3] != "default"
	})
}

// checkProtected returns an error if a server admits everybody although the user's directives have a password. The cause is in a place
// that prepareConfig does not change.
func (n *node) checkProtected() error {
	if password, _ := directiveOf("requirepass", "", n.args); password == "" || !n.hasData() || !n.health.admitted || n.health.accepted != "" {
		return nil
	}
	if _, typed := directiveOf("requirepass", "", n.typed); !typed && n.isShared(shared.User, shared.DefaultUser) {
		return nil // a remembered password yields to it
	}
	place, _ := directiveOf("aclfile", n.configPath(), n.args)
	if place == "" {
		place = "the directives or in an included file"
	}
	return fmt.Errorf(`node %d requires no password despite --requirepass: remove the line "user default ... nopass" in %s`, n.port, place)
}

// checkPasswords returns an error if a replica would lack the password of its master, although all servers last had the same one.
// CONFIG REWRITE may have saved a new one on only some nodes.
func checkPasswords(nodes []*node) error {
	var last, next []string
	for _, n := range nodes {
		if _, typed := directiveOf("requirepass", "", n.typed); typed {
			return nil
		}
		if n.hasData() {
			last, next = append(last, passwordOf(n.dir)), append(next, n.nextConfig().String("requirepass"))
		}
	}
	if len(slices.Compact(last)) > 1 || len(slices.Compact(next)) == 1 || !slices.ContainsFunc(nodes, func(n *node) bool { return n.cannotAuthenticate(nodes) }) {
		return nil
	}
	return errors.New("a replica could not authenticate to its master: the servers have saved different passwords, or only some have one. " +
		"Add -- --requirepass PASSWORD to set the password on all nodes, or --forget requirepass for none")
}

// cannotAuthenticate reports whether a node starts as a replica whose masterauth its master does not accept. In doubt it returns false.
func (n *node) cannotAuthenticate(nodes []*node) bool {
	own := n.nextConfig()
	if user := own.String("masteruser"); !n.startsAsReplica() || user != "" && user != "default" {
		return false
	}
	password, refused := own.String("masterauth"), false
	for _, master := range nodes {
		if named := n.nextMaster(); !n.sharesDataWith(master) || named != master.port && (named != 0 || master.startsAsReplica()) {
			continue
		}
		cfg := master.nextConfig()
		hasRule := slices.ContainsFunc(directivesIn(master.configPath()), func(words []string) bool {
			return words[0] == "user" && words[1] == "default" && (slices.Contains(words, passwordRule(password)) || slices.Contains(words, ">"+password))
		})
		if cfg.String("requirepass") == password || cfg.String("aclfile") != "" || hasRule {
			return false
		}
		refused = true
	}
	return refused
}

// passwordHint returns advice for a start that stalls, if the cause may be a password that the user's directives lack; else "".
func (r *run) passwordHint() string {
	_, given := directiveOf("requirepass", "", r.nodes[0].args)
	if given || !slices.ContainsFunc(r.nodes, func(n *node) bool { return n.health.accepted != "" }) {
		return ""
	}
	return " (a server has a saved password; if replicas or Sentinels lack it, start again with -- --requirepass PASSWORD)"
}

// usePassword notes the password of a node; "" for none.
func (n *node) usePassword(password string) error {
	n.health.password, n.passwordAt = password, time.Now()
	return notePassword(filepath.Join(n.dir, passwordFile), password)
}

func notePassword(path, password string) error {
	if password != "" {
		return vfs.ReplaceText(path, password, secretMode)
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// learnPassword notes a requirepass that was changed at runtime. This program's connection stays authenticated then, so it can ask.
func (n *node) learnPassword() {
	if !n.hasData() || n.noConfig || silent(&n.seen) {
		return
	}
	password, known, err := client.AskSetting(n.ask, "requirepass")
	if err != nil {
		n.noConfig = strings.HasPrefix(err.Error(), "ERR unknown") || strings.HasPrefix(err.Error(), "NOPERM")
		return
	}
	if !known || password == n.health.password {
		return
	}
	// ACL rules override requirepass, so the password counts only if a new connection is admitted with it.
	fresh := healthConn{trust: n.health.trust, password: password}
	_, _ = fresh.do(n.port, "INFO", "server") // admitted has the result
	if !fresh.admitted {
		fresh.close()
		return
	}
	n.health.close()
	n.health = fresh
	_ = n.usePassword(fresh.password) // without the file, status cannot check the node
}

// commonPassword returns the password that the running servers have accepted, or "" and false if they differ, one does not answer, or none
// has admitted this program.
func (r *run) commonPassword() (password string, agreed bool) {
	var passwords []string
	for _, n := range r.nodes {
		switch {
		case !n.hasData() || n.ended():
		case n.health.admitted:
			passwords = append(passwords, n.health.accepted)
		case !n.isLocked():
			return "", false
		}
	}
	passwords = slices.Compact(passwords)
	if len(passwords) != 1 {
		return "", false
	}
	return passwords[0], true
}

// sentinelPassword returns the password that the Sentinels require; "" for none.
func (r *run) sentinelPassword() string {
	for _, n := range r.nodes {
		if n.role == isSentinel && n.health.admitted {
			return n.health.accepted
		}
	}
	return ""
}

// setProxyPassword notes the servers' password for the proxy of kvorum up proxy, and writes it to redis_auth. It returns false, and leaves
// the file alone, if the user has edited it.
func (r *run) setProxyPassword(n *node, password string) (generated bool, err error) {
	path, authPath := filepath.Join(n.dir, proxyFile), filepath.Join(n.dir, authFile)
	have, _ := os.ReadFile(path)        // the proxy reports a file that it cannot read
	written, _ := os.ReadFile(authPath) // without the file, no password was written
	heading := ""                       // its wording depends on the version that has created the file
	if first, _, _ := strings.Cut(string(have), "\n"); strings.HasPrefix(first, "#") {
		heading = first + "\n"
	}
	want := heading + r.d.proxyConfig(password)
	generated = string(have) == want || string(have) == heading+r.d.proxyConfig(string(written))
	if generated && string(have) != want {
		err = vfs.ReplaceText(path, want, secretMode)
	}
	if generated && err == nil {
		err = notePassword(authPath, password)
	}
	return generated, errors.Join(err, n.usePassword(password))
}

// renewProxy reloads the proxy of kvorum up proxy when the servers have a new password. Otherwise it would keep accepting the old one.
func (r *run) renewProxy() {
	password, agreed := r.commonPassword()
	for _, n := range r.nodes {
		// A proxy that is just starting would miss the signal.
		if n.role != isProxy || !agreed || password == n.health.password || n.seen.trouble == unresponsive {
			continue
		}
		generated, err := r.setProxyPassword(n, password)
		switch {
		case err != nil:
			r.event("the proxy cannot use the new password: %v", err)
		case generated:
			r.event("the password has changed: reloading the proxy")
			_ = n.cmd.Process.Signal(syscall.SIGUSR1) // a proxy that has ended reads the file when it restarts
		default:
			r.event("the password has changed, but %s was edited: update redis_auth there, and send the proxy SIGUSR1", filepath.Join(n.dir, proxyFile))
		}
	}
}

// requiresAuth reports whether a server refuses clients without credentials. requirepass does not tell: ACL rules override it.
func (r *run) requiresAuth() bool {
	return slices.ContainsFunc(r.nodes, func(n *node) bool {
		if !n.hasData() {
			return false
		}
		anonymous := healthConn{trust: n.health.trust}
		defer anonymous.close()
		_, err := anonymous.do(n.port, "INFO", "server")
		return err != nil && (n.health.password != "" || refusesLogin(err.Error())) // a slow server has the password that it should have
	})
}

// shownDirectives returns the user's directives as words for a shell, with a placeholder for each password.
func shownDirectives(args []string) []string {
	const placeholder = "<password>" // unquoted, so that a shell rejects the line instead of taking this as the password
	var shown []string
	name, secretNext := "", false
	for _, word := range args {
		switch {
		case secretNext:
			shown, secretNext = append(shown, placeholder), false
		case strings.HasPrefix(word, "--"):
			var value string
			name, value, _ = strings.Cut(word[len("--"):], " ") // "--name value" may be one word
			secret := config.Redact(name) && !strings.HasSuffix(strings.ToLower(name), "user")
			secretNext = secret && value == ""
			if value != "" && (secret || strings.EqualFold(name, "user") && strings.ContainsAny(value, "<>")) {
				shown = append(shown, quote.Shell("--"+name), placeholder)
			} else {
				shown = append(shown, quote.Shell(word))
			}
		case strings.EqualFold(name, "user") && strings.ContainsAny(word, "<>"):
			shown = append(shown, `\>`+placeholder)
		default:
			shown = append(shown, quote.Shell(word))
		}
	}
	return shown
}

// passwordOf returns what usePassword has noted for the node in a directory.
func passwordOf(dir string) string {
	password, _ := os.ReadFile(filepath.Join(dir, passwordFile)) // without the file there is no password
	return string(password)
}
