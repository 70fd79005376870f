package server_test

import (
	"io"
	"net"
	"strconv"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// A server becomes a replica while MIGRATE waits for a server that does not answer, over a new connection and
// over one that was used before. It does not wait for the timeout, which is longer than the test may take, and
// the keys stay.
func TestNewRoleDoesNotWaitForMigrate(t *testing.T) {
	t.Parallel()
	for _, used := range []bool{false, true} {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		asked := make(chan struct{}, 1)
		go func() {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			if used {
				io.WriteString(conn, "+OK\r\n+OK\r\n") // to SELECT and RESTORE of the first MIGRATE
			}
			buf := make([]byte, 1<<10)
			for seen := ""; err == nil; {
				var n int
				n, err = conn.Read(buf)
				seen += string(buf[:n])
				if strings.Contains(seen, "waits") {
					asked <- struct{}{}
					seen = ""
				}
			}
		}()
		in := servertest.Start(t)
		c, admin := in.Dial(), in.Dial()
		c.Want("+OK", "MSET", "first", "1", "waits", "1")
		migrate := []string{"MIGRATE", "127.0.0.1", strconv.Itoa(ln.Addr().(*net.TCPAddr).Port), "first", "0", "600000"}
		if used {
			c.Want("+OK", migrate...)
		}
		migrate[3] = "waits"
		c.Send(migrate...)
		<-asked
		admin.Want("+OK", "REPLICAOF", "127.0.0.1", "1")
		if v := c.Read(); !strings.HasPrefix(v.Text(), "-IOERR ") {
			t.Errorf("MIGRATE replies %s", v.Text())
		}
		admin.Want(":1", "EXISTS", "waits")
	}
}
