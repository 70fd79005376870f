package admin

import (
	"io"
	"net"
	"testing"
	"time"

	"kvorum/admin/wire"
	"kvorum/client"
)

func TestSaveOutwaitsARewrite(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	go func() {
		defer far.Close()
		for _, reply := range []string{
			"-ERR Another child process is active (AOF?): can't BGSAVE right now.", "+rdb_last_bgsave_status:ok",
			"+Background saving started", "+rdb_bgsave_in_progress:1", "+rdb_last_bgsave_status:err",
		} {
			_, _ = far.Read(make([]byte, 100)) // Save reports a broken pipe
			_, _ = io.WriteString(far, reply+"\r\n")
		}
	}()
	c := &wire.Conn{Conn: client.New(near, time.Minute)}
	if failed, err := c.Save(); !failed || err != nil {
		t.Fatalf("%v, %v: not the outcome of its own snapshot", failed, err)
	}
}
