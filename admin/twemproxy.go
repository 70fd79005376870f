package admin

import (
	"context"
	"slices"
	"strings"

	"kvorum/admin/ingest"
	"kvorum/admin/wire"
	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/certs"
	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/client/topology"
	"kvorum/proxy/move"
	"kvorum/proxy/place"
	"kvorum/proxy/pools"
)

// twemproxyPool returns the pool that --from-pool names.
func (s *session) twemproxyPool() (*oldPool, error) {
	given, err := s.readPool()
	if err != nil {
		return nil, err
	}
	options := given.Options(nil)
	places, err := place.New(options)
	if err != nil {
		return nil, err
	}
	login, err := s.sourceLogin()
	if err != nil {
		return nil, err
	}
	if !login.Authenticates() {
		login.User, login.Password = given.RedisUser, given.RedisAuth
	}
	if t := given.ServerTLS; given.EncryptServers && login.TLS == nil {
		files := certs.Tool{CAFile: t.CAFile, CertFile: t.CertFile, KeyFile: t.KeyFile, Name: given.ServerTLSName}
		if login.TLS, err = files.Config(given.Hosts()...); err != nil {
			return nil, err
		}
	}
	p := &oldPool{Pool: ingest.Pool{Name: given.Name, DB: given.RedisDB, Login: login, Home: places.Find, Placement: move.Placement(options, given.RedisDB)}}
	p.Identity = move.IdentityOf(given.Servers, given.Sentinels)
	if given.Sentinels != nil {
		p.Unsettled = func() error { return askDoubts(given, login) }
		p.silentSentinels = func() []string { return silentSentinels(given, login) }
	}
	p.findServers = func(bool) (err error) {
		p.Servers, err = mastersOf(given, login)
		return err
	}
	p.Unchanged = func() error {
		now, err := mastersOf(given, login)
		for i, m := range now {
			if was := p.Servers[i]; m.Host != was.Host || m.Port != was.Port {
				return wire.Failf("The Sentinels have failed over the master %s during the migration.", m.Name)
			}
		}
		return err
	}
	return p, nil
}

// readPool returns the pool of the file that is to move.
func (s *session) readPool() (*pools.Pool, error) {
	file := s.source.Pool.File
	text, err := vfs.ReadLimited(file, pools.FileBytesMax)
	if err != nil {
		return nil, wire.Failf("%s cannot be read: %s", file, logx.Reason(err))
	}
	all, err := pools.Read(text)
	if err != nil {
		return nil, wire.Failf("%s: %w", file, err)
	}
	moving := slices.DeleteFunc(slices.Clone(all), func(p pools.Pool) bool {
		return p.MovesTo == nil || s.source.Pool.Name != "" && p.Name != s.source.Pool.Name
	})
	switch {
	case len(moving) == 0 && s.source.Pool.Name != "":
		return nil, wire.Failf("%s has no pool %s with the directive moves_to.", file, s.source.Pool.Name)
	case len(moving) == 0:
		return nil, wire.Failf("No pool of %s has the directive moves_to. Add it with some nodes of the cluster, and send each proxy SIGUSR1.", file)
	case len(moving) > 1:
		return nil, wire.Failf("The pools %s and %s both have the directive moves_to: choose one with --pool.", moving[0].Name, moving[1].Name)
	}
	p, known := &moving[0], hostAddresses{}
	for i, server := range p.Servers {
		same := func(other place.Server) bool { return known.same(server, other) }
		if slices.ContainsFunc(p.Servers[:i], same) {
			return nil, wire.Failf("The pool %s has the server of %s twice. Such a pool cannot be moved.", p.Name, server.Name)
		}
		for _, other := range all {
			if other.Name != p.Name && slices.ContainsFunc(other.Servers, same) {
				return nil, wire.Failf("The pool %s uses the server %s, too, which will refuse all clients after the migration. Give that pool servers of its own first.",
					other.Name, server.Name)
			}
		}
	}
	return p, nil
}

// hostAddresses are the IP addresses of the hosts that have been looked up.
type hostAddresses map[string][]string

// same reports whether two lines of a file name one server, perhaps by different names of its host.
func (known hostAddresses) same(a, b place.Server) bool {
	isSocket := a.Port == 0
	return a.Port == b.Port && (a.Host == b.Host || !isSocket && move.Overlap(known.of(a.Host), known.of(b.Host)))
}

func (known hostAddresses) of(host string) []string {
	if _, asked := known[host]; !asked {
		name := strings.Trim(host, "[]")
		resolve.Default.AwaitFirst(context.Background(), name)
		ctx, cancel := context.WithTimeout(context.Background(), wire.DialMax)
		defer cancel()
		known[host], _ = resolve.Default.LookupHost(ctx, name) // a name without addresses equals only itself
	}
	return known[host]
}

// dialSentinel connects to a Sentinel of a pool. login is that of the pool's servers.
func dialSentinel(p *pools.Pool, address string, login client.Dialer) (*wire.Conn, error) {
	sentinel, err := parseAddress(strings.TrimSpace(address))
	if err != nil {
		return nil, err
	}
	return wire.Dial(sentinel.Host, sentinel.Port, client.Dialer{User: p.SentinelUser, Password: p.SentinelAuth, TLS: login.TLS})
}

// silentSentinels returns the addresses of the Sentinels of a pool that cannot be reached.
func silentSentinels(p *pools.Pool, login client.Dialer) []string {
	return slices.DeleteFunc(slices.Clone(p.Sentinels), func(address string) bool {
		c, err := dialSentinel(p, address, login)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
}

// askDoubts returns an error if a Sentinel of a pool takes one of its masters for a replica or for down, or is replacing it.
func askDoubts(p *pools.Pool, login client.Dialer) error {
	for _, address := range p.Sentinels {
		c, err := dialSentinel(p, address, login)
		if err != nil {
			continue // it may be down for good; the operator has been told
		}
		at := slices.IndexFunc(p.Servers, func(s place.Server) bool {
			v, _ := c.Do("SENTINEL", "MASTER", s.Name) // no fields if it does not monitor this master
			state := topology.ParseInstance(v)
			return state.SaysReplica || state.Down() || state.FailingOver()
		})
		c.Close()
		if at >= 0 {
			return wire.Failf("The Sentinel %s may be about to fail over the master %s. Try again when it has settled.", address, p.Servers[at].Name)
		}
	}
	return nil
}

// mastersOf returns the masters that a pool has now, in the order of its file.
func mastersOf(p *pools.Pool, login client.Dialer) (all []*ingest.Server, err error) {
	for _, server := range p.Servers {
		m := &ingest.Server{Name: server.Name, Host: server.Host, Port: server.Port, Login: login}
		if p.Sentinels != nil {
			sentinels := client.Dialer{User: p.SentinelUser, Password: p.SentinelAuth, TLS: login.TLS}
			n, err := askSentinels(p.Sentinels, sentinels, server.Name)
			if err != nil {
				return nil, err
			}
			m.Host, m.Port = strings.Trim(n.Host, "[]"), n.Port
		}
		all = append(all, m)
	}
	return all, nil
}
