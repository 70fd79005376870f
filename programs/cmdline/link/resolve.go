package link

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"time"

	"kvorum/certs"
	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/client/topology"
)

// probeMax is how long one of several addresses may take to answer before the next is tried.
const probeMax = 2 * time.Second

// Resolve completes the options when the whole command line has been read. What they leave open comes from its URIs, else from the
// connection file, else from the variables with passwords.
func (o *Options) Resolve() error {
	if o.server != nil {
		o.Addresses = []string{o.server.Address()}
	}
	o.findMaster = o.MasterName != "" || o.Addresses == nil
	if err := o.ResolveOther(cmp.Or(o.file, os.Getenv(fileVariable))); err != nil {
		return err
	}
	o.fill(Connection{
		User: o.User, Password: cmp.Or(os.Getenv(passwordVariable), os.Getenv("VALKEYCLI_AUTH")),
		SentinelUser: o.SentinelUser, SentinelPassword: os.Getenv(sentinelPasswordVariable),
	})
	return nil
}

// DefaultFile names the connection file for Resolve if neither an address nor another file is given.
func (o *Options) DefaultFile(path string) {
	if o.server == nil && o.Addresses == nil {
		o.file = cmp.Or(o.file, os.Getenv(fileVariable), path)
	}
}

// ResolveURIs is Resolve for a second deployment on the command line, to which the connection file and the variables do not apply.
func (o *Options) ResolveURIs() { o.fill(o.uris) }

// ResolveOther is ResolveURIs for a deployment that may have a connection file of its own; path is "" if it has none.
func (o *Options) ResolveOther(path string) error {
	o.ResolveURIs()
	if path == "" {
		return nil
	}
	file, err := ReadFile(path)
	if err != nil {
		return err
	}
	o.fill(file)
	o.Proxies, o.FileAddresses = file.Proxies, file.Addresses
	return nil
}

// fill takes from c what o leaves open. The password of one user is not taken for another.
func (o *Options) fill(c Connection) {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	if o.Login || differ(o.User, c.User) {
		c.Password = ""
	}
	if differ(o.SentinelUser, c.SentinelUser) {
		c.SentinelPassword = ""
	}
	for _, f := range fileFields {
		if f.flag != nil {
			*f.flag(&o.Connection) = *f.flag(&o.Connection) || *f.flag(&c)
		} else {
			*f.text(&o.Connection) = cmp.Or(*f.text(&o.Connection), *f.text(&c))
		}
	}
	o.Login = o.Login || o.Password != ""
	if o.Addresses == nil {
		o.Addresses = c.Addresses
	}
}

// CheckTLS returns an error if there are options for TLS, but TLS is off. The tools of Redis ignore them then.
func (c Connection) CheckTLS() error {
	if !c.TLS && c.Certs != (certs.Tool{}) {
		return errors.New("the options for encrypted connections need --tls or a rediss:// URI")
	}
	return nil
}

// Dialers returns how to connect to servers and to Sentinels, without a Timeout. One that needs no password is accepted. Each
// handshake reads the certificate files again, because a program may run for longer than a certificate is valid.
func (c Connection) Dialers() (servers, sentinels client.Dialer, err error) {
	// One lookup after another would add up the delays of a slow name server.
	resolve.Default.Prefetch(c.Hosts()...)

	servers = client.Dialer{User: c.User, Password: c.Password, Auth: client.AuthOptional}
	switch {
	case c.User != "" && c.Password == "":
		err = errors.New("--user needs a password: --password, or the variable " + passwordVariable)
	case c.SentinelUser != "" && c.SentinelPassword == "":
		err = errors.New("--sentinel-user needs a password: --sentinel-password, or the variable " + sentinelPasswordVariable)
	case c.TLS:
		servers.TLS, err = renewing(c.Certs, c.Hosts())
	}
	sentinels = servers
	if c.SentinelPassword != "" {
		sentinels.User, sentinels.Password = c.SentinelUser, c.SentinelPassword
	}
	return servers, sentinels, err
}

// Hosts returns the hosts of Addresses.
func (c Connection) Hosts() []string { return resolve.HostsOf(c.Addresses...) }

