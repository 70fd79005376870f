package verify

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/compare"
	"kvorum/admin/reach"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
)

// transient is an error that a failover or a restart may end.
type transient struct{ error }

// transientReplies are the beginnings of such error replies.
var transientReplies = []string{"LOADING", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN", "BUSY", "READONLY", "UNCONFIRMED", "NOREPLICAS", "ERR max number of clients"}

func isTransient(err error) bool {
	if client.IsReply(err) {
		return client.IsReply(err, transientReplies...)
	}
	return errors.Is(err, wire.ErrNoAnswer) || errors.As(err, new(*client.ConnectError)) || errors.As(err, new(transient))
}

const (
	connectionName = "kvorum-verify"
	answerTimeout  = 10 * time.Second

	// A round trip carries little work, so that the server's other clients hardly wait. It carries more if the server is far away.
	nearBatchKeys     = 256
	nearExchangeBytes = 128 << 10
	nearRoundTrip     = time.Millisecond
	farScaleMax       = 16
)

// conn is a connection to a server.
type conn struct {
	*wire.Conn
	*compare.Reader
	runID string
	scale int // by how much more a round trip carries than one to a near server
	db    int
	lacks map[int]bool // databases that the server cannot select
}

func (c *conn) status() (nodeinfo.Status, error) { return client.AskStatus(c.Do) }

// use selects a database, and reports whether the server has it.
func (c *conn) use(db int) (has bool, err error) {
	if db == c.db || c.lacks[db] {
		return !c.lacks[db], nil
	}
	_, err = c.Do("SELECT", strconv.Itoa(db))
	if client.IsReply(err, "ERR DB index is out of range", "ERR SELECT is not allowed in cluster mode") {
		c.lacks[db] = true
		return false, nil
	}
	c.db = db
	return err == nil, err
}

// slotView is what a cluster node says about the slots of its shard.
type slotView struct {
	owned     slot.Set
	imported  slot.Set // key by key. Not every replica is told which, so there it has all slots
	migrating openSlots
}

// openSlots are slots that are being migrated key by key, by the ID of their target.
type openSlots map[string]*slot.Set

func (o openSlots) add(target string, slots *slot.Set) {
	if o[target] == nil {
		o[target] = new(slot.Set)
	}
	o[target].AddAll(slots)
}

func (c *conn) slotView() (v slotView, err error) {
	table, err := topology.AskNodes(c.Do)
	if err != nil {
		return v, err
	}
	node := table.Myself()
	if node != nil && node.IsReplica() {
		node, v.imported = table.ByID(node.MasterID), allSlots()
	}
	if node == nil {
		return v, transient{fmt.Errorf("%s does not know its master", c.Address)}
	}
	v.owned, v.migrating = node.Slots, openSlots{}
	for _, open := range node.Importing {
		v.imported.Add(open.Slot)
	}
	for _, open := range node.Migrating {
		var one slot.Set
		one.Add(open.Slot)
		v.migrating.add(open.Peer, &one)
	}
	return v, nil
}

// conns are one worker's connections to the servers of a side.
type conns struct {
	*side
	comparison *comparison
	layout     *layout
	open       map[string]*conn
	imported   bool // see scope
}

func (cs *conns) close() {
	for _, c := range cs.open {
		c.Close()
	}
	clear(cs.open)
}

func (cs *conns) refresh() (err error) {
	l, err := cs.locate(cs.layout)
	if err == nil {
		cs.layout = l
	}
	return err
}

func (cs *conns) to(address string) (*conn, error) {
	if c := cs.open[address]; c != nil {
		return c, nil
	}
	host, digits := reach.Split(address)
	port, _ := strconv.Atoi(digits) // the survey has checked it
	login := cs.login
	login.Name, login.Timeout = connectionName, answerTimeout
	link, err := wire.Dial(host, port, login)
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: link, Reader: compare.NewReader(link), lacks: map[int]bool{}}
	if err := cs.prepare(c); err != nil {
		c.Close()
		return nil, err
	}
	cs.open[address] = c
	return c, nil
}

func (cs *conns) prepare(c *conn) error {
	status, err := c.status()
	if err != nil {
		return err
	}
	c.runID, c.ExactExpiry = status.RunID, cs.comparison.exactExpiry && status.RedisVersion.AtLeast(7, 0)
	if status.Clustered && cs.server() != "" { // a master of a deployment that has become a replica is to redirect
		if _, err := c.Do("READONLY"); err != nil {
			return err
		}
	}

	touches := !status.RedisVersion.AtLeast(7, 2) && status.Product != nodeinfo.Kvorum
	if !touches {
		_, err := c.Do("CLIENT", "NO-TOUCH", "ON")
		if touches = client.IsReply(err) && !isTransient(err); err != nil && !touches {
			return err
		}
	}
	cs.comparison.update(func(r *Result) {
		if touches && !slices.Contains(r.Touched, c.Address) {
			r.Touched = append(r.Touched, c.Address)
		}
	})

	roundTrip := answerTimeout
	for range 3 {
		sent := time.Now()
		if _, err := c.Do("PING"); err != nil {
			return err
		}
		roundTrip = min(roundTrip, time.Since(sent))
	}
	c.scale = int(min(max(roundTrip/nearRoundTrip, 1), farScaleMax))
	c.ExchangeBytes = int64(c.scale) * nearExchangeBytes
	return nil
}

// scale returns the highest one of the open connections.
func (cs *conns) scale() int {
	scale := 1
	for _, c := range cs.open {
		scale = max(scale, c.scale)
	}
	return scale
}

// libraries returns the function libraries of each server.
func (cs *conns) libraries() (all []map[string]compare.State, err error) {
	if err := cs.refresh(); err != nil {
		return nil, err
	}
	for _, address := range cs.layout.servers {
		c, err := cs.to(address)
		if err != nil {
			return nil, err
		}
		libraries, err := c.Libraries()
		if err != nil && !(client.IsReply(err) && strings.Contains(err.Error(), "unknown command")) { // Redis before 7.0 has none
			return nil, err
		}
		all = append(all, libraries)
	}
	return all, nil
}

// readLibraries reads libraries as if they were keys. One about which the masters of a cluster disagree gets a type of its own.
func (cs *conns) readLibraries(names []string, states []compare.State) error {
	all, err := cs.libraries()
	if err != nil {
		return err
	}
	for i, name := range names {
		states[i] = all[0][name]
		if slices.ContainsFunc(all, func(other map[string]compare.State) bool { return other[name] != states[i] }) {
			states[i] = compare.State{Type: "library that its masters disagree about"}
		}
	}
	return nil
}
