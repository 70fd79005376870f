// Package reach connects the dashboard with servers, as its own account or as a person.
//
//	Dial ─► Conn ─┬─ Do     one request; an error reply is a *client.ReplyError
//	              ├─ Batch  several requests at once
//	              └─ Skim   one request, of whose reply only the beginning is kept
//
// R1: a connection ends with the context that it was made with. R2: every wait and every reply has a limit.
//
// A Conn belongs to one goroutine. The package must not choose servers or accounts.
package reach

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/admin/text"
	"kvorum/client"
	"kvorum/resp"
)

const (
	dialMax       = 10 * time.Second
	answerMax     = 30 * time.Second
	replyBytesMax = 64 << 20 // memory of all replies to one Batch together
	togetherMax   = 16       // servers that Each works on at the same time
)

// Conn is a connection to a server.
type Conn struct {
	Address     string
	Certificate *x509.Certificate // the server's; nil without TLS

	conn    *client.Conn
	replies replyReader
	unwatch func() bool // after this call the end of the context no longer closes the connection
}

// ErrTooLarge says that a reply has exceeded its Budget. The connection is closed then.
var ErrTooLarge error = tooLarge{}

type tooLarge struct{}

func (e tooLarge) Error() string { return e.Unwrap().Error() }
func (tooLarge) Unwrap() error   { return text.Say("error.large") }

// Silence says that a server cannot be reached, or has not answered.
type Silence struct {
	Address, Reason string
	TimedOut        bool
	InLogin         bool // the server has accepted the connection, and has not answered the login
	Expired         bool // the server runs, but its certificate or that of its CA has expired
	Untrusted       bool // the server runs, but no trusted CA has signed its certificate
}

// Error names the server and the reason.
func (s *Silence) Error() string { return s.Unwrap().Error() }

// Unwrap returns the error as a sentence of the dictionaries.
func (s *Silence) Unwrap() error { return text.Say("error.silent", s.Address, s.Reason) }

