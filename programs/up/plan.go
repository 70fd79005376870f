package up

import (
	"fmt"
	"strconv"
	"strings"

	"kvorum/admin/plan"
	"kvorum/client"
	"kvorum/process"
	"kvorum/programs/safety"
)

// The kinds of deployments.
const (
	single      = "single"
	replication = "replication"
	sentinel    = "sentinel"
	clustered   = "cluster"
	proxied     = "proxy"
)

var kinds = []string{single, replication, sentinel, clustered, proxied}

const (
	host           = "127.0.0.1"
	usualPort      = 6379
	busOffset      = 10000 // a node of a cluster talks to others on its port plus this
	plainOffset    = 250   // cluster-plain-port of a node, or the port that follows the master, minus its port: between the round ports that people give to other deployments
	sentinelOffset = 20000 // port of the first Sentinel minus port of the master
	sentinelCount  = 3
	masterName     = "mymaster" // what Sentinels call the master
	nodesMax       = 100
	portMax        = 65535
)

// deployment is what the user has asked for. It is kept as JSON in the directory of the deployment.
type deployment struct {
	Kind     string `json:"kind"`
	Masters  int    `json:"masters"`
	Replicas int    `json:"replicas"`       // replicas of each master
	Port     int    `json:"port"`           // port of the proxy, or else of the first node; the other nodes have the ports after it
	TLS      bool   `json:"tls,omitempty"`  // all connections are encrypted
	Sync     bool   `json:"sync,omitempty"` // the servers begin with min-sync-replicas 1

	Witness bool `json:"witness,omitempty"`

	// SentinelAuth says that requirepass also protects the Sentinels. The clients of a directory of an earlier release send them no password.
	SentinelAuth bool `json:"sentinel_auth,omitempty"`
}

// role is what a node is when the deployment is new.
type role uint8

const (
	isMaster role = iota
	isReplica
	isSentinel
	isProxy
	isWitness
)

// spec describes a node of a new deployment.
type spec struct {
	port   int
	role   role
	master int    // port of the master of a replica
	auth   bool   // a Sentinel gets requirepass
	id     string // the node's ID in a cluster or among Sentinels
}

// name is the name of the node's directory.
func (s *spec) name() string { return strconv.Itoa(s.port) }

// hasData reports whether a node is a server.
func (s *spec) hasData() bool { return s.role == isMaster || s.role == isReplica }

// isCluster reports whether the servers are nodes of a cluster.
func (d *deployment) isCluster() bool { return d.Kind == clustered || d.Kind == proxied }

// withDefaults completes the options of a command line, of which given has the names. A deployment is synchronous wherever its shape
// allows that, unless the user says otherwise.
func (d deployment) withDefaults(given map[string]bool) deployment {
	if !given["sync"] {
		d.Sync = d.Kind != single && (!given["replicas"] || safety.CanSync(d.Replicas, d.Witness))
	}
	if !given["masters"] {
		d.Masters = d.usualMasters()
	}
	if !given["replicas"] {
		d.Replicas = d.usualReplicas()
	}
	d.SentinelAuth = d.Kind == sentinel
	return d
}

// usualMasters returns the default of --masters.
func (d *deployment) usualMasters() int {
	if d.isCluster() {
		return 3
	}
	return 1
}

// usualReplicas returns the default of --replicas.
func (d *deployment) usualReplicas() int {
	switch {
	case d.Witness:
		return 1
	case d.Kind == single:
		return 0
	case d.isCluster() && !d.Sync:
		return 1
	}
	return safety.SyncReplicas
}

// policy returns what decides the timeouts and safety settings of new nodes. An asynchronous deployment behaves as one of Redis does.
func (d *deployment) policy() safety.Policy {
	return safety.Policy{
		Sync: d.Sync, Cluster: d.isCluster(), Sentinels: d.Kind == sentinel,
		Witness: d.Witness, WitnessAddress: client.Address(host, d.witnessPort()),
		Without: safety.Without{FastFailover: !d.Sync, LagTarget: true, MinReplicas: true},
	}
}

// firstPort returns the port of the first server.
func (d *deployment) firstPort() int {
	if d.Kind == proxied {
		return d.Port + 1
	}
	return d.Port
}

// ports returns the ports that a node cannot do without.
func (d *deployment) ports(s *spec) []int {
	if d.isCluster() && s.hasData() {
		return []int{s.port, s.port + busOffset}
	}
	return []int{s.port}
}

// check says what is wrong with a deployment.
func (d *deployment) check() error {
	switch {
	case d.Masters < 1 || d.Replicas < 0:
		return fmt.Errorf("a deployment needs at least one master, and --replicas cannot be negative")
	case !d.isCluster() && d.Masters != 1:
		return fmt.Errorf("%s has one master; for sharding, use a cluster: up cluster --masters %d", d.Kind, d.Masters)
	case d.Witness && (d.Kind != sentinel || d.Replicas != 1):
		return fmt.Errorf("--witness is for a master with one replica and Sentinels: up sentinel --witness")
	case d.Sync && d.Kind == single:
		return fmt.Errorf("--sync needs replicas, and a single server has none: up sentinel")
	case d.Sync && !safety.CanSync(d.Replicas, d.Witness):
		return fmt.Errorf("--sync needs at least %d replicas per master, or one failure would stop all writes: omit --replicas %d", safety.SyncReplicas, d.Replicas)
	case d.Kind == single && d.Replicas != 0:
		return fmt.Errorf("a single server has no replicas: up replication --replicas %d", d.Replicas)
	case (d.Kind == replication || d.Kind == sentinel) && d.Replicas == 0:
		return fmt.Errorf("%s needs at least one replica", d.Kind)
	case d.Masters > nodesMax || d.Replicas > nodesMax || d.Masters*(1+d.Replicas) > nodesMax:
		return fmt.Errorf("more than %d nodes on one machine are not supported", nodesMax)
	case d.Port < 1:
		return fmt.Errorf("--port must be a positive number")
	}
	for _, s := range d.nodes() {
		for _, p := range d.ports(&s) {
			if p > portMax {
				return fmt.Errorf("port %d is too high: a node would have to listen on port %d, and the maximum is %d", d.Port, p, portMax)
			}
		}
	}
	return nil
}

