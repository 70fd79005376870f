package move

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/resp"
)

// The fields of the key:
//
//	entry        the Entry, in JSON
//	origin       the Origin, in JSON
//	lost         an Entry that the cluster has lost; it counts until the record is deleted, or has that decision again
//	lost-origin  its Origin
//	writes       a counter; raising it gives WAIT a write to wait for
//	proxy:NAME   the seconds of the node's clock, a blank, and the Report of a proxy in JSON

// Every write is a script with the flag allow-oom: a node of Redis at its maxmemory must still tell and decide where the keys are.

const (
	// changeScript sets the entry to ARGV[2], and the origin to ARGV[3] unless that is empty, if the entry is ARGV[1]. It returns what read does.
	changeScript = `
if (redis.call('HGET', KEYS[1], 'entry') or '') == ARGV[1] then
	redis.call('HSET', KEYS[1], 'entry', ARGV[2])
	if ARGV[3] ~= '' then redis.call('HSET', KEYS[1], 'origin', ARGV[3]) end
end
return redis.call('HMGET', KEYS[1], 'entry', 'origin', 'lost', 'lost-origin')`
	// lostScript notes the entry ARGV[1] with the origin ARGV[2] as lost.
	lostScript = `return redis.call('HSET', KEYS[1], 'lost', ARGV[1], 'lost-origin', ARGV[2])`
	// reportScript writes the report ARGV[2] into the field ARGV[1].
	reportScript = `return redis.call('HSET', KEYS[1], ARGV[1], redis.call('TIME')[1] .. ' ' .. ARGV[2])`
	touchScript  = `return redis.call('HINCRBY', KEYS[1], 'writes', 1)`
	allowOOM     = "#!lua flags=allow-oom\n"

	reportField     = "proxy:"
	replicasWaitMax = 500 * time.Millisecond // longest wait until the replicas have the entry
	learnEvery      = idleEvery / 2          // how often a connection that is in use is asked for the nodes again
	withdrawnEvery  = 20 * time.Millisecond  // how often that wait looks whether the import has withdrawn the attempt
)

// Store reads and changes the entry of a pool. One goroutine at a time may use it.
type Store struct {
	key        string
	dial       func(address string) (*client.Conn, error)
	seeds      []string
	nodes      []string     // the nodes that the cluster has named last
	conn       *client.Conn // connection to the node that has answered last; nil after an error
	at         string       // address of the node behind conn
	replicated string       // the newest entry that the replicas are known to have

	members  nodetable.Table // of the cluster that the seeds have been found to lead to; nil before
	unsure   bool            // fewer than half of the seeds were known to be nodes of that cluster
	stranger bool            // a node of another cluster has answered since
	learned  time.Time       // when a node has last told members

	// process names the node behind conn: by its run_id, or by a random text for each connection if it does not tell.
	process string
}

// NewStore returns the store of a pool in the cluster of some nodes. dial returns a connection that is logged in and has a time limit.
func NewStore(pool string, nodes []string, dial func(address string) (*client.Conn, error)) *Store {
	return &Store{key: Key(pool), dial: dial, seeds: nodes}
}

// Another returns a store of the same pool for another goroutine. That store first asks the node that has answered last.
func (s *Store) Another() *Store {
	return &Store{key: s.key, dial: s.dial, seeds: slices.Concat([]string{s.at}, s.nodes, s.seeds), members: s.members}
}

// OfPool returns the store of another pool in the same cluster.
func (s *Store) OfPool(pool string) *Store {
	other := s.Another()
	other.key = Key(pool)
	return other
}

// RehearsalAdvice returns the sentence that tells an operator how to get rid of a record that nobody needs.
func (s *Store) RehearsalAdvice() string {
	return "If the record is left from a rehearsal whose proxies have stopped, run DEL " + s.key + " in the cluster: FLUSHALL keeps it. " +
		"Then run SAVE on each node that has save points."
}

// Members returns the nodes of the cluster in which the entry was read.
func (s *Store) Members() nodetable.Table { return s.members }

// Close ends the connection. The store makes a new one if it is used again.
func (s *Store) Close() {
	if s.conn != nil {
		_ = s.conn.Close() // nothing is left to send
		s.conn = nil
	}
}

