package frontend

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/certs"
	"kvorum/client"
	"kvorum/netloop"
)

const (
	// handshakeMax is the longest time that a client may take for its TLS handshake.
	// COMPAT: tls-handshake: Redis waits for ever, unless the directive timeout is set.
	handshakeMax = 10 * time.Second

	certsPollInterval = time.Second         // time between two checks whether files of certificates have changed
	endsSoon          = 30 * 24 * time.Hour // the log warns of a certificate that ends within this time
	warnAgain         = 24 * time.Hour      // time between two warnings
)

// tlsDirectives are the directives that readCertificates reads.
var tlsDirectives = []string{
	"tls-cert-file", "tls-key-file", "tls-key-file-pass", "tls-client-cert-file", "tls-client-key-file", "tls-client-key-file-pass",
	"tls-ca-cert-file", "tls-ca-cert-dir", "tls-auth-clients", "tls-replication", "tls-cluster", "tls-protocols", "tls-ciphers",
	"tls-ciphersuites", "tls-session-caching", "tls-session-cache-timeout",
}

// tlsFiles are the directives that name files of certificates and keys.
var tlsFiles = []string{"tls-cert-file", "tls-key-file", "tls-client-cert-file", "tls-client-key-file", "tls-ca-cert-file", "tls-ca-cert-dir"}

// encryption is how new connections are encrypted.
type encryption struct {
	*certs.Rules
	used                 bool      // the configuration has encrypted connections
	replication, cluster bool      // tls-replication and tls-cluster
	files                string    // state of tlsFiles just before they were read
	warned               time.Time // when the log was last told of certificates that end soon
}

// lacksClientAuth reports whether links need a client certificate, and the configured one is not valid as such. Until another server has
// asked for one, the others are taken to be configured like this one.
func (e *encryption) lacksClientAuth() bool {
	asked := e.Outgoing.Requested() || e.Server.ClientAuth != tls.NoClientCert
	needed := e.cluster || (e.replication && asked)
	return needed && e.Outgoing.LacksClientAuth()
}

// usesTLS reports whether the configuration has any encrypted connections.
func (s *Sockets) usesTLS() bool {
	return s.cfg.Int("tls-port") != 0 || s.cfg.Bool("tls-replication") || s.cfg.Bool("tls-cluster")
}

// readCertificates makes the certificates and rules for new connections from the configuration.
// After a failure, which it logs, the old ones stay and it returns false.
func (s *Sockets) readCertificates() bool {
	text := s.cfg.String
	made := &encryption{used: true, replication: s.cfg.Bool("tls-replication"), cluster: s.cfg.Bool("tls-cluster"), files: s.filesState()}
	var former *certs.Outgoing
	if e := s.encryption.Load(); e != nil {
		former = e.Outgoing
	}
	var err error
	made.Rules, err = certs.Load(&certs.Settings{
		CertFile: text("tls-cert-file"), KeyFile: text("tls-key-file"), KeyPass: text("tls-key-file-pass"),
		ClientCert: text("tls-client-cert-file"), ClientKey: text("tls-client-key-file"), ClientKeyPass: text("tls-client-key-file-pass"),
		CAFile: text("tls-ca-cert-file"), CADir: text("tls-ca-cert-dir"), Auth: certs.Auth(s.cfg.EnumBits("tls-auth-clients")),
		Links: made.replication || made.cluster, Protocols: text("tls-protocols"), Ciphers: text("tls-ciphers"), Ciphersuites: text("tls-ciphersuites"),
		Sessions: s.cfg.Bool("tls-session-caching"), SessionAge: time.Duration(s.cfg.Int("tls-session-cache-timeout")) * time.Second,
		Former: former,
	})
	if err != nil {
		s.log.Warningf("%s", err)
		return false
	}
	for _, doubt := range made.Doubts {
		s.log.Warningf("%s", doubt)
	}
	s.warnOfEnds(made, time.Now())
	s.encryption.Store(made)
	return true
}

// renewCertificates is the hook of tlsDirectives. Open connections keep their certificates.
func (s *Sockets) renewCertificates() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ready {
		return nil
	}
	if !s.usesTLS() {
		s.encryptNothing()
		return nil
	}
	if !s.readCertificates() {
		return errors.New(errCertificates)
	}
	return nil
}

// encryptNothing is called when new connections are no longer encrypted. Handshakes that have begun still need
// the rules.
func (s *Sockets) encryptNothing() {
	if e := s.encryption.Load(); e != nil {
		s.encryption.Store(&encryption{Rules: e.Rules})
	}
}

