package survey

import (
	"cmp"
	"slices"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/rules/placement"
)

// The roles of a node. A node that has never answered, and that nobody has described, has the role "".
const (
	Master   = "master"
	Replica  = "replica"
	Sentinel = "sentinel"
	Proxy    = "proxy"
	Witness  = "witness"  // of a synchronous group
	Fenced   = "fenced"   // the promotion of a site has left the node out
	Outdated = "outdated" // the same, but the node has not heard of it
	Clone    = "clone"    // the node has started from a copy of another's directory, and isolates itself
)

// The states of a node.
const (
	Asked   = "asked" // the first answer is awaited
	Answers = "ok"
	Silent  = "silent"
	Refuses = "refuses" // the node answers the dashboard's account with an error
)

// Overview is a deployment at one moment.
type Overview struct {
	Name     string    `json:"name"` // name of the deployment, escaped
	AtMs     int64     `json:"at"`
	Ready    bool      `json:"ready"` // every server that was found at the start has been asked once
	Cluster  bool      `json:"cluster"`
	Nodes    []*Node   `json:"nodes"` // sorted by address
	Groups   []*Group  `json:"groups"`
	Problems []Problem `json:"problems"`        // the worst first, but a cause before its consequences
	Notes    []Problem `json:"notes,omitempty"` // see notesOf
	Moves    []Move    `json:"moves"`
	Events   []Event   `json:"events"` // the newest first
	Total    Stats     `json:"total"`
	Backup   *Backup   `json:"backup,omitempty"`
	Sites    []*Site   `json:"sites,omitempty"`

	Replication Replication `json:"replication"`
	// Unsure says that there may be further masters: see Unknown.
	Unsure bool `json:"unsure,omitempty"`
	// Changing says that something is not in order, which is no problem unless it lasts: see holdPassing.
	Changing bool `json:"changing,omitempty"`

	byAddress map[string]*Node
	byAlias   map[string]*Node
	sites     *plan.Sites // nil if no node has cluster-site
	gap       slotGap
	placed    placement.Cluster
	misplaced []Problem        // of placed
	once      bool             // see Once
	slowDNS   nodeinfo.SlowDNS // of this process
	undecided bool             // a later overview may have more nodes or problems, although nothing changes

	noSiteServes bool      // see siteOutage
	isFirst      bool      // no earlier overview was Ready
	held         []Problem // see holdPassing

	suspicions, formerSuspicions map[string]time.Time // of this overview and the one before: see suspect
}

// Stats are the numbers of a server, or of all servers together. Rates are per second.
type Stats struct {
	Requests  int64 `json:"requests"` // rate of the commands of clients
	Memory    int64 `json:"memory"`   // bytes of memory; of a proxy its resident set
	MemoryMax int64 `json:"memoryMost,omitempty"`
	Keys      int64 `json:"keys"`
	Clients   int64 `json:"clients"`
	// LatencyUsec is the mean execution time of the clients' recent commands, and at a proxy the mean time until the backend's reply.
	// It is 0 if there were no commands.
	LatencyUsec float64 `json:"latency"`
	CPUPercent  int64   `json:"cpu"`                // processor time, in percent of one core
	BehindMs    int64   `json:"behindMs,omitempty"` // replication lag; in a total the highest
	LagKnown    bool    `json:"lagKnown,omitempty"` // BehindMs was measured
	Hits        float64 `json:"hits,omitempty"`     // rate of lookups that found their key
	Misses      float64 `json:"misses,omitempty"`   // rate of lookups that did not
	Evictions   float64 `json:"evictions,omitempty"`
	Expirations float64 `json:"expirations,omitempty"`
	NetIn       int64   `json:"netIn,omitempty"` // rate of bytes
	NetOut      int64   `json:"netOut,omitempty"`
	Errors      float64 `json:"errors,omitempty"`     // of a proxy: rate of failed backend connections and timeouts
	Unsaved     int64   `json:"unsaved,omitempty"`    // changes since the last RDB snapshot
	AOF         int64   `json:"aof,omitempty"`        // servers with AOF enabled
	Saving      int64   `json:"saving,omitempty"`     // servers that are writing a snapshot or rewriting the AOF
	SaveFailed  int64   `json:"saveFailed,omitempty"` // servers whose last snapshot, AOF write or AOF rewrite has failed

	calls float64 // rate of the commands that LatencyUsec is the mean of
}

