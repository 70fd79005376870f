package topology

// What is sent to a Sentinel, and how its replies are read. All of this runs beside the owner.

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/resp"
)

const (
	// heardWithinMs is the age up to which a hello message shows that two Sentinels are in touch. They send one every
	// two seconds. It must be less than anewAfter.
	heardWithinMs = 4500
	lookupMax     = time.Second // longest wait for the addresses of a host name
)

var errForeignSentinel = errors.New("the other Sentinels know another one at this address")

// wanted is a master about which Sentinels are asked.
type wanted struct {
	name  string // the Sentinels' name of the master, as far as it is known
	known string // the address in the file, or ""
}

// question is what one Sentinel is asked.
type question struct {
	ctx      context.Context
	resolver *resolve.Resolver
	wanted   []wanted
	before   []report // the Sentinel's previous answer; may be nil if thorough is true
	thorough bool     // also ask for other Sentinels and replicas, and look for masters of unknown names
	replicas bool     // Options.Replicas or Options.Candidates
}

// answer is what a Sentinel says.
type answer struct {
	id      string   // "" if the Sentinel does not tell it
	reports []report // one for each wanted master
	peers   []peer   // only after a thorough question
}

// report is what a Sentinel says about one master.
type report struct {
	name     string
	master   string // address; "" if the Sentinel does not know the master
	epoch    int64
	foreign  bool     // the Sentinel has found an unrelated server at that address
	backed   bool     // the Sentinel hears enough others for a failover, so it is not behind
	replicas []string // addresses of the replicas that are not down
}

// peer is another Sentinel.
type peer struct{ address, id string }

// put asks the question.
func (q question) put(c *client.Conn) (answer, error) {
	names := make([]string, len(q.wanted))
	for i, w := range q.wanted {
		names[i] = w.name
		if !q.thorough && q.before[i].master != "" {
			names[i] = q.before[i].name
		}
	}
	a, err := q.askAbout(c, names)
	if err != nil || !q.thorough {
		return a, err
	}
	var members map[string][]string
	renamed := false
	for i, w := range q.wanted {
		if a.reports[i].master != "" || w.known == "" {
			continue
		}
		if members == nil {
			if members, err = askMembers(c); err != nil {
				return a, err
			}
		}
		if name := q.nameAt(members, w.known); name != "" {
			names[i], renamed = name, true
		}
	}
	if renamed {
		return q.askAbout(c, names)
	}
	return a, nil
}

// askAbout asks about the masters with these names, in one exchange.
//
// A Sentinel that leads a failover has the new epoch as soon as the replica is promoted. From then on
// GET-MASTER-ADDR-BY-NAME names the replica, while MASTER names the old master until the failover ends. The epoch is
// asked for first, so that a new epoch never comes with an old address.
func (q question) askAbout(c *client.Conn, names []string) (answer, error) {
	subcommands := []string{"MASTER", "GET-MASTER-ADDR-BY-NAME"}
	if q.thorough {
		subcommands = append(subcommands, "SENTINELS")
	}
	if q.thorough && q.replicas {
		subcommands = append(subcommands, "REPLICAS")
	}
	commands := [][]string{{"SENTINEL", "MYID"}}
	for _, name := range names {
		for _, subcommand := range subcommands {
			commands = append(commands, []string{"SENTINEL", subcommand, name})
		}
	}
	replies, err := Exchange(c, commands...)
	if err != nil {
		return answer{}, err
	}
	a := answer{reports: make([]report, len(names))}
	if !replies[0].IsError() { // before Redis 6.2 there is no MYID
		a.id = string(replies[0].Str)
	}
	for i, name := range names {
		about := replies[1+i*len(subcommands):][:len(subcommands)]
		r := &a.reports[i]
		if !q.thorough {
			*r = q.before[i]
		}
		if err := r.read(name, about[0], about[1]); err != nil {
			return a, err
		}
		if r.master != "" && q.thorough {
			a.peers = append(a.peers, r.readOthers(about[0], about[2], about[3:])...)
		}
	}
	return a, nil
}

