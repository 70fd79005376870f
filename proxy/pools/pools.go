// Package pools reads the configuration file of twemproxy (nutcracker 0.5.0), nutcracker.yml: a
// list of pools, each with the address that it listens on and the servers that have its keys.
//
//	alpha:                        name of the pool
//	  listen: 127.0.0.1:22121     a directive
//	  redis: true
//	  servers:
//	   - 127.0.0.1:6379:1 one     HOST:PORT:WEIGHT NAME
//
// A pool may also have directives that nutcracker lacks:
//
//	sentinels, sentinel_user, sentinel_auth     Sentinels say where the masters are
//	cluster                                     the servers are the first nodes of a cluster to ask
//	moves_to, moves_to_...                      the cluster that the keys are going to move to
//	redis_user                                  the name that goes with redis_auth
//	shared_connections                          few connections to each server, however many processors there are
//	keys_apart                                  commands that need keys of several servers at one moment
//	read_from, replica_lag_max, zone            reading from replicas
//	aclfile, client_auth, user_limits           who the clients are, and what they may do
//	deny_commands                               commands that no client may use
//	command_limits, prefix_limits               requests per second of all clients together
//	bad_requests                                an error for an unknown request, or the end of the connection
//	lost_replies                                an error for a request whose reply is lost, or the end of the connection
//	twemproxy_replies                           twemproxy's answers to QUIT, inline requests and errors of servers
//	share_ejections                             all proxies of the pool eject the same servers
//	eject_policy                                what becomes of the keys of an ejected server
//	tls_..., server_tls, server_tls_...         encryption of the connections of clients, and of those to servers
//	proxy_protocol                              a load balancer tells the address of each client
//	forward_client_names                        the servers see the names of clients
//	cache_prefixes, cache_ttl, cache_memory     replies that the proxy keeps
//	slowlog_log_slower_than, slowlog_max_len    the log of slow requests
//
// Whoever has a file without these directives can use it here, and go back to nutcracker with it:
//
//  1. A file that nutcracker accepts means the same here. Only two mistakes are refused that nutcracker
//     does not notice: a number above 2147483647, of which it takes the lowest 32 bits, and a server
//     without a host, which it never reaches.
//  2. A file that nutcracker refuses is refused. Only these are accepted: reuseport, which came after
//     version 0.5.0, a pool on a host that has no address yet, and tabs in some places.
//  3. Each error says what to do, and names the line if there is one.
//
// A pool with cluster: true, or with a list that nutcracker lacks, may write its lists in any form: a line for each element,
// [a, b], or a single value. A directive of the table above that would have no effect is an error.
//
// YAML is read with go.yaml.in/yaml/v4. It is developed by the YAML project, and a port of libyaml, the
// library that nutcracker uses, so both find the same text in a file.
//
// The package must not open connections or look up hosts: a file is good even if no server can be
// reached.
package pools

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/proxy/place"
)