// Load returns the entry.
func (s *Store) Load() (Entry, error) {
	e, err := s.entryBy(s.read)
	if err == nil && e.text == "" && s.unsure { // without an entry, clients would be sent to the old servers
		s.Close()
		s.members, s.nodes = nil, nil
		return Entry{}, fmt.Errorf("most of the nodes do not answer, and %s, which has no migration record, may belong to another cluster", s.at)
	}
	return e, err
}

func (s *Store) read(c *client.Conn) (resp.Value, error) {
	return c.Call("HMGET", s.key, "entry", "origin", "lost", "lost-origin")
}

// eval runs a script on the key.
func (s *Store) eval(c *client.Conn, script string, args ...string) (resp.Value, error) {
	v, err := c.Call(append([]string{"EVAL", allowOOM + script, "1", s.key}, args...)...)
	if client.IsReply(err) && strings.Contains(err.Error(), "Error compiling script") { // Redis before 7.0 has no flags
		return c.Call(append([]string{"EVAL", script, "1", s.key}, args...)...)
	}
	return v, err
}

// Change replaces the entry from by another one, and returns the entry that the cluster has then: to, or what somebody else has written.
// After an error the change may have been made; the call can be repeated.
func (s *Store) Change(from, to Entry) (now Entry, changed bool, err error) {
	text, _ := json.Marshal(to) // an Entry has a JSON, and so has its Origin
	var origin []byte
	if len(to.Origin.Addresses) > 0 {
		origin, _ = json.Marshal(to.Origin)
	}
	now, err = s.entryBy(func(c *client.Conn) (resp.Value, error) {
		return s.eval(c, changeScript, from.text, string(text), string(origin))
	})
	return now, err == nil && now.text == string(text), err
}

// Withdraw brings an attempt that is Closing or GivenUp to the step Copying or GivenUp, without waiting for replicas, and returns the entry that
// the cluster has then. Only the import of the attempt may call it, and only if that import has never asked for Moved in this attempt.
func (s *Store) Withdraw(attempt string, to Step) (Entry, error) {
	err := s.use(func(c *client.Conn) error {
		for v, err := s.read(c); ; {
			e, _ := parseEntry(v) // Load reports an entry that cannot be read
			if err != nil || e.Attempt != attempt || e.Withdrawn && e.Step == to || e.Step != Closing && e.Step != GivenUp {
				return err
			}
			e.Step, e.Withdrawn = to, true
			text, _ := json.Marshal(e) // an Entry has a JSON
			v, err = s.eval(c, changeScript, e.text, string(text), "")
		}
	})
	if err != nil {
		return Entry{}, err
	}
	return s.Load()
}

// Probe returns an error unless a new entry would reach the replicas within some time.
func (s *Store) Probe(timeout time.Duration) error {
	return s.use(func(c *client.Conn) error {
		if _, err := s.eval(c, touchScript); err != nil {
			return err
		}
		return AwaitReplicas(c.Do, timeout)
	})
}

// entryBy sends a request whose reply is the entry, and returns the entry when the replicas have it, or when it is withdrawn.
func (s *Store) entryBy(request func(c *client.Conn) (resp.Value, error)) (Entry, error) {
	var e Entry
	var unreadable error
	err := s.use(func(c *client.Conn) error {
		v, err := request(c)
		if err != nil {
			return err
		}
		e, unreadable = parseEntry(v)
		if e.text == s.replicated || e.text == "" || e.Withdrawn {
			return nil
		}
		if _, err := s.eval(c, touchScript); err != nil {
			return err
		}
		for end := time.Now().Add(replicasWaitMax); ; {
			err = AwaitReplicas(c.Do, withdrawnEvery)
			if !isAnswer(err) || time.Now().After(end) {
				return err
			}
			if v, err = s.read(c); err != nil {
				return err
			}
			if now, _ := parseEntry(v); now.Withdrawn { // an entry that cannot be read is not withdrawn
				e = now
				return nil
			}
		}
	})
	if err != nil {
		return Entry{}, err
	}
	s.replicated = e.text
	return e, unreadable
}

