package admin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/wire"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/data/rdb"
	"kvorum/process"
	"kvorum/resp"
)

// How slots move from one master to another:
//
//	target            source             all other masters
//	SETSLOT IMPORTING
//	                  SETSLOT MIGRATING
//	      <- MIGRATE  GETKEYSINSLOT      for each slot, until it is empty
//	SETSLOT NODE
//	                  SETSLOT NODE
//	                                     SETSLOT NODE
//
// Every SETSLOT makes Redis write and sync a file. So each line of the diagram is one batch of requests for
// several slots, and the node syncs once.
//
// The target is told first that it owns a slot: if it crashed after the others had been told, nobody would
// serve the slot. The source then deletes what it still has of the slot. So the slot must be empty in every
// database of the source.
//
// An open slot only goes forward. Clients create its new keys at the target, so SETSLOT STABLE would hide them, even if no key has
// been migrated. A batch is therefore finished after Ctrl-C, and its rest stays open after a failure.

const (
	openSlots     = 32                    // slots in one batch
	keysFirst     = 100                   // keys in the first MIGRATE
	keysMax       = 2000                  // keys in a MIGRATE
	migrateAbout  = 10 * time.Millisecond // how long a MIGRATE should stop both nodes
	growthMax     = 2                     // factor by which the number of keys grows at once
	downWaitMax   = 30 * time.Second      // longest wait for a cluster that is down
	downPause     = 100 * time.Millisecond
	answerMigrate = 10 * time.Second // longest wait for the reply after the timeout of MIGRATE
)

// pair moves slots from one master to another one, over connections of its own.
type pair struct {
	s        *session
	from, to *node
	keys     int           // keys in the next MIGRATE
	overhead time.Duration // of the fastest MIGRATE of a single key: mostly round trips
	repair   bool
	open     []int // the batch of slots that move was working on when it failed
	held     []int // databases in which the source has keys
	database int   // database whose keys are being moved

	standbys standbyWatch

	note func(text string) // shows a message of a transfer
}

// newPair connects to both nodes.
func (s *session) newPair(from, to *node) (*pair, error) {
	p := &pair{s: s, from: &node{Node: from.Node}, to: &node{Node: to.Node}, keys: keysFirst}
	if s.Pipeline > 0 {
		p.keys = s.Pipeline
	}
	if err := p.from.connect(&s.Options); err != nil {
		return nil, err
	}
	if err := p.to.connect(&s.Options); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *pair) close() {
	p.from.close()
	p.to.close()
	for _, n := range p.standbys.nodes {
		n.close()
	}
}

// setSlots sends CLUSTER SETSLOT for several slots at once. id may be empty.
func (n *node) setSlots(slots []int, state, id string) error {
	if n.dry {
		return nil
	}
	var b []byte
	for _, s := range slots {
		words := []string{"CLUSTER", "SETSLOT", strconv.Itoa(s), state}
		if id != "" {
			words = append(words, id)
		}
		b = resp.AppendCommandStrings(b, words...)
	}
	return n.pipeline(b, len(slots))
}

// pipeline sends count requests at once, reads all replies, and returns the first error.
func (n *node) pipeline(requests []byte, count int) error {
	if err := n.conn.Send(requests); err != nil {
		return n.failed(nil, err)
	}
	var first error
	for range count {
		v, err := n.conn.Read()
		if err != nil {
			return n.failed(nil, err)
		}
		if err := n.failed(&v, nil); err != nil && first == nil {
			first = err
		}
	}
	return first
}

// move moves slots with their keys. moved is called after each slot with the number of its keys. stop is
// asked before each batch; if it returns true the rest stays where it is.
func (p *pair) move(slots []int, stop func() bool, moved func(slot, keys int)) error {
	for batch := range slices.Chunk(slots, openSlots) {
		if err := p.awaitStandbys(stop); err != nil || stop() {
			return err
		}
		if err := p.checkDatabasesFit(batch); err != nil {
			return err
		}
		p.open = batch
		if err := p.to.setSlots(batch, "IMPORTING", p.from.ID); err != nil {
			return err
		}
		if err := p.from.setSlots(batch, "MIGRATING", p.to.ID); err != nil {
			return err
		}
		var err error
		if p.held, err = p.from.databases(); err != nil { // from now on no new keys come to the slots
			return err
		}
		done, stopping := 0, false
		var failure error
		for _, number := range batch {
			if !stopping && stop() {
				stopping = true
				p.note(fmt.Sprintf("*** Stopping after the %d slots that are open between %s and %s.\n", len(batch)-done, p.from.address(), p.to.address()))
			}
			count, err := p.empty(number)
			if err != nil {
				failure = err
				break
			}
			moved(number, count)
			done++
		}
		if err := errors.Join(failure, p.assign(batch[:done])); err != nil {
			return err
		}
		p.open = nil
	}
	return nil
}

