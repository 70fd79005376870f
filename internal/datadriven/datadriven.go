// Package datadriven runs script tests: commands and the replies that a real
// server gave to them, byte for byte.
//
// A script is a text file of blocks. A block is a directive, commands in
// redis-cli quoting, "----", the expected reply lines, and an empty line:
//
//	# written by redis 7.0.15
//
//	run
//	SADD a 1 2 3
//	SINTERCARD 0 a
//	----
//	:3
//	-ERR numkeys should be greater than 0
//
// Comments (#) may stand between blocks and between commands, but not among replies.
// Directives and their options:
//
//	run              send each command and take one reply for each
//	read             take replies that arrive without a command (there are no commands)
//	  resp2 | resp3  protocol of the connection, fixed for its whole life (resp2)
//	  conn=NAME      which connection; without it each protocol has one
//	  replies=N      replies per command, 0 for a command that blocks (1)
//	  skip-reply     take the replies and compare nothing
//	  match          an expected line /regexp/ matches a whole line; rewriting keeps it
//	  sort           sort the elements of each innermost aggregate
//	  sort=pairs     like sort, for flat lists of pairs
//	  until[=10s]    one command, repeated until its reply is the expected one
//
// A reply is shown as its lines on the wire. Bytes outside of printable ASCII, blanks at both
// ends, and backslashes are escaped (\r \n \t \\ \xHH). An empty payload is "", and a payload of
// two quotes is \x22\x22. So equal lines mean equal bytes.
//
// The first comment of a file says which server wrote the replies: "# written by redis 7.0.15"
// or, if no other server has the command, "# written by hand: reason". A line "# needs 7.2" skips
// the file if the oracle is an older server. Without this line the oracle must have at least the
// version of the writer (Valkey counts as Redis 7.2). Only Valkey checks what Valkey 9 has written.
// A line "# needs module bf" skips the file unless the oracle has loaded this module.
//
//	go test ./command/all -run Script/setcmd/sintercard -oracle redis-server            check a server
//	go test ./command/all -run Script/setcmd/sintercard -oracle redis-server -rewrite   write the replies
//
// -oracle names a program, of which each file gets a new process, or a running server as HOST:PORT or the path of its Unix
// socket. A running server is emptied for each file, and gets its configuration back afterwards. It can serve only one test
// process at a time: use go test -p 1 for several packages.
//
// Redis 8.8 and Valkey 9.1 answer some commands differently than the server that wrote a file. differences.go names these
// commands; all others are compared.
//
// I1: expected replies always come from another server: -rewrite is refused without -oracle and
// with kvorum as the oracle. I2: no test sleeps for a fixed time.
//
// Only tests may import this package.
package datadriven

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var (
	flagOracle  = flag.String("oracle", "", "run scripts against a real server: its program, HOST:PORT or a socket path")
	flagRewrite = flag.Bool("rewrite", false, "replace the replies in scripts by those of -oracle")
)

// Exec runs one command on the connection conn, which speaks RESP proto (2 or 3), and returns the
// raw replies. A connection keeps its protocol for the whole script; an unknown name means a new
// connection. Exec may keep args. The caller has read the reply before the next call. With args
// nil Exec returns what has arrived on the connection without a command, if anything: the late
// reply to a blocked command, or a message.
type Exec func(conn string, proto int, args [][]byte) (rawReply []byte)

// Dir runs every *.txt file of a directory as a subtest with the name of the file. newExec is called
// once per file and returns an Exec with empty state; it may use t.Cleanup. A directory without
// scripts is an error.
func Dir(t *testing.T, dir string, newExec func(t *testing.T) Exec) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if err != nil || len(files) == 0 {
		t.Fatalf("datadriven: no scripts in %s (%v)", dir, err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			var exec Exec
			if *flagOracle == "" {
				exec = newExec(t)
			}
			Run(t, file, exec)
		})
	}
}

// DirServer does what Dir does for scripts with commands that are not answered at once, which
// need a real server. newServer is called once per file and returns the address of a server, or
// the path of its socket; it may use t.Cleanup.
func DirServer(t *testing.T, dir string, newServer func(t *testing.T) (addr string)) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if err != nil || len(files) == 0 {
		t.Fatalf("datadriven: no scripts in %s (%v)", dir, err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			if *flagOracle != "" || *flagRewrite {
				Run(t, file, nil)
				return
			}
			RunServer(t, file, newServer(t))
		})
	}
}

// Run checks one script against exec or, with -oracle, against the real server. In the second
// case exec is not called and may be nil.
func Run(t *testing.T, path string, exec Exec) {
	t.Helper()
	switch {
	case *flagOracle != "":
		runOracle(t, path, *flagOracle, *flagRewrite)
	case *flagRewrite:
		t.Fatal("datadriven: -rewrite needs -oracle: expectations come from a real server")
	default:
		s := mustParse(t, path)
		if s.writer == "" {
			t.Fatalf("%s: no line \"# written by …\": have a real server write the replies with -oracle PROGRAM -rewrite", path)
		}
		report(t, s, s.run(execTarget{exec}))
	}
}

// RunServer checks one script against any server, over TCP or a Unix socket. All data of the
// server are deleted first. It ignores -oracle.
func RunServer(t *testing.T, path, addr string) {
	t.Helper()
	s := mustParse(t, path)
	srv, err := dialServer(addr)
	if err != nil {
		t.Fatal(err)
	}
	report(t, s, s.run(srv))
	if err := srv.close(); err != nil {
		t.Error(err)
	}
}

// Helper sees each command of a script and the server's replies, and returns the replies that count. It can execute elsewhere
// what a proxy has refused.
type Helper func(conn string, proto int, args [][]byte, reply []byte) []byte

// RunHelped does what RunServer does, with a helper, and returns what differs instead of failing the test. The configuration is not
// restored.
func RunHelped(t *testing.T, path, addr string, help Helper) error {
	t.Helper()
	s := mustParse(t, path)
	srv, err := dialServer(addr)
	if err != nil {
		t.Fatal(err)
	}
	var all []error
	for _, f := range s.runSlow(helped{srv, help}) {
		all = append(all, fmt.Errorf("%s:%d: %s", path, f.line, f.text))
	}
	srv.config = nil
	return errors.Join(append(all, srv.close())...)
}

func mustParse(t *testing.T, path string) *script {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s, err := parse(path, string(text))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func report(t *testing.T, s *script, faults []fault) {
	t.Helper()
	for _, f := range faults {
		t.Errorf("%s:%d: %s", s.path, f.line, f.text)
	}
}