// nodes returns the nodes: first the masters, then the replicas by turns, then a witness, and the Sentinels or the proxy.
func (d *deployment) nodes() []spec {
	var list []spec
	first := d.firstPort()
	for i := range d.Masters {
		list = append(list, spec{port: first + i, role: isMaster})
	}
	for i := range d.Masters * d.Replicas {
		list = append(list, spec{port: first + d.Masters + i, role: isReplica, master: first + i%d.Masters})
	}
	if d.Witness && d.Sync {
		list = append(list, spec{port: d.witnessPort(), role: isWitness})
	}
	if d.Kind == sentinel {
		for i := range sentinelCount {
			list = append(list, spec{port: d.Port + sentinelOffset + i, role: isSentinel, auth: d.SentinelAuth})
		}
	}
	if d.Kind == proxied {
		list = append(list, spec{port: d.Port, role: isProxy})
	}
	return list
}

// newNodes returns the nodes with new IDs.
func (d *deployment) newNodes() []spec {
	list := d.nodes()
	for i := range list {
		list[i].id = process.NewID()
	}
	return list
}

// files returns the files that a new node begins with, by their names.
func (d *deployment) files(s *spec, all []spec) map[string]string {
	if s.role == isSentinel {
		return map[string]string{configFile: d.sentinelConfig(s, all)}
	}
	if s.role == isWitness {
		return map[string]string{configFile: witnessConfig(s)}
	}
	if s.role == isProxy {
		return map[string]string{proxyFile: writtenOnce + "\n" + d.proxyConfig("")}
	}
	files := map[string]string{configFile: text(d.serverConfig(s))}
	if d.isCluster() {
		files["nodes.conf"] = d.clusterView(s, all)
	}
	return files
}

// serverConfig returns the lines with which the configuration of a server begins.
func (d *deployment) serverConfig(s *spec) []string {
	lines := []string{
		writtenOnce,
		"bind " + host, "port " + s.name(), "appendonly yes", "repl-diskless-sync-delay 0",
	}
	if d.isCluster() {
		lines = append(lines, "cluster-enabled yes", "cluster-config-file nodes.conf", d.policy().NodeTimeout())
	} else if s.role == isReplica {
		lines = append(lines, fmt.Sprintf("replicaof %s %d", host, s.master))
	}
	return append(lines, d.policy().Server()...)
}

// writtenOnce is the first line of the configuration of a node.
const writtenOnce = "# Generated when kvorum up created this node. Your changes are kept."

// proxyConfig returns the configuration of the proxy. Its requests wait for longer than a replica needs to take over.
func (d *deployment) proxyConfig(password string) string {
	lines := []string{"cluster:", fmt.Sprintf("  listen: %s:%d", host, d.Port), "  redis: true", "  cluster: true", "  timeout: 10000"}
	if d.TLS {
		lines = append(lines, proxyTLS()...)
	}
	if password != "" {
		lines = append(lines, "  redis_auth: '"+strings.ReplaceAll(password, "'", "''")+"'")
	}
	lines = append(lines, "  servers:")
	for _, n := range d.nodes() {
		if n.hasData() {
			lines = append(lines, fmt.Sprintf("   - %s:%d", host, n.port))
		}
	}
	return text(lines)
}

func text(lines []string) string { return strings.Join(lines, "\n") + "\n" }

func (d *deployment) sentinelConfig(s *spec, all []spec) string {
	lines := []string{
		writtenOnce,
		"bind " + host, "port " + s.name(), "sentinel myid " + s.id,
		fmt.Sprintf("sentinel monitor %s %s %d %d", masterName, host, d.Port, sentinelCount/2+1),
	}
	lines = append(lines, d.policy().Sentinel(masterName)...)
	for _, other := range all {
		switch {
		case other.role == isReplica:
			lines = append(lines, fmt.Sprintf("sentinel known-replica %s %s %d", masterName, host, other.port))
		case other.role == isSentinel && other.port != s.port:
			lines = append(lines, fmt.Sprintf("sentinel known-sentinel %s %s %d %s", masterName, host, other.port, other.id))
		}
	}
	return text(lines)
}

// clusterView returns nodes.conf of a node: the finished cluster as this node sees it.
func (d *deployment) clusterView(s *spec, all []spec) string {
	var founders []plan.Founder
	for _, n := range all {
		if n.hasData() {
			founders = append(founders, plan.Founder{ID: n.id, Address: host + ":" + n.name(), BusPort: n.port + busOffset})
		}
	}
	return plan.NodesConf(s.id, founders, d.Masters)
}