// checkDatabasesFit returns an error if the source has keys of some slots in a database that the target does not have.
func (p *pair) checkDatabasesFit(slots []int) error {
	databases, err := p.from.databases()
	if err != nil {
		return err
	}
	missing, err := p.to.lacks(databases)
	if err != nil || len(missing) == 0 {
		return err
	}
	return p.from.inEach(missing, func(database int) error {
		var keys [slot.Count]int64
		if database == 0 {
			return nil
		}
		if err := p.from.addCounts(&keys); err != nil {
			return err
		}
		at := slices.IndexFunc(slots, func(number int) bool { return keys[number] > 0 })
		if at < 0 {
			return nil
		}
		return fmt.Errorf("*** Node %s has keys of the slot %d in its database %d, and node %s has no such database. The slot stays where it is.\n"+
			"Move these keys to the database 0, or give the slot to a node that has as many databases (cluster-databases).",
			p.from.address(), slots[at], database, p.to.address())
	})
}

// lostLastSlot are the replies of a source that has already heard from the target, and has lost its last slot. It has become a replica.
// Valkey first waits for its replicas to acknowledge SETSLOT: it may be demoted meanwhile, or they may follow the target.
var lostLastSlot = []string{"ERR Please use SETSLOT only with masters.", "UNBLOCKED", "NOREPLICAS"}

// assign tells all masters who serves the slots now.
func (p *pair) assign(slots []int) error {
	if len(slots) == 0 {
		return nil
	}
	if err := p.to.setSlots(slots, "NODE", p.to.ID); err != nil {
		return err
	}
	if err := p.from.setSlots(slots, "NODE", p.to.ID); err != nil && !client.IsReply(err, lostLastSlot...) {
		return err
	}
	return p.s.announce(slots, p.from.ID, p.to.ID)
}

// announce tells the other masters who serves the slots. They would hear of it from the target, too, but
// perhaps later than clients ask them.
func (s *session) announce(slots []int, from, to string) error {
	others := slices.DeleteFunc(s.masters(), func(n *node) bool { return n.ID == from || n.ID == to })
	s.connsMu.Lock() // the connections of the session are for one goroutine
	defer s.connsMu.Unlock()
	return errors.Join(topology.AskAll(others, func(n *node) error { return n.setSlots(slots, "NODE", to) })...)
}

// empty moves the keys of a slot in the databases that held names, and returns how many there were.
func (p *pair) empty(slot int) (count int, err error) {
	err = p.from.inEach(p.held, func(database int) error {
		p.database = database
		moved, err := p.emptyHere(slot)
		count += moved
		return err
	})
	return count, err
}

// emptyHere moves the keys that a slot has in the present database.
func (p *pair) emptyHere(slot int) (count int, err error) {
	keys, err := p.list(slot)
	for err == nil && len(keys) > 0 {
		began := time.Now()
		if keys, err = p.migrate(slot, keys); err != nil {
			return count, err
		}
		count += len(keys)
		p.adapt(len(keys), time.Since(began))
		keys, err = p.list(slot)
	}
	return count, err
}

// adapt chooses the number of keys for the next MIGRATE, which stops both nodes of Redis. Between distant nodes the keys get as much
// time as the round trips.
func (p *pair) adapt(keys int, took time.Duration) {
	if took < p.overhead || keys == 1 && p.overhead == 0 {
		p.overhead = took
	}
	aim := max(migrateAbout, 2*p.overhead)
	if p.s.Pipeline > 0 || keys < p.keys && took < aim {
		return
	}
	fits := float64(keys) * float64(aim) / float64(max(took, 1))
	p.keys = max(1, min(int(math.Round(fits)), growthMax*p.keys, keysMax))
}

// list returns keys of a slot.
func (p *pair) list(slot int) ([]string, error) {
	v, err := p.from.do("CLUSTER", "GETKEYSINSLOT", strconv.Itoa(slot), strconv.Itoa(p.keys))
	keys := make([]string, len(v.Elems))
	for i := range v.Elems {
		keys[i] = string(v.Elems[i].Str)
	}
	return keys, err
}

// clusterDown is in the reply of a node that does not see most masters at the moment.
const clusterDown = "CLUSTERDOWN"

// retryWhileDown calls send again as long as a node says that the cluster is down: a vote or a busy machine
// passes.
func retryWhileDown(send func() error) (err error) {
	process.Until(context.Background(), downPause, downWaitMax, func() bool { // Ctrl-C must not leave the slot open
		err = send()
		reply, isReply := errors.AsType[*client.ReplyError](err)
		return !isReply || !strings.Contains(reply.Text, clusterDown)
	})
	return err
}

