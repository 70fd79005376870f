package server_test

import (
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// A replica sends a client with CLIENT CAPA redirect to its master. The replies are those of Valkey 9.1.
func TestReplicaRedirectsCapableClients(t *testing.T) {
	m := newScripted(t)
	c := servertest.Start(t, "replicaof 127.0.0.1 "+m.port()).Dial()
	redirect := "-REDIRECT 127.0.0.1:" + m.port()
	c.Want("-READONLY You can't write against a read only replica.", "SET", "k", "v")
	c.Want("+OK", "CLIENT", "CAPA", "other", "redirect")
	c.Want(redirect, "SET", "k", "v")
	c.Want(redirect, "EXISTS", "k")
	c.Want("+PONG", "PING")
	c.Want("+OK", "READONLY")
	c.Want(":0", "EXISTS", "k")
	c.Want("+OK", "MULTI")
	c.Want(redirect, "SET", "k", "v")
	c.Want("-EXECABORT Transaction discarded because of previous errors.", "EXEC")

	c.Want("+OK", "REPLICAOF", "NO", "ONE")
	c.Want("+OK", "MULTI")
	c.Want("+QUEUED", "SET", "k", "v")
	c.Want("*1\n  +OK", "EXEC")
}

func TestAnnouncedVersion(t *testing.T) {
	c := servertest.Start(t).Dial()
	wantInfo(t, c, map[string]string{"redis_version": "7.2.4"})
	c.Want("+OK", "CONFIG", "SET", "announce-version", "7.4.0")
	wantInfo(t, c, map[string]string{"redis_version": "7.4.0"})
	if hello := c.Do("HELLO"); !strings.Contains(hello, `"7.4.0"`) {
		t.Errorf("HELLO: %s", hello)
	}
	if reply := c.Do("CONFIG", "SET", "announce-version", "7.4"); !strings.Contains(reply, "three numbers") {
		t.Errorf("a version that clients cannot parse: %s", reply)
	}
}