// warnOfEnds logs which certificates end soon or have ended, and one that is unfit for outgoing connections.
func (s *Sockets) warnOfEnds(e *encryption, now time.Time) {
	e.warned = now
	if e.lacksClientAuth() {
		s.log.Warningf("%s", e.Outgoing.Warning())
	}
	for _, end := range e.Ends {
		name := map[string]string{"server": "of the server", "client": "for connections to other servers", "ca": "of a CA"}[end.Kind]
		switch left := end.At.Sub(now); {
		case left <= 0:
			s.log.Warningf("The certificate %s (serial %s) expired on %s. TLS peers will reject it.", name, end.Serial, end.At.UTC().Format(time.DateTime))
		case left < endsSoon:
			s.log.Warningf("The certificate %s (serial %s) expires in %d days, on %s.", name, end.Serial, left/(24*time.Hour), end.At.UTC().Format(time.DateTime))
		}
	}
}

// filesState returns a text that changes when one of tlsFiles does.
func (s *Sockets) filesState() string {
	var b strings.Builder
	for _, name := range tlsFiles {
		path := s.cfg.String(name)
		if path == "" {
			continue
		}
		if info, err := os.Stat(path); err == nil {
			fmt.Fprintf(&b, "%s %d %d\n", path, info.ModTime().UnixNano(), info.Size())
		} else {
			fmt.Fprintf(&b, "%s: %s\n", path, err)
		}
	}
	return b.String()
}

// RefreshCertificates reads the files of certificates again after they have changed, and warns once a day of
// certificates that end soon. One goroutine has to call it about once a second. renewed is called, with the lock of the
// configuration, when there are new certificates.
// COMPAT: tls-renewal: Redis reads them again only after CONFIG SET.
func (f *Frontend) RefreshCertificates(now time.Time, renewed func()) {
	s := &f.Sockets
	if !s.encrypts() || now.Sub(s.checkedAt) < certsPollInterval {
		return
	}
	s.checkedAt = now
	f.ConfigMu.Lock()
	defer f.ConfigMu.Unlock()
	before := s.encryption.Load()
	s.refreshCertificates(now)
	if s.encryption.Load() != before {
		renewed()
	}
}

// refreshCertificates does the work of RefreshCertificates. The caller holds the lock of the configuration.
func (s *Sockets) refreshCertificates(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.encryption.Load()
	if !e.used {
		return
	}
	if now.Sub(e.warned) > warnAgain {
		s.warnOfEnds(e, now)
	}
	state, last := s.filesState(), s.lastFiles
	s.lastFiles = state
	if state == e.files || state != last {
		return // somebody may be replacing the files one after the other: they must stay as they are for one check
	}
	if s.readCertificates() {
		s.log.Noticef("TLS certificate files have changed: new connections use the new certificates.")
		return
	}
	s.log.Warningf("TLS certificate files have changed and cannot be loaded: new connections use the old certificates.")
	e.files = state
}

// encrypts reports whether there are certificates in use.
func (s *Sockets) encrypts() bool {
	e := s.encryption.Load()
	return e != nil && e.used
}

// Certificates returns when the certificates in use end; nothing if there are none. Any goroutine.
func (s *Sockets) Certificates() []certs.End {
	if s.encrypts() {
		return s.encryption.Load().Ends
	}
	return nil
}

// UnfitClientCertificate returns the certificate for links if it lacks a clientAuth that they need, and otherwise nil. Any goroutine.
func (s *Sockets) UnfitClientCertificate() *certs.Outgoing {
	if e := s.encryption.Load(); e != nil && e.lacksClientAuth() {
		return e.Outgoing
	}
	return nil
}

// listenerTLS returns the settings of the sockets of tls-port.
func (f *Frontend) listenerTLS() *netloop.TLS {
	return &netloop.TLS{
		Config: func() *tls.Config { return f.Sockets.encryption.Load().Server }, Timeout: handshakeMax,
		Admit: f.admitHandshake, EvictAfter: func() time.Duration { return stalledAfter }, Failed: f.handshakeFailed,
	}
}

// LinkTLS returns the settings for connections to masters, and to all that a Sentinel watches; nil if they
// are not to be encrypted. Any goroutine.
func (s *Sockets) LinkTLS() *tls.Config {
	if e := s.encryption.Load(); e != nil && e.replication {
		return e.Client
	}
	return nil
}

