package server_test

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/resp"
	"kvorum/server/servertest"
)

// awaitDismissal writes until the server closes the connection. Each reply before that must have an error code.
func awaitDismissal(t *testing.T, writer *servertest.Conn, code string) {
	t.Helper()
	await(t, func() bool {
		_, _ = writer.Conn.Write(resp.AppendCommandStrings(nil, "SET", "k", "v")) // after an error the read fails, too
		v, err := writer.TryRead()
		if err == nil && !strings.HasPrefix(v.Text(), code) {
			t.Fatalf("the reply is %s, want %s", v.Text(), code)
		}
		return err != nil
	})
}

// Pipelined writes that were on their way at the failover must learn that they have changed nothing.
func TestDemotedMasterAnswersWritersBeforeItDismissesThem(t *testing.T) {
	t.Parallel()
	old := servertest.Start(t)
	sentinel, writer, began := dialAsSentinel(old), old.Dial(), time.Now()
	sentinel.Want("+OK", "REPLICAOF", "127.0.0.1", "0")
	awaitDismissal(t, writer, "-READONLY")
	if took := time.Since(began); took < 900*time.Millisecond {
		t.Errorf("the writer is dismissed after %v, want a second", took)
	}
}

// A server that loads refuses REPLICAOF, so CLIENT KILL is all that it hears of the failover.
func TestLoadingMasterDismissesWritersAfterTheKillOfASentinel(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	p := launch(t, dir, "--save", "")
	c := dial(t, dir)
	c.Want("+OK", "DEBUG", "POPULATE", "20000", "key", "100")
	c.Want("+OK", "SAVE")
	p.signal(t, syscall.SIGTERM)
	p.exit(t)

	launch(t, dir, "--save", "", "--key-load-delay", "100000")
	sentinel := dial(t, dir)
	awaitField(t, sentinel, "loading", "1")
	sentinel.Want("+OK", "CLIENT", "SETNAME", "sentinel-12345678-cmd")
	dial(t, dir).Do("SUBSCRIBE", "__sentinel__:hello")
	sentinel.Do("CLIENT", "KILL", "TYPE", "normal")
	awaitDismissal(t, dial(t, dir), "-LOADING")
}
