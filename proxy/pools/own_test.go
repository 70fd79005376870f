package pools

// Tests of the directives that nutcracker lacks.

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvorum/proxy/place"
)

const oneServer = "\nservers:\n- a:6379:1 shop"

// poolWith returns a file with one pool, whose further lines begin with line 3.
func poolWith(lines string) []byte {
	return []byte("a:\n  listen: 127.0.0.1:22121\n  " + strings.ReplaceAll(lines, "\n", "\n  ") + "\n")
}

func mustRead(t *testing.T, lines string) Pool {
	t.Helper()
	all, err := Read(poolWith(lines))
	if err != nil {
		t.Fatalf("%q: %v", lines, err)
	}
	return all[0]
}

func TestEachDirectiveSetsItsField(t *testing.T) {
	want := mustRead(t, "redis: true"+oneServer)
	if want.RefuseCrossPlace || want.ReadReplicas || want.ReplicaLagMaxMs != 1000 || want.SlowerThanUs != 10000 || want.SlowlogMax != 128 {
		t.Errorf("the defaults are %+v", want)
	}
	if have := mustRead(t, "redis: true\ncluster: false\nkeys_apart: first_server\nread_from: master"+oneServer); !reflect.DeepEqual(have, want) {
		t.Errorf("have %+v\nwant %+v", have, want)
	}
	have := mustRead(t, `sentinels: s:26379
sentinel_user: watcher
sentinel_auth: one
redis_user: app
redis_auth: two
keys_apart: refuse
read_from: replicas
replica_lag_max: 250
zone: eu-1a
slowlog_log_slower_than: -1
cache_prefixes: ["product:", "*"]
cache_ttl: 50
cache_memory: 2mb
slowlog_max_len: 7`+oneServer)
	want.CachePrefixes, want.CacheTTLMs, want.CacheBytes = []string{"product:", ""}, 50, 2<<20
	want.Sentinels, want.SentinelUser, want.SentinelAuth = []string{"s:26379"}, "watcher", "one"
	want.RedisUser, want.RedisAuth, want.RefuseCrossPlace = "app", "two", true
	want.ReadReplicas, want.ReplicaLagMaxMs, want.Zone = true, 250, "eu-1a"
	want.SlowerThanUs, want.SlowlogMax = -1, 7
	if !reflect.DeepEqual(have, want) {
		t.Errorf("have %+v\nwant %+v", have, want)
	}
}

func TestProxyProtocolGoesWithTLS(t *testing.T) {
	if p := mustRead(t, "proxy_protocol: true\ntls_cert_file: c\ntls_key_file: k"+oneServer); !p.ProxyProtocol || p.ClientTLS.CertFile != "c" {
		t.Errorf("have %+v", p)
	}
}

func TestAllFormsOfSentinelsMeanTheSame(t *testing.T) {
	for _, form := range []string{
		" s:1 10.0.0.2:2 [::1]:3",
		" s:1,10.0.0.2:2, ::1:3,",
		" s:01\t10.0.0.2:2\u00a0::1:3",
		` [s:1, 10.0.0.2:2, "[::1]:3"]`,
		"\n- s:1\n- 10.0.0.2:2\n- '[::1]:3'",
		"\n  - s:1 10.0.0.2:2\n  - ::1:3",
	} {
		have := mustRead(t, "sentinels:"+form+oneServer).Sentinels
		if !slices.Equal(have, []string{"s:1", "10.0.0.2:2", "[::1]:3"}) {
			t.Errorf("%q: have %q", form, have)
		}
	}
}

