package link

import (
	"strings"

	"kvorum/base/quote"
	"kvorum/base/usage"
	"kvorum/certs"
)

// The variables that all tools read.
const (
	fileVariable             = "KVORUM_CONNECTION"
	passwordVariable         = "REDISCLI_AUTH"
	sentinelPasswordVariable = "KVORUM_SENTINEL_AUTH"
)

// Connection says how to reach a deployment. It is the content of a connection file. "" is a value that is not given.
type Connection struct {
	Addresses                      []string // HOST:PORT, or the absolute path of a Unix socket
	Proxies                        []string // HOST:PORT of the proxies, which no server or Sentinel names; only a file has them
	User, Password                 string
	SentinelUser, SentinelPassword string // without a password, Sentinels get the credentials of the servers
	MasterName                     string // the name under which Sentinels monitor the master
	TLS                            bool
	Certs                          certs.Tool
}

// Options are the connection options of a command line. The zero value has none. Resolve completes the Connection.
type Options struct {
	Connection
	DB    int
	Login bool // there is a password, if only an empty one. Before Resolve: it is on the command line

	FileAddresses []string // after Resolve: those of the connection file, even if the command line has others

	file       string     // of --connection
	server     *Target    // what -h, -p, -s and -u name; nil without them
	uris       Connection // the credentials in the URIs that Address has read
	findMaster bool       // the master's name was given for these addresses
}

// field is a long option that a connection file may have, too. It has either text or flag.
type field struct {
	names       string // the first long one is written to files
	value, help string
	text        func(*Connection) *string
	flag        func(*Connection) *bool
}

func (f field) isPath() bool   { return f.value == "FILE" || f.value == "DIR" }
func (f field) isSecret() bool { return f.value == "PASSWORD" }

var (
	userField     = field{names: "--user", value: "NAME", help: "ACL username", text: func(c *Connection) *string { return &c.User }}
	passwordField = field{names: "-a --password --pass", value: "PASSWORD", help: "password; safer in the variable " + passwordVariable,
		text: func(c *Connection) *string { return &c.Password }}
	masterField = field{names: "--master-name --master", value: "NAME", help: "the master that is meant, if the address is a Sentinel's",
		text: func(c *Connection) *string { return &c.MasterName }}

	sentinelFields = []field{
		{names: "--sentinel-user", value: "NAME", help: "the user for Sentinels, if it differs", text: func(c *Connection) *string { return &c.SentinelUser }},
		{names: "--sentinel-password --sentinel-pass", value: "PASSWORD", help: "its password; safer in the variable " + sentinelPasswordVariable,
			text: func(c *Connection) *string { return &c.SentinelPassword }},
	}
	tlsFields = []field{
		{names: "--tls", help: "use TLS; a rediss:// URI does so too", flag: func(c *Connection) *bool { return &c.TLS }},
		{names: "--cacert", value: "FILE", help: "CA bundle (default: system roots, and the host name is verified)", text: func(c *Connection) *string { return &c.Certs.CAFile }},
		{names: "--cacertdir", value: "DIR", help: "directory with CA certificates", text: func(c *Connection) *string { return &c.Certs.CADir }},
		{names: "--cert", value: "FILE", help: "client certificate for mutual TLS", text: func(c *Connection) *string { return &c.Certs.CertFile }},
		{names: "--key", value: "FILE", help: "private key of that certificate", text: func(c *Connection) *string { return &c.Certs.KeyFile }},
		{names: "--sni", value: "NAME", help: "server name for TLS SNI, which certificates may have instead of the host's", text: func(c *Connection) *string { return &c.Certs.Name }},
		{names: "--insecure", help: "skip verification of the server certificate", flag: func(c *Connection) *bool { return &c.Certs.Insecure }},
		{names: "--tls-ciphers", value: "LIST", help: "TLS 1.2 ciphers, separated by colons", text: func(c *Connection) *string { return &c.Certs.Ciphers }},
		{names: "--tls-ciphersuites", value: "LIST", help: "TLS 1.3 cipher suites, separated by colons; the client offers the others, too",
			text: func(c *Connection) *string { return &c.Certs.Ciphersuites }},
	}
)

