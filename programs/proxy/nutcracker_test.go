package proxy

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/nutcracker"
)

// Under the name nutcracker the program ends with nutcracker's status, prints nothing to standard output, and has the lines that scripts
// look for.
func TestStatusAndLinesOfNutcracker(t *testing.T) {
	program := nutcracker.Path(t)
	t.Chdir(t.TempDir())
	good := "a:\n  listen: 127.0.0.1:1\n  redis_db: 1\n  servers:\n   - 127.0.0.1:2:1\n"
	if err := errors.Join(os.WriteFile("good", []byte(good), 0o600), os.WriteFile("bad", []byte(good+"  what: 1\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	relied := regexp.MustCompile(`(?m)^This is .*$|^\w+ stats:$|^  \w+ +"|configuration file '\w+' syntax is \w+\n\z`)
	for _, line := range []string{
		"", "-V", "-h", "-D", "--desc", "-x", "--ver", "-c bad", "-c none", "-v 99", "-v -1", "-v x", "-i 0", "-i -1",
		"-m 511", "-m 512", "-m 16777216", "-m 16777217", "-s 0", "-s 65535", "-s 65536", "-p",
	} {
		args := strings.Fields("-t -o log -c good " + line)
		var out, have, want bytes.Buffer
		theirs := exec.Command(program, args...)
		theirs.Stderr = &want
		_ = theirs.Run() // the status is compared
		status := Main("nutcracker", args, "1", &out, &have)
		if status != theirs.ProcessState.ExitCode() || out.Len() > 0 || !slices.Equal(relied.FindAllString(have.String(), -1), relied.FindAllString(want.String(), -1)) {
			t.Errorf("%s: status %d, standard output %q\nhave %s\nwant %s, %s", line, status, &out, &have, theirs.ProcessState, &want)
		}
	}
}

// Only a proxy with Debian's configuration gets Debian's log and pid file, and only where their directories exist.
func TestFilesOfDebian(t *testing.T) {
	root := t.TempDir()
	if err := os.MkdirAll(filepath.Join(root, "run/nutcracker"), 0o700); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(root, "etc/nutcracker/nutcracker.yml")
	for have, want := range map[options]options{
		{file: file}:                 {file: file, pidFile: filepath.Join(root, "run/nutcracker/nutcracker.pid")},
		{file: file, pidFile: "own"}: {file: file, pidFile: "own"},
		{file: "own.yml"}:            {file: "own.yml"},
	} {
		have.useDebianFiles(root)
		if have != want {
			t.Errorf("have %+v\nwant %+v", have, want)
		}
	}
}
