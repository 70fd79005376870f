package restore_test

import (
	"net"
	"os"
	"os/exec"
	"testing"

	"kvorum/programs/restore"
	"kvorum/server/servertest"
)

func TestServerOfAnEarlierRestoreIsFound(t *testing.T) {
	b := newBox(t, "")
	b.write("empty.rdb", emptyRDB)
	b.want("empty.rdb", 0, "The server runs")
	defer b.end()
	if pid, _ := restore.ServerIn(b.dir); pid == 0 {
		t.Error("no server is found")
	}
}

func TestServerWithAnotherAddressThanItsFileIsFound(t *testing.T) {
	b := newBox(t, "")
	b.write("empty.rdb", emptyRDB)
	out, err := exec.Command(os.Args[0], "server", b.conf, "--daemonize", "yes", "--unixsocket", b.dir+"/other", "--pidfile", b.dir+"/other.pid").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	conn, err := net.Dial("unix", b.dir+"/other")
	if err != nil {
		t.Fatal(err)
	}
	c := servertest.NewConn(t, conn)
	defer func() {
		c.Send("SHUTDOWN", "NOSAVE")
		c.WantClosed()
	}()
	b.want("empty.rdb", 1, `a server still runs in .*, process \d+\), and no file was changed`)
	b.want("empty.rdb", 0, "The server runs", "--shared-dir")
	b.end()
	b.write("dump-6380.rdb", emptyRDB)
	b.want("empty.rdb", 0, `(?s)is taken for the owner of dump-6380.rdb.*The server runs`)
	b.end()
}