// Rows makes the rows of the connection options for a program. The function finds the Options in the program's settings.
type Rows[T any] func(*T) *Options

// Server returns -h, -p, -s and -u, for programs that talk to one server.
func (of Rows[T]) Server() []usage.Setting[T] {
	return []usage.Setting[T]{
		{Option: usage.Option{Names: []string{"-h"}, Value: "HOST", Help: "server hostname or address (127.0.0.1)", Common: true},
			Set: func(t *T, v string) error {
				if IsURI(v) {
					return of(t).setURI(v)
				}
				of(t).named().Host = v
				return nil
			}},
		{Option: usage.Option{Names: []string{"-p"}, Value: "PORT", Help: "server port (6379)", Common: true},
			Set: func(t *T, v string) (err error) { of(t).named().Port, err = ParsePort(v); return err }},
		{Option: usage.Option{Names: []string{"-s"}, Value: "SOCKET", Help: "Unix socket, instead of host and port", File: true},
			Set: func(t *T, v string) error { of(t).named().Socket = v; return nil }},
		{Option: usage.Option{Names: []string{"-u"}, Value: "URI", Help: "redis://USER:PASSWORD@HOST:PORT/DB"},
			Set: func(t *T, v string) error { return of(t).setURI(v) }},
	}
}

// Login returns --connection, --user and --password.
func (of Rows[T]) Login() []usage.Setting[T] {
	file := usage.Setting[T]{
		Option: usage.Option{Names: []string{"--connection"}, Value: "FILE", File: true,
			Help: "file with addresses, credentials and TLS options; also in the variable " + fileVariable},
		Set: usage.NotEmpty(func(t *T, v string) error { of(t).file = v; return nil })}
	password := of.row(passwordField)
	password.Common = true
	password.Set = func(t *T, v string) error { of(t).SetPassword(v); return nil }
	return []usage.Setting[T]{file, of.row(userField), password}
}

// Sentinels returns --sentinel-user and --sentinel-password.
func (of Rows[T]) Sentinels() []usage.Setting[T] { return of.rows(sentinelFields...) }

// Master returns --master-name.
func (of Rows[T]) Master() []usage.Setting[T] { return of.rows(masterField) }

// TLS returns --tls and the options for certificates and ciphers.
func (of Rows[T]) TLS() []usage.Setting[T] { return of.rows(tlsFields...) }

func (of Rows[T]) rows(fields ...field) (rows []usage.Setting[T]) {
	for _, f := range fields {
		rows = append(rows, of.row(f))
	}
	return rows
}

func (of Rows[T]) row(f field) usage.Setting[T] {
	return usage.Setting[T]{Option: usage.Option{Names: strings.Fields(f.names), Value: f.value, Help: f.help, File: f.isPath()},
		Set: func(t *T, v string) error {
			if f.flag != nil {
				*f.flag(&of(t).Connection) = true
			} else {
				*f.text(&of(t).Connection) = v
			}
			return nil
		}}
}

// Environment returns the assignment that gives another tool the file of --connection in a shell, or "" without that option.
func (o *Options) Environment() string {
	if o.file == "" {
		return ""
	}
	return fileVariable + "=" + quote.Shell(o.file)
}

// SetPassword sets the password of the servers. Even an empty one counts.
func (o *Options) SetPassword(password string) { o.Password, o.Login = password, true }

// named returns the server that the command line is about to name.
func (o *Options) named() *Target {
	if o.server == nil {
		o.server = new(Default())
	}
	return o.server
}

// setURI applies -u. As in redis-cli, the later one of a URI and an option wins.
func (o *Options) setURI(uri string) error {
	t := o.named()
	t.DB, t.Login = o.DB, false
	if err := t.ParseURI(uri); err != nil {
		return err
	}
	o.DB, o.TLS = t.DB, o.TLS || t.Encrypted
	if t.Login {
		o.User = t.User
		o.SetPassword(t.Password)
	}
	return nil
}