// WriteReport writes the report of a proxy.
func (s *Store) WriteReport(proxy string, r Report) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return s.use(func(c *client.Conn) error {
		_, err := s.eval(c, reportScript, reportField+proxy, string(text))
		return err
	})
}

// Now returns the time at the master of the key.
func (s *Store) Now() (now time.Time, err error) {
	err = s.use(func(c *client.Conn) (err error) {
		now, err = timeAt(c)
		return err
	})
	return now, err
}

func timeAt(c *client.Conn) (time.Time, error) {
	v, err := c.Call("TIME")
	if err != nil {
		return time.Time{}, err
	}
	if len(v.Elems) != 2 {
		return time.Time{}, badAnswer("the reply to TIME cannot be read")
	}
	seconds, _ := strconv.ParseInt(string(v.Elems[0].Str), 10, 64) // a node sends numbers
	micros, _ := strconv.ParseInt(string(v.Elems[1].Str), 10, 64)
	return time.Unix(seconds, micros*int64(time.Microsecond)), nil
}

// isEmpty reports whether all masters of the cluster answer and have no keys. Nodes of kvorum do not count the records.
func (s *Store) isEmpty() bool {
	var nodes []nodetable.Node
	if s.use(func(c *client.Conn) (err error) { nodes, err = topology.AskNodes(c.Do); return err }) != nil {
		return false
	}
	for _, n := range nodes {
		if n.Slots.Len() == 0 {
			continue
		}
		address := client.Address(strings.Trim(n.Host, "[]"), n.Port)
		if n.Is("myself") { // a node may not know its own host
			address = s.at
		}
		c, err := s.dial(address)
		if err != nil {
			return false
		}
		info, err := client.AskStatus(c.Do, "keyspace")
		_ = c.Close() // nothing is left to send
		if err != nil || info.Keys() > 0 {
			return false
		}
	}
	return true
}

// Reports returns the newest report of each proxy, by its name.
func (s *Store) Reports() (all map[string]Report, err error) {
	err = s.use(func(c *client.Conn) error {
		fields, err := c.Call("HGETALL", s.key)
		if err != nil {
			return err
		}
		now, err := timeAt(c)
		if err != nil {
			return err
		}
		all = map[string]Report{}
		for pair := range slices.Chunk(fields.Elems, 2) {
			name, isReport := strings.CutPrefix(string(pair[0].Str), reportField)
			seconds, text, _ := strings.Cut(string(pair[len(pair)-1].Str), " ")
			var r Report
			if then, err := strconv.ParseInt(seconds, 10, 64); isReport && err == nil && json.Unmarshal([]byte(text), &r) == nil {
				r.Age = time.Duration(now.Unix()-then) * time.Second
				all[name] = r
			}
		}
		return nil
	})
	return all, err
}

// use runs an exchange with the master of the key. It asks the nodes one after the other until one answers, and follows redirections.
func (s *Store) use(exchange func(c *client.Conn) error) (problem error) {
	const hopsMax = 4
	if s.conn == nil && (s.members == nil || s.stranger) {
		if err := s.chooseCluster(); err != nil {
			return err
		}
	}
	queue, hops := slices.Concat(s.nodes, s.seeds), 0
	for s.conn != nil || len(queue) > 0 {
		var err error
		if s.conn == nil {
			s.at, queue = queue[0], queue[1:]
			err = s.connect()
		} else if time.Since(s.learned) >= learnEvery { // all nodes that were known may be replaced while the connection lasts
			err = s.learn()
		}
		connected := err == nil // another node may accept the password that this one has refused, or be in a cluster
		if connected {
			if err = exchange(s.conn); err == nil {
				return nil
			}
		}
		answered := connected && isAnswer(err)
		if answered && strings.HasPrefix(err.Error(), "MOVED ") {
			_ = s.learn() // the node in the redirection may be new. It is checked in any case
		}
		s.Close()
		problem = fmt.Errorf("node %s: %s", s.at, logx.Reason(err))
		if !answered { // the node is asked last from now on
			s.nodes = append(slices.DeleteFunc(s.nodes, func(n string) bool { return n == s.at }), s.at)
			continue
		}
		words := strings.Fields(err.Error())
		hops++
		if len(words) != 3 || words[0] != "MOVED" || hops > hopsMax {
			break
		}
		queue = slices.Insert(queue, 0, s.redirected(words[2]))
	}
	return problem
}

