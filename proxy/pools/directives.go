package pools

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"kvorum/proxy/place"
)

// directives has for each directive how it changes a pool. The function returns what is wrong with
// the value, or "".
var directives = map[string]func(p *Pool, value string) (problem string){
	"listen":       func(p *Pool, v string) string { return p.Listen.set(v) },
	"servers":      (*Pool).addServer,
	"hash":         func(p *Pool, v string) string { return choice(&p.Hash, v, place.Hashes()) },
	"distribution": func(p *Pool, v string) string { return choice(&p.Distribution, v, place.Distributions()) },
	"hash_tag":     (*Pool).setHashTag,

	"redis":      func(p *Pool, v string) string { return boolean(&p.Redis, v) },
	"redis_auth": func(p *Pool, v string) string { p.RedisAuth = v; return "" },
	"redis_user": func(p *Pool, v string) string { p.RedisUser = v; return "" },
	"redis_db":   func(p *Pool, v string) string { return number(&p.RedisDB, v) },

	"timeout":            func(p *Pool, v string) string { return number(&p.TimeoutMs, v) },
	"backlog":            func(p *Pool, v string) string { return number(&p.Backlog, v) },
	"client_connections": func(p *Pool, v string) string { return number(&p.ClientConnections, v) },
	"server_connections": (*Pool).setServerConnections,
	"shared_connections": func(p *Pool, v string) string { return number(&p.SharedConnections, v) },
	"preconnect":         func(p *Pool, v string) string { return boolean(&p.Preconnect, v) },
	"tcpkeepalive":       func(p *Pool, v string) string { return boolean(&p.TCPKeepalive, v) },
	"reuseport":          func(p *Pool, v string) string { return boolean(&p.ReusePort, v) },

	"auto_eject_hosts": func(p *Pool, v string) string { return boolean(&p.AutoEjectHosts, v) },
	"eject_policy": func(p *Pool, v string) string {
		return choice(&p.EjectPolicy, v, []string{"rehash", "error", "replica"})
	},
	"share_ejections":      func(p *Pool, v string) string { return boolean(&p.ShareEjections, v) },
	"server_retry_timeout": func(p *Pool, v string) string { return number(&p.ServerRetryTimeoutMs, v) },
	"server_failure_limit": func(p *Pool, v string) string { return number(&p.ServerFailureLimit, v) },

	"sentinels":     (*Pool).addSentinels,
	"sentinel_user": func(p *Pool, v string) string { p.SentinelUser = v; return "" },
	"sentinel_auth": func(p *Pool, v string) string { p.SentinelAuth = v; return "" },
	"cluster":       func(p *Pool, v string) string { return boolean(&p.Cluster, v) },
	"keys_apart":    func(p *Pool, v string) string { return either(&p.RefuseCrossPlace, v, "first_server", "refuse") },

	"moves_to":      (*Pool).addMovesTo,
	"moves_to_user": func(p *Pool, v string) string { p.MovesToUser = v; return "" },
	"moves_to_auth": func(p *Pool, v string) string { p.MovesToAuth = v; return "" },
	"moves_to_tls":  func(p *Pool, v string) string { return boolean(&p.MovesToTLS, v) },

	"read_from":       func(p *Pool, v string) string { return either(&p.ReadReplicas, v, "master", "replicas") },
	"replica_lag_max": func(p *Pool, v string) string { return number(&p.ReplicaLagMaxMs, v) },
	"zone":            func(p *Pool, v string) string { p.Zone = v; return "" },

	"aclfile":              func(p *Pool, v string) string { p.ACLFile = v; return "" },
	"client_auth":          func(p *Pool, v string) string { return either(&p.ServerUsers, v, "proxy", "servers") },
	"user_limits":          (*Pool).addLimits,
	"deny_commands":        (*Pool).addDenied,
	"command_limits":       (*Pool).addCommandLimit,
	"prefix_limits":        (*Pool).addPrefixLimit,
	"lost_replies":         func(p *Pool, v string) string { return either(&p.CloseOnLoss, v, "error", "close") },
	"bad_requests":         func(p *Pool, v string) string { return either(&p.CloseOnBad, v, "error", "close") },
	"twemproxy_replies":    func(p *Pool, v string) string { return boolean(&p.AsTwemproxy, v) },
	"forward_client_names": func(p *Pool, v string) string { return boolean(&p.ForwardNames, v) },
	"proxy_protocol":       func(p *Pool, v string) string { return boolean(&p.ProxyProtocol, v) },

	"tls_cert_file":           func(p *Pool, v string) string { p.ClientTLS.CertFile = v; return "" },
	"tls_key_file":            func(p *Pool, v string) string { p.ClientTLS.KeyFile = v; return "" },
	"tls_more_certs":          (*Pool).addCertificate,
	"tls_ca_cert_file":        func(p *Pool, v string) string { p.ClientTLS.CAFile = v; return "" },
	"server_tls":              func(p *Pool, v string) string { return boolean(&p.EncryptServers, v) },
	"server_tls_name":         func(p *Pool, v string) string { p.ServerTLSName = v; return "" },
	"server_tls_cert_file":    func(p *Pool, v string) string { p.ServerTLS.CertFile = v; return "" },
	"server_tls_key_file":     func(p *Pool, v string) string { p.ServerTLS.KeyFile = v; return "" },
	"server_tls_ca_cert_file": func(p *Pool, v string) string { p.ServerTLS.CAFile = v; return "" },

	"cache_prefixes": (*Pool).addCachePrefix,
	"cache_ttl":      (*Pool).setCacheTTL,
	"cache_memory":   (*Pool).setCacheMemory,

	"slowlog_log_slower_than": (*Pool).setSlowerThan,
	"slowlog_max_len":         func(p *Pool, v string) string { return number(&p.SlowlogMax, v) },
}

