package survey

import (
	"slices"

	"kvorum/admin/reach"
	"kvorum/base/quote"
)

// One fault shows as many problems. The checks find each of them by itself, and arrange then puts a cause before what it explains, so
// that the first remedy is the one to follow.

// effects are the problems that a cause explains, by how near to it they are.
type effects struct {
	own      []string // at the nodes that it is about
	group    []string // at their masters and replicas, too
	anywhere []string
}

var (
	unreachable = []string{
		"problem.master.down", "problem.master.failed", "problem.master.replacing", "problem.replica.down", "problem.sentinel.down",
		"problem.proxy.down", "problem.proxy.login", "problem.witness.down", "problem.down", "problem.master.replaced",
	}
	// presumedDead adds what would be wrong advice about a server that runs.
	presumedDead = append([]string{
		"problem.machine", "problem.slots.lost", "problem.master.alone", "problem.master.manual", "problem.election", "problem.minority",
	}, unreachable...)
	weakened    = []string{"problem.promise", "problem.sync.failover", "problem.sync.warning", "problem.few"}
	unlinked    = append([]string{"problem.link", "problem.behind"}, weakened...)
	wrongRole   = []string{"problem.replica.master", "problem.master.follows"}
	undecidable = []string{"problem.cluster", "problem.majority", "problem.proxy"}
)

// effectsOf has no cycle.
var effectsOf = map[string]effects{
	"problem.cert.expired":     {append([]string{"problem.cut"}, presumedDead...), unlinked, undecidable},
	"problem.cert.untrusted":   {presumedDead, unlinked, undecidable},
	"problem.cert.usage":       {own: []string{"problem.cut", "problem.link"}, group: weakened},
	"problem.dns.own":          {own: presumedDead, anywhere: []string{"problem.majority"}},
	"problem.dns":              {own: append([]string{"problem.cut", "problem.link"}, weakened...)},
	"problem.moved":            {anywhere: slices.Concat(presumedDead, unlinked, undecidable, []string{"problem.cut"})},
	"problem.isolated":         {anywhere: slices.Concat(presumedDead, unlinked, undecidable)},
	"problem.protected":        {presumedDead, unlinked, []string{"problem.majority"}},
	"problem.cut":              {presumedDead, unlinked, undecidable},
	"problem.election":         {own: slices.Concat(unreachable, unlinked, wrongRole), anywhere: []string{"problem.cluster"}},
	"problem.election.waits":   {own: slices.Concat(unreachable, unlinked, wrongRole), anywhere: []string{"problem.cluster"}},
	"problem.minority":         {own: unreachable},
	"problem.machine":          {unreachable, weakened, undecidable},
	"problem.stalled":          {own: presumedDead, group: unlinked},
	"problem.stopping":         {own: presumedDead, group: unlinked},
	"problem.disk":             {own: presumedDead, group: weakened},
	"problem.disk.lone":        {own: presumedDead, group: append([]string{"problem.lone.sync"}, weakened...)},
	"problem.witness.disk":     {own: slices.Concat(presumedDead, weakened)},
	"problem.loading":          {own: presumedDead},
	"problem.recovering":       {own: presumedDead},
	"problem.password.replica": {own: []string{"problem.link"}, group: weakened},
	"problem.sentinel.refused": {own: append([]string{"problem.cut", "problem.replica.other"}, wrongRole...)},
	"problem.sentinel.copied":  {anywhere: []string{"problem.majority"}},
	"problem.sync.setting":     {group: weakened},
	"problem.master.failed":    {anywhere: []string{"problem.proxy.down", "problem.proxy.login"}}, // a proxy holds the login until a master can check it
	"problem.replica.down":     {group: []string{"problem.sync.failover"}},
}

// explains reports whether one problem is a consequence of another.
func (d *diagnosis) explains(cause, effect *Problem) bool {
	e, key := effectsOf[cause.Says.Key], effect.Says.Key
	isOwn := func(address string) bool { return slices.Contains(cause.about, address) }
	isNear := func(address string) bool {
		g := d.GroupOf(address)
		return g != nil && (isOwn(g.Master) || slices.ContainsFunc(g.Replicas, isOwn))
	}
	switch {
	case slices.Contains(e.own, key):
		return slices.ContainsFunc(effect.about, isOwn)
	case slices.Contains(e.group, key):
		return slices.ContainsFunc(effect.about, isNear)
	}
	return slices.Contains(e.anywhere, key)
}

// arrange returns the problems, which are sorted, with each cause at the place and the level of its worst consequence. The consequences
// follow it.
func (d *diagnosis) arrange() (arranged []Problem) {
	var causes []int
	for i, p := range d.found {
		if _, isCause := effectsOf[p.Says.Key]; isCause {
			causes = append(causes, i)
		}
	}
	rootOf := func(i int) int {
		for {
			at := slices.IndexFunc(causes, func(c int) bool { return d.explains(&d.found[c], &d.found[i]) })
			if at < 0 {
				return i
			}
			i = causes[at]
		}
	}

	var roots []int
	families := map[int][]Problem{}
	for i, p := range d.found {
		root := rootOf(i)
		if families[root] == nil {
			cause := d.found[root]
			cause.Level = p.Level
			roots, families[root] = append(roots, root), []Problem{cause}
		}
		switch {
		case root == i:
		case p.Says.Key == "problem.few": // its remedy lets writes resume while the cause lasts
			roots, families[i] = append(roots, i), []Problem{p}
		default:
			p.Consequence = true
			families[root] = append(families[root], p)
		}
	}
	for _, root := range roots {
		arranged = append(arranged, families[root]...)
	}
	return arranged
}

// concerns says which nodes a problem is about, if that is not just its Node.
func (p *Problem) concerns(nodes []*Node) { p.about = addressesOf(nodes) }

func addressesOf(nodes []*Node) (addresses []string) {
	for _, n := range nodes {
		addresses = append(addresses, n.Address)
	}
	return addresses
}

// send adds a command for a node to the remedy.
func (p *Problem) send(n *Node, command string) {
	host, port := reach.Split(n.Name())
	p.Commands = append(p.Commands, "kvorum cli -h "+quote.Shell(host)+" -p "+port+" "+command)
}

// configure is send for a change that is to outlast a restart.
func (p *Problem) configure(n *Node, command string) {
	p.send(n, command)
	if n.HasFile {
		p.send(n, "CONFIG REWRITE")
	}
}

// serversOf returns the master of a group, and then its replicas.
func (p *Overview) serversOf(g *Group) []*Node {
	servers := []*Node{p.Node(g.Master)}
	for _, address := range g.Replicas {
		servers = append(servers, p.Node(address))
	}
	return servers
}

func only(nodes []*Node, fits func(*Node) bool) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return !fits(n) })
}

func (n *Node) answers() bool { return n.State == Answers }
func (n *Node) silent() bool  { return n.State == Silent }