// Node is a server, a Sentinel or a proxy.
type Node struct {
	Address string `json:"address"`
	Role    string `json:"role"`
	State   string `json:"state"`
	Reason  string `json:"reason,omitempty"` // why the node is silent, or what it refuses with
	Failed  bool   `json:"failed,omitempty"` // Sentinels or the cluster count the node as failed
	Version string `json:"version,omitempty"`
	Master  string `json:"master,omitempty"` // address that a replica follows
	Link    string `json:"link,omitempty"`   // state of a replica's link to its master: up, sync or down
	Stats
	BehindBytes int64           `json:"behindBytes,omitempty"`
	Slots       [][2]int        `json:"slots,omitempty"` // first and last slot of each range
	SlotCount   int             `json:"slotCount,omitempty"`
	Databases   map[int]int64   `json:"databases,omitempty"` // number of keys in each database that has some
	ID          string          `json:"-"`                   // ID of the node in a cluster
	Promises    bool            `json:"-"`                   // the server has min-sync-replicas
	HasFile     bool            `json:"-"`                   // the server was started with a configuration file
	RunID       string          `json:"-"`                   // run_id; a proxy has none of its own
	Seed        bool            `json:"-"`                   // the dashboard was started with an address of this node
	Backends    []string        `json:"-"`                   // addresses to which a proxy routes
	Status      nodeinfo.Status `json:"-"`                   // the newest answer, however old that is; zero for a proxy
	Kvorum      bool            `json:"-"`                   // the server is kvorum
	HasShared   bool            `json:"-"`                   // the server has shared entries

	Announced string `json:"announced,omitempty"` // HOSTNAME:PORT of a cluster node that announces a host name
	Host      string `json:"host"`
	Zone      string `json:"zone,omitempty"`
	Impaired  string `json:"impaired,omitempty"` // why the server cannot serve: a serving.Reason

	Site     string            `json:"site,omitempty"`
	SiteRole nodeinfo.SiteRole `json:"siteRole,omitempty"`

	masters  []string // those of a proxy's Backends that are masters
	pinned   []string // the masters of a proxy's fixed pool, which no failover changes
	misled   bool     // see Misled
	follows  string   // the master that a replica names itself, outside of a cluster; Sentinels may list it under another
	replaced bool     // the replica has just replaced its data with those of a master that had come back empty
	waited   bool     // see Waited
	member   *member  // only the owner's goroutine may use the member

	lagReported  bool  // BehindMs is what the master has measured
	supersededBy *Node // of a master: see findSuperseded
}

// Works reports whether the node answers, and nobody counts it as failed.
func (n *Node) Works() bool { return n.State == Answers && !n.Failed }

// HasData reports whether the node is a master or a replica.
func (n *Node) HasData() bool { return n.Role == Master || n.Role == Replica }

func (n *Node) down() bool { return n.State == Silent || n.Failed }

// Group is a master with its replicas.
type Group struct {
	Name        string   `json:"name"` // the Sentinels' name of the master, escaped; else its address
	Master      string   `json:"master"`
	Replicas    []string `json:"replicas"`
	Sentinels   []string `json:"sentinels,omitempty"`
	Quorum      int      `json:"quorum,omitempty"`
	FailingOver bool     `json:"failingOver,omitempty"`

	usable int // the most Sentinels that one Sentinel can reach, itself included
}

// Move is a number of slots on their way.
type Move struct {
	From  string `json:"from"`
	To    string `json:"to"`
	Slots string `json:"slots"`
}

// Event is something that has happened.
type Event struct {
	AtMs  int64       `json:"at"`
	Level string      `json:"level"`
	Says  text.Phrase `json:"says"`
}

// Node returns the node with an address, or nil.
func (p *Overview) Node(address string) *Node { return p.byAddress[address] }

// Resolve is Node for an address that may also be another name of a node, as localhost is for 127.0.0.1.
func (p *Overview) Resolve(address string) *Node {
	return cmp.Or(p.byAddress[address], p.byAlias[address])
}

// ReplicasOf returns the addresses of the nodes that replicate from an address, directly or through others.
func (p *Overview) ReplicasOf(address string) []string {
	found := []string{address}
	for i := 0; i < len(found); i++ {
		for _, n := range p.Nodes {
			if n.Master == found[i] && n.Address != address { // replicas may follow each other in a circle
				found = append(found, n.Address)
			}
		}
	}
	return found[1:]
}

// Group returns the group with a name, or nil.
func (p *Overview) Group(name string) *Group {
	return p.firstGroup(func(g *Group) bool { return g.Name == name })
}

// GroupOf returns the first group in which an address is the master, a replica or a Sentinel; or nil.
func (p *Overview) GroupOf(address string) *Group {
	return p.firstGroup(func(g *Group) bool {
		return g.Master == address || slices.Contains(g.Replicas, address) || slices.Contains(g.Sentinels, address)
	})
}

func (p *Overview) firstGroup(fits func(*Group) bool) *Group {
	if at := slices.IndexFunc(p.Groups, fits); at >= 0 {
		return p.Groups[at]
	}
	return nil
}

// Where returns the nodes that fit.
func (p *Overview) Where(fits func(*Node) bool) []*Node {
	return slices.DeleteFunc(slices.Clone(p.Nodes), func(n *Node) bool { return !fits(n) })
}

// DistinctGroups returns one group for each master. Sentinels may monitor a master under several names.
func (p *Overview) DistinctGroups() []*Group {
	seen := map[string]bool{}
	var groups []*Group
	for _, g := range p.Groups {
		if !seen[g.Master] {
			groups = append(groups, g)
		}
		seen[g.Master] = true
	}
	return groups
}

// Holders returns the distinct groups that can have keys: in a cluster only those with slots.
func (p *Overview) Holders() []*Group {
	return slices.DeleteFunc(p.DistinctGroups(), func(g *Group) bool { return p.Cluster && p.Node(g.Master).SlotCount == 0 })
}

