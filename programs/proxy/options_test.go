package proxy

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/netloop"
	"kvorum/proxy/pools"
)

// Every spelling that nutcracker accepts means the same.
func TestOptionsOfNutcracker(t *testing.T) {
	for line, want := range map[string]options{
		"f.yml":                               {file: "f.yml", level: 5},
		"-c f.yml":                            {file: "f.yml", level: 5},
		"-cf.yml -v11":                        {file: "f.yml", level: 11},
		"--test --conf f.yml --verb=99":       {file: "f.yml", level: 11, test: true},
		"-dtc f.yml":                          {file: "f.yml", level: 5, background: true, test: true},
		"--conf f.yml --pid a.pid --da":       {file: "f.yml", level: 5, pidFile: "a.pid", background: true},
		"--conf-file=f.yml --verbose 6":       {file: "f.yml", level: 6},
		"-d -o a.log -p a.pid -m 512 f.yml":   {file: "f.yml", level: 5, background: true, log: "a.log", pidFile: "a.pid"},
		"-c f.yml -s 22222 -a 0.0.0.0 -i 100": {file: "f.yml", level: 5, statsPort: 22222, statsAddr: "0.0.0.0"},
	} {
		want.takeoverWait, want.ring = takeoverWaitDefault, netloop.IOUringAuto
		o, err := parse("kvorum proxy", strings.Fields(line))
		if err != nil {
			t.Errorf("%s: %v", line, err)
		} else if *o != want {
			t.Errorf("%s:\nhave %+v\nwant %+v", line, *o, want)
		}
	}
}

// A wrong command line or file ends the program with status 1 and says what to do.
func TestMistakesAreNamed(t *testing.T) {
	dir := t.TempDir()
	file := func(text string) string {
		path := filepath.Join(dir, "f.yml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	good := "a:\n  listen: 127.0.0.1:1\n  redis: true\n  servers:\n   - 127.0.0.1:2:1\n"
	for _, c := range []struct {
		args   []string
		status int
		want   string
	}{
		{[]string{"-t", file(good)}, 0, "syntax is ok"},
		{[]string{"a", "b"}, 1, `"b" is one file too many`},
		{[]string{"--what"}, 1, `there is no option "--what"`},
		{[]string{dir + "/none"}, 1, "none' cannot be read: No such file or directory"},
		{[]string{"-h"}, 0, "usage: kvorum proxy"},
	} {
		var out bytes.Buffer
		if status := Main("kvorum proxy", c.args, "1", &out, &out); status != c.status || !strings.Contains(out.String(), c.want) {
			t.Errorf("%q: status %d\nhave %s\nwant %s", c.args, status, &out, c.want)
		}
	}
	for text, want := range map[string]string{
		strings.Replace(good, "redis: true", "aclfile: a", 1): "line 3: aclfile needs redis: true",
		strings.Replace(good, "redis:", "radis:", 1):          "syntax is invalid: line 3",
	} {
		var out bytes.Buffer
		if status := Main("kvorum proxy", []string{"-t", file(text)}, "1", &out, &out); status != 1 || !strings.Contains(out.String(), want) {
			t.Errorf("status %d\nhave %s\nwant %s", status, &out, want)
		}
	}
}

// The proxy listens on every address that nutcracker.yml may name, also of IPv6.
func TestAddressesOfPools(t *testing.T) {
	for in, want := range map[string]string{"127.0.0.1:22121": "127.0.0.1:22121", "::1:22121": "[::1]:22121"} {
		list, err := pools.Read([]byte("a:\n  listen: " + in + "\n  redis: true\n  servers:\n   - 127.0.0.1:6379:1\n"))
		if err != nil {
			t.Fatal(err)
		}
		if have := poolOf(&list[0]).Listen.Addr; have != want {
			t.Errorf("listen: %s leads to %s", in, have)
		}
	}
}
