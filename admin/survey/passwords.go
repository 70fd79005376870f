package survey

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"kvorum/admin/text"
	"kvorum/rules/shared"
)

// passwordsSpread is for how long servers may differ because they were asked just before and just after a change.
const passwordsSpread = 2 * time.Second

func (n *Node) audited() bool { return n.answers() && n.member.audit.accounts != nil }

// promotable reports whether an automatic failover may make the node a master.
func (n *Node) promotable() bool {
	return !n.IsStandby() && !n.Status.Link.NoFailover && (n.ID != "" || n.Status.Link.Priority != 0)
}

// isOpen reports whether an audited server needs no password.
func (n *Node) isOpen() bool {
	account := n.member.audit.accounts[shared.DefaultUser]
	return account.On && account.NoPass
}

// rejects reports whether an audited server is known to reject the replication credentials of another.
func (n *Node) rejects(other *Node) bool {
	login := other.member.audit.login
	return n != other && login != nil && !n.member.audit.accounts[login.Name()].Accepts(*login)
}

func (p *Overview) failsOverItself(g *Group) bool { return p.Cluster || len(g.Sentinels) > 0 }

// replicaPasswords finds replicas that their master rejects, or will at their next connection.
func (d *diagnosis) replicaPasswords(g *Group) {
	for _, n := range only(d.serversOf(g)[1:], (*Node).audited) {
		master := d.Node(n.Master)
		if master != nil && master.audited() && master.rejects(n) && d.lasted("masterauth "+n.Address, passwordsSpread) {
			d.add(Warning, n, text.Say("problem.password.replica", n.Address, master.Address, n.member.audit.login.Name()), "")
		}
	}
}

// failoverPasswords finds the replicas that, as masters, would reject today's clients or the other servers.
func (d *diagnosis) failoverPasswords(g *Group, level string) {
	master := d.Node(g.Master)
	if !master.audited() {
		return
	}
	servers := only(d.serversOf(g), (*Node).audited)
	candidates := only(servers[1:], func(n *Node) bool { return n.Master == g.Master && n.promotable() })

	var open, different []*Node
	var users []string
	for _, candidate := range candidates {
		if candidate.isOpen() && !master.isOpen() {
			open = append(open, candidate)
		} else if lost := lostUsers(master, candidate); lost != nil {
			different, users = append(different, candidate), append(users, lost...)
		}
	}
	rejected := only(servers, func(n *Node) bool {
		return !master.rejects(n) && slices.ContainsFunc(candidates, func(candidate *Node) bool { return candidate.rejects(n) })
	})

	switch {
	case len(open)+len(different)+len(rejected) == 0 || !d.lasted("passwords "+g.Master, passwordsSpread):
	case open != nil:
		d.add(level, open[0], text.Say("problem.password.open", list(addressesOf(open)), master.Address), "")
	case different != nil:
		d.add(level, different[0], text.Say("problem.password.users", list(addressesOf(different)), master.Address, list(users)), "")
	default:
		d.add(level, rejected[0], text.Say("problem.password.failover", list(addressesOf(rejected))), "")
	}
}

// lostUsers returns the users with a password that works at a master, and not at its replica.
func lostUsers(master, successor *Node) (users []string) {
	for name, account := range master.member.audit.accounts {
		if some, _ := account.Loses(successor.member.audit.accounts[name]); some {
			users = append(users, name)
		}
	}
	return users
}

// handover notes where a master that shuts down may not ask for its failover. Valkey asks in its replication stream.
func (d *diagnosis) handover() {
	refusing, rules := map[string][]string{}, map[string][]string{} // by user
	for _, g := range d.Groups {
		master := d.Node(g.Master)
		own := master.member.audit
		if !master.Kvorum || !master.answers() || !own.handsOver || own.login == nil {
			continue
		}
		asked, user := g.Sentinels, own.login.Name()
		if d.Cluster {
			asked = append([]string{g.Master}, g.Replicas...) // the master is asked after the next failover
		}
		for _, address := range asked {
			n := d.Node(address)
			if !n.audited() || n.isOpen() {
				continue
			}
			lacks, known := n.member.audit.lacks[user]
			d.undecided = d.undecided || (!known && n.member.audit.lacks != nil)
			if lacks != nil || (n.Role == Sentinel && n.rejects(master)) {
				refusing[user], rules[user] = append(refusing[user], address), append(rules[user], lacks...)
			}
		}
	}
	for _, user := range slices.Sorted(maps.Keys(refusing)) {
		slices.Sort(rules[user])
		missing := cmp.Or(strings.Join(slices.Compact(rules[user]), " "), "on >MASTERAUTH")
		d.add(Note, nil, text.Say("note.handover", user, list(refusing[user]), missing), "")
	}
}

// deniedChecks notes what the monitoring user may not find out.
func (d *diagnosis) deniedChecks() {
	unchecked := func(disabled bool) []*Node {
		return d.Where(func(n *Node) bool {
			g := d.GroupOf(n.Address)
			replicates := n.answers() && g != nil && len(g.Replicas) > 0
			return replicates && n.member.audit.denied != "" && n.member.audit.disabled == disabled
		})
	}
	if hardened := unchecked(true); len(hardened) > 0 {
		d.add(Note, nil, text.Say("note.disabled.passwords", list(addressesOf(hardened))), "")
	}
	if denied := unchecked(false); len(denied) > 0 {
		d.add(Note, nil, text.Say("note.denied.passwords", list(addressesOf(denied)), denied[0].member.audit.denied), "")
	}
	if denied := d.Where(func(n *Node) bool { return n.member.search == searchDenied && d.lacksSentinels(n) }); len(denied) > 0 {
		d.add(Note, nil, text.Say("note.denied.sentinels", list(addressesOf(denied))), "")
	}
}
