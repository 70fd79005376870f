package datadriven

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/internal/child"
)

const (
	// startTimeout is how long an oracle may take to start. It only ends tests that hang.
	startTimeout = 3 * time.Minute

	// attempts is how often a file runs on a new process before it fails. An oracle has a real clock, so on a busy machine a
	// TTL may be a second lower than the file says. One run shows that the replies are the oracle's.
	attempts = 4
)

// Network returns the network of a server's address, for net.Dial.
func Network(addr string) string {
	if strings.HasPrefix(addr, "/") {
		return "unix"
	}
	return "tcp"
}

// OracleAddr returns the address of the server that -oracle names. If this is a program, it starts a process that ends with
// the test.
func OracleAddr(t *testing.T) string {
	t.Helper()
	return oracleAddr(t, *flagOracle, false)
}

// isProgram reports whether an oracle is to be started. A socket may have the permission to be executed, too.
func isProgram(oracle string) bool {
	info, err := os.Stat(oracle)
	if err != nil {
		return !strings.Contains(oracle, ":")
	}
	return info.Mode().IsRegular()
}

func oracleAddr(t *testing.T, oracle string, sentinel bool) string {
	t.Helper()
	if !isProgram(oracle) {
		return oracle
	}
	dir, err := os.MkdirTemp("", "kv") // short: the path of a socket has at most 107 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	sock := filepath.Join(dir, "s")
	args := []string{"--save", "", "--enable-debug-command", "local"}
	if sentinel {
		args = []string{filepath.Join(dir, "sentinel.conf"), "--sentinel"}
		if err := os.WriteFile(args[0], nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var log child.Log
	proc, err := child.Start(exec.Command(oracle, append(args, "--port", "0", "--unixsocket", sock, "--dir", dir)...), &log)
	if err != nil {
		t.Fatal(err)
	}
	// Redis would take up to 100 ms to notice SIGTERM, for each script.
	t.Cleanup(func() { _ = proc.Kill() }) // fails if the process has ended
	err = proc.Await(t.Context(), startTimeout, func() error {
		l, err := (&server{network: "unix", addr: sock}).dial()
		if err != nil {
			return err
		}
		_, err = l.call("PING")
		return errors.Join(err, l.c.Close())
	})
	if err != nil {
		t.Fatal(err)
	}
	return sock
}

func runOracle(t *testing.T, path, oracle string, rewrite bool) {
	t.Helper()
	s := mustParse(t, path)
	if s.byHand {
		t.Skipf("%s is written by hand: no oracle has these replies", path)
	}
	for attempt := 1; ; attempt++ {
		faults, err := s.ask(t, oracleAddr(t, oracle, strings.Contains(path, "sentinelcmd")), rewrite)
		if len(faults) == 0 && err == nil {
			break
		}
		if rewrite || !isProgram(oracle) || attempt == attempts {
			report(t, s, faults)
			if err != nil {
				t.Error(err)
			}
			return // keep the old file: a partly new one would be worse
		}
		t.Logf("attempt %d: %v %v", attempt, faults, err)
	}
	if rewrite {
		if err := os.WriteFile(path, []byte(s.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// ask compares the replies of the oracle at addr with the script, or with rewrite takes them. It skips the test if the
// script is not for this oracle.
func (s *script) ask(t *testing.T, addr string, rewrite bool) (faults []fault, err error) {
	t.Helper()
	srv, err := dialServer(addr)
	if err != nil {
		return nil, err
	}
	defer func() { err = srv.close() }()
	if srv.name == "kvorum" {
		t.Fatalf("datadriven: the oracle at %s is kvorum itself", addr)
	}
	if need := s.versionMin(); older(srv.redisVersion, need) {
		t.Skipf("%s needs an oracle of version %s, this is %s", s.path, need, srv.version())
	}
	if version, ok := strings.CutPrefix(s.writer, "valkey "); ok && !older(version, "9") && srv.name != "valkey" {
		t.Skipf("%s has what only Valkey has, this is %s", s.path, srv.version())
	}
	if s.module != "" {
		info, err := srv.admin.call("INFO", "modules")
		if err != nil {
			return nil, err
		}
		if !strings.Contains(string(info.payload), "module:name="+s.module+",") {
			t.Skipf("%s needs an oracle with the module %s", s.path, s.module)
		}
	}
	if rewrite {
		s.setWriter(srv.version())
		return s.rewrite(srv), nil
	}
	if s.writer == srv.version() {
		return s.run(srv), nil
	}
	t.Logf("%s was written by %s, checked with %s", s.path, s.writer, srv.version())
	known := differencesOf(srv, s.path)
	for _, d := range known {
		if d.commands == "" {
			t.Skipf("%s is not for %s: %s", s.path, srv.version(), d.reason)
		}
	}
	if len(known) == 0 {
		return s.run(srv), nil
	}
	return s.runExcept(srv, known), nil
}
