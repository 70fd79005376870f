package peer

import (
	"fmt"
	"os/exec"
	"regexp"
	"testing"

	"kvorum/internal/child"
)

// ReservePort returns a TCP port of 127.0.0.1 that no other program gets until the test ends. A
// server can listen there, also after a restart. It is for tests of client libraries whose defaults
// need a host and a port.
func ReservePort(t testing.TB) int {
	t.Helper()
	port, release, err := child.ReservePort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := release(); err != nil {
			t.Error(err)
		}
	})
	return port
}

var portInUse = regexp.MustCompile(`:(\d+): bind: Address already in use`)

// holdersOfPort lists the sockets and processes at the port that a server's log calls in use; "" if there is no such line. A reserved
// port can only be taken by a program that names it without having reserved it, and nothing else in the failed test says which one.
func holdersOfPort(log string) string {
	match := portInUse.FindStringSubmatch(log)
	if match == nil {
		return ""
	}
	out, err := exec.Command("ss", "--tcp", "--all", "--numeric", "--processes", "sport = :"+match[1]).CombinedOutput()
	if err != nil {
		return fmt.Sprintf("ss cannot list the sockets at port %s: %v\n%s", match[1], err, out)
	}
	return fmt.Sprintf("sockets at port %s:\n%s", match[1], out)
}
