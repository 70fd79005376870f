package host

import (
	"crypto/sha256"
	"fmt"
	"net"
	"strconv"
	"strings"

	"kvorum/programs/cmdline/link"
)

// The permissions of the users. docs/ops/security.md explains the minimal ones.
const (
	adminRules = "~* &* +@all"
	appRules   = "~* +@all -@admin +role" + addedAppRules
	// ACLs cannot exclude a channel. These patterns match the names that do not begin with __s, as __sentinel__:hello does.
	appChannels      = "&[^_]* &_[^_]* &__[^s]*"
	replicationRules = "+psync +replconf +ping +info +shared"
	clusterRules     = " ~* &* +exists +type +@write +@connection +@pubsub +cluster|syncslots +cluster|myid +function|dump +acl|dryrun +script|load"
	sentinelRules    = "&__sentinel__:hello +ping +info +role +publish +subscribe +multi +exec +slaveof +failover +config|rewrite " +
		"+client|setname +client|kill +client|pause +client|unpause +script|kill"
	proxyRules = "~* &* +@connection +@pubsub -@admin +info +role +exists +type +acl|dryrun +script|load +function|list"

	// On Sentinels.
	peerRules      = "&__sentinel__:hello +ping +publish +client|setname +sentinel|myid +sentinel|is-master-down-by-addr"
	discoveryRules = "&* +@connection -@admin +@pubsub -publish +info +role +sentinel|get-master-addr-by-name +sentinel|master " +
		"+sentinel|masters +sentinel|replicas +sentinel|slaves +sentinel|sentinels" + addedDiscoveryRules
	handoverRules = "+info +sentinel|failover +sentinel|get-master-addr-by-name" // of a master that shuts down

	// What the first release lacks: see grants.
	addedClusterRules   = " +cluster|failover +cluster|nodes"
	addedDiscoveryRules = " +sentinel|myid"
	addedAppRules       = " +client|list" // a worker of RQ looks for its own connection
	// PSUBSCRIBE needs &* or its very pattern. In a selector, that allows no PUBLISH.
	addedAppSelector = " (&* +psubscribe)"
)

const databasesDirective = "cluster-databases"

// text is a file that is being written.
type text struct{ strings.Builder }

func (t *text) line(format string, args ...any) { fmt.Fprintf(t, format+"\n", args...) }

func (t *text) lines(list []string) {
	for _, line := range list {
		t.line("%s", line)
	}
}

func (t *text) user(name, password, rules string) {
	t.line("user %s on #%x %s", name, sha256.Sum256([]byte(password)), rules)
}

// renderer writes the configuration files of one host.
type renderer struct {
	*project
	root root
	host member
}

func (r renderer) files() []file {
	var list []file
	for _, s := range r.services(r.host) {
		t := &text{}
		t.line("# The %s %s of %s, run by %s. Your changes survive kvorum init and kvorum host install.", s.program, s.address(), r.Name, s.unit())
		switch s.program {
		case dataServer:
			r.server(t, s)
			r.serverResources(t)
		case sentinel:
			r.sentinel(t, s)
			r.sentinelResources(t)
		case witnessServer:
			r.witness(t, s)
		case proxy:
			r.proxy(t, s)
			list = append(list, file{s.instance + ".env", r.proxyOptions(s)})
		}
		list = append(list, file{s.file(), t.String()})
	}
	connect := "KVORUM_CONNECTION=" + r.root.etc(connectionFile) + "\n"
	seeds := strings.Join(r.seeds(), ",")
	return append(list,
		file{connectionFile, r.connection("admin", r.Passwords.Admin, caFile)},
		file{dashboardFile, "# For kvorum-dashboard.service.\n" + connect + "OPTIONS=--name " + r.Name + " --connect " + seeds + "\n"},
		file{backupFile, r.backupEnvironment(connect)})
}

// listener writes what servers and Sentinels have in common.
func (r renderer) listener(t *text, s service) {
	if r.host.isIP() {
		t.line("bind %s\nbind-source-addr %[1]s", s.host)
	} else {
		t.line("bind * -::*")
	}
	t.line("dir %s\nlogfile %s", r.data(s.instance), r.root.log(s.instance+".log"))
	t.line("\n# Prometheus metrics, without TLS or a password.\nmetrics-port %d", s.metrics)
	if r.TLS {
		t.line("\n# TLS on all links. Clients need a password, but no certificate.\nport 0\ntls-port %d", s.port)
		t.line("tls-cert-file %s\ntls-key-file %s\ntls-ca-cert-file %s", r.root.etc(certFile), r.root.etc(keyFile), r.root.etc(caFile))
		t.line("tls-auth-clients optional\ntls-replication yes")
	} else {
		t.line("\n# No TLS.\nport %d", s.port)
	}
	t.line("\n# Users, with the SHA-256 hashes of their passwords.")
	if r.appUser() != defaultUser || s.program == witnessServer {
		t.line("user default off")
	}
	t.user("admin", r.Passwords.Admin, adminRules)
	r.monitor(t, s)
}

