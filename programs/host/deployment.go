package host

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/nodeinfo"
	"kvorum/programs/safety"
	"kvorum/rules/placement"
)

// kind says how a deployment fails over.
type kind string

const (
	clustered kind = "cluster"
	monitored kind = "sentinel"
)

// All ports follow from the first one. The defaults are 6379, 6629, 9121, 16379 and 26379.
const (
	defaultPort    = 6379
	proxyOffset    = 250
	metricsOffset  = 9121 - defaultPort
	busOffset      = 10000
	sentinelOffset = 20000
	portMin        = 1024
	portMax        = 65535 - sentinelOffset

	hostsMin        = 3
	nodesPerHostMax = 100
)

// deployment is what every host knows about the whole.
type deployment struct {
	Name      string   `json:"name"`
	ID        string   `json:"id"` // tells deployments of the same name apart
	Kind      kind     `json:"kind"`
	Hosts     []member `json:"hosts"`
	Port      int      `json:"port"`
	Shards    int      `json:"shards,omitempty"`
	Sync      bool     `json:"sync"`
	TLS       bool     `json:"tls"`
	MaxMemory string   `json:"maxmemory,omitempty"`
	Sites     []string `json:"sites,omitempty"` // none, or the names of the first and the second site

	Removed   []member `json:"removed,omitempty"`   // by --remove. Only their nodes are ever deleted
	SyncAdded bool     `json:"syncAdded,omitempty"` // it has begun as an asynchronous one

	Backup backupPlan `json:"backup,omitzero"`
	Lost   lostSite   `json:"lostSite,omitzero"`

	Defaults []laterDefault `json:"defaults,omitempty"`
	DataDir  string         `json:"dataDir,omitempty"` // "" for defaultDataDir

	AppUser   string `json:"appUser,omitempty"`   // "" for usualAppUser
	Databases int    `json:"databases,omitempty"` // of a cluster; 0 for one
}

// The names that the applications' user can have. A client that sends only a password logs in as the second.
const (
	usualAppUser = "app"
	defaultUser  = "default"
)

func (d *deployment) appUser() string { return cmp.Or(d.AppUser, usualAppUser) }

// member is a host of a deployment.
type member struct {
	Name  string `json:"name"` // a host name or an IP address
	Zone  string `json:"zone,omitempty"`
	Nodes int    `json:"nodes"` // data servers, on consecutive ports

	Second     bool `json:"secondSite,omitempty"` // it is one of --standby-hosts
	Witness    bool `json:"witness,omitempty"`    // it has no data server and no proxy
	WasWitness bool `json:"wasWitness,omitempty"`
}

func (m member) isIP() bool {
	_, err := netip.ParseAddr(m.Name)
	return err == nil
}

var (
	namePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)
	hostPattern = regexp.MustCompile(`^([a-z0-9][a-z0-9-]*\.)*[0-9-]*[a-z][a-z0-9-]*$`)
)

func (d *deployment) index(host string) int {
	return slices.IndexFunc(d.Hosts, func(m member) bool { return m.Name == host })
}