// Pool is one pool of the file, with nutcracker's defaults for what the file does not say.
type Pool struct {
	Name         string
	Line         int // line of its name in the file, from 1
	Listen       Listen
	Hash         string
	HashTag      string // two bytes, or empty
	Distribution string
	Servers      []place.Server // in the order of the file

	Redis     bool   // the servers speak Redis's protocol, not memcached's
	RedisAuth string // password of the servers, which clients must give too; or empty
	RedisUser string // name for RedisAuth at the servers; empty: the user default
	RedisDB   int    // database that is selected on the servers

	Sentinels    []string // HOST:PORT of each Sentinel; the names of Servers are the Sentinels' names of the masters
	SentinelUser string   // name for SentinelAuth; empty: the user default
	SentinelAuth string   // password of the Sentinels; or empty
	Cluster      bool     // Servers are only the first nodes to ask, and all have the weight 1

	MovesTo     []place.Server // some nodes of the cluster that the keys move to; or empty
	MovesToUser string         // name for MovesToAuth; empty: the user default
	MovesToAuth string         // password of the nodes in MovesTo; or empty
	MovesToTLS  bool           // connections to the nodes in MovesTo are encrypted, with the certificates of ServerTLS

	// RefuseCrossPlace: a command that needs keys of several servers at one moment gets an error. Otherwise it goes to the
	// server of its first key. Always true in a cluster.
	RefuseCrossPlace bool

	ReadReplicas    bool   // commands that only read may go to replicas
	ReplicaLagMaxMs int    // a replica whose data may be older is not read from
	Zone            string // availability zone whose servers are preferred for reading; or empty

	ACLFile       string            // users of the clients; or empty
	ServerUsers   bool              // clients log in at the servers, by way of the proxy
	UserLimits    map[string]Limits // by the names of users
	ProxyProtocol bool
	ForwardNames  bool // connections to the servers have the names of their clients

	DeniedCommands []string       // commands and categories that no client may use, in lower case
	CommandRates   map[string]int // requests per second, by commands and categories in lower case
	PrefixRates    map[string]int // requests per second, by the beginnings of keys
	CloseOnBad     bool           // an unknown or wrong request ends its connection without a reply
	CloseOnLoss    bool           // a request whose reply is lost ends its connection
	AsTwemproxy    bool           // QUIT, inline requests and errors of servers are answered as by twemproxy

	ClientTLS      TLS   // the connections of clients are encrypted if it has a CertFile
	MoreCerts      []TLS // for clients that ask for other host names (SNI); without CAFile
	EncryptServers bool
	ServerTLS      TLS    // for servers and Sentinels
	ServerTLSName  string // what they are asked for (SNI), and what their certificates may have instead of their own names

	CachePrefixes []string // beginnings of the keys whose replies the proxy keeps, "" for all keys; or nil
	CacheTTLMs    int      // longest time for which a reply is kept
	CacheBytes    int64    // memory for the replies

	SlowerThanUs int // requests that take longer enter the slow log; -1: none does
	SlowlogMax   int // most entries of the slow log

	TimeoutMs         int  // longest wait for a connection and for a reply; 0: no limit
	Backlog           int  // connections that wait to be accepted
	ClientConnections int  // nutcracker reads this limit but does not keep it; 0: none
	ServerConnections int  // most connections to each server, at least 1
	SharedConnections int  // connections of each kind to a server that all event loops and databases share; 0: each has its own
	Preconnect        bool // connect to the servers at the start, not with the first request
	TCPKeepalive      bool
	ReusePort         bool // several processes may listen on the same port

	Unused []string // directives of the file that the proxy reads only because nutcracker accepts them

	AutoEjectHosts       bool   // leave servers out that fail
	EjectPolicy          string // rehash, error or replica; empty means rehash
	ShareEjections       bool   // a server that one proxy leaves out is left out by all
	ServerRetryTimeoutMs int    // how long a server is left out
	ServerFailureLimit   int    // successive failures after which a server is left out
}

// Listen is the address of a pool: a TCP port of a host, or a Unix socket.
type Listen struct {
	Text string // the text in the file, unchanged
	Host string
	Port int
	Path string // path of the Unix socket; empty for TCP
	Mode uint32 // permissions of the Unix socket; 0: as the system makes it
}

// Options returns what decides where the keys of the pool are. The distribution random draws its
// numbers from random, as [place.Options] says.
func (p *Pool) Options(random func(n int) int) place.Options {
	return place.Options{Servers: p.Servers, Hash: p.Hash, Distribution: p.Distribution, Tag: p.HashTag, Random: random}
}

// Error is what is wrong with a file.
type Error struct {
	Line    int // from 1; 0 if the file as a whole is wrong
	Problem string
}

// Error returns the line and the problem.
func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Problem
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Problem)
}

// FileBytesMax is the size limit of a proxy's configuration file, in YAML or TOML. It leaves room for 100 000 servers.
const FileBytesMax = 4 << 20

// Read returns the pools of a file, in the order of the file. The file is in UTF-8, or has a byte-order mark.
// An error is an [*Error].
func Read(file []byte) ([]Pool, error) {
	entries, err := parse(config.Decode(file))
	if err != nil {
		return nil, err
	}
	pools := make([]Pool, len(entries))
	for i := range entries {
		if pools[i], err = newPool(&entries[i]); err != nil {
			return nil, err
		}
		if err := checkPools(pools[:i], &pools[i]); err != nil {
			return nil, err
		}
	}
	return pools, nil
}

// checkPools compares a pool with those before it.
func checkPools(before []Pool, p *Pool) error {
	for i := range before {
		if o := &before[i]; o.Name == p.Name {
			return &Error{p.Line, fmt.Sprintf("the pool %s is already in line %d: give one of them another name", p.Name, o.Line)}
		} else if o.Listen.Text == p.Listen.Text {
			return &Error{p.Line, fmt.Sprintf("the pools %s and %s both listen on %s: give one of them another address", o.Name, p.Name, p.Listen.Text)}
		}
	}
	return nil
}

