//go:build linux

package tools

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// typing is the client on a terminal, with a history file of its own.
func typing(t *testing.T, s *peer.Server, args ...string) (term *terminal, history string) {
	t.Helper()
	history = filepath.Join(t.TempDir(), "history")
	c := call{name: "redis-cli", ours: true, args: append([]string{"-s", s.Sock()}, args...),
		env: []string{"TERM=xterm-256color", "REDISCLI_HISTFILE=" + history}}
	term = c.open(t)
	term.await(">")
	return term, history
}

const ctrlC, ctrlD, ctrlR = "\x03", "\x04", "\x12"

func TestTypingIsHelped(t *testing.T) {
	t.Parallel()
	s := peer.StartOracle(t)
	term, _ := typing(t, s)
	term.press("SET user:1000 ")
	term.await("SET user:1000 value") // a hint
	term.press("x")
	term.await("SET user:1000 x [NX") // the word counts that is being typed
	term.press("\r")
	term.await("\nOK\n")
	term.press("get us\t")
	term.await("get user:1000")
	term.press("\r")
	term.await(`"x"`)
	term.press("config re\t\t")
	term.await("CONFIG RESETSTAT  CONFIG REWRITE")
	term.press(ctrlC)
	term.press("SET user:1000 y k\t\r")
	term.await("SET user:1000 y KEEPTTL\nOK")
	term.press(ctrlR + "get")
	term.await("(i-search)[get]:get user:1000")
	term.press("\r")
	term.await(`"y"`)
	term.press(ctrlR + "user:1000 x\x1b[D\x7f:\x1b[F 7\r") // an arrow key takes the line to change it
	term.await("SET user:1000:x 7\nOK\n")
	term.press("peek user:1000\r")
	term.await("string, 1 bytes, ")
	term.press("quit\r")
	if err := term.awaitEnd(); err != nil {
		t.Error(err)
	}
}

// With -c the Tab key completes keys of all masters, not only those of the node that the client is connected to.
func TestKeysOfAWholeClusterAreCompleted(t *testing.T) {
	t.Parallel()
	port, _ := startCluster(t)
	c := call{name: "redis-cli", ours: true, args: []string{"-c", "-h", "127.0.0.1", "-p", port}, env: []string{"TERM=xterm-256color", "REDISCLI_HISTFILE=/dev/null"}}
	term := c.open(t)
	for _, key := range []string{"a:long", "p:long"} { // on different masters
		term.await(">")
		term.press("SET " + key + " " + key + "-value\r")
		term.await("OK")
	}
	for _, key := range []string{"a:", "p:"} {
		term.press("GET " + key + "\t")
		term.await("GET " + key + "long")
		term.press("\r")
		term.await(`"` + key + `long-value"`)
	}
}

// The prompt is there before the client asks the server which commands it has: that takes as long as starting.
func TestPromptWaitsForNothing(t *testing.T) {
	t.Parallel()
	s := peer.StartOracle(t)
	typing(t, s)
	c, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if v, err := c.DoChecked("INFO", "commandstats"); err != nil || strings.Contains(string(v.Str), "cmdstat_command") {
		t.Errorf("%v\n%s", err, v.Str)
	}
}

// Passwords can be typed again with the arrow keys, yet no file has them.
func TestHistoryHasNoPasswords(t *testing.T) {
	t.Parallel()
	term, history := typing(t, peer.StartOracle(t))
	for _, line := range []string{"AUTH secret1", "CONFIG SET requirepass secret2", "AUTH secret2", "ACL SETUSER joe >secret3",
		"HELLO 2 AUTH default secret2", "AUTH \"secret5 without an end", "CONFIG SET maxmemory 0 masterauth secret4", "ECHO end"} {
		term.press(line + "\r")
	}
	term.await(`"end"`)
	term.press("\x1b[A\x1b[A")
	term.await("masterauth secret4")
	term.press(ctrlC + ctrlD)
	if err := term.awaitEnd(); err != nil {
		t.Error(err)
	}
	text, err := os.ReadFile(history)
	if err != nil || strings.Contains(string(text), "secret") || !strings.Contains(string(text), "ECHO end") {
		t.Errorf("the history file has %q, %v", text, err)
	}
}

