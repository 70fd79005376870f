package server_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// Redis cannot load the files of rdb-version 80, so its replicas get another version.
func TestRedisReplicaGetsNoValkeySnapshot(t *testing.T) {
	r := dialReplica(t, servertest.Start(t, "rdb-version 80", "repl-diskless-sync-delay 0"), "capa psync2")
	fmt.Fprint(r.conn, "PSYNC ? -1\r\n")
	if _, err := r.in.ReadString('$'); err != nil {
		t.Fatal(err)
	}
	if _, err := r.in.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	magic := make([]byte, len("REDIS0010"))
	if _, err := io.ReadFull(r.in, magic); err != nil || string(magic) != "REDIS0010" {
		t.Errorf("%q, %v", magic, err)
	}
}

// The stream of Redis 8 reaches a Valkey sub-replica unchanged.
func TestSubReplicaOfTheOtherProductIsLogged(t *testing.T) {
	s, m := servertest.Start(t), newScripted(t)
	c := s.Dial()
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.shakeHands()
	payload := payloadWith("\xfa\x09redis-ver\x058.8.0")
	m.answer("PSYNC ? -1", fmt.Sprintf("+FULLRESYNC %s 0\r\n$%d\r\n%s", masterReplID, len(payload), payload))
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	r := dialReplica(t, s, "capa psync2")
	fmt.Fprint(r.conn, "REPLCONF version 9.1.0\r\n")
	r.expect("-ERR")
	fmt.Fprint(r.conn, "PSYNC ? -1\r\n")
	await(t, func() bool { return strings.Contains(s.Log.String(), "master (version 8.8) unchanged") })
}