// check returns an error for a description that options or an editor have made unusable.
func (d *deployment) check() error {
	if err := d.checkWitness(); err != nil {
		return err
	}
	switch {
	case d.hasSites():
		return d.checkSites()
	case !namePattern.MatchString(d.Name):
		return fmt.Errorf("the name %q must consist of letters, digits, dots, hyphens and underscores", d.Name)
	case d.Kind != clustered && d.Kind != monitored:
		return fmt.Errorf("unknown kind of deployment %q: expected cluster or sentinel", d.Kind)
	case len(d.Hosts) < hostsMin && len(d.Removed) > 0:
		return fmt.Errorf("at least %d hosts must remain, because a failover needs a majority. To replace a host, name the new one in --hosts", hostsMin)
	case len(d.Hosts) < hostsMin:
		return fmt.Errorf("--hosts needs at least %d hosts, because a failover needs a majority. For one machine, use kvorum up. "+
			"With Sentinels, the third can be a small --witness", hostsMin)
	case d.Port < portMin || d.Port > portMax:
		return fmt.Errorf("--port must be between %d and %d", portMin, portMax)
	}
	for i, m := range d.Hosts {
		switch {
		case strings.Contains(m.Name, "@"):
			return fmt.Errorf("%q is neither a host name nor an IP address. The user goes into ~/.ssh/config", m.Name)
		case !m.isIP() && !hostPattern.MatchString(m.Name):
			return fmt.Errorf("%q is neither a host name nor an IP address. A port goes into --port", m.Name)
		case !m.Witness && (m.Nodes < 1 || m.Nodes > nodesPerHostMax):
			return fmt.Errorf("the host %s must have between 1 and %d nodes", m.Name, nodesPerHostMax)
		case d.index(m.Name) != i || d.isRemoved(m.Name):
			return fmt.Errorf("the host %s is listed twice", m.Name)
		case (m.Zone == "") != (d.Hosts[0].Zone == ""):
			return fmt.Errorf("either all hosts have a zone or none, unlike %s and %s: see --zones and --standby-zones", d.Hosts[0].Name, m.Name)
		case m.Zone != "" && !namePattern.MatchString(m.Zone):
			return fmt.Errorf("the zone %q must consist of letters, digits, dots, hyphens and underscores", m.Zone)
		}
	}
	return nil
}

// copies returns the number of nodes in a shard of a cluster. A synchronous group needs three to stay writable without one.
func (d *deployment) copies() int {
	if d.Sync {
		return 1 + safety.SyncReplicas
	}
	return 2
}

// domains returns the indexes of the hosts in each failure domain: a zone if there are enough of them, else a host.
func (d *deployment) domains() (domains [][]int, areZones bool) {
	var zones []string
	var hosts [][]int
	for i, m := range d.Hosts {
		if !slices.Contains(zones, m.Zone) {
			zones, domains = append(zones, m.Zone), append(domains, nil)
		}
		at := slices.Index(zones, m.Zone)
		domains[at], hosts = append(domains[at], i), append(hosts, []int{i})
	}
	if len(zones) < hostsMin {
		return hosts, false
	}
	return domains, true
}

// distribute is divide for a new cluster, whose shape must survive the loss of a failure domain.
func (d *deployment) distribute(shards int) error {
	domains, _ := d.domains()
	if shards > nodesPerHostMax*len(domains)/d.copies() {
		return fmt.Errorf("%d shards of %d nodes need more than %d nodes in a host or zone", shards, d.copies(), nodesPerHostMax)
	}
	if !placement.Feasible(shards, len(domains)) {
		return fmt.Errorf("with --shards %d, one host or zone has at least half of the masters, and its loss stops the cluster. Use 3, or 5 and more", shards)
	}
	return d.divide(shards)
}

// divide divides the nodes evenly among the failure domains, and within each among its hosts.
func (d *deployment) divide(shards int) error {
	domains, _ := d.domains()
	counts := make([]int, len(d.Hosts))
	for node := range shards * d.copies() {
		domain := domains[node%len(domains)]
		counts[domain[node/len(domains)%len(domain)]]++
	}
	if idle := slices.Index(counts, 0); idle >= 0 {
		return fmt.Errorf("%d shards leave the host %s without a node: raise --shards, or list fewer hosts", shards, d.Hosts[idle].Name)
	}
	d.Shards = shards
	for i, count := range counts {
		d.Hosts[i].Nodes = count
	}
	return nil
}

// program is what a service runs.
type program string

const (
	dataServer program = "server"
	sentinel   program = "sentinel"
	proxy      program = "proxy"

	witnessServer program = "witness"
)

// command returns the subcommand of kvorum that runs the program.
func (p program) command() string {
	if p == witnessServer {
		return string(dataServer)
	}
	return string(p)
}

// service is one process of a deployment.
type service struct {
	program  program
	host     string
	instance string // of its template unit; it also names its files

	port, metrics  int
	bus, proxyPort int // of a cluster node; 0 for none
}

