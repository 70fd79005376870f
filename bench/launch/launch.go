//go:build linux

package launch

import (
	"cmp"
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

// Program is one of the two programs that are compared.
type Program struct {
	Name   string // "ours" or "peer"
	Binary string

	Variant string   // tells several peers apart; "" if there is only one
	Flags   []string // directives of this variant
}

// Label returns the name of the program in reports.
func (p Program) Label() string { return cmp.Or(p.Variant, p.Name) }

const (
	startTimeout = 2 * time.Minute // a server may have to load its data
	stopTimeout  = 30 * time.Second
	outputDelay  = 100 * time.Millisecond // a process that writes a snapshot outlives the server that was killed
	MaxClients   = 11_000
)

// IsRedis reports whether the program is Redis or Valkey, by its name.
func (p Program) IsRedis() bool {
	base := filepath.Base(p.Binary)
	return strings.HasPrefix(base, "redis-server") || strings.HasPrefix(base, "valkey-server")
}

// CommandLine returns the arguments for a server without persistence. Both sides get the same;
// kvorum's own binary needs its subcommand first.
func (p Program) CommandLine(port, dir string, extra []string) []string {
	var args []string
	if !p.IsRedis() {
		args = append(args, "server")
	}
	args = append(args, "--port", port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no",
		"--daemonize", "no", "--dir", dir, "--maxclients", strconv.Itoa(MaxClients))
	return slices.Concat(args, p.Flags, extra)
}

// Server is a running process. Several goroutines may use its methods, except Stop, which belongs
// to the owner.
type Server struct {
	*child.Process
	Log  child.Log
	Addr string // host and port
	Port string

	insists bool   // SIGTERM is repeated until the server ends
	dir     string // temporary folder, which Stop removes
}

// StartServer starts a data server on a free port and waits until it answers PING.
func StartServer(ctx context.Context, p Program, extra []string) (*Server, error) {
	return StartProcess(ctx, p, func(port, dir string) ([]string, error) { return p.CommandLine(port, dir, extra), nil })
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
	srv := &Server{Port: port, Addr: "127.0.0.1:" + port, insists: p.IsRedis(), dir: dir}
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

// Stop ends the process by SIGTERM, or SIGKILL if needed, and removes its folder.
func (s *Server) Stop() error {
	if s.Alive() {
		s.End(stopTimeout, s.insists)
	}
	return os.RemoveAll(s.dir)
}

// FreePort returns a port that no other program gets as long as this one runs.
func FreePort() (string, error) {
	port, _, err := child.ReservePort()
	return strconv.Itoa(port), err
}

// FindBinary returns the absolute path of a program that the command line names.
func FindBinary(name string) (string, error) {
	p, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("program %s: %w", name, err)
	}
	return filepath.Abs(p)
}

// DisplayPath returns a short form of a path for the report: relative to the working directory if
// it is below it, else only the name.
func DisplayPath(p string) string {
	if wd, err := os.Getwd(); err == nil {
		if rel, err := filepath.Rel(wd, p); err == nil && !strings.HasPrefix(rel, "..") {
			return rel
		}
	}
	return filepath.Base(p)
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
