package proxy

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/certs"
	kvclient "kvorum/client"
	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/talk"
)

// wantInfo expects fields of INFO, each as NAME:VALUE. An empty value stands for a missing field.
func (c client) wantInfo(fields ...string) {
	c.T.Helper()
	v, err := c.Do("INFO")
	must(c.T.(*testing.T), err)
	info := kvclient.ParseInfo(string(v.Str))
	for _, field := range fields {
		if name, want, _ := strings.Cut(field, ":"); info[name] != want {
			c.T.Errorf("%s is %q, want %q", name, info[name], want)
		}
	}
}

func TestOwnErrorsAreCountedOnceAndLoggedRarely(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users")
	must(t, os.WriteFile(file, []byte("user default off\nuser shop on >right ~* +@all -keys\nuser few on >right ~few:* +@all\n"), 0o600))
	d := behindCluster(t, cluster.Start(t, "k", ""), longTimeout, "aclfile: "+file)
	c := d.client(t)
	c.Await("GET hidden", "NOAUTH")
	c.Await("AUTH shop hidden", "WRONGPASS")
	c.Want("AUTH few right", "OK")
	c.Await("GET hidden", "NOPERM")
	c.Want("AUTH shop right", "OK")
	c.Await("KEYS hidden", "NOPERM")
	c.Await("NOSUCH hidden", "ERR unknown command")
	for range 3 {
		c.Want("MULTI", "OK")
		c.Want("SET a hidden", "QUEUED")
		c.Await("SET b hidden", "CROSSSLOT")
		c.Await("EXEC", "EXECABORT")
	}
	c.Want("MULTI", "OK")
	c.Want("CLIENT NO-EVICT hidden", "QUEUED")
	c.Await("EXEC", "ERR syntax")
	c.Want("SET a hidden", "OK")
	c.Await("LPOP a", "WRONGTYPE")    // a server's error
	c.Await("BLPOP a 1", "WRONGTYPE") // a server's error that a job passes on

	c.wantInfo("errorstat_CROSSSLOT:count=3", "errorstat_EXECABORT:count=3", "errorstat_NOPERM:count=2", "errorstat_NOAUTH:count=1",
		"errorstat_WRONGPASS:count=1", "errorstat_WRONGTYPE:count=2", "proxy_error_replies:12",
		"acl_access_denied_auth:1", "acl_access_denied_cmd:1", "acl_access_denied_key:1", "proxy_last_noauth:", "proxy_last_wrongpass:")
	c.wantInfo(fmt.Sprint("total_error_replies:", 12+kvclient.ParseInfo(string(talk.Dial(t, d.masters[0]).Must("INFO").Str)).Number("total_error_replies")))

	awaitLog(t, d.log, "replied EXECABORT to EXEC")
	log := d.log.Text()
	if strings.Count(log, `replied CROSSSLOT to SET of user "shop"`) != 1 || !strings.Contains(log, `WRONGPASS to AUTH of user "shop"`) || strings.Contains(log, "hidden") {
		t.Errorf("the log:\n%s", log)
	}
}

func TestLoginThatAServerRefusesIsCountedOnce(t *testing.T) {
	t.Parallel()
	d := behindCluster(t, cluster.Start(t, "k", ""), longTimeout, "client_auth: servers")
	d.client(t).Await("AUTH nobody wrong", "WRONGPASS")
	c := d.client(t)
	c.wantInfo("errorstat_WRONGPASS:count=1", "acl_access_denied_auth:1", "proxy_error_replies:0", "last_wrongpass:")
	c.Await("INFO proxy", "proxy_last_wrongpass:seconds_ago=")
}

func TestErrorsForADeadServerAreCounted(t *testing.T) {
	t.Parallel()
	dead := servers(t, 2)
	sock, _ := start(t, pool{dead, []string{longTimeout}})
	for _, s := range dead {
		must(t, s.Kill())
	}
	c := clientOn(t, connect(t, sock))
	for _, request := range []string{"GET a", "MGET a b c 1 22 333", "DBSIZE"} {
		c.Await(request, "ERR")
	}
	c.wantInfo("errorstat_ERR:count=3", "total_error_replies:3")
}

func TestFailedHandshakesAreWarningsButHealthChecksAreNot(t *testing.T) {
	t.Parallel()
	dir, address := t.TempDir(), fmt.Sprint("127.0.0.1:", peer.ReservePort(t))
	must(t, certs.Create(dir))
	all := servers(t, 1)
	r := startChangeable(t, all)
	r.reload(poolText("secure", address, all, "tls_cert_file: "+dir+"/"+certs.CreatedCert, "tls_key_file: "+dir+"/"+certs.CreatedKey), reloaded)
	for _, sent := range []string{"", "", "", "PING\r\n", "PING\r\n"} {
		conn, err := net.Dial("tcp", address)
		must(t, err)
		io.WriteString(conn, sent)
		conn.(*net.TCPConn).CloseWrite()
		io.Copy(io.Discard, conn) // until the proxy has given the handshake up
		conn.Close()
	}
	awaitLog(t, r.log, "does not look like a TLS handshake (1 of this kind")
	if log := r.log.Text(); strings.Count(log, "of this kind") != 1 {
		t.Errorf("the log:\n%s", log)
	}
}
