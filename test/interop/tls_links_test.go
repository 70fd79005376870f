package interop

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/certs/certstest"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// startSecure starts a server that others reach only with TLS.
func startSecure(t *testing.T, run starter, a *certstest.Authority, args ...string) *server {
	t.Helper()
	n := &server{port: peer.ReservePort(t)}
	n.Server = run(t, append(append(peer.SecureArgs(a, n.port), "--bind", "127.0.0.1", "--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1"), args...)...)
	n.dial(t)
	return n
}

// Masters and replicas of both kinds find each other with TLS alone: the data, the stream, and the keys
// that MIGRATE sends.
func TestLinksWithTLS(t *testing.T) {
	t.Parallel()
	for name, run := range map[string][2]starter{
		"ours follows ours":   {peer.StartKvorum, peer.StartKvorum},
		"ours follows theirs": {peer.StartOracle, peer.StartKvorum},
		"theirs follows ours": {peer.StartKvorum, peer.StartOracle},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := certstest.New(t)
			master, replica := startSecure(t, run[0], a), startSecure(t, run[1], a)
			master.do(t, "SET", "big", strings.Repeat("x", 3_000_000))
			replica.follow(t, master.port)
			for i := range 100 {
				master.do(t, "SET", "k"+strconv.Itoa(i), strings.Repeat("v", i*100))
			}
			inStep(t, master, replica)
			if slave := master.info(t, "slave0"); !strings.Contains(slave, fmt.Sprintf("port=%d,", replica.port)) {
				t.Errorf("the master shows %q, not port %d", slave, replica.port)
			}
			replica.do(t, "REPLICAOF", "NO", "ONE")
			replica.do(t, "SET", "moved", "v")
			if reply := replica.do(t, "MIGRATE", "127.0.0.1", strconv.Itoa(master.port), "moved", "0", "20000"); reply != "OK" {
				t.Fatalf("MIGRATE: %s\n%s", reply, replica.Log())
			}
			if have := master.do(t, "GET", "moved"); have != "v" {
				t.Errorf("GET moved: %q", have)
			}
		})
	}
}

// A promoted server asks its peers about its role before it listens. Without TLS they could not answer, and masterauth would be exposed.
func TestStartingServerAsksItsPeersWithTLS(t *testing.T) {
	t.Parallel()
	a := certstest.New(t)
	old := startSecure(t, peer.StartKvorum, a, withRDB...)
	promoted := startSecure(t, peer.StartKvorum, a, slices.Concat(withRDB, []string{"--replicaof", "127.0.0.1", strconv.Itoa(old.port)})...)
	promoted.await(t, "master_link_status", "up")
	old.addKeys(t, "k", 10, 10)
	inStep(t, old, promoted)
	old.replies(t, "OK", "FAILOVER")
	old.await(t, "master_link_status", "up")
	promoted.replies(t, "OK", "SAVE")
	noError(t, promoted.Kill())
	noError(t, old.Kill())

	listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(old.port))
	noError(t, err)
	defer listener.Close()
	noError(t, listener.(*net.TCPListener).SetDeadline(time.Now().Add(time.Minute)))
	noError(t, promoted.LaunchAgainWith("--masterauth", "sesame"))
	conn, err := listener.Accept()
	noError(t, err)
	defer conn.Close()
	first := make([]byte, 64)
	n, err := conn.Read(first)
	noError(t, err)
	const handshakeRecord = 0x16
	if first[0] != handshakeRecord {
		t.Errorf("the first connection begins with %q, not with a TLS handshake", first[:n])
	}
	noError(t, promoted.Kill())
}

// A replica with a wrong certificate does not come in, and both logs say why. When it gets the right one
// it follows.
func TestWrongCertificatesOfReplicas(t *testing.T) {
	t.Parallel()
	a, stranger := certstest.New(t), certstest.New(t)
	good := a.Both("good")
	for name, test := range map[string]struct {
		shown certstest.Pair
		why   string
	}{
		"from a stranger": {stranger.Both("x"), "certificate signed by unknown authority"},
		"expired":         {a.Expired("y"), "certificate has expired"},
		"for servers":     {a.Server("z"), "certificate specifies an incompatible key usage"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			master := startSecure(t, peer.StartKvorum, a)
			replica := startSecure(t, peer.StartKvorum, a, "--tls-client-cert-file", test.shown.Cert, "--tls-client-key-file", test.shown.Key,
				"--replicaof", "127.0.0.1 "+strconv.Itoa(master.port))
			awaitLog(t, master, test.why)
			awaitLog(t, replica, "tls: ")
			replica.do(t, "CONFIG", "SET", "tls-client-cert-file", good.Cert, "tls-client-key-file", good.Key)
			replica.await(t, "master_link_status", "up")
		})
	}
}

// Certificates are replaced on the disk while clients work: none of them loses its connection, and new ones
// see the new certificate.
func TestCertificatesAreReplacedUnderLoad(t *testing.T) {
	t.Parallel()
	a := certstest.New(t)
	s := startTLS(t, a, peer.StartKvorum)
	shown := func() string {
		conn, err := tls.Dial("tcp", "127.0.0.1:"+strconv.Itoa(s.port), s.tls)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].Subject.CommonName
	}
	var stop atomic.Bool
	done := make(chan error)
	const clients = 8
	for range clients {
		conn, err := tls.Dial("tcp", "127.0.0.1:"+strconv.Itoa(s.port), s.tls)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		go func() {
			b := make([]byte, 7)
			var err error
			for !stop.Load() && err == nil {
				if _, err = conn.Write([]byte("PING\r\n")); err == nil {
					_, err = conn.Read(b)
				}
			}
			done <- err
		}()
	}
	for turn := range 3 {
		name := "next" + strconv.Itoa(turn)
		a.Replace("server", a.Server(name))
		wait.For(t, "the server shows the new certificate", func() bool { return shown() == name }, func() { t.Log(s.srv.Log()) })
	}
	stop.Store(true)
	for range clients {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}
