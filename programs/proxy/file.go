package proxy

import (
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/certs"
	"kvorum/config"
	"kvorum/netloop"
	"kvorum/proxy"
	"kvorum/proxy/cache"
	"kvorum/proxy/dialect"
	"kvorum/proxy/pools"
)

// isTOML reports whether the name of a configuration says that it is Codis's proxy.toml.
func isTOML(file string) bool { return strings.EqualFold(filepath.Ext(file), ".toml") }

// readFile returns what a configuration says, by way of a function that reads its text.
func readFile[T any](file string, read func(text []byte) (T, error)) (said T, err error) {
	text, err := vfs.ReadLimited(file, pools.FileBytesMax)
	if err != nil {
		return said, fmt.Errorf("configuration file '%s' cannot be read: %s", file, logx.Reason(err))
	}
	if said, err = read(text); err != nil {
		err = fmt.Errorf("configuration file '%s' syntax is invalid: %w", file, err)
	}
	return said, err
}

// read returns the pools of the configuration. For Codis it also sets o.codisFile.
func (o *options) read() (list []proxy.PoolOptions, err error) {
	switch {
	case !o.codis.on:
		return readPools(o.file)
	case o.file == "":
		o.codisFile, err = o.codis.Read(nil)
	default:
		o.codisFile, err = readFile(o.file, o.codis.Read)
	}
	if err != nil {
		return nil, err
	}
	return []proxy.PoolOptions{o.codisFile.Pool()}, nil
}

// readPools returns the pools of a configuration, with the certificates and users of the files that it names.
func readPools(file string) (list []proxy.PoolOptions, err error) {
	all, err := readFile(file, pools.Read)
	if err != nil {
		return nil, err
	}
	for i := range all {
		p := &all[i]
		o := poolOf(p)
		if err := addFiles(&o, p); err != nil {
			return nil, fmt.Errorf("%s:%d: pool %s: %w", file, p.Line, p.Name, err)
		}
		list = append(list, o)
	}
	return list, proxy.Check(list)
}

// keepAliveSec is for how many seconds a client may be silent before the system asks whether it is still there, with
// tcpkeepalive. It is Redis's value, too.
const keepAliveSec = 300

// poolOf returns a pool of the file as package proxy needs it, without what other files have.
func poolOf(p *pools.Pool) proxy.PoolOptions {
	listen := netloop.ListenOptions{Network: "tcp", Addr: net.JoinHostPort(p.Listen.Host, strconv.Itoa(p.Listen.Port)), Backlog: p.Backlog}
	if p.Listen.Path != "" {
		listen = netloop.ListenOptions{Network: "unix", Addr: p.Listen.Path, Backlog: p.Backlog, Mode: os.FileMode(p.Listen.Mode)}
	}
	listen.ReusePort = p.ReusePort
	if p.TCPKeepalive {
		listen.KeepAlive = keepAliveSec
	}
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	o := proxy.PoolOptions{
		Name: p.Name, Listen: listen, Place: p.Options(rand.IntN), Access: proxy.Access{User: p.RedisUser, Password: p.RedisAuth}, DB: p.RedisDB,
		Dialect: dialectOf(p), Timeout: ms(p.TimeoutMs), Preconnect: p.Preconnect, SharedConnections: p.SharedConnections, RefuseCrossPlace: p.RefuseCrossPlace,
		Sentinels: p.Sentinels, SentinelAccess: proxy.Access{User: p.SentinelUser, Password: p.SentinelAuth},
		Eject: p.AutoEjectHosts, FailureLimit: p.ServerFailureLimit, RetryAfter: ms(p.ServerRetryTimeoutMs), ShareEjections: p.ShareEjections,
		ReadReplicas: p.ReadReplicas, LagMax: ms(p.ReplicaLagMaxMs), Zone: p.Zone,
		Clients:    proxy.ClientOptions{UsersFile: p.ACLFile, ServerUsers: p.ServerUsers, ProxyProtocol: p.ProxyProtocol, Limits: map[string]proxy.Limits{}},
		SlowerThan: time.Duration(p.SlowerThanUs) * time.Microsecond, SlowlogMax: p.SlowlogMax, Unused: p.Unused,
	}
	switch {
	case p.Cluster:
		o.Kind = proxy.Cluster
	case len(p.Sentinels) > 0:
		o.Kind = proxy.Sentinels
	}
	o.EjectPolicy = map[string]proxy.EjectPolicy{"error": proxy.Refuse, "replica": proxy.ReadReplica}[p.EjectPolicy]
	o.CloseOnLoss = p.CloseOnLoss
	o.Clients.Denied, o.Clients.CommandRates, o.Clients.PrefixRates, o.Clients.CloseOnBad = p.DeniedCommands, p.CommandRates, p.PrefixRates, p.CloseOnBad
	o.Clients.ForwardNames = p.ForwardNames
	if p.CachePrefixes != nil {
		o.Cache = &cache.Options{Prefixes: p.CachePrefixes, TTL: ms(p.CacheTTLMs), Bytes: p.CacheBytes}
	}
	if p.MovesTo != nil {
		o.Move = &proxy.MoveOptions{Nodes: p.MovesTo, Access: proxy.Access{User: p.MovesToUser, Password: p.MovesToAuth}}
	}
	if !p.ServerUsers || p.ACLFile != "" {
		o.Clients.Password = p.RedisAuth
	}
	for user, limits := range p.UserLimits {
		o.Clients.Limits[user] = proxy.Limits(limits)
	}
	return o
}