// read reads the replies to MASTER and GET-MASTER-ADDR-BY-NAME.
func (r *report) read(name string, master, address resp.Value) error {
	state := ParseInstance(master)
	r.foreign = address.Null && state.Down() // a kvorum Sentinel gives clients no address then
	if r.foreign {
		r.name, r.epoch, r.master = name, state.Epoch, state.Address()
		return nil
	}
	if address.Null || strings.HasPrefix(string(master.Str), "ERR No such master") {
		*r = report{}
		return nil
	}
	for _, v := range []resp.Value{master, address} {
		if err := client.ErrorOf(v); err != nil {
			return err
		}
	}
	if state.Epoch < 0 || len(address.Elems) != 2 {
		return errors.New("the replies are not those of a Sentinel")
	}
	r.name, r.epoch, r.master = name, state.Epoch, net.JoinHostPort(string(address.Elems[0].Str), string(address.Elems[1].Str))
	return nil
}

// readOthers reads the replies to MASTER, to SENTINELS and, if there is one, to REPLICAS. It returns the other Sentinels.
func (r *report) readOthers(master, sentinels resp.Value, replicas []resp.Value) (peers []peer) {
	heard := 1
	for _, other := range ParseInstances(sentinels) {
		if other.HelloAgeMs < heardWithinMs {
			heard++
		}
		if other.Port != "0" { // 0: another Sentinel has taken its address
			peers = append(peers, peer{other.Address(), other.RunID})
		}
	}
	state := ParseInstance(master)
	r.backed = heard >= state.Quorum && 2*heard > 1+state.OtherSentinels
	for _, list := range replicas {
		for _, replica := range ParseInstances(list) {
			if !replica.Down() && replica.Address() != r.master {
				r.replicas = append(r.replicas, replica.Address())
			}
		}
	}
	return peers
}

// askMembers returns for the name of each master of a Sentinel the addresses of the master and its replicas. Former
// masters are among the replicas, even if they are down.
func askMembers(c *client.Conn) (map[string][]string, error) {
	masters, err := c.Call("SENTINEL", "MASTERS")
	if err != nil {
		return nil, err
	}
	var commands [][]string
	for _, v := range masters.Elems {
		commands = append(commands, []string{"SENTINEL", "REPLICAS", ParseInstance(v).Name})
	}
	replies, err := Exchange(c, commands...)
	if err != nil {
		return nil, err
	}
	members := map[string][]string{}
	for i, master := range masters.Elems {
		name := ParseInstance(master).Name
		for _, v := range append(replies[i].Elems, master) {
			members[name] = append(members[name], ParseInstance(v).Address())
		}
	}
	return members, nil
}

// nameAt returns the name of the master that has a member at an address, or "". Host names are looked up only if no
// member is spelled like the address.
func (q question) nameAt(members map[string][]string, address string) string {
	for _, fits := range []func(string) bool{
		func(member string) bool { return member == address },
		func(member string) bool { return q.sameServer(member, address) },
	} {
		found := ""
		for name, addresses := range members {
			if (found == "" || name < found) && slices.ContainsFunc(addresses, fits) {
				found = name
			}
		}
		if found != "" {
			return found
		}
	}
	return ""
}

// sameServer reports whether two addresses have the same port, and hosts with an IP address in common.
func (q question) sameServer(a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(a)
	hostB, portB, errB := net.SplitHostPort(b)
	if errA != nil || errB != nil || portA != portB {
		return false
	}
	q.resolver.Prefetch(hostB) // while hostA is looked up
	ctx, cancel := context.WithTimeout(q.ctx, lookupMax)
	defer cancel()
	ofA, _ := q.resolver.LookupHost(ctx, hostA) // a host without addresses has none in common
	ofB, _ := q.resolver.LookupHost(ctx, hostB) // likewise
	return slices.ContainsFunc(ofA, func(ip string) bool { return slices.Contains(ofB, ip) })
}

// listen subscribes to the events of a Sentinel that name a new master. It calls announced for each event, and when the
// subscription begins, since an event may have been missed before. It returns when the connection ends: with the error
// reply if the Sentinel has refused, else with nil, since the questions report a Sentinel that cannot be reached.
func listen(ctx context.Context, s *source, announced func()) (refused error) {
	c, err := s.dial(ctx, s.address)
	if err != nil {
		return nil
	}
	defer c.Close()
	defer closeWith(ctx, c)()
	// The leader of a failover sends +promoted-slave at once, and +switch-master only when all replicas follow.
	v, err := c.Do("SUBSCRIBE", "+switch-master", "+promoted-slave")
	c.WaitForReplies()
	for ; err == nil && !v.IsError(); v, err = c.Read() {
		announced()
	}
	return client.ErrorOf(v)
}
