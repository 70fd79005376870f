package survey

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/resp"
)

// watch is what a Sentinel knows about one master.
type watch struct {
	name        string
	master      instance
	epoch       int64
	quorum      int
	failingOver bool
	replicas    []instance
	sentinels   []instance // the other Sentinels
}

// instance is a server or a Sentinel, as a Sentinel sees it.
type instance struct {
	address string
	down    bool
}

func (p *probe) instanceOf(i topology.Instance) instance {
	address := reach.Join(i.Host, i.Port)
	if p.remote {
		address = reach.AtHostOf(p.address, address)
	}
	return instance{address, i.Down()}
}

func (p *probe) instancesOf(v resp.Value) (list []instance) {
	for _, e := range v.Elems {
		if i := p.instanceOf(topology.ParseInstance(e)); i.address != "" {
			list = append(list, i)
		}
	}
	return list
}

// askSentinel adds the masters of a Sentinel to a report.
func (p *probe) askSentinel(r *report) error {
	v, err := p.conn.Do("SENTINEL", "MASTERS")
	if err != nil {
		return err
	}
	var watches []watch
	var questions [][]string
	var summary strings.Builder
	for _, m := range topology.ParseInstances(v) {
		w := watch{name: m.Name, master: p.instanceOf(m), epoch: m.Epoch, quorum: m.Quorum, failingOver: m.FailingOver()}
		if w.master.address != "" {
			fmt.Fprintln(&summary, w, m.Replicas, m.OtherSentinels)
			watches = append(watches, w)
			questions = append(questions, []string{"SENTINEL", "REPLICAS", w.name}, []string{"SENTINEL", "SENTINELS", w.name})
		}
	}
	if p.shouldAskLists("masters\n" + summary.String()) {
		replies, err := p.conn.Batch(questions...)
		if err != nil {
			return err
		}
		if err := p.conn.Failed(replies...); client.IsReply(err, "NOPERM") { // other errors: the master was removed just now
			return err
		}
		for i := range watches {
			watches[i].replicas, watches[i].sentinels = p.instancesOf(replies[2*i]), p.instancesOf(replies[2*i+1])
		}
		p.watches = watches
	}
	r.watches = p.watches
	return nil
}

// ring is what all Sentinels together know about one master.
type ring struct {
	watch             // the view of the Sentinel with the highest epoch, with the replicas and Sentinels that any Sentinel knows
	usable int        // the most Sentinels that one Sentinel can reach, itself included
	votes  []instance // each Sentinel's opinion of the master
}

// rings merges what the Sentinels say, sorted by name. What silent Sentinels said last counts only while all Sentinels of a master are silent.
func (s *Survey) rings() (list []*ring) {
	byName := map[string]*ring{}
	for _, answering := range []bool{true, false} {
		known := maps.Clone(byName)
		for _, m := range s.sorted {
			for _, w := range m.watches {
				if (m.state == Answers) != answering || known[w.name] != nil {
					continue
				}
				if byName[w.name] == nil {
					byName[w.name] = &ring{watch: watch{name: w.name, epoch: -1}}
				}
				byName[w.name].add(m, w, answering)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		list = append(list, byName[name])
	}
	return list
}

func (r *ring) add(sentinel *member, w watch, answering bool) {
	if w.epoch > r.epoch {
		r.master, r.epoch, r.quorum = w.master, w.epoch, w.quorum
	}
	r.replicas = append(r.replicas, w.replicas...)
	r.sentinels = append(append(r.sentinels, instance{address: sentinel.address}), w.sentinels...)
	if !answering {
		return
	}
	r.failingOver = r.failingOver || w.failingOver
	r.votes = append(r.votes, w.master)
	usable := 1
	for _, other := range w.sentinels {
		if !other.down {
			usable++
		}
	}
	r.usable = max(r.usable, usable)
}

// groupsOfRings adds the masters that Sentinels watch to an overview.
func (s *Survey) groupsOfRings(p *Overview, rings []*ring) {
	nodesOf := func(list []instance, except string) (addresses []string) {
		for _, i := range list {
			if address := s.canonical(i.address); address != except && p.Node(address) != nil {
				addresses = append(addresses, address)
			}
		}
		slices.SortFunc(addresses, compareAddresses)
		return slices.Compact(addresses)
	}
	for _, r := range rings {
		master := p.Node(s.canonical(r.master.address))
		if master == nil {
			continue // there are more servers than membersMax
		}
		g := &Group{Name: text.Escape(r.name), Master: master.Address, Quorum: r.quorum, FailingOver: r.failingOver, usable: r.usable}
		g.Replicas, g.Sentinels = nodesOf(r.replicas, g.Master), nodesOf(r.sentinels, "")
		master.Role, master.Master, master.Link = Master, "", ""
		// One Sentinel that cannot reach a master which answers here may be the one that is cut off.
		down := len(slices.DeleteFunc(slices.Clone(r.votes), func(vote instance) bool { return vote != instance{r.master.address, true} }))
		master.Failed = down > 0 && (master.State == Silent || down >= r.quorum) && !master.servesAlone()
		for _, address := range g.Replicas {
			n := p.Node(address)
			n.Role, n.Master = Replica, g.Master
		}
		for _, address := range g.Sentinels {
			p.Node(address).Role = Sentinel
		}
		p.Groups = append(p.Groups, g)
	}
}