// lists are the directives whose value may be a list. The function in directives is called for each element.
var lists = []string{"cache_prefixes", "command_limits", "deny_commands", "moves_to", "prefix_limits", "sentinels", "servers", "tls_more_certs", "user_limits"}

// onlyForRedis are the directives that nutcracker lacks and a pool for memcached cannot have.
var onlyForRedis = []string{
	"cache_prefixes", "moves_to", "keys_apart", "lost_replies", "shared_connections", "read_from", "aclfile", "client_auth", "user_limits", "deny_commands",
	"command_limits", "prefix_limits", "forward_client_names", "share_ejections", "twemproxy_replies", "slowlog_log_slower_than", "slowlog_max_len",
}

// directiveNames returns all directives for a message.
func directiveNames() string {
	return strings.Join(slices.Sorted(maps.Keys(directives)), ", ")
}

func boolean(to *bool, v string) string {
	if v != "true" && v != "false" {
		return fmt.Sprintf("%q must be true or false, in lower case", v)
	}
	*to = v == "true"
	return ""
}

func choice(to *string, v string, of []string) string {
	if !slices.Contains(of, v) {
		return fmt.Sprintf("%q is unknown: choose one of %s", v, strings.Join(of, ", "))
	}
	*to = v
	return ""
}

// either reads one of two words: off means false, and on means true.
func either(to *bool, v, off, on string) string {
	*to = v == on
	return choice(new(string), v, []string{off, on})
}

func number(to *int, v string) string {
	n, ok := digits(v)
	if !ok {
		return fmt.Sprintf("%q must be a number from 0 to %d", v, math.MaxInt32)
	}
	*to = n
	return ""
}

// digits returns the number that a text of digits alone means. It has at most 31 bits.
func digits(v string) (n int, ok bool) {
	u, err := strconv.ParseUint(v, 10, 31)
	return int(u), err == nil
}

func port(v string) (n int, ok bool) {
	n, ok = digits(v)
	return n, ok && 1 <= n && n <= math.MaxUint16
}