func TestNodesOfAClusterNeedNoWeight(t *testing.T) {
	for form, want := range map[string]place.Server{
		"\n- a:7000":              {Name: "a:7000", Host: "a", Port: 7000},
		"\n- a:1":                 {Name: "a:1", Host: "a", Port: 1},
		"\n- a:7000:1":            {Name: "a:7000", Host: "a", Port: 7000},
		"\n- a:7000:1 first":      {Name: "first", Host: "a", Port: 7000},
		" a:7000":                 {Name: "a:7000", Host: "a", Port: 7000},
		" [a:7000]":               {Name: "a:7000", Host: "a", Port: 7000},
		"\n- ::1:7000":            {Name: "::1:7000", Host: "::1", Port: 7000},
		"\n- ::1:7000:1":          {Name: "::1:7000", Host: "::1", Port: 7000},
		"\n- '[::1]:7000'":        {Name: "::1:7000", Host: "::1", Port: 7000},
		"\n- 2001:db8::5:17:7000": {Name: "2001:db8::5:17:7000", Host: "2001:db8::5:17", Port: 7000},
		"\n- /run/a":              {Name: "/run/a:", Host: "/run/a"},
		"\n- /run/a:1":            {Name: "/run/a:", Host: "/run/a"},
	} {
		want.Weight = 1
		p := mustRead(t, "servers:"+form+"\ncluster: true")
		if !slices.Equal(p.Servers, []place.Server{want}) || !p.Cluster || !p.Redis || !p.RefuseCrossPlace {
			t.Errorf("%q: have %+v", form, p)
		}
	}
}