// dialectOf returns the dialect that a pool of the file asks for.
func dialectOf(p *pools.Pool) dialect.Dialect {
	switch {
	case !p.Redis:
		return dialect.Memcached
	case p.AsTwemproxy:
		return dialect.Twemproxy
	}
	return dialect.Dialect{}
}

// addFiles reads the users and the certificates of a pool.
func addFiles(o *proxy.PoolOptions, p *pools.Pool) (err error) {
	if p.ACLFile != "" {
		if o.Clients.Users, err = vfs.ReadLimited(p.ACLFile, config.FileBytesMax); err != nil {
			return fmt.Errorf("aclfile %s cannot be read: %s", p.ACLFile, logx.Reason(err))
		}
	}
	if p.ClientTLS.CertFile != "" {
		if o.Clients.TLS, err = clientTLS(p.ClientTLS, p.MoreCerts); err != nil {
			return err
		}
	}
	t := p.ServerTLS
	files := certs.Tool{CAFile: t.CAFile, CertFile: t.CertFile, KeyFile: t.KeyFile, Name: p.ServerTLSName}
	if p.EncryptServers {
		o.Access.TLS, err = files.Config(p.Hosts()...)
		o.SentinelAccess.TLS = o.Access.TLS
	}
	if p.MovesToTLS && err == nil {
		o.Move.Access.TLS, err = files.Config(pools.HostsOf(p.MovesTo)...)
	}
	return err
}

// clientTLS returns the rules for the connections of clients. With authorities, every client needs a certificate. Package crypto/tls
// shows a client the first certificate that has the host name that it asks for, and otherwise that of t.
func clientTLS(t pools.TLS, more []pools.TLS) (*tls.Config, error) {
	settings := certs.Settings{CertFile: t.CertFile, KeyFile: t.KeyFile, CAFile: t.CAFile, Sessions: true, SessionAge: 5 * time.Minute}
	if t.CAFile != "" {
		settings.Auth = certs.AuthYes
	}
	rules, err := certs.Load(&settings)
	if err != nil {
		return nil, err
	}
	for _, other := range more {
		settings.CertFile, settings.KeyFile = other.CertFile, other.KeyFile
		its, err := certs.Load(&settings)
		if err != nil {
			return nil, err
		}
		rules.Server.Certificates = append(rules.Server.Certificates, its.Server.Certificates...)
	}
	return rules.Server, nil
}