func (p *Pool) setServerConnections(v string) string {
	if n, ok := digits(v); ok && n == 0 {
		return "0 connections could not reach any server: write 1 or more"
	}
	return number(&p.ServerConnections, v)
}

func (p *Pool) setSlowerThan(v string) string {
	if v == "-1" {
		p.SlowerThanUs = -1
	} else if problem := number(&p.SlowerThanUs, v); problem != "" {
		return problem + " (microseconds), or -1 for no slow log"
	}
	return ""
}

func (p *Pool) setHashTag(v string) string {
	if len(v) != 2 {
		return fmt.Sprintf(`%q must have two characters, those before and after the part of a key that counts, as in "{}"`, v)
	}
	p.HashTag = v
	return ""
}

// set reads HOST:PORT, /PATH or /PATH MODE.
func (l *Listen) set(v string) string {
	l.Text = v
	if v[0] == '/' {
		return l.setSocket(v)
	}
	colon := strings.LastIndexByte(v, ':')
	if colon < 1 {
		return fmt.Sprintf("%q must be an address and a port, like 0.0.0.0:22121, or the path of a Unix socket", v)
	}
	n, ok := port(v[colon+1:])
	if !ok {
		return fmt.Sprintf("the port %q must be a number from 1 to 65535", v[colon+1:])
	}
	l.Host, l.Port = v[:colon], n
	return ""
}

// socketPathMax is the longest path that the system gives a Unix socket.
const socketPathMax = 107

func (l *Listen) setSocket(v string) string {
	path, mode := v, ""
	if space := strings.LastIndexByte(v, ' '); space > 0 {
		path, mode = v[:space], v[space+1:]
	}
	if len(path) > socketPathMax {
		return fmt.Sprintf("the path of a Unix socket can have %d bytes, this one has %d", socketPathMax, len(path))
	}
	// Nutcracker ignores what is behind the octal digits, and a mode without any.
	digits, negative := strings.CutPrefix(mode, "-")
	digits = digits[:len(digits)-len(strings.TrimLeft(digits, "01234567"))]
	bits, err := strconv.ParseUint("0"+digits, 8, 32)
	if err != nil || bits > 0o777 || negative && bits > 0 {
		return fmt.Sprintf("the permissions %q of the Unix socket must be octal and at most 0777", mode)
	}
	l.Path, l.Mode = path, uint32(bits)
	return ""
}

// addServer reads HOST:PORT:WEIGHT or /PATH:WEIGHT, both with or without a name behind a space.
func (p *Pool) addServer(v string) string {
	if p.Cluster {
		return p.addNode(v)
	}
	address, name, named := v, "", false
	if space := strings.LastIndexByte(v, ' '); space >= 0 {
		address, name, named = v[:space], v[space+1:], true
	}
	isSocket := v[0] == '/'
	colon := strings.LastIndexByte(address, ':')
	if colon < 0 {
		return badServer(v)
	}
	s := place.Server{Name: name, Host: address[:colon]}
	weight, ok := digits(address[colon+1:])
	if !ok || weight == 0 {
		return fmt.Sprintf("the weight %q of %q must be a number from 1 to %d", address[colon+1:], v, math.MaxInt32)
	}
	s.Weight = weight
	portText := ""
	if isSocket && strings.Contains(s.Host, ":") {
		return badServer(v)
	}
	if !isSocket {
		colon = strings.LastIndexByte(s.Host, ':')
		if colon < 1 {
			return badServer(v)
		}
		s.Host, portText = s.Host[:colon], s.Host[colon+1:]
		if s.Port, ok = port(portText); !ok {
			return fmt.Sprintf("the port %q of %q must be a number from 1 to 65535", portText, v)
		}
	}
	if !named {
		s.Name = place.DefaultName(s.Host, portText)
	}
	p.Servers = append(p.Servers, s)
	return ""
}

func badServer(v string) string {
	return fmt.Sprintf("%q must be HOST:PORT:WEIGHT or /PATH:WEIGHT, like 127.0.0.1:6379:1, and may have a name after a space", v)
}