var mistakes = []struct{ lines, problem string }{
	{"sentinels: s" + oneServer, `line 3: sentinels: "s" must be HOST:PORT`},
	{"sentinels: s:0" + oneServer, `line 3: sentinels: "s:0" must be HOST:PORT`},
	{"sentinels: s:26379:1" + oneServer, `line 3: sentinels: "s:26379:1" must be HOST:PORT`},
	{"sentinels: s:1;t:2" + oneServer, `line 3: sentinels: "s:1;t:2" must be HOST:PORT`},
	{"sentinels: redis://s:1" + oneServer, `line 3: sentinels: "redis://s:1" must be HOST:PORT`},
	{"sentinels: ','" + oneServer, `line 3: sentinels: "," has no address`},
	{"sentinels: []" + oneServer, "line 3: sentinels is empty"},
	{"sentinels: [::1]:26379" + oneServer, "line 3: an address with brackets must be in quotes"},
	{"sentinels: {s: 1}" + oneServer, "line 3: text that begins with [ or { must be in quotes"},
	{"sentinels:\n- s:1\n- s:01" + oneServer, "line 5: sentinels: s:01 is there twice"},
	{"sentinels: s:1\nsentinels: t:1" + oneServer, "line 4: sentinels is already set in line 3"},
	{"sentinel:\n- s:1" + oneServer, `line 4: unknown directive "sentinel"`},
	{"sentinels: s:1", "line 1: the pool a has no servers"},
	{"sentinels: s:1\nservers:\n- a:6379 shop", `line 5: servers: "a:6379 shop" must be HOST:PORT:WEIGHT`},
	{"sentinels: s:1\nredis: false" + oneServer, "line 4: redis must be true"},
	{"sentinels: s:1\nsentinel_user: u" + oneServer, "line 4: sentinel_user needs sentinel_auth"},
	{"sentinel_user: u" + oneServer, "line 3: sentinel_user needs sentinels"},
	{"sentinel_auth: p" + oneServer, "line 3: sentinel_auth needs sentinels"},
	{"redis: true\nredis_user: u" + oneServer, "line 4: redis_user needs redis_auth"},

	{"cluster: yes" + oneServer, `line 3: cluster: "yes" must be true or false`},
	{"cluster: true\nredis: false" + oneServer, "line 4: redis must be true"},
	{"cluster: true\nsentinels: s:1" + oneServer, "line 4: sentinels cannot be used with cluster: true"},
	{"cluster: true\nhash: md5" + oneServer, "line 4: hash cannot be used with cluster: true"},
	{"cluster: true\ndistribution: ketama" + oneServer, "line 4: distribution cannot be used with cluster: true"},
	{"cluster: true\nhash_tag: '{}'" + oneServer, "line 4: hash_tag cannot be used with cluster: true"},
	{"cluster: true\nauto_eject_hosts: true" + oneServer, "line 4: auto_eject_hosts cannot be used with cluster: true"},
	{"cluster: true\nredis_db: 1" + oneServer, "line 4: redis_db must be 0 with cluster: true"},
	{"cluster: true\nkeys_apart: first_server" + oneServer, "line 4: keys_apart must be refuse with cluster: true"},
	{"cluster: true\nservers: a", `line 4: servers: "a" must be one HOST:PORT`},
	{"cluster: true\nservers: a:7000 b:7000", `line 4: servers: "a:7000 b:7000" must be one HOST:PORT`},
	{"cluster: true\nservers: a:7000,b:7000", `line 4: servers: "a:7000,b:7000" must be one HOST:PORT`},
	{"cluster: true\nservers: a:7000:2", `line 4: servers: the weight "2" of "a:7000:2" has no meaning in a cluster`},

	{"redis: true\nclient_auth: yes" + oneServer, `line 4: client_auth: "yes" is unknown: choose one of proxy, servers`},
	{"redis: true\nuser_limits: shop" + oneServer, `line 4: user_limits: "shop" must be a user and its limits`},
	{"redis: true\nuser_limits: shop requests=5" + oneServer, `line 4: user_limits: "shop requests=5" must be a user and its limits`},
	{"redis: true\nuser_limits:\n- a clients=1\n- a clients=2" + oneServer, "line 6: user_limits: the user a has two lines"},
	{"redis: true\ntls_cert_file: c" + oneServer, "line 4: tls_cert_file needs tls_key_file"},
	{"redis: true\ntls_key_file: k" + oneServer, "line 4: tls_key_file needs tls_cert_file"},
	{"redis: true\ntls_ca_cert_file: c" + oneServer, "line 4: tls_ca_cert_file needs tls_cert_file"},
	{"redis: true\nserver_tls_name: c" + oneServer, "line 4: server_tls_name needs server_tls: true"},
	{"redis: true\nserver_tls_ca_cert_file: c" + oneServer, "line 4: server_tls_ca_cert_file needs server_tls: true"},
	{"redis: true\nserver_tls: true\nserver_tls_cert_file: c" + oneServer, "line 5: server_tls_cert_file needs server_tls_key_file"},

	{"cache_prefixes: a" + oneServer, "line 3: cache_prefixes needs redis: true"},
	{"redis: true\ncache_prefixes:\n- product:" + oneServer, "line 5: cache_prefixes: a prefix that ends with a colon must be in quotes"},
	{"redis: true\ncache_prefixes: a:*" + oneServer, `line 4: cache_prefixes: "a:*" must be a key prefix, not a pattern`},
	{"redis: true\ncache_prefixes: a b" + oneServer, `line 4: cache_prefixes: "a b" must be one prefix`},
	{"redis: true\ncache_prefixes: [a, a]" + oneServer, `line 4: cache_prefixes: "a" is there twice`},
	{"redis: true\ncache_prefixes: a\ncache_ttl: 0" + oneServer, `line 5: cache_ttl: "0" must be a number of milliseconds from 1`},
	{"redis: true\ncache_prefixes: a\ncache_ttl: 1s" + oneServer, `line 5: cache_ttl: "1s" must be a number of milliseconds`},
	{"redis: true\ncache_prefixes: a\ncache_memory: 64" + oneServer, `line 5: cache_memory: "64" must be an amount of memory from 1mb`},
	{"redis: true\ncache_prefixes: a\ncache_memory: 2tb" + oneServer, `line 5: cache_memory: "2tb" must be an amount of memory`},
	{"redis: true\ncache_prefixes: a\ndistribution: random" + oneServer, "line 4: cache_prefixes cannot be used with distribution: random"},
	{"redis: true\ncache_prefixes: a\nmoves_to: b:1" + oneServer, "line 4: cache_prefixes cannot be used with moves_to"},
	{"redis: true\ncache_ttl: 5" + oneServer, "line 4: cache_ttl needs cache_prefixes"},
	{"redis: true\ncache_memory: 5mb" + oneServer, "line 4: cache_memory needs cache_prefixes"},

	{"redis: true\nforward_client_names: true\nmoves_to: b:1" + oneServer, "line 4: forward_client_names must be false with moves_to"},
	{"redis: true\ntwemproxy_replies: true" + oneServer, "line 4: twemproxy_replies needs bad_requests: close"},
	{"bad_requests: drop" + oneServer, `line 3: bad_requests: "drop" is unknown: choose one of error, close`},
	{"auto_eject_hosts: true\neject_policy: keep" + oneServer, `line 4: eject_policy: "keep" is unknown: choose one of rehash, error, replica`},
	{"redis: true\nshare_ejections: true" + oneServer, "line 4: share_ejections needs auto_eject_hosts: true"},
	{"auto_eject_hosts: true\nshare_ejections: true" + oneServer, "line 4: share_ejections needs redis: true"},
	{"eject_policy: error" + oneServer, "line 3: eject_policy needs auto_eject_hosts: true"},
	{"auto_eject_hosts: true\neject_policy: replica" + oneServer, "line 4: eject_policy cannot be replica without redis: true"},
	{"auto_eject_hosts: true\neject_policy: error\ndistribution: random" + oneServer, "line 4: eject_policy must be rehash with distribution: random"},
	{"deny_commands: keys" + oneServer, "line 3: deny_commands needs redis: true"},
	{"redis: true\ndeny_commands: ','" + oneServer, `line 4: deny_commands: "," must name commands`},
	{"redis: true\ndeny_commands: @dangerous" + oneServer, "line 4: text that begins with @ must be in quotes"},
	{"redis: true\ncommand_limits: keys 5" + oneServer, `line 4: command_limits: "keys 5" must be a command and its limit`},
	{"redis: true\ncommand_limits: keys requests_per_second=0" + oneServer, `line 4: command_limits: "keys requests_per_second=0" must be`},
	{"redis: true\ncommand_limits: [get requests_per_second=1, GET requests_per_second=2]" + oneServer, `line 4: command_limits: "get" has two lines`},
	{"redis: true\nprefix_limits:\n- cart: requests_per_second=1" + oneServer, "line 5: prefix_limits: a line whose prefix ends with a colon must be in quotes"},
	{"redis: true\nprefix_limits: a* requests_per_second=1" + oneServer, `line 4: prefix_limits: "a*" must be a key prefix`},

	{"keys_apart: first" + oneServer, `line 3: keys_apart: "first" is unknown: choose one of first_server, refuse`},
	{"read_from: slaves" + oneServer, `line 3: read_from: "slaves" is unknown: choose one of master, replicas`},
	{"replica_lag_max: 1s" + oneServer, `line 3: replica_lag_max: "1s" must be a number`},
	{"replica_lag_max: 5" + oneServer, "line 3: replica_lag_max needs read_from: replicas"},
	{"zone: a\nread_from: master" + oneServer, "line 3: zone needs read_from: replicas"},
	{"zone:\n- a\n- b" + oneServer, "line 4: zone takes one value"},
	{"slowlog_log_slower_than: -2" + oneServer, `line 3: slowlog_log_slower_than: "-2" must be a number from 0 to 2147483647 (microseconds), or -1`},
	{"slowlog_max_len: -1" + oneServer, `line 3: slowlog_max_len: "-1" must be a number`},
}

func TestDirectivesThatMakeNoSenseAreRefused(t *testing.T) {
	for _, m := range mistakes {
		if _, err := Read(poolWith(m.lines)); err == nil || !strings.HasPrefix(err.Error(), m.problem) {
			t.Errorf("%q: have %v, want %q", m.lines, err, m.problem)
		}
	}
}
