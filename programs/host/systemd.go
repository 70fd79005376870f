package host

import (
	"cmp"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/vfs"
	"kvorum/client"
	"kvorum/client/resolve"
)

const (
	serviceUser   = "kvorum"
	packageBinary = "/usr/bin/kvorum"
	stockUnit     = "kvorum.service" // the single server that the package starts
)

// machine is the host on which kvorum host runs.
type machine struct {
	root
	binary string
	exec   func(words ...string) (output string, err error)
	user   func() (*owner, error) // returns the services' user, whom it creates if necessary

	resolver *resolve.Resolver // nil for the operating system's
}

func thisMachine() (machine, error) {
	if !exists("/run/systemd/system") {
		return machine{}, errors.New("this machine does not run systemd. For containers, see docs/ops/containers.md")
	}
	if os.Geteuid() != 0 {
		return machine{}, errors.New("this needs root: run it with sudo")
	}
	binary, err := os.Executable()
	if exists("/lib/systemd/system/kvorum@.service") {
		binary = packageBinary
	}
	return machine{root: "/", binary: binary, exec: execute, user: ensureUser}, err
}

func exists(path string) bool { return vfs.Exists(vfs.OS{}, path) }

func execute(words ...string) (string, error) {
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir = "/"
	out, err := cmd.CombinedOutput()
	output := strings.TrimSpace(string(out))
	if err != nil {
		err = fmt.Errorf("%s: %s", strings.Join(words, " "), cmp.Or(output, err.Error()))
	}
	return output, err
}

func ensureUser() (*owner, error) {
	if _, err := user.Lookup(serviceUser); err != nil {
		_, err = execute("useradd", "--system", "--user-group", "--no-create-home", "--home-dir", defaultDataDir, "--shell", "/usr/sbin/nologin", serviceUser)
		if err != nil {
			return nil, err
		}
	}
	u, err := user.Lookup(serviceUser)
	if err != nil {
		return nil, err
	}
	uid, uidErr := strconv.Atoi(u.Uid)
	gid, gidErr := strconv.Atoi(u.Gid)
	return &owner{uid, gid}, errors.Join(uidErr, gidErr)
}

func (m machine) systemctl(words ...string) error {
	_, err := m.exec(append([]string{"systemctl"}, words...)...)
	return err
}

func (m machine) active(s service) bool { return m.systemctl("is-active", s.unit()) == nil }

func unitsOf(verb string, services []service) []string {
	words := []string{verb}
	for _, s := range services {
		words = append(words, s.unit())
	}
	return words
}

// start starts the services that are not running, and returns when they listen.
func (m machine) start(services []service) error {
	err := m.systemctl(unitsOf("start", services)...)
	if err != nil {
		return fmt.Errorf("%w\nSee also the log files in %s", err, m.log(""))
	}
	return nil
}

// checkConfig lets the installed binary read the services' files, with the services' permissions.
func (m machine) checkConfig(dir directory, services []service) error {
	for _, s := range services {
		flag := "--check-config"
		if s.program == proxy {
			flag = "--test-conf"
		}
		if _, err := m.exec("runuser", "-u", serviceUser, "--", m.binary, s.program.command(), flag, filepath.Join(dir.path, s.file())); err != nil {
			return fmt.Errorf("%s would not start, so no service was started or stopped.\n%w", s.unit(), err)
		}
	}
	return nil
}

// checkStock reports whether the package's single server is on. It returns an error if somebody may be using it.
func (m machine) checkStock() (on bool, err error) {
	running := m.systemctl("is-active", stockUnit) == nil
	if !running && m.systemctl("is-enabled", stockUnit) != nil {
		return false, nil
	}
	refuse := func(reason string) (bool, error) {
		return true, fmt.Errorf("%s %s, so nothing was changed. If it is not needed: systemctl disable --now kvorum. Its data stay in %s", stockUnit, reason, m.stockData(""))
	}
	conf, _ := os.ReadFile(m.etc("kvorum.conf"))                                     // a missing file counts as modified,
	sums, _ := m.exec("dpkg-query", "--show", "--showformat=${Conffiles}", "kvorum") // and so does one that no package has brought
	override := m.path("etc/systemd/system/" + stockUnit)
	switch {
	case !strings.Contains(sums, fmt.Sprintf("%x", md5.Sum(conf))) || exists(override) || exists(override+".d"):
		return refuse("has a modified configuration or unit")
	case !running && slices.ContainsFunc([]string{m.stockData("dump.rdb"), m.stockData("appendonlydir")}, exists):
		return refuse("is enabled and has data files")
	case !running:
		return true, nil
	}
	conn, err := client.Dialer{Timeout: askTimeout, Resolver: m.resolver}.Dial(context.Background(), client.Address("127.0.0.1", defaultPort))
	if err != nil {
		return refuse("does not answer")
	}
	defer conn.Close()
	status, err := client.AskStatus(conn.Do)
	if err != nil || !isEmpty(status) || status.IsReplica() {
		return refuse("has data or is in use")
	}
	return true, nil
}