// EncryptLink encrypts conn, which was made to a master at host, if tls-replication says so. After an
// error conn is closed. Any goroutine.
func (s *Sockets) EncryptLink(ctx context.Context, conn net.Conn, host string) (net.Conn, error) {
	if config := s.LinkTLS(); config != nil {
		return client.Encrypt(ctx, conn, config, host)
	}
	return conn, nil
}

// EncryptBus encrypts conn, which was made to another node of the cluster at host, if tls-cluster says so.
// After an error, which it logs, conn is closed. Any goroutine.
func (f *Frontend) EncryptBus(ctx context.Context, conn net.Conn, host string) (net.Conn, error) {
	e := f.Sockets.encryption.Load()
	if e == nil || !e.cluster {
		return conn, nil
	}
	remote := conn.RemoteAddr()
	conn, err := client.Encrypt(ctx, conn, e.Client, host)
	if err != nil && f.mayLog(&f.lastHandshakeMs, acceptLogMs) {
		f.Log.Warningf("Error establishing TLS with the node at %s: %s", remote, logx.Cause(err))
	}
	return conn, err
}

// EncryptAccepted does what EncryptBus does for a connection that another node has made.
func (f *Frontend) EncryptAccepted(ctx context.Context, conn net.Conn) (net.Conn, error) {
	e := f.Sockets.encryption.Load()
	if e == nil || !e.cluster {
		return conn, nil
	}
	remote := conn.RemoteAddr()
	conn, err := client.EncryptAccepted(ctx, conn, e.Peer)
	if err != nil {
		f.logHandshake(errors.Is(err, io.EOF), "Error accepting cluster node connection from %s: %s", remote, handshakeProblem(err))
	}
	return conn, err
}

// tlsRecord is the first byte of a client that begins with TLS. No request begins with it.
const tlsRecord = 0x16

// beginsTLS reports whether the first input of a client, which begins with tlsRecord, is TLS.
func (cl *Client) beginsTLS(in []byte) bool {
	return cl.Commands == 0 && len(in) > 1 && in[1] == 3 // the major number of all versions of TLS
}

// hearOther takes input that is no request, and returns how many bytes of it are done with: what a client
// says in a dialogue, or TLS at a port without it. With TLS the connection is closed, since both sides would
// wait for each other.
// COMPAT: tls-handshake: Redis waits.
func (f *Frontend) hearOther(cl *Client, in []byte) int {
	if cl.Dialogue != nil {
		return cl.Dialogue.Hear(in)
	}
	if f.mayLog(&f.lastHandshakeMs, acceptLogMs) {
		f.Log.Warningf("Closed a client that started a TLS handshake on a non-TLS port (addr=%s laddr=%s)", cl.Conn.RemoteAddr(), cl.Conn.LocalAddr())
	}
	cl.Conn.Close()
	return len(in)
}

// admitHandshake reports whether maxclients leaves room for a client that is about to begin its
// handshake. handshakes is the number of those in progress with this one.
func (f *Frontend) admitHandshake(handshakes int) bool {
	allowed := max(f.maxClients.Load()-f.clients.Load(), 0) + reserveHandshakes // a server can introduce itself only after its handshake
	if int64(handshakes) <= allowed {
		return true
	}
	f.stats.rejected.Add(1)
	return false
}

// handshakeFailed logs why a client could not connect with TLS.
func (f *Frontend) handshakeFailed(err error, remote, local string) {
	hungUp := errors.As(err, new(netloop.NoHelloError))
	f.logHandshake(hungUp, "Error accepting a client connection: %s (addr=%s laddr=%s)", handshakeProblem(err), remote, local)
}

// logHandshake warns of a failed handshake, unless the other side has only connected and hung up, as the probes of fast failover do.
// COMPAT: accept-errors: at most one warning per acceptLogMs.
func (f *Frontend) logHandshake(hungUp bool, format string, args ...any) {
	if hungUp {
		f.Log.Verbosef(format, args...)
	} else if f.mayLog(&f.lastHandshakeMs, acceptLogMs) {
		f.Log.Warningf(format, args...)
	}
}

// handshakeProblem returns the log text for an error of a handshake. A client that refuses the
// server's certificate may say so before it has the keys, and crypto/tls takes this for a damaged
// message.
func handshakeProblem(err error) string {
	text := logx.Cause(err).Error()
	if strings.HasSuffix(text, "bad record MAC") {
		return text + ", perhaps because the client does not trust the certificate"
	}
	return text
}