// redirected returns the address in a redirection of the node s.at, which may leave its own host out.
func (s *Store) redirected(to string) string {
	colon := strings.LastIndexByte(to, ':')
	host := strings.Trim(to[:max(colon, 0)], "[]")
	if host == "" || host == "?" {
		host, _, _ = net.SplitHostPort(s.at) // the dial fails if s.at has no host
	}
	return net.JoinHostPort(host, to[colon+1:])
}

// connect connects to the node s.at and learns the other nodes from it.
func (s *Store) connect() (err error) {
	if s.conn, err = s.dial(s.at); err != nil {
		return err
	}
	v, err := s.conn.Do("INFO", "server") // a refusal has no run_id
	if err != nil {
		return err
	}
	s.process = cmp.Or(nodeinfo.Parse(string(v.Str)).RunID, rand.Text())
	return s.learn()
}

// learn asks the connected node for the nodes of its cluster, which must be the cluster that is known.
func (s *Store) learn() error {
	nodes, err := topology.AskNodes(s.conn.Do)
	if err != nil {
		return err
	}
	if nodes.Covered() == (slot.Set{}) { // as after del-node
		return errors.New("it knows no master with slots")
	}
	if s.members != nil && !nodetable.Related(s.members, nodes) {
		s.stranger = true
		return errors.New("it belongs to another cluster")
	}
	s.learned = time.Now()
	s.setMembers(nodes)
	return nil
}

// Known is the cluster in which a store has read the entry.
type Known struct {
	At    string          `json:"at,omitempty"` // address of the node that has answered
	Nodes nodetable.Table `json:"nodes,omitempty"`
}

func (s *Store) known() *Known { return &Known{s.at, s.members} }

// Recall makes the store use a cluster that is known, even if the seeds have left it.
func (s *Store) Recall(k Known) {
	if k.Nodes != nil {
		s.at, s.nodes = k.At, append([]string{k.At}, s.seeds...) // any of the other nodes may hang
		s.setMembers(k.Nodes)
	}
}

func (s *Store) setMembers(nodes nodetable.Table) {
	s.members = nodes
	for _, n := range nodes {
		if address := client.Address(strings.Trim(n.Host, "[]"), n.Port); n.Host != "" && n.Port != 0 && !slices.Contains(s.nodes, address) {
			s.nodes = append(s.nodes, address)
		}
	}
}

// badAnswer is a valid reply that the store cannot use.
type badAnswer string

func (b badAnswer) Error() string { return string(b) }

// isAnswer reports whether a node has answered, so that asking the next one would change nothing.
func isAnswer(err error) bool { return client.IsReply(err) || errors.As(err, new(badAnswer)) }

// AwaitReplicas waits until all replicas of a master of a cluster have what was written on a connection, except for replicas
// that the cluster has found failed.
func AwaitReplicas(d client.Sender, timeout time.Duration) error {
	nodes, err := topology.AskNodes(d)
	if err != nil {
		return err
	}
	count := 0
	if own := nodes.Myself(); own != nil {
		for _, n := range nodes {
			if n.MasterID == own.ID && !n.Is("fail") {
				count++
			}
		}
	}
	return await(d, count, timeout)
}

// AwaitOldReplicas does what AwaitReplicas does for a master outside of a cluster, whose replicas count if they are online.
func AwaitOldReplicas(d client.Sender, timeout time.Duration) error {
	info, err := client.AskStatus(d, "replication")
	if err != nil {
		return err
	}
	online := slices.DeleteFunc(info.Replicas, func(r nodeinfo.Peer) bool { return !r.Online() })
	return await(d, len(online), timeout)
}

func await(d client.Sender, replicas int, timeout time.Duration) error {
	if replicas == 0 {
		return nil
	}
	v, err := d.Call("WAIT", strconv.Itoa(replicas), strconv.FormatInt(max(timeout.Milliseconds(), 1), 10))
	if err == nil && v.Int < int64(replicas) {
		err = badAnswer(fmt.Sprintf("only %d of its %d replicas have the newest writes", v.Int, replicas))
	}
	return err
}