// migrate moves keys, and returns them. It deals with keys that the target has already.
func (p *pair) migrate(slot int, keys []string) ([]string, error) {
	err := retryWhileDown(func() error { return p.send(keys, false) })
	var reply *client.ReplyError
	if !errors.As(err, &reply) {
		return keys, err
	}
	if !strings.Contains(reply.Text, "BUSYKEY") {
		if !p.repair {
			return nil, err
		}
		served, ownerErr := p.from.serves(slot)
		if ownerErr != nil || served {
			return nil, errors.Join(err, ownerErr)
		}
		p.s.warn("*** Slot was not served, setting owner to node %s.\n", p.to.address())
		if err := p.from.setSlots([]int{slot}, "NODE", p.to.ID); err != nil {
			return nil, err
		}
		return keys, p.send(keys, false)
	}
	p.s.warn("\n*** Target key exists\n")
	if !p.s.Replace {
		if err := p.compare(keys); err != nil {
			return nil, err
		}
	}
	p.s.warn("*** Replacing target keys...\n")
	return keys, p.send(keys, true)
}

// send sends MIGRATE.
func (p *pair) send(keys []string, replace bool) error {
	words := []string{"MIGRATE", strings.Trim(p.to.Host, "[]"), strconv.Itoa(p.to.Port), "", strconv.Itoa(p.database), strconv.Itoa(p.s.migrateTimeoutMs())}
	if replace {
		words = append(words, "REPLACE")
	}
	words = append(words, p.s.auth()...)
	words = append(append(words, "KEYS"), keys...)
	p.from.conn.SetTimeout(time.Duration(p.s.migrateTimeoutMs())*time.Millisecond + answerMigrate)
	_, err := p.from.do(words...)
	p.from.conn.SetTimeout(wire.AnswerMax)
	return err
}

// auth returns the words by which MIGRATE logs in.
func (o *Options) auth() []string {
	switch {
	case !o.Dialer.Authenticates():
		return nil
	case o.Dialer.User != "":
		return []string{"AUTH2", o.Dialer.User, o.Dialer.Password}
	}
	return []string{"AUTH", o.Dialer.Password}
}

// serves reports whether a node knows somebody who serves a slot.
func (n *node) serves(slot int) (bool, error) {
	lines, err := n.view()
	return slices.ContainsFunc(lines, func(l nodetable.Node) bool { return l.Slots.Has(slot) }), err
}

// noDigest is the digest of a key that a node does not have.
const noDigest = "0000000000000000000000000000000000000000"

// digests returns digests of the values of keys.
func (n *node) digests(keys []string) ([]string, error) {
	v, err := n.do(append([]string{"DEBUG", "DIGEST-VALUE"}, keys...)...)
	list := make([]string, len(v.Elems))
	for i := range v.Elems {
		list[i] = string(v.Elems[i].Str)
	}
	return list, err
}

// dumps returns the values of keys as DUMP has them, "" for a key that the node does not have.
func (n *node) dumps(keys []string) ([]string, error) {
	list := make([]string, len(keys))
	for i, key := range keys {
		v, err := n.asking("DUMP", key)
		if client.IsReply(err, "ASK ") { // the key has left the source
			continue
		}
		if err != nil {
			return nil, err
		}
		list[i] = string(v.Str)
	}
	return list, nil
}

// differing returns the keys whose values differ between the two nodes. read reads the values from a node, same compares them.
func (p *pair) differing(keys []string, read func(n *node, keys []string) ([]string, error), same func(a, b string) bool) (differ []string, err error) {
	a, err := read(p.from, keys)
	if err != nil {
		return nil, err
	}
	err = p.to.inEach([]int{p.database}, func(database int) error {
		if database != p.database {
			return nil
		}
		b, err := read(p.to, keys)
		for i := range b {
			if !same(a[i], b[i]) {
				differ = append(differ, "    - "+keys[i])
			}
		}
		return err
	})
	return differ, err
}

// compare returns an error that names the keys whose values differ between the two nodes.
func (p *pair) compare(keys []string) error {
	p.s.warn("*** Checking key values on both nodes...\n")
	differ, err := p.differing(keys, (*node).digests, func(a, b string) bool { return a == b || a == noDigest || b == noDigest })
	if client.IsReply(err) { // servers allow DEBUG only if their configuration says so
		var c rdb.Comparer
		differ, err = p.differing(keys, (*node).dumps, func(a, b string) bool { return a == "" || b == "" || c.Same([]byte(a), []byte(b)) })
	}
	if err != nil {
		return fmt.Errorf("*** Value check failed! %w", err)
	}
	if len(differ) == 0 {
		return nil
	}
	return fmt.Errorf("*** Found %d key(s) in both source node and target node having different values.\n"+
		"    Source node: %s\n    Target node: %s\n    Keys(s):\n%s\n"+
		"Please fix the above key(s) manually and try again or relaunch the command \nwith --cluster-replace option to force key overriding.",
		len(differ), p.from.address(), p.to.address(), strings.Join(differ, "\n"))
}
