package server_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/frontend"
	"kvorum/internal/wait"
	"kvorum/server/servertest"
)

var peerUsers = []string{
	"user replica on >r +psync +replconf +ping +info",
	"user sentinel on >s &* +ping +info +subscribe +publish +slaveof +client|setname",
	"user app on >a ~* +@all -@admin",
}

func TestOnlyReplicasAndSentinelsPassMaxclients(t *testing.T) {
	t.Parallel()
	admin := servertest.Start(t, append(peerUsers, "maxclients 1")...).Dial()
	address := fmt.Sprint("127.0.0.1:", listenSomewhere(t, admin, "127.0.0.1"))
	admin.Want("+OK", "CONFIG", "SET", "requirepass", "secret")
	var last *servertest.Conn
	introduce := func(requests string) string {
		last = servertest.Dial(t, address)
		last.Write([]byte(strings.ReplaceAll(requests, ";", "\r\n")))
		reply := last.Read()
		return reply.Text()
	}

	for _, requests := range []string{
		"", "PING;", "*x;", "AUTH secret;", "AUTH secret;GET k;", "AUTH secret;CLIENT SETNAME app;", "AUTH replica r;REPLC",
		"REPLCONF capa eof;", "AUTH app a;REPLCONF capa eof;", "AUTH app a;CLIENT SETNAME sentinel-1-cmd;", "AUTH sentinel s;REPLCONF capa eof;",
	} {
		if reply := introduce(requests); reply != frontend.ErrMaxClients {
			t.Errorf("%q has got %s", requests, reply)
		}
		last.WantClosed()
	}
	// From here on attempts are repeated, because a probation can expire on an overloaded machine.
	wait.For(t, "a wrong password is refused and logged", func() bool {
		return introduce("AUTH replica wrong;REPLCONF capa eof;") == frontend.ErrMaxClients && admin.Info("acl_access_denied_auth") != "0"
	})

	peers := []string{"AUTH replica r;REPLCONF capa eof;", "AUTH sentinel s;CLIENT SETNAME sentinel-1-cmd;", "AUTH secret;REPLCONF capa eof;"}
	for i := range 32 {
		wait.For(t, "a peer enters", func() bool { return introduce(peers[i%len(peers)]) == "+OK" })
		last.Read()
		last.Want("+PONG", "PING")
	}
	admitted := last
	if reply := introduce(peers[0]); reply != frontend.ErrMaxClients {
		t.Errorf("the reserve has no bound: %s", reply)
	}
	admitted.Close()
	wait.For(t, "a closed connection makes room", func() bool { return introduce(peers[0]) == "+OK" })
}

func TestReplicaAndSentinelReachAFullMaster(t *testing.T) {
	t.Parallel()
	for _, secure := range []string{"no", "yes"} {
		t.Run("tls="+secure, func(t *testing.T) {
			t.Parallel()
			lines := append(tlsLines(certstest.New(t)), "tls-replication "+secure)
			master := servertest.Start(t, slices.Concat(lines, peerUsers, []string{"maxclients 1", noSyncDelay})...).Dial()
			port := listenSomewhere(t, master, "127.0.0.1")
			if secure == "yes" {
				port = tlsPort(t, master)
			}
			master.Want("+OK", "CONFIG", "SET", "requirepass", "secret")

			replica := servertest.Start(t, append(lines, "masteruser replica", "masterauth r")...).Dial()
			replica.Want("+OK", "REPLICAOF", "127.0.0.1", strconv.Itoa(port))
			awaitInfo(t, replica, "master_link_status", "up")

			servertest.StartSentinel(t, append(lines, fmt.Sprintf("sentinel monitor m 127.0.0.1 %d 2", port), "sentinel auth-user m sentinel", "sentinel auth-pass m s")...)
			wait.For(t, "both links of the Sentinel", func() bool { return strings.Count(master.Str("CLIENT", "LIST"), "name=sentinel-") == 2 })
		})
	}
}
