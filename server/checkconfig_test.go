package server_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// --check-config tests a configuration beside the server that uses it, and changes nothing.
func TestCheckConfig(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	conf := filepath.Join(dir, "a.conf")
	text := "port 0\nunixsocket " + dir + "/s\ndir " + dir + "\ncluster-enabled yes\nappendonly yes\nuser joe on nopass +ping\n"
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	running := startProcess(t, dir, conf)
	await(t, func() bool { return strings.Contains(running.stdout.Text(), "Ready to accept connections unix\n") })
	list := func() ([]os.DirEntry, error) { // the running server may be replacing its record
		entries, err := os.ReadDir(dir)
		return slices.DeleteFunc(entries, func(e os.DirEntry) bool { return e.Name() == "kvorum-0.json.new" }), err
	}
	before, err := list()
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		args   []string
		status int
		says   string
	}{
		{[]string{conf}, 0, `The configuration is valid\.\n$`},
		{[]string{conf, "--cluster-bus-port-protected-mode=no"}, 0, `The configuration is valid\.\n$`},
		{[]string{conf, "--cluster-bus-port-protected-mode", "yes"}, 1, `needs tls-cluster yes`},
		{[]string{conf, "--logfile", "new.log"}, 0, `The configuration is valid\.\n$`},
		{[]string{conf, "--cluster-plain-port", "1"}, 0, `The configuration is valid\.\n$`},
		{[]string{conf, "--logfile", "/nosuch/new.log"}, 1, `Can't open the log file: No such file or directory`},
		{[]string{conf, "--nosuch", "1"}, 1, `Bad directive`},
		{[]string{conf, "--aclfile", "none"}, 1, `Configuring Redis with users defined in redis\.conf`},
		{[]string{conf, "--tls-port", "1", "--tls-cert-file", "none"}, 1, `Failed to configure TLS`},
		{[]string{"--port", "0"}, 1, `Configured to not listen anywhere`},
		{[]string{"none.conf"}, 1, `can't open config file '.*none\.conf'`},
		{nil, 1, `Usage: kvorum server --check-config`},
	} {
		p := startProcess(t, dir, append([]string{"--check-config"}, test.args...)...)
		if code := p.exit(t); code != test.status || !regexp.MustCompile(test.says).MatchString(p.stdout.Text()+p.stderr.Text()) {
			t.Errorf("%v: status %d\n%s%s", test.args, code, p.stdout.Text(), p.stderr.Text())
		}
	}
	if after, err := list(); err != nil || len(after) != len(before) {
		t.Errorf("%v before, %v after (%v)", before, after, err)
	}
	select {
	case <-running.done:
		t.Error("the server has ended")
	default:
	}
}