// renewing returns settings that follow the files. While these cannot be read, those of the start count.
func renewing(files certs.Tool, hosts []string) (*tls.Config, error) {
	first, err := files.Config(hosts...)
	if err != nil {
		return nil, err
	}
	current := func() *tls.Config {
		if now, err := files.Config(hosts...); err == nil {
			return now
		}
		return first
	}
	config := first.Clone()
	if first.GetClientCertificate != nil {
		config.GetClientCertificate = func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return current().GetClientCertificate(r)
		}
	}
	if first.VerifyConnection != nil {
		config.VerifyConnection = func(s tls.ConnectionState) error { return current().VerifyConnection(s) }
	}
	return config, nil
}

// Reachable returns the first address that accepts a connection. If none does it is the first of all, so that its error gets reported.
// Without addresses it is "".
func (c Connection) Reachable() string {
	if len(c.Addresses) > 1 {
		d, _, _ := c.Dialers() // the connection that follows reports what is wrong with the options
		d.Timeout = probeMax
		for _, address := range c.Addresses {
			if conn, err := d.Connect(context.Background(), address); err == nil {
				_ = conn.Close() // nothing was sent
				return address
			}
		}
	}
	return cmp.Or(c.Addresses...)
}

// First returns where the server is that the options name, or else the first of the connection file, or else the default one.
func (o *Options) First() Target {
	if o.server != nil {
		return *o.server
	}
	return locate(cmp.Or(o.Addresses...))
}

// locate returns the Target at an element of Addresses, and the default one for "".
func locate(address string) Target {
	t, ok := plainAddress(address)
	if !ok {
		return Default()
	}
	t.Host = cmp.Or(t.Host, Default().Host)
	return t
}

// Aim gives t the address, the credentials, the database and the TLS settings of resolved options. It connects only to choose among
// several addresses, or to ask Sentinels for their master.
func (o *Options) Aim(t *Target) (err error) {
	t.User, t.Password, t.Login, t.DB, t.Encrypted = o.User, o.Password, o.Login, o.DB, o.TLS
	if o.TLS {
		t.TLS, err = o.Certs.Config(append(o.Hosts(), o.First().Host)...) // the host also counts beside a Unix socket
		if err != nil {
			return err
		}
	}
	at := o.First()
	switch {
	case o.findMaster && o.MasterName != "":
		at, err = o.master()
	case len(o.Addresses) > 1:
		at = locate(o.Reachable())
	}
	t.Host, t.Port, t.Socket = at.Host, at.Port, at.Socket
	return err
}

// master asks the addresses in turn for the master named MasterName. If those of a file have no Sentinel that answers but a
// data server, that server is the result.
func (o *Options) master() (Target, error) {
	servers, sentinels, err := o.Dialers()
	if err != nil {
		return Target{}, err
	}
	if o.Addresses == nil {
		return Target{}, errors.New("--master-name needs the address of a Sentinel")
	}
	reasons := []error{fmt.Errorf("No Sentinel tells the address of the master %s", o.MasterName)}
	for _, address := range o.Addresses {
		master, err := askMaster(sentinels, address, o.MasterName)
		if err == nil {
			return master, nil
		}
		reasons = append(reasons, fmt.Errorf("%s: %s", address, Reason(err)))
	}
	for _, address := range o.Addresses {
		if _, err := askMaster(servers, address, o.MasterName); o.server == nil && client.IsReply(err, "ERR unknown command") {
			return locate(address), nil
		}
	}
	return Target{}, errors.Join(reasons...)
}

func askMaster(d client.Dialer, sentinel, name string) (Target, error) {
	d.Timeout = probeMax
	c, err := d.Dial(context.Background(), sentinel)
	if err != nil {
		return Target{}, err
	}
	defer c.Close()
	host, digits, err := topology.AskMaster(c.Do, name)
	if host == "" {
		return Target{}, cmp.Or(err, errors.New("it knows no address for this name"))
	}
	port, err := ParsePort(digits)
	return Target{Host: host, Port: port}, err
}