// newPool returns the pool that an entry of the file describes.
func newPool(e *entry) (Pool, error) {
	p := Pool{
		Name: e.name, Line: e.line,
		Hash: "fnv1a_64", Distribution: "ketama",
		Backlog: 512, ServerConnections: 1, ServerRetryTimeoutMs: 30000, ServerFailureLimit: 2,
		ReplicaLagMaxMs: 1000, SlowerThanUs: 10000, SlowlogMax: 128, CacheTTLMs: cacheTTLDefaultMs, CacheBytes: cacheBytesDefault,
	}
	lines := map[string]int{}   // first line of each directive
	servers := map[string]int{} // line of each server
	for _, s := range clusterFirst(e.settings) {
		d, ok := directives[s.name]
		if !ok {
			return p, &Error{s.line, fmt.Sprintf("unknown directive %q: there are %s", s.name, directiveNames())}
		}
		if first := lines[s.name]; first > 0 && !s.further && s.name != "servers" {
			return p, &Error{s.line, fmt.Sprintf("%s is already set in line %d: remove one of them", s.name, first)}
		}
		lines[s.name] = cmp.Or(lines[s.name], s.line)
		if problem := d(&p, s.value); problem != "" {
			return p, &Error{s.line, s.name + ": " + problem}
		}
		if s.name == "servers" {
			name := p.Servers[len(p.Servers)-1].Name
			if first := servers[name]; first > 0 {
				return p, &Error{s.line, fmt.Sprintf("the server in line %d is called %q too: write a name after one of them, as in HOST:PORT:WEIGHT NAME", first, name)}
			}
			servers[name] = s.line
		}
	}
	follows := p.Cluster || len(p.Sentinels) > 0
	ownList := slices.ContainsFunc(lists, func(name string) bool { return name != "servers" && lines[name] > 0 })
	switch {
	case !p.Cluster && !ownList && e.listProblem != nil:
		return p, e.listProblem
	case lines["listen"] == 0:
		return p, &Error{e.line, fmt.Sprintf("the pool %s does not say where it listens: add a line like listen: 127.0.0.1:22121", p.Name)}
	case lines["servers"] == 0:
		return p, &Error{e.line, fmt.Sprintf("the pool %s has no servers: add a list like servers:", p.Name)}
	}
	p.Redis = p.Redis || follows && lines["redis"] == 0
	p.RefuseCrossPlace = p.RefuseCrossPlace || p.Cluster && lines["keys_apart"] == 0
	if err := p.checkCombinations(lines); err != nil {
		return p, err
	}
	for _, name := range []string{"client_connections", "server_connections", "redis_db"} {
		if lines[name] > 0 && (name != "redis_db" || !p.Redis) {
			p.Unused = append(p.Unused, name)
		}
	}
	if _, err := place.New(p.Options(func(int) int { return 0 })); err != nil {
		return p, &Error{lines["servers"], "servers: " + err.Error()}
	}
	return p, nil
}

// clusterFirst returns the settings with the directive cluster at the front, since it decides how servers are written.
func clusterFirst(settings []setting) []setting {
	var front, rest []setting
	for _, s := range settings {
		if s.name == "cluster" {
			front = append(front, s)
		} else {
			rest = append(rest, s)
		}
	}
	return append(front, rest...)
}