func (r renderer) server(t *text, s service) {
	r.listener(t, s)
	if r.Kind == clustered {
		t.user(r.appUser(), r.Passwords.App, "&* "+appRules)
		t.user("replication", r.Passwords.Replication, replicationRules+clusterRules+addedClusterRules)
	} else {
		t.user(r.appUser(), r.Passwords.App, appChannels+" "+appRules+addedAppSelector)
		t.user("replication", r.Passwords.Replication, replicationRules)
		t.user("sentinel", r.Passwords.Sentinel, sentinelRules)
		t.user("proxy", r.Passwords.Proxy, proxyRules)
	}
	t.line("masteruser replication\nmasterauth %s", r.Passwords.Replication)

	t.line("\n# Data. A master fails over before it stops, and the backlog spares a restarted replica a full resync.")
	t.line("appendonly yes\nshutdown-on-sigterm failover\nrepl-backlog-size 64mb")
	if r.MaxMemory != "" {
		t.line("maxmemory %s", r.MaxMemory)
	}
	if r.host.Zone != "" {
		t.line("availability-zone %s", r.host.Zone)
	}
	t.lines(r.policy().Server())
	if r.Kind == clustered {
		r.clusterNode(t, s)
		return
	}
	t.line("\n# Every server begins as a replica, so that an empty one is never the master. kvorum host install promotes the first one.")
	t.line("replicaof %s %d\nreplica-announce-ip %s", r.Hosts[0].Name, r.Port, s.host)
}

func (r renderer) clusterNode(t *text, s service) {
	t.line("\n# The cluster fails over after %d seconds, and spreads its masters over the hosts again after 5 stable minutes.", r.policy().FailureTimeoutMs()/1000)
	t.line("cluster-enabled yes\n%s\ncluster-spread-delay 300\ncluster-allow-replica-migration no", r.policy().NodeTimeout())
	if r.hasDefault(spreadSooner) {
		t.line("# Unless a host keeps failing, 5 stable seconds are enough.\ncluster-spread-first-delay 5")
	}
	t.line("cluster-physical-host %s", s.host)
	if r.Databases > 1 {
		t.line("%s %d", databasesDirective, r.Databases)
	}
	if r.hasSites() {
		t.line("cluster-site %s", r.siteName(r.host.Second))
	}
	if r.TLS {
		t.line("tls-cluster yes")
	}
	if r.host.isIP() {
		t.line("cluster-announce-ip %s", s.host)
	} else {
		t.line("cluster-announce-hostname %s\ncluster-preferred-endpoint-type hostname", s.host)
	}
	if s.proxyPort != 0 {
		t.line("\n# The whole cluster, for clients without cluster support.\ncluster-plain-port %d", s.proxyPort)
	}
}

func (r renderer) sentinel(t *text, s service) {
	r.listener(t, s)
	t.user(r.appUser(), r.Passwords.App, discoveryRules)
	t.user("proxy", r.Passwords.Proxy, discoveryRules)
	t.user("sentinel", r.Passwords.Sentinel, peerRules)
	t.user("replication", r.Passwords.Replication, handoverRules)
	t.line("sentinel sentinel-user sentinel\nsentinel sentinel-pass %s", r.Passwords.Sentinel)

	if r.host.Witness && r.host.Zone != "" { // elsewhere the data server tells the zone
		t.line("availability-zone %s", r.host.Zone)
	}

	t.line("\n# A replacement of this host gets the same ID, so the other Sentinels do not count it twice.")
	t.line("sentinel myid %.20x", sha256.Sum256([]byte(r.ID+s.host)))
	t.line("sentinel announce-ip %s\nsentinel resolve-hostnames yes\nsentinel announce-hostnames yes", s.host)

	t.line("\n# The address is only that of the first master. The current one is in the state file.")
	t.line("sentinel state-file %s", r.data(s.instance+"/"+stateFile))
	t.line("sentinel monitor %s %s %d %d", r.Name, r.Hosts[0].Name, r.Port, len(r.Hosts)/2+1)
	t.line("sentinel auth-user %s sentinel\nsentinel auth-pass %[1]s %s", r.Name, r.Passwords.Sentinel)
	t.lines(r.policy().Sentinel(r.Name))
}

func (r renderer) proxy(t *text, s service) {
	listen := net.JoinHostPort("0.0.0.0", strconv.Itoa(s.port))
	if r.host.isIP() {
		listen = s.address()
	}
	t.line("%s:\n  listen: %q\n  redis: true", r.Name, listen)
	t.line("  servers: [\"%s:1 %s\"]", r.addresses(r.Port)[0], r.Name)
	t.line("  sentinels: %q", strings.Join(r.seeds(), " "))
	t.line("  # Requests wait for a failover.\n  timeout: 15000\n  lost_replies: close")
	t.line("  # Clients authenticate as users of the servers.\n  client_auth: servers")
	t.line("  redis_user: proxy\n  redis_auth: %q\n  sentinel_user: proxy\n  sentinel_auth: %[1]q", r.Passwords.Proxy)
	if r.TLS {
		t.line("  tls_cert_file: %s\n  tls_key_file: %s", r.root.etc(certFile), r.root.etc(keyFile))
		t.line("  server_tls: true\n  server_tls_ca_cert_file: %s", r.root.etc(caFile))
	}
}

func (r renderer) proxyOptions(s service) string {
	options := fmt.Sprintf("# For %s.\nOPTIONS=--output %s --metrics-port %d", s.unit(), r.root.log(s.instance+".log"), s.metrics)
	if r.host.isIP() {
		options += " --metrics-bind " + s.host
	}
	return options + "\n"
}

// connection returns a connection file, which lies beside the CA's certificate.
func (p *project) connection(user, password, ca string) string {
	c := link.Connection{Addresses: p.seeds(), User: user, Password: password, TLS: p.TLS}
	if p.Kind == monitored {
		c.MasterName, c.Proxies = p.Name, p.addresses(p.Port+proxyOffset)
	}
	if p.TLS {
		c.Certs.CAFile = ca
	}
	return "# For all kvorum tools: --connection FILE, or export KVORUM_CONNECTION=FILE\n" + c.Text()
}