func silence(address string, err error) error {
	s := &Silence{Address: address, Reason: client.Reason(err), TimedOut: client.IsTimeout(err)}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		s.Expired = invalid.Reason == x509.Expired && time.Now().After(invalid.Cert.NotAfter) // the same reason means "not valid yet"
	}
	_, s.Untrusted = errors.AsType[x509.UnknownAuthorityError](err)
	return s
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9_:][A-Za-z0-9_.:%-]{0,252}$`)

// Join returns HOST:PORT, or "" if the two are no address. Servers pass on whatever others have announced as their address.
func Join(host, port string) string {
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || !hostName.MatchString(host) {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// At is Join for a port that is a number.
func At(host string, port int) string { return Join(host, strconv.Itoa(port)) }

// Split returns the host and the port of an address. An IPv6 address may lack its brackets.
func Split(address string) (host, port string) {
	colon := strings.LastIndexByte(address, ':')
	return strings.Trim(address[:max(colon, 0)], "[]"), address[colon+1:]
}

// Dial connects to HOST:PORT and logs in. Errors: *Silence, *client.ReplyError.
func Dial(ctx context.Context, address string, login client.Dialer) (*Conn, error) {
	c, err := DialWithin(ctx, address, login, dialMax)
	if err == nil {
		c.SetTimeout(answerMax)
	}
	return c, err
}

// DialWithin does what Dial does, with one limit for the connecting and for each later wait.
func DialWithin(ctx context.Context, address string, login client.Dialer, limit time.Duration) (*Conn, error) {
	host, port := Split(address)
	if Join(host, port) == "" {
		return nil, &Silence{Address: address, Reason: "No address is known"}
	}
	number, _ := strconv.Atoi(port) // Join has checked the port
	login.Timeout = limit
	socket, err := login.Connect(ctx, client.Address(host, number))
	if err != nil {
		return nil, silence(address, err)
	}
	c := &Conn{Address: address, conn: client.New(socket, limit)}
	if secure, ok := socket.(interface{ ConnectionState() tls.ConnectionState }); ok {
		c.Certificate = secure.ConnectionState().PeerCertificates[0]
	}
	c.replies.in = bufio.NewReader(c.conn.Rest())
	c.unwatch = context.AfterFunc(ctx, func() { _ = socket.Close() }) // nothing is left to send
	if err := login.Greet(c.Do); err != nil {
		c.Close()
		if s, ok := errors.AsType[*Silence](err); ok {
			s.InLogin = true
		}
		return nil, err
	}
	return c, nil
}

// Once sends one command on a connection of its own.
func Once(ctx context.Context, address string, login client.Dialer, words ...string) (resp.Value, error) {
	c, err := Dial(ctx, address, login)
	if err != nil {
		return resp.Value{}, err
	}
	defer c.Close()
	return c.Do(words...)
}

// Close ends the connection.
func (c *Conn) Close() {
	c.unwatch()
	_ = c.conn.Close() // nothing is left to send
}

// SetTimeout changes how long the server may be silent while a reply is awaited.
func (c *Conn) SetTimeout(limit time.Duration) { c.conn.SetTimeout(limit) }

// Select chooses a database.
func (c *Conn) Select(database int) (err error) {
	if database != 0 {
		_, err = c.Do("SELECT", strconv.Itoa(database))
	}
	return err
}

// Do sends a command and returns its reply. Errors: *Silence, *client.ReplyError, ErrTooLarge.
func (c *Conn) Do(words ...string) (resp.Value, error) {
	replies, err := c.Batch(words)
	if err != nil {
		return resp.Value{}, err
	}
	return replies[0], c.Failed(replies...)
}

// Failed returns the first error reply, wrapped with the address of the server, or nil.
func (c *Conn) Failed(replies ...resp.Value) error {
	if err := client.ErrorOf(replies...); err != nil {
		return fmt.Errorf("%s: %w", c.Address, err)
	}
	return nil
}

// Batch sends commands together and returns their replies, which may be error replies. Errors: *Silence, ErrTooLarge.
func (c *Conn) Batch(commands ...[]string) ([]resp.Value, error) {
	if err := c.send(commands...); err != nil {
		return nil, err
	}
	c.replies.left = Budget{Total: replyBytesMax, Head: math.MaxInt} // no string is cut
	replies := make([]resp.Value, len(commands))
	for i := range replies {
		var err error
		if replies[i], err = c.read(); err != nil {
			return nil, err
		}
	}
	return replies, nil
}

// Skim does what Do does, within a budget. Size and Digest tell about the strings that it has cut. With ErrTooLarge it
// returns the beginning of the reply.
func (c *Conn) Skim(b Budget, words ...string) (resp.Value, error) {
	if err := c.send(words); err != nil {
		return resp.Value{}, err
	}
	v, err := c.Read(b)
	if err == nil {
		err = c.Failed(v)
	}
	return v, err
}

// Read returns the next message of a subscription or of MONITOR. Errors: *Silence, ErrTooLarge.
func (c *Conn) Read(b Budget) (resp.Value, error) {
	c.replies.left = b
	return c.read()
}

func (c *Conn) send(commands ...[]string) error {
	var requests []byte
	for _, words := range commands {
		requests = resp.AppendCommandStrings(requests, words...)
	}
	if err := c.conn.Send(requests); err != nil {
		return silence(c.Address, err)
	}
	return nil
}

func (c *Conn) read() (resp.Value, error) {
	v, err := c.replies.value(0)
	switch {
	case err == errSpent:
		c.Close() // the rest of the reply must not be taken for the next one
		return v, ErrTooLarge
	case err != nil:
		return resp.Value{}, silence(c.Address, err)
	}
	return v, nil
}

// Each calls work with the numbers below count, several at a time, and waits for all.
func Each(count int, work func(i int)) {
	var wg sync.WaitGroup
	semaphore := make(chan struct{}, togetherMax)
	for i := range count {
		semaphore <- struct{}{}
		wg.Go(func() {
			work(i)
			<-semaphore
		})
	}
	wg.Wait()
}

// Secret reports whether the value of a setting must be neither shown nor logged.
func Secret(setting string) bool {
	name := strings.ToLower(strings.TrimSpace(setting))
	return strings.HasSuffix(name, "pass") || strings.HasSuffix(name, "auth") || strings.Contains(name, "password") || strings.Contains(name, "secret")
}

// perServer lists the settings that differ between servers by their nature, besides the announced addresses.
var perServer = []string{
	"port", "tls-port", "bind", "bind-source-addr", "dir", "pidfile", "logfile", "unixsocket", "replicaof", "slaveof", "metrics-port",
	"cluster-port", "cluster-plain-port", "cluster-config-file", "dbfilename", "proc-title-template",
}

// PerServer reports whether each server usually has its own value of a setting, whose name is in lower case.
func PerServer(setting string) bool {
	return slices.Contains(perServer, setting) || strings.Contains(setting, "-announce-")
}

// harmless lists the beginnings of the names of settings that only tune logging, statistics or encodings.
var harmless = []string{
	"loglevel", "log-", "slowlog-", "commandlog-", "latency-", "acllog-", "lazyfree-", "lfu-", "maxmemory-samples", "hz", "dynamic-hz",
	"hash-max-", "list-max-", "set-max-", "zset-max-", "stream-node-max-", "hll-", "list-compress-depth", "rdbcompression",
}

// Harmless reports whether no value of a setting, whose name is in lower case, loses data or interrupts clients or replication.
func Harmless(setting string) bool {
	return slices.ContainsFunc(harmless, func(prefix string) bool { return strings.HasPrefix(setting, prefix) })
}
