package peer

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/internal/child"
)

// StartSentinel starts a Sentinel, kvorum (ours) or the server to compare with. lines are its
// configuration. under are words that run the program in another place, as for StartUnder, or nil.
// Like every server it also listens on a Unix socket.
func StartSentinel(t testing.TB, under []string, ours bool, lines ...string) *Server {
	t.Helper()
	dir, err := os.MkdirTemp("", "kv") // short: the path of a socket has at most 107 bytes
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{ours: ours, sock: filepath.Join(dir, "s"), file: filepath.Join(dir, "sentinel.conf"), log: &child.Log{}}
	lines = append([]string{"unixsocket " + s.sock, "dir " + dir}, lines...)
	for _, l := range lines {
		if word, ok := strings.CutPrefix(l, "requirepass "); ok {
			s.password = word
		}
	}
	if err := os.WriteFile(s.file, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	program := slices.Clone(under)
	if ours {
		program = append(program, Binary(t), "sentinel", s.file)
	} else {
		program = append(program, oracle(t), s.file, "--sentinel")
	}
	s.bin, s.words = program[0], program[1:]
	s.begin(t, dir)
	return s
}

// File returns the path of the configuration file of a server that StartSentinel has started.
func (s *Server) File() string { return s.file }

// Stacks returns what the goroutines of a kvorum server do, for the report of a test in which it hangs.
func (s *Server) Stacks() string {
	const title = "Received SIGALRM"
	if err := s.proc.Signal(syscall.SIGALRM); err != nil {
		return err.Error()
	}
	stacks := ""
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end) && strings.Count(stacks, "\ngoroutine ") < 2; {
		time.Sleep(20 * time.Millisecond) // between two checks of the log
		_, stacks, _ = strings.Cut(s.log.Text(), title)
	}
	return stacks
}

// Pause stops the process for as long as the test wants, as if its machine stood still.
func (s *Server) Pause() error { return child.Pause(s.proc.Pid()) }

// Pid returns the ID of the server's process.
func (s *Server) Pid() int { return s.proc.Pid() }

// Resume lets a process go on after Pause.
func (s *Server) Resume() error { return s.proc.Signal(syscall.SIGCONT) }

// Terminate asks the process to end in order.
func (s *Server) Terminate() error { return s.proc.Signal(syscall.SIGTERM) }
