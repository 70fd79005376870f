// Package shared reads and changes the shared users, settings and libraries of a whole deployment, for kvorum shared and the dashboard.
//
//	Open ─► Deployment ─► Entries, Problems, Apply ─► Close
//	Read, Write           all entries of one node, for programs that have a connection of their own, such as a backup
//
// A Deployment is one reading of the nodes, with a connection to each, and belongs to one goroutine. Apply goes in steps:
//
//	catch up all nodes ─► SHARED PREPARE on one ─► validate on the others ─► check credentials (guard.go) ─► SHARED MERGE on all
//
// Nodes that do not answer get the change from their peers. The package prints nothing.
package shared

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"kvorum/base/lineage"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/resp"
	rules "kvorum/rules/shared"
)

// Read returns all entries of a node, tombstones included; Set.Text is the form in which to store them, and rules.Parse reads it.
// They have password hashes, and masterauth in clear. Error: rules.ErrUnsupported for Redis and Valkey.
func Read(node client.Sender) (rules.Set, error) {
	return parsed(node.Call("SHARED", "DUMP"))
}

// Write gives a node those entries of a set that are newer than its own. The node passes them on. It refuses them if it has the entries
// of another deployment.
func Write(node client.Sender, set rules.Set) error {
	_, err := node.Call("SHARED", "MERGE", set.Text())
	return unsupported(err)
}

func parsed(v resp.Value, err error) (rules.Set, error) {
	if err != nil {
		return rules.Set{}, unsupported(err)
	}
	return rules.Parse(string(v.Str))
}

func unsupported(err error) error {
	if client.IsReply(err, "ERR unknown command") {
		return rules.ErrUnsupported
	}
	return err
}

// Access says how to reach a deployment.
type Access struct {
	Server     client.Dialer // its Timeout must be positive
	Sentinel   client.Dialer // for a first address that demands authentication, if it has a password; else Server is used
	MasterName string        // which master of a Sentinel is meant; may be "" if it monitors only one

	// Locate returns where to reach an address that a server names, such as a loopback address of another host. It may be nil.
	Locate func(namedBy, address string) string
}

// Node is a data server of the deployment.
type Node struct {
	Address string
	RunID   string // "" if the node does not answer
	Master  bool
	Err     error // why the node cannot be asked, or rules.ErrUnsupported; nil if it has told its status

	position lineage.Position // unknown for a replica whose link is down
	conn     *client.Conn     // nil if the node does not answer
	status   status
	site     nodeinfo.Site
	next     []lead // the nodes that it names
}

// lead is the address of a node, with what tells it from another server that answers there: behind a tunnel or NAT, or after a
// change of addresses.
type lead struct {
	address string
	linked  *nodeinfo.Status // of a server that has a working replication link to the node; may be nil
	nodeID  string           // ID in the cluster; may be ""
}

var (
	errLoading     = errors.New("is loading its data")
	errStranger    = errors.New("the server at this address is not part of the deployment")
	errSuperseded  = errors.New("a site was promoted without this node: use a node of that site")
	errNotAttached = errors.New("was detached, and takes its master's entries when its replication link is up")
)

// leadsTo reports whether a server is the expected node.
func (l lead) leadsTo(c *client.Conn, info nodeinfo.Status) bool {
	if l.nodeID != "" {
		id, _ := c.Call("CLUSTER", "MYID") // a server that does not tell is not known to be the node
		state, _ := client.AskClusterStatus(c.Do)
		return string(id.Str) == l.nodeID && state.KnownNodes > 1 // a soft reset keeps the ID
	}
	return l.linked == nil || (info.HasRole() && !nodeinfo.CannotBeLinked(info, *l.linked))
}

func (d *Deployment) locate(namedBy, address string) string {
	if d.access.Locate == nil {
		return address
	}
	return d.access.Locate(namedBy, address)
}

// status is the reply of SHARED STATUS.
type status struct {
	rules.Summary
	unsaved string
	login   rules.Login
	drift   []client.Info // kind, name, reason
	peers   []client.Info // address, node, relation, state, reason
}

// Deployment is a cluster, or a master with its replicas.
type Deployment struct {
	Nodes []*Node // masters first, then by address
	// Former are the addresses of masters and replicas that nodes remember, and that nobody names now. They are down, or Separate.
	Former []string

	access  Access
	cluster bool
}