// services returns the processes of a host, in the order in which they start.
func (d *deployment) services(m member) (list []service) {
	switch {
	case m.Witness && d.Sync:
		return []service{d.sentinelOn(m.Name), d.witnessOn(m.Name)}
	case m.Witness:
		return []service{d.sentinelOn(m.Name)}
	}
	add := func(p program, suffix string, port int) *service {
		list = append(list, service{program: p, host: m.Name, instance: d.Name + "-" + suffix, port: port, metrics: d.Port + metricsOffset + len(list)})
		return &list[len(list)-1]
	}
	for port := d.Port; port < d.Port+m.Nodes; port++ {
		node := add(dataServer, strconv.Itoa(port), port)
		if d.Kind == clustered {
			node.bus = port + busOffset
			list[0].proxyPort = d.Port + proxyOffset
		}
	}
	if d.Kind == monitored {
		list = append(list, d.sentinelOn(m.Name))
		add(proxy, "proxy", d.Port+proxyOffset)
	}
	return list
}

func (d *deployment) sentinelOn(host string) service {
	return service{program: sentinel, host: host, instance: d.Name + "-sentinel", port: d.Port + sentinelOffset, metrics: d.Port + metricsOffset + 1}
}

// all returns the services of all hosts that run a program.
func (d *deployment) all(p program) (list []service) {
	for _, m := range d.Hosts {
		list = append(list, d.services(m)...)
	}
	return slices.DeleteFunc(list, func(s service) bool { return s.program != p })
}

// firstServices returns one server or Sentinel of each host.
func (d *deployment) firstServices() (list []service) {
	for _, m := range d.Hosts {
		list = append(list, d.services(m)[0])
	}
	return list
}

// add adds a host. In a cluster that has its shards, the host brings the nodes for one more.
func (d *deployment) add(host string) {
	m := member{Name: host, Nodes: 1}
	if d.Shards > 0 {
		m.Nodes = d.copies()
		d.Shards++
	}
	d.Hosts = append(d.Hosts, m)
}

// addresses returns a port of all data hosts.
func (d *deployment) addresses(port int) []string { return addressesOf(d.dataHosts(), port) }

func addressesOf(hosts []member, port int) (list []string) {
	for _, m := range hosts {
		list = append(list, net.JoinHostPort(m.Name, strconv.Itoa(port)))
	}
	return list
}

// seeds returns the addresses from which clients discover the deployment.
func (d *deployment) seeds() []string {
	if d.Kind == monitored {
		return addressesOf(d.Hosts, d.Port+sentinelOffset)
	}
	return d.addresses(d.Port)
}

func (s service) address() string { return net.JoinHostPort(s.host, strconv.Itoa(s.port)) }

func (s service) unit() string {
	if s.program == dataServer || s.program == witnessServer {
		return "kvorum@" + s.instance + ".service"
	}
	return "kvorum-" + string(s.program) + "@" + s.instance + ".service"
}

func (s service) file() string {
	if s.program == proxy {
		return s.instance + ".yml"
	}
	return s.instance + ".conf"
}

// ports returns all ports on which the service listens.
func (s service) ports() []int {
	return slices.DeleteFunc([]int{s.port, s.metrics, s.bus, s.proxyPort}, func(port int) bool { return port == 0 })
}

// The files of a host besides those of its services. They have the same names in its directory and in /etc/kvorum.
const (
	hostFile       = nodeinfo.ManifestFile
	caFile         = "host-ca.crt"
	certFile       = "host.crt"
	keyFile        = "host.key"
	connectionFile = "admin.connection"
	dashboardFile  = "dashboard.env"
	backupFile     = "backup.env"
)

// manifest is the content of hostFile. Servers read it too (server/installation.go).
type manifest struct {
	Host string `json:"host"`
	deployment
	Revisions history `json:"revisions,omitempty"`
}

// self returns this host, which may be a removed one.
func (m *manifest) self() member {
	if at := m.index(m.Host); at >= 0 {
		return m.Hosts[at]
	}
	return m.Removed[m.removed().index(m.Host)]
}

func (m *manifest) own() []service { return m.services(m.self()) }

func (m *manifest) ownSentinel() service { return m.sentinelOn(m.Host) }

// root is the root directory of a host: "/", except in tests.
type root string

func (r root) path(name string) string { return filepath.Join(string(r), name) }
func (r root) etc(name string) string  { return r.path("etc/kvorum/" + name) }
func (r root) log(name string) string  { return r.path("var/log/kvorum/" + name) }
