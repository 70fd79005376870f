//go:build linux

package launch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvorum/internal/child"
)

// Program is a server to measure.
type Program struct {
	Name   string // for tables
	Binary string
	Flags  []string // directives that all its data servers get
}

const (
	startTimeout = 2 * time.Minute        // a server may have to load its data
	outputDelay  = 100 * time.Millisecond // a process that writes a snapshot outlives the server that was killed
	MaxClients   = 11_000
)

// IsRedis reports whether the program is Redis or Valkey, by its name.
func (p Program) IsRedis() bool {
	base := filepath.Base(p.Binary)
	return strings.HasPrefix(base, "redis-server") || strings.HasPrefix(base, "valkey-server")
}

// CommandLine returns the arguments for a server without persistence. All programs get the same;
// kvorum's own binary needs its subcommand first.
func (p Program) CommandLine(port, dir string, extra []string) []string {
	var args []string
	if !p.IsRedis() {
		args = append(args, "server")
	}
	args = append(args, "--port", port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no",
		"--daemonize", "no", "--dir", dir, "--maxclients", strconv.Itoa(MaxClients), "--tcp-backlog", "4096", "--repl-diskless-sync-delay", "0")
	return slices.Concat(args, p.Flags, extra)
}

// Server is a running process. Several goroutines may use its methods, except Stop, which belongs
// to the owner.
type Server struct {
	*child.Process
	Log  child.Log
	Addr string // host and port
	Port string
	Dir  string // temporary directory, which Stop removes

	InfoAddr string // where a data server answers INFO without TLS or a password; "" for other programs
}

// StartServer starts a data server on a free port and waits until it answers PING.
func StartServer(ctx context.Context, p Program, extra []string) (*Server, error) {
	return startDataServer(ctx, p, func(port, dir string) ([]string, error) { return p.CommandLine(port, dir, extra), nil })
}

// startDataServer is StartProcess for a server that has an InfoAddr.
func startDataServer(ctx context.Context, p Program, args func(port, dir string) ([]string, error)) (*Server, error) {
	srv, err := StartProcess(ctx, p, args)
	if err == nil {
		srv.InfoAddr = srv.Addr
	}
	return srv, err
}

// StartProcess starts the program of a side on a free port and waits until it answers PING. args
// returns its arguments, and may put files into dir.
func StartProcess(ctx context.Context, p Program, args func(port, dir string) ([]string, error)) (*Server, error) {
	port, err := FreePort()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "kvorum-bench-")
	if err != nil {
		return nil, err
	}
	srv := &Server{Port: port, Addr: "127.0.0.1:" + port, Dir: dir}
	words, err := args(port, dir)
	if err == nil {
		cmd := exec.CommandContext(ctx, p.Binary, words...)
		// The server has a process group of its own, so that an interrupt at the terminal reaches
		// only this program.
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		cmd.WaitDelay = outputDelay
		srv.Process, err = child.Start(cmd, &srv.Log)
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := srv.Await(ctx, startTimeout, srv.ping); err != nil {
		return nil, errors.Join(err, srv.Stop())
	}
	return srv, nil
}

func (s *Server) ping() error {
	_, err := s.Do("PING")
	return err
}

// Stop kills the process with its children, and removes its directory. It may be called again.
func (s *Server) Stop() error {
	if s.Alive() {
		_ = syscall.Kill(-s.Pid(), syscall.SIGKILL) // fails if the process has just ended
		<-s.Done()
	}
	return os.RemoveAll(s.Dir)
}

// FreePort returns a port that no other program gets as long as this one runs.
func FreePort() (string, error) {
	port, _, err := child.ReservePort()
	return strconv.Itoa(port), err
}

// RaiseFileLimit raises the limit of open files to the hard limit, for this program and the
// servers that it starts. Servers inherit the limit only because it is set explicitly.
func RaiseFileLimit() error {
	var lim syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &lim); err != nil {
		return fmt.Errorf("read the limit of open files: %w", err)
	}
	lim.Cur = lim.Max
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &lim); err != nil {
		return fmt.Errorf("raise the limit of open files: %w", err)
	}
	return nil
}
