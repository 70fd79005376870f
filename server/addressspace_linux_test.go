package server_test

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"kvorum/data/mem"
)

// A server with a limited address space starts, logs how much data it can hold, and names the
// limit when the data need more.
func TestLimitedAddressSpace(t *testing.T) {
	t.Parallel()
	if size, _ := mem.RangeBytes(); size < 1<<40 {
		t.Skip("needs 1 TB of address space outside Go's heap: ulimit -v is set here, or this build keeps data in Go's heap")
	}
	dir := shortDir(t)
	// A test binary has threads of the C library, whose stacks take address space too.
	cmd := exec.Command("sh", "-c", `ulimit -s 256 && ulimit -v 2000000 && exec "$0" --port 0 --unixsocket s --save "" --crash-log-enabled no`, os.Args[0])
	cmd.Env = append(os.Environ(), asServer+"=1", "MALLOC_ARENA_MAX=1")
	cmd.Dir = dir
	p := startCommand(t, cmd)
	awaitLog(t, p.stdout.Text, `The address space of this process is limited \(ulimit -v.*so there is room for \d+ MB of data(?s:.*)`+readyLine)
	conn, err := net.Dial("unix", dir+"/s")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const size, countMax = 1 << 20, 1 << 12
	value, reply := strings.Repeat("v", size), make([]byte, len("+OK\r\n"))
	for n := 0; n < countMax && err == nil; n++ { // an error means that the server has ended
		if _, err = fmt.Fprintf(conn, "*3\r\n$3\r\nSET\r\n$4\r\n%04d\r\n$%d\r\n%s\r\n", n, size, value); err == nil {
			_, err = io.ReadFull(conn, reply)
		}
	}
	p.exit(t)
	awaitLog(t, func() string { return p.stdout.Text() + p.stderr.Text() }, `out of memory: .*ulimit -v, the limit of address space, is 2000000 kB`)
}