// Owner returns the master of a slot, or nil.
func (p *Overview) Owner(slot int) *Node {
	for _, n := range p.Nodes {
		if slices.ContainsFunc(n.Slots, func(r [2]int) bool { return r[0] <= slot && slot <= r[1] }) {
			return n
		}
	}
	return nil
}

// Successor returns the best replica that can replace the master of a group, or nil.
func (p *Overview) Successor(g *Group) *Node {
	var able []*Node
	for _, address := range g.Replicas {
		if n := p.Node(address); n.Works() && n.Link != "sync" {
			able = append(able, n)
		}
	}
	master := p.Node(g.Master)
	statusOf := func(n *Node) nodeinfo.Status {
		status := n.Status
		if master.RunID != "" && !master.Promises { // there is no group to be a member of
			status.Group = nodeinfo.Group{}
		}
		return status
	}
	best, _ := plan.ChooseReplica(plan.Forced, able, statusOf)
	if master.Works() {
		best, _ = plan.ChooseSuccessor(plan.Forced, master.Status.Memory, able, statusOf)
	}
	return best
}

// PinnedTo returns the proxies that send writes to a node whatever its role is.
func (p *Overview) PinnedTo(n *Node) []*Node {
	return p.Where(func(proxy *Node) bool {
		return slices.ContainsFunc(proxy.pinned, func(address string) bool { return p.Resolve(address) == n })
	})
}

// Astray returns a proxy that has backends, none of which is a node of the cluster that is shown: its pool was rolled back or pointed
// elsewhere. Clients then do not use the keys of this cluster. It returns nil if there is no such proxy.
func (p *Overview) Astray() *Node {
	for _, n := range p.Nodes {
		mayBelong := func(address string) bool {
			backend := p.Resolve(address)
			if backend == nil || backend.State == Silent && backend.Role == "" { // it may be a node's TLS port, unless the pool is fixed
				return n.pinned == nil
			}
			return backend.ID != "" || backend.State == Asked || backend.Role == Proxy // a node's proxy port
		}
		if p.Cluster && n.Role == Proxy && len(n.Backends) > 0 && !slices.ContainsFunc(n.Backends, mayBelong) {
			return n
		}
	}
	return nil
}

// CheckUnambiguous returns an error if it is unclear which servers have the keys that clients use.
func (p *Overview) CheckUnambiguous() error {
	if proxy := p.Astray(); proxy != nil {
		return text.Say("error.astray", proxy.Address)
	}
	if n := p.Misled(); n != nil {
		return text.Say("error.misled", n.Address, n.Master)
	}
	return nil
}

// Unseen returns a proxy with more masters than the overview has, and one of them that is being asked for the first time, or that cannot
// be watched, such as a Unix socket.
func (p *Overview) Unseen() (proxy *Node, backend string) {
	for _, n := range p.Nodes {
		at := slices.IndexFunc(n.masters, func(address string) bool {
			backend := p.Resolve(address)
			return backend == nil || backend.Role == ""
		})
		if !p.Cluster && at >= 0 && len(n.masters) > len(p.DistinctGroups()) {
			return n, text.Line(n.masters[at])
		}
	}
	return nil, ""
}

// Unknown returns the addresses, outside of a cluster, that have never answered and may have keys that are not shown: masters of a
// proxy, and those that the dashboard was started with.
func (p *Overview) Unknown() (addresses []string) {
	if p.Cluster {
		return nil
	}
	for _, n := range p.Nodes {
		if n.Seed && n.Role == "" {
			addresses = append(addresses, n.Address)
		}
		for _, address := range n.masters {
			if backend := p.Resolve(address); backend == nil || backend.Role == "" {
				addresses = append(addresses, text.Line(address))
			}
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// Unrouted reports whether a master has no Sentinels, and is no backend although there are proxies whose backends are all known.
func (p *Overview) Unrouted(g *Group) bool {
	proxies := p.Where(func(n *Node) bool { return n.masters != nil })
	routes := func(proxy *Node) bool {
		return slices.ContainsFunc(proxy.masters, func(address string) bool {
			n := p.Resolve(address)
			return n == nil || n.Role == "" || p.GroupOf(n.Address) == g
		})
	}
	return !p.Cluster && len(g.Sentinels) == 0 && len(proxies) > 0 && !slices.ContainsFunc(proxies, routes)
}

// HasOneMaster reports whether a single master is known to have all keys.
func (p *Overview) HasOneMaster() bool { return len(p.DistinctGroups()) == 1 && len(p.Unknown()) == 0 }

// CheckComplete is CheckUnambiguous for what concerns all keys. It also returns an error if some are on a master that is not shown.
func (p *Overview) CheckComplete() error {
	if proxy, backend := p.Unseen(); proxy != nil {
		return text.Say("error.unseen", proxy.Address, backend)
	}
	return p.CheckUnambiguous()
}

// KeysIn returns the number of keys that the node has in a database.
func (n *Node) KeysIn(database int) int64 { return n.Databases[database] }
