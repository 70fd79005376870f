package apply

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Scripts stand for ssh and sudo here. make hosts-test has the real ones.
func standIns(t *testing.T) (dir string) {
	dir = t.TempDir()
	for name, script := range map[string]string{
		"ssh": `[ "$1" != -G ] || exit 0
			[ "$3" != off ] || { echo 'No route to host' >&2; exit 255; }
			printf 'a greeting from .bashrc'; HOST=$3 exec sh -c "$4"`,
		"id": "echo 1000",
		"sudo": `[ $HOST != forbidden ] || { echo 'not in the sudoers file' >&2; exit 1; }
			until [ "$given" = "it's ${HOST%?}" ]; do printf %s "$3" >&2; read -r given || exit 1; done
			shift 3; exec "$@"`,
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o700))
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return dir
}

func typing(answers ...string) *sudoPassword {
	return &sudoPassword{ask: func(string) (answer string, err error) {
		if len(answers) == 0 {
			return "", io.EOF
		}
		answer, answers = answers[0], answers[1:]
		return answer, nil
	}}
}

func TestSudoAsksOnlyWhenItsPasswordIsUnknown(t *testing.T) {
	standIns(t)
	password := typing("a typo", "it's east", "it's west")
	for _, host := range []string{"east1", "east2", "west1"} {
		s, err := openShell(host, password, nameIfSilent(host, silenceMax, io.Discard))
		must(t, err)
		s.close()
	}
	for host, reason := range map[string]string{"north1": "valid password", "forbidden": "sudoers", "off": "No route"} {
		_, err := openShell(host, password, nameIfSilent(host, silenceMax, io.Discard))
		wantError(t, err, reason)
		if errors.Is(err, ErrUnreachable) != (host == "off") {
			t.Errorf("%s: %v", host, err)
		}
	}
}

func TestEachPieceOfAnUploadEndsTheSilence(t *testing.T) {
	dir, waits := standIns(t), 0
	s, err := openShell("east1", typing("it's east"), func(time.Duration) func() bool {
		return func() bool { waits++; return true }
	})
	must(t, err)
	defer s.close()
	const pieces = 20
	must(t, s.upload(filepath.Join(dir, "package"), make([]byte, pieces*uploadPieceBytes)))
	if waits < pieces {
		t.Errorf("the host had only %d waits for %d pieces", waits, pieces)
	}
}

func TestWordsAndFilesStayText(t *testing.T) {
	dir := standIns(t)
	s, err := openShell("east1", typing("it's east"), nameIfSilent("east1", silenceMax, io.Discard))
	must(t, err)
	defer s.close()

	const word = `it's $(id) * \n; "`
	if have, err := s.output(command("printf", "%s", word)); have != word {
		t.Errorf("have %q, %v", have, err)
	}
	wantError(t, s.run(io.Discard, command("echo", "two\nlines")), "line break")

	for _, content := range [][]byte{nil, []byte(strings.Repeat("exit\n\x00", 100_000))} {
		wantError(t, s.upload(dir+"/missing/file", content), "missing")
		must(t, s.upload(filepath.Join(dir, word), content))
		if have, err := os.ReadFile(filepath.Join(dir, word)); err != nil || !bytes.Equal(have, content) {
			t.Errorf("%d of %d bytes: %v", len(have), len(content), err)
		}
	}
	wantError(t, s.run(io.Discard, "(exit 3)"), "exit status 3")
	wantError(t, s.run(io.Discard, "exit 255"), "unreachable")
}
