// Package tools compares the command-line programs with those of Redis: both run on servers of the
// same kind with the same data, and must print the same. Programs for people are tested on a
// pseudo-terminal.
package tools

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"kvorum/internal/need"
	"kvorum/test/peer"
)

func TestMain(m *testing.M) { peer.Main(m) }

// limit is how long a program may take, or what it is to show may let wait for itself.
const limit = 2 * time.Minute

// call is a run of a program.
type call struct {
	name  string // redis-cli or redis-benchmark
	ours  bool
	args  []string
	stdin string
	env   []string
}

// command returns the call as a command that ends with the test.
func (c *call) command(t *testing.T) *exec.Cmd {
	t.Helper()
	path := peer.Binary(t)
	if !c.ours {
		path = need.Program(t, c.name)
	}
	cmd := exec.CommandContext(t.Context(), path, c.args...)
	cmd.Args[0] = c.name
	cmd.WaitDelay = time.Second
	cmd.Stdin = strings.NewReader(c.stdin)
	cmd.Env = append(os.Environ(), "REDISCLI_HISTFILE=/dev/null", "REDISCLI_RCFILE=/dev/null")
	cmd.Env = append(cmd.Env, c.env...)
	return cmd
}

// result is what a program has done.
type result struct {
	out, err string
	status   int
}

func (c *call) run(t *testing.T) result {
	t.Helper()
	cmd := c.command(t)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	late := time.AfterFunc(limit, func() { _ = cmd.Process.Kill() }) // fails if the process has ended
	err := cmd.Run()
	if !late.Stop() {
		t.Fatalf("%s %q: not done after %v; it has printed\n%s%s", c.name, c.args, limit, &out, &errOut)
	}
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return result{out.String(), errOut.String(), cmd.ProcessState.ExitCode()}
}