// checkCombinations returns an error if a directive makes no sense beside the others. lines has the line of each
// directive of the pool.
func (p *Pool) checkCombinations(lines map[string]int) error {
	const (
		bySlots       = "cannot be used with cluster: true, since a cluster places its keys by slots: remove the line"
		needsReplicas = "needs read_from: replicas in the same pool: add that line, or remove this one"
		needsTLS      = "needs server_tls: true in the same pool"
		needsMove     = "needs moves_to in the same pool: add it, or remove the line"
		needsPrefixes = "needs cache_prefixes in the same pool: add them, or remove the line"
		needsSentinel = "needs sentinels in the same pool: add them, or remove the line"
	)
	moves, encrypts := p.MovesTo != nil, p.EncryptServers || p.MovesToTLS
	for _, rule := range []struct {
		directive string
		wrong     bool
		problem   string
	}{
		{"redis", !p.Redis && (p.Cluster || len(p.Sentinels) > 0), "must be true in a pool with sentinels or cluster: true, since memcached has neither"},
		{"redis_auth", !p.Redis, "needs redis: true in the same pool, since memcached has no such password"},
		{"redis_user", p.RedisAuth == "", "needs redis_auth in the same pool: add the password of the user"},
		{"sentinels", p.Cluster, "cannot be used with cluster: true, since a cluster performs its own failovers: remove one of the two"},
		{"sentinel_auth", len(p.Sentinels) == 0, needsSentinel},
		{"sentinel_user", len(p.Sentinels) == 0, needsSentinel},
		{"sentinel_user", p.SentinelAuth == "", "needs sentinel_auth in the same pool: add the password of the user"},
		{"hash", p.Cluster, bySlots},
		{"distribution", p.Cluster, bySlots},
		{"hash_tag", p.Cluster, bySlots},
		{"auto_eject_hosts", p.Cluster, bySlots},
		{"redis_db", p.Cluster && p.RedisDB != 0, "must be 0 with cluster: true, since a cluster has one database"},
		{"keys_apart", p.Cluster && !p.RefuseCrossPlace, "must be refuse with cluster: true, since a node serves only the keys of its own slots"},
		{"moves_to", p.Cluster, "cannot be used with cluster: true, since the keys are in a cluster already: remove the line"},
		{"moves_to_auth", !moves, needsMove},
		{"moves_to_tls", !moves, needsMove},
		{"moves_to_user", p.MovesToAuth == "", "needs moves_to_auth in the same pool: add the password of the user"},
		{"auto_eject_hosts", moves && p.AutoEjectHosts, "must be false with moves_to, since each key has to stay on one server during the migration"},
		{"distribution", moves && p.Distribution == "random", "cannot be random with moves_to, since no server is the home of a key then"},
		{"read_from", moves && p.ReadReplicas, "must be master with moves_to, since the old replicas would go on serving old values"},
		{"client_auth", moves && p.ServerUsers, "must be proxy with moves_to, since the cluster has users of its own: use aclfile meanwhile"},
		{"twemproxy_replies", p.AsTwemproxy && !p.CloseOnBad, "needs bad_requests: close in the same pool: add that line, or remove this one"},
		{"twemproxy_replies", p.AsTwemproxy && (p.Cluster || moves), "cannot be used with a cluster, since twemproxy knows none: remove the line"},
		{"share_ejections", p.ShareEjections && !p.AutoEjectHosts, "needs auto_eject_hosts: true in the same pool: add that line, or remove this one"},
		{"eject_policy", !p.AutoEjectHosts, "needs auto_eject_hosts: true in the same pool: add that line, or remove this one"},
		{"eject_policy", p.EjectPolicy == "replica" && !p.Redis, "cannot be replica without redis: true, since memcached has no replicas"},
		{"eject_policy", p.EjectPolicy != "rehash" && p.Distribution == "random", "must be rehash with distribution: random, since any server may get any key then"},
		{"forward_client_names", moves && p.ForwardNames, "must be false with moves_to, since the migration finds the proxy's connections by their names"},
		{"cache_prefixes", moves, "cannot be used with moves_to, since the proxy would not hear of changes in the cluster: remove the line until the migration is closed"},
		{"cache_prefixes", p.Distribution == "random", "cannot be used with distribution: random, since no server is the home of a key then"},
		{"cache_ttl", p.CachePrefixes == nil, needsPrefixes},
		{"cache_memory", p.CachePrefixes == nil, needsPrefixes},
		{"replica_lag_max", !p.ReadReplicas, needsReplicas},
		{"zone", !p.ReadReplicas, needsReplicas},
		{"tls_cert_file", p.ClientTLS.KeyFile == "", "needs tls_key_file in the same pool"},
		{"tls_cert_file", p.Listen.Path != "", "needs a TCP port in listen: Unix sockets are not encrypted"},
		{"tls_key_file", p.ClientTLS.CertFile == "", "needs tls_cert_file in the same pool"},
		{"tls_more_certs", p.ClientTLS.CertFile == "", "needs tls_cert_file in the same pool"},
		{"tls_ca_cert_file", p.ClientTLS.CertFile == "", "needs tls_cert_file in the same pool"},
		{"server_tls_ca_cert_file", !encrypts, needsTLS},
		{"server_tls_name", !encrypts, needsTLS},
		{"server_tls_cert_file", !encrypts, needsTLS},
		{"server_tls_cert_file", p.ServerTLS.KeyFile == "", "needs server_tls_key_file in the same pool"},
		{"server_tls_key_file", p.ServerTLS.CertFile == "", "needs server_tls_cert_file in the same pool"},
	} {
		if line := lines[rule.directive]; line > 0 && rule.wrong {
			return &Error{line, rule.directive + " " + rule.problem}
		}
	}
	for _, directive := range onlyForRedis {
		if line := lines[directive]; line > 0 && !p.Redis {
			return &Error{line, directive + " needs redis: true in the same pool, since it means nothing for memcached: add that line, or remove this one"}
		}
	}
	return nil
}

// HostsOf returns the host of each server.
func HostsOf(servers []place.Server) (hosts []string) {
	for _, s := range servers {
		hosts = append(hosts, strings.Trim(s.Host, "[]"))
	}
	return hosts
}

// Hosts returns the hosts of the pool's servers and Sentinels.
func (p *Pool) Hosts() []string {
	sentinels, _ := Nodes(strings.Join(p.Sentinels, ",")) // Read has checked the addresses
	return HostsOf(slices.Concat(p.Servers, sentinels))
}