// Open finds all nodes from the address of one of them, or of a Sentinel. It fails if that address, or all nodes, cannot be asked.
func Open(ctx context.Context, address string, access Access) (*Deployment, error) {
	d := &Deployment{access: access}
	wave, err := d.firstLeads(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	seen := map[string]bool{}
	for len(wave) > 0 {
		wave = slices.DeleteFunc(wave, func(l lead) bool {
			known := seen[l.address]
			seen[l.address] = true
			return known
		})
		found := topology.AskAll(wave, func(l lead) *Node { return d.visit(ctx, l) })
		wave = nil
		for _, n := range found {
			if n.RunID != "" && slices.ContainsFunc(d.Nodes, func(other *Node) bool { return other.RunID == n.RunID }) {
				n.close() // another address of a known node
				continue
			}
			d.Nodes, wave = append(d.Nodes, n), append(wave, n.next...)
		}
	}
	d.excludeSuperseded()
	usable := slices.IndexFunc(d.Nodes, func(n *Node) bool { return n.Err == nil })
	if usable < 0 {
		d.Close()
		return nil, fmt.Errorf("%s: %w", d.Nodes[0].Address, d.Nodes[0].Err)
	}
	if errors.Is(d.Nodes[0].Err, errSuperseded) { // so is its list of nodes
		d.Close()
		return Open(ctx, d.Nodes[usable].Address, access)
	}
	d.sort()
	for _, n := range d.Nodes {
		for _, p := range n.status.peers {
			if d.isFormer(p) && !slices.Contains(d.Former, p["address"]) {
				d.Former = append(d.Former, p["address"])
			}
		}
	}
	return d, nil
}

// excludeSuperseded leaves out the nodes of older site generations, so that what was changed there does not reach the promoted site.
func (d *Deployment) excludeSuperseded() {
	var newest int64
	for _, n := range d.Nodes {
		newest = max(newest, n.site.Generation, n.site.FencedBy)
	}
	for _, n := range d.Nodes {
		if n.site.Role != "" && n.site.Generation < newest {
			n.Err = errSuperseded
		}
	}
}

// isFormer reports whether a node's peer is a former one, and not among the nodes.
func (d *Deployment) isFormer(p client.Info) bool {
	return p["relation"] == "former" && !slices.ContainsFunc(d.Nodes, func(n *Node) bool {
		return n.Address == p["address"] || n.status.Node != "" && n.status.Node == p["node"] && p["state"] != "separate"
	})
}

// separateFrom returns the former peers of a node that work outside of the deployment.
func (d *Deployment) separateFrom(n *Node) (addresses []string) {
	for _, p := range n.status.peers {
		if p["state"] == "separate" && d.isFormer(p) {
			addresses = append(addresses, p["address"])
		}
	}
	return addresses
}

// Separate returns the servers that were linked with the deployment until less than a minute ago, and work without it now. They have
// been detached, or a failover is under way.
func (d *Deployment) Separate() (addresses []string) {
	for _, n := range d.Nodes {
		addresses = append(addresses, d.separateFrom(n)...)
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// Detach decides that the servers of Separate have left for good.
func (d *Deployment) Detach() error {
	for _, n := range d.Nodes {
		addresses := d.separateFrom(n)
		if addresses == nil {
			continue
		}
		_, err := n.conn.Call(append([]string{"SHARED", "DETACH"}, addresses...)...)
		n.askStatus()
		if err != nil && (n.Err != nil || d.separateFrom(n) != nil) { // otherwise the node has decided so itself meanwhile
			return fmt.Errorf("%s: %w", n.Address, err)
		}
		d.Former = slices.DeleteFunc(d.Former, func(address string) bool { return slices.Contains(addresses, address) })
	}
	return nil
}

func (d *Deployment) sort() {
	rank := func(n *Node) int {
		if n.Master {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(d.Nodes, func(a, b *Node) int {
		if a.Master && b.Master && !d.cluster {
			return 0 // during a failover, the master that the Sentinel names stays first, and decides about the branch
		}
		return cmp.Or(rank(a)-rank(b), strings.Compare(a.Address, b.Address))
	})
}

// Close closes all connections.
func (d *Deployment) Close() {
	for _, n := range d.Nodes {
		n.close()
	}
}

func (n *Node) close() {
	if n.conn != nil {
		_ = n.conn.Close() // nothing is under way
	}
}

// firstLeads returns the nodes that the first address leads to: itself, its cluster, or those of a Sentinel.
func (d *Deployment) firstLeads(ctx context.Context, address string) (leads []lead, err error) {
	c, info, err := dial(ctx, address, d.access.Server, d.access.Sentinel)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if info.Mode == nodeinfo.Sentinel {
		addresses, err := monitored(c.Do, d.access.MasterName)
		for _, named := range addresses {
			leads = append(leads, lead{address: d.locate(address, named)})
		}
		return leads, err
	}
	if d.access.MasterName != "" {
		return nil, errors.New("a master's name is given, but this is not a Sentinel; if the name comes from a connection file, omit the address")
	}
	leads = []lead{{address: address}}
	d.cluster = info.Clustered
	if !d.cluster {
		return leads, nil
	}
	table, err := topology.AskNodes(c.Do)
	for _, n := range table.Known().Others() {
		if n.Host == "" || n.Port == 0 {
			d.Former = append(d.Former, "node "+n.ID)
		} else {
			leads = append(leads, lead{address: d.locate(address, n.Address()), nodeID: n.ID})
		}
	}
	return leads, err
}

// dial connects to a server or a Sentinel, and returns its INFO. It is not known yet which of the two it is, so credentials are sent
// only when they are demanded.
func dial(ctx context.Context, address string, server, sentinel client.Dialer) (*client.Conn, nodeinfo.Status, error) {
	anonymous := server
	anonymous.User, anonymous.Password, anonymous.Auth = "", "", client.AuthIfSet
	c, err := anonymous.Dial(ctx, address)
	if err != nil {
		return nil, nodeinfo.Status{}, errors.New(client.Reason(err))
	}
	info, err := client.AskStatus(c.Do)
	for _, login := range []client.Dialer{sentinel, server} {
		if !client.IsReply(err, "NOAUTH", "NOPERM", "WRONGPASS") || !login.Authenticates() {
			continue
		}
		err = login.Greet(c.Call)
		if err == nil {
			info, err = client.AskStatus(c.Do)
		}
	}
	if err != nil {
		_ = c.Close() // err is the reason
		return nil, nodeinfo.Status{}, err
	}
	return c, info, nil
}

// monitored returns the addresses of a Sentinel's master and of its replicas, those that are down included.
func monitored(sentinel client.Sender, name string) ([]string, error) {
	listed, names, err := topology.AskMonitored(sentinel, name)
	if err != nil {
		return nil, err
	}
	if listed == nil {
		return nil, fmt.Errorf("choose one of the Sentinel's masters with --master: %q", names)
	}
	host, port, err := topology.AskMaster(sentinel, listed.Name)
	if err != nil {
		return nil, err
	}
	// During a failover, the old master is neither of the two answers above and below.
	addresses := []string{listed.Address()}
	if host != "" {
		addresses = []string{net.JoinHostPort(host, port), listed.Address()}
	}
	replicas, err := sentinel.Call("SENTINEL", "REPLICAS", listed.Name)
	for _, replica := range topology.ParseInstances(replicas) {
		addresses = append(addresses, replica.Address())
	}
	return addresses, err
}

// visit connects to a node, and asks for its status and its neighbors.
func (d *Deployment) visit(ctx context.Context, l lead) *Node {
	n := &Node{Address: l.address}
	c, err := d.access.Server.Dial(ctx, l.address)
	if err != nil {
		n.Err = reason(err)
		return n
	}
	info, err := client.AskStatus(c.Do)
	if err == nil && !l.leadsTo(c, info) {
		err = errStranger
		if l.nodeID != "" && info.Persistence.Loading { // it refuses to tell its ID
			err = errLoading
		}
	}
	if err != nil {
		_ = c.Close() // err is the reason
		n.Err = reason(err)
		return n
	}
	n.conn, n.RunID, n.Master, n.site = c, info.RunID, info.IsMaster(), info.Site
	if n.Master || info.Link.Up {
		n.position = info.Position
	}
	add := func(other nodeinfo.Peer, linked bool) {
		if d.cluster || other.Host == "" || other.Port == 0 {
			return
		}
		next := lead{address: d.locate(n.Address, other.Address())}
		if linked {
			next.linked = &info
		}
		n.next = append(n.next, next)
	}
	for _, replica := range info.Replicas {
		add(replica, replica.Online() && replica.Offset > 0) // an offset shows that the snapshot is loaded
	}
	add(nodeinfo.Peer{Host: info.Link.Host, Port: info.Link.Port}, info.Link.Up)
	n.askStatus("PROBE")
	return n
}

func reason(err error) error {
	if client.IsReply(err) || errors.Is(err, errStranger) {
		return unsupported(err)
	}
	return errors.New(client.Reason(err))
}

func (n *Node) askStatus(options ...string) {
	v, err := n.conn.Call(append([]string{"SHARED", "STATUS"}, options...)...)
	if err != nil {
		n.Err = reason(err)
		return
	}
	f := client.Fields(v)
	n.status = status{
		Summary: rules.Summary{Set: f["set"], Branch: f["branch"], Digest: f["digest"], Node: f["node"]}, unsaved: f["unsaved"],
		login: rules.Login{User: f["masteruser"], AuthHash: f["masterauth-sha256"], OwnHash: f["requirepass-sha256"]},
	}
	for _, item := range list(v, "drift") {
		n.status.drift = append(n.status.drift, client.Fields(item))
	}
	for _, item := range list(v, "peers") {
		n.status.peers = append(n.status.peers, client.Fields(item))
	}
}

// list returns the elements of a field in a reply that has names and values in turn.
func list(v resp.Value, name string) []resp.Value {
	for rest := v.Elems; len(rest) >= 2; rest = rest[2:] {
		if string(rest[0].Str) == name {
			return rest[1].Elems
		}
	}
	return nil
}

// setID returns the ID of the deployment's set: that of its masters, or, if none of them has entries, of its replicas. fromReplica says
// that a master without entries answers, so that the replica may belong to another deployment.
func (d *Deployment) setID() (id string, fromReplica bool, err error) {
	var first *Node
	emptyMaster := false
	for _, n := range d.Nodes {
		switch {
		case n.Err != nil:
		case n.status.Set == "":
			emptyMaster = emptyMaster || n.Master && !d.cluster
		case first == nil:
			first = n
		case n.status.Set != first.status.Set && n.Master == first.Master:
			return "", false, fmt.Errorf("%s and %s have the shared entries of different deployments: run SHARED RESET on the nodes whose entries "+
				"are to be discarded", first.Address, n.Address)
		}
	}
	if first == nil {
		return "", false, nil
	}
	return first.status.Set, emptyMaster && !first.Master, nil
}

// isClone reports whether a node has begun with a copy of its master's file, and has not taken its master's entries yet.
func (d *Deployment) isClone(n *Node) bool {
	first := d.Nodes[0]
	return !d.cluster && !n.Master && first.Master && n.status.Node == first.status.Node && n.status.Digest != first.status.Digest
}

// unite merges a node's entries into those of the nodes before it. Only a master can say which of two branches counts.
func (d *Deployment) unite(set, own rules.Set) (rules.Set, error) {
	if first := d.Nodes[0]; set.Empty() || first.Master && first.status.Set != "" {
		return set.Merge(own)
	}
	if set.Parts(own) {
		return set, errors.New("its entries and another replica's have diverged, and no master with entries answers. Compare SHARED DUMP of " +
			"the replicas, and send SHARED RESET to the one that was detached, which may be another than this one")
	}
	if own.Extends(set) {
		return own.Merge(set)
	}
	return set.Merge(own)
}

// Entries returns the union of the entries of all nodes that answer, on the branch of the first.
func (d *Deployment) Entries() (set rules.Set, err error) {
	id, _, err := d.setID()
	if err != nil {
		return set, err
	}
	read := map[string]bool{"": true} // by digest
	for _, n := range d.Nodes {
		if n.Err != nil || n.status.Set != id || read[n.status.Digest] || d.isClone(n) {
			continue
		}
		read[n.status.Digest] = true
		own, err := Read(n.conn.Do)
		if err == nil {
			set, err = d.unite(set, own)
		}
		if err != nil {
			return rules.Set{}, fmt.Errorf("%s: %w", n.Address, err)
		}
	}
	return set, nil
}

// Problems returns what is wrong with the shared entries of a node, given those of Entries. A node without problems has all of them
// in force and on disk, and exchanges them with its peers.
func (d *Deployment) Problems(n *Node, set rules.Set) (problems []string) {
	switch {
	case errors.Is(n.Err, rules.ErrUnsupported) && set.Empty():
		return nil
	case n.Err != nil:
		return []string{n.Err.Error()}
	case n.status.Digest == set.Digest():
	case n.status.Set == "":
		problems = append(problems, "has no shared entries")
	case n.status.Set != set.ID:
		return []string{"has the shared entries of another deployment; SHARED RESET on this node discards them"}
	case n.status.Branch != set.Branch():
		problems = append(problems, errNotAttached.Error())
	default:
		problems = append(problems, "lacks the latest changes")
	}
	if n.status.unsaved != "" {
		problems = append(problems, "cannot save its entries to "+n.status.unsaved)
	}
	for _, f := range n.status.drift {
		problems = append(problems, fmt.Sprintf("%s %s: %s", f["kind"], f["name"], f["reason"]))
	}
	for _, p := range n.status.peers {
		answers := slices.ContainsFunc(d.Nodes, func(other *Node) bool { return other.Address == p["address"] && other.Err == nil })
		if p["state"] == "failed" || p["state"] == "unreachable" && answers {
			problems = append(problems, fmt.Sprintf("cannot exchange entries with %s: %s", p["address"], p["reason"]))
		}
	}
	return problems
}
