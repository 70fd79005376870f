package admin

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
	"kvorum/resp"
	"kvorum/rules/slotmove"
)

// node is a node of the cluster and a connection to it. The embedded Node is the line that the node has
// about itself, with the address that leads to it from here.
type node struct {
	nodetable.Node
	conn     *wire.Conn
	replicas int  // how many nodes say that they follow this one
	dry      bool // a dry run: nobody changes slots of the node
	repairs  bool // a repair: counts include the keys that only probe finds

	replaced         bool // the node is lost because another one answers at its address
	repliedWithError bool // the node is lost because it has answered with an error, as to the login; so it runs, and has its keys

	report plan.SiteReport // checkIsCluster reads its Info, and a siteSession all of it

	countRefusal         error // the reply with which it has refused to count concealed keys
	warnedOfCountRefusal bool
}

// address is the HOST:PORT of messages.
func (n *node) address() string { return n.Host + ":" + strconv.Itoa(n.Port) }

// connect opens the connection and logs in.
func (n *node) connect(o *Options) (err error) {
	n.dry = o.DryRun
	n.conn, err = wire.Dial(n.Host, n.Port, o.Dialer)
	return err
}

func (n *node) close() { n.conn.Close() }

// do sends a command. An error reply becomes a *client.ReplyError.
func (n *node) do(words ...string) (resp.Value, error) { return n.conn.Do(words...) }

// failed returns what is wrong with a reply.
func (n *node) failed(v *resp.Value, err error) error { return n.conn.Failed(v, err) }

// status returns what the default sections of INFO say.
func (n *node) status() (nodeinfo.Status, error) { return client.AskStatus(n.do) }

// view returns CLUSTER NODES of the node.
func (n *node) view() (nodetable.Table, error) {
	v, err := n.do("CLUSTER", "NODES")
	if err != nil {
		if !client.IsReply(err) {
			n.close() // a late reply must not be taken for that to the next question
		}
		return nil, err
	}
	return nodetable.Parse(string(v.Str))
}

// load reads what the node says about itself, and returns what it says about the others.
func (n *node) load() (others []nodetable.Node, err error) {
	lines, err := n.view()
	if err != nil {
		return nil, err
	}
	own := lines.Myself()
	if own == nil {
		return nil, fmt.Errorf("Node %s does not name itself in CLUSTER NODES", n.address())
	}
	own.Host, own.Port = n.Host, n.Port
	n.Node = *own
	return lines.Others(), nil
}

// checkIsCluster returns an error unless the node is in cluster mode.
func (n *node) checkIsCluster() error {
	info, err := n.status()
	n.report.Info = info
	var reply *client.ReplyError
	if errors.As(err, &reply) {
		return wire.Failf("Node %s %s", n.address(), reply.Text)
	}
	if err == nil && !info.Clustered {
		if proxy, _ := client.AskStatus(n.do, "proxy"); proxy.Proxy { // servers have no such section
			return wire.Failf("Node %s is not configured as a cluster node. It is a proxy port: name the regular port of a node.", n.address())
		}
		return wire.Failf("Node %s is not configured as a cluster node.", n.address())
	}
	return err
}

// checkIsEmpty returns an error if the node has keys or knows other nodes.
func (n *node) checkIsEmpty() error {
	databases, err := n.databases()
	if err != nil {
		return err
	}
	known, err := client.AskClusterStatus(n.do)
	if err != nil {
		return err
	}
	if len(databases) > 0 || known.KnownNodes != 1 {
		database := 0
		if len(databases) > 0 {
			database = databases[0]
		}
		return wire.Failf("Node %s is not empty. Either the node already knows other nodes (check with CLUSTER NODES) or contains some key in database %d.",
			n.address(), database)
	}
	if info, _ := client.AskStatus(n.do, "kvorum"); info.Shared.Digest != "" { // other servers have no such section
		return wire.Failf("Node %s is not empty: it has shared entries, which would spread to the cluster. Send it SHARED RESET, and restart it.", n.address())
	}
	return nil
}

// databases returns the numbers of the databases in which the node has keys.
func (n *node) databases() ([]int, error) {
	info, err := client.AskStatus(n.do, "keyspace")
	return slices.Sorted(maps.Keys(info.Databases)), err
}

// inEach calls f while the connection uses the database 0, and then each of the others. It stops at an error.
func (n *node) inEach(databases []int, f func(database int) error) error {
	err := f(0)
	for _, database := range databases {
		if database == 0 || err != nil {
			continue
		}
		if _, err = n.do("SELECT", strconv.Itoa(database)); err != nil {
			return err
		}
		err = f(database)
		if _, back := n.do("SELECT", "0"); back != nil {
			return errors.Join(err, back)
		}
	}
	return err
}

// size returns the number of keys in all databases.
func (n *node) size() (sum int64, err error) {
	databases, err := n.databases()
	if err != nil {
		return 0, err
	}
	err = n.inEach(databases, func(int) error {
		v, err := n.do("DBSIZE")
		sum += v.Int
		return err
	})
	return sum, err
}

// count returns the number of keys that the node has of a slot, in all databases.
func (n *node) count(slot int) (sum int64, err error) {
	sum, _, err = n.holding(slot)
	return sum, err
}

// holding returns the number of keys that the node has of a slot, and the numbers of the databases that have them.
func (n *node) holding(number int) (sum int64, where []int, err error) {
	databases, err := n.databases()
	if err != nil {
		return 0, nil, err
	}
	err = n.inEach(databases, func(database int) error {
		v, err := n.do("CLUSTER", "COUNTKEYSINSLOT", strconv.Itoa(number))
		if v.Int > 0 {
			sum += v.Int
			where = append(where, database)
		}
		return err
	})
	if err == nil && sum == 0 && n.repairs {
		var found map[int]int64
		found, err = n.probe(slotmove.Set([]slot.Range{{First: number, Last: number}}))
		if sum = found[number]; sum > 0 {
			where = []int{0}
		}
	}
	return sum, where, err
}

// lacks returns those of some databases that the node does not have.
func (n *node) lacks(databases []int) (missing []int, err error) {
	for _, database := range databases {
		if database == 0 {
			continue
		}
		_, err := n.do("SELECT", strconv.Itoa(database))
		if client.IsReply(err) {
			missing = append(missing, database)
			continue
		}
		if err == nil {
			_, err = n.do("SELECT", "0")
		}
		if err != nil {
			return nil, err
		}
	}
	return missing, nil
}