// Ctrl-C ends what waits, and not the program.
func TestInterruptsEndWhatWaits(t *testing.T) {
	t.Parallel()
	s := peer.StartOracle(t)
	term, _ := typing(t, s, "-n", "2")
	other, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	term.press("SUBSCRIBE news\r")
	term.await("press Ctrl-C to quit or any key to type command")
	if _, err := other.DoChecked("PUBLISH", "news", "hello"); err != nil {
		t.Fatal(err)
	}
	term.await(`3) "hello"`)
	term.press("P")
	term.await("(subscribed mode)> P")
	term.press("ING\r")
	term.await(`1) "pong"`)
	term.press(ctrlC)
	term.await("[2]>\n") // subscribed, the prompt was another one
	term.press("MONITOR\r")
	term.await("MONITOR\nOK\n")
	if _, err := other.DoChecked("SET", "seen", "1"); err != nil {
		t.Fatal(err)
	}
	term.await(`"SET" "seen" "1"`)
	term.press(ctrlC)
	term.press("BLPOP none 0\r")
	wait.For(t, "BLPOP waits", func() bool {
		v, err := other.DoChecked("INFO", "clients")
		return err == nil && strings.Contains(string(v.Str), "blocked_clients:1")
	})
	term.press(ctrlC)
	term.press("SET still 1\r")
	term.await("[2]> SET still 1\nOK")
	term.press(ctrlD)
	if err := term.awaitEnd(); err != nil {
		t.Error(err)
	}
}

// A server that went away and came back is found again without a lost command.
func TestClientReconnects(t *testing.T) {
	t.Parallel()
	s := peer.StartOracle(t)
	term, _ := typing(t, s, "-n", "2")
	other, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if _, err := other.DoChecked("CLIENT", "KILL", "TYPE", "normal"); err != nil {
		t.Fatal(err)
	}
	term.press("SET a 1\r")
	term.await("[2]> SET a 1\nOK")
}

// The client finds out only when it sends a command that the connection has broken. The server has not got the command, so
// it is sent again.
func TestCommandOfBrokenConnectionIsSentAgain(t *testing.T) {
	t.Parallel()
	sock := filepath.Join(t.TempDir(), "s")
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: sock})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		for {
			conn, err := ln.AcceptUnix()
			if err != nil {
				return
			}
			defer conn.Close()
			buf := make([]byte, 100)
			if _, err := conn.Read(buf); err != nil {
				return
			}
			_ = conn.CloseRead() // the next command on this connection fails, and the client still reads
			_, _ = conn.Write([]byte("+PONG\r\n"))
		}
	}()
	c := call{name: "redis-cli", ours: true, stdin: "PING\nPING\nPING\n", args: []string{"-s", sock}}
	if r := c.run(t); r.out != "PONG\nPONG\nPONG\n" || r.status != 0 {
		t.Errorf("%+v", r)
	}
}

func TestVariablesOfValkeyNameTheFiles(t *testing.T) {
	t.Parallel()
	s, dir := peer.StartKvorum(t), t.TempDir()
	history, preferences := filepath.Join(dir, "history"), filepath.Join(dir, "rc")
	if err := errors.Join(os.WriteFile(history, []byte("ECHO earlier\n"), 0o600), os.WriteFile(preferences, []byte(":set nonsense\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	c := call{name: "redis-cli", ours: true, args: []string{"-s", s.Sock()}, env: []string{"TERM=xterm-256color", "HOME=" + dir,
		"REDISCLI_HISTFILE=", "REDISCLI_RCFILE=", "VALKEYCLI_HISTFILE=" + history, "VALKEYCLI_RCFILE=" + preferences}}
	term := c.open(t)
	term.await("preference 'nonsense'")
	term.await(">")
	term.press("\x1b[A")
	term.await("ECHO earlier")
}
