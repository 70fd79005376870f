package move

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/programs/manager/plan"
	"kvorum/resp"
)

// The fields of the key:
//
//	entry        the Entry, in JSON
//	writes       a counter; raising it gives WAIT a write to wait for
//	proxy:NAME   the seconds of the node's clock, a blank, and the Report of a proxy in JSON

const (
	// changeScript sets the entry to ARGV[2] if it is ARGV[1], and returns the entry.
	changeScript = `
if (redis.call('HGET', KEYS[1], 'entry') or '') == ARGV[1] then redis.call('HSET', KEYS[1], 'entry', ARGV[2]) end
return redis.call('HGET', KEYS[1], 'entry')`
	// reportScript writes the report ARGV[2] into the field ARGV[1].
	reportScript = `return redis.call('HSET', KEYS[1], ARGV[1], redis.call('TIME')[1] .. ' ' .. ARGV[2])`

	reportField    = "proxy:"
	replicasMost   = 500 * time.Millisecond // longest wait until the replicas have the entry
	withdrawnEvery = 20 * time.Millisecond  // how often that wait looks whether the import has withdrawn the attempt
)

// Store reads and changes the entry of a pool. One goroutine at a time may use it.
type Store struct {
	key   string
	dial  func(address string) (*client.Conn, error)
	seeds []string
	nodes []string     // the nodes that the cluster has named last
	conn  *client.Conn // connection to the node that has answered last; nil after an error
	at    string       // address of the node behind conn
	safe  string       // the newest entry that the replicas are known to have
}

// NewStore returns the store of a pool in the cluster of some nodes. dial returns a connection that is logged in and has a time limit.
func NewStore(pool string, nodes []string, dial func(address string) (*client.Conn, error)) *Store {
	return &Store{key: Key(pool), dial: dial, seeds: nodes}
}

// Another returns a store of the same pool for another goroutine. That store first asks the node that has answered last.
func (s *Store) Another() *Store {
	return &Store{key: s.key, dial: s.dial, seeds: slices.Concat([]string{s.at}, s.nodes, s.seeds)}
}

// Close ends the connection. The store makes a new one if it is used again.
func (s *Store) Close() {
	if s.conn != nil {
		_ = s.conn.Close() // nothing is left to send
		s.conn = nil
	}
}

// Look returns the entry.
func (s *Store) Look() (Entry, error) { return s.entryBy("HGET", s.key, "entry") }

// Change replaces the entry from by another one, and returns the entry that the cluster has then: to, or what somebody else has written.
// After an error the change may have been made; the call can be repeated.
func (s *Store) Change(from, to Entry) (now Entry, changed bool, err error) {
	text, err := json.Marshal(to)
	if err != nil {
		return now, false, err
	}
	now, err = s.entryBy("EVAL", changeScript, "1", s.key, from.text, string(text))
	return now, err == nil && now.text == string(text), err
}

// Withdraw brings an attempt that is Closing or GivenUp to the step Copying or GivenUp, without waiting for replicas, and returns the entry that
// the cluster has then. Only the import of the attempt may call it, and only if that import has never asked for Moved in this attempt.
func (s *Store) Withdraw(attempt string, to Step) (Entry, error) {
	err := s.use(func(c *client.Conn) error {
		for v, err := do(c, "HGET", s.key, "entry"); ; {
			e, _ := parseEntry(string(v.Str)) // Look tells of an entry that cannot be read
			if err != nil || e.Attempt != attempt || e.Withdrawn && e.Step == to || e.Step != Closing && e.Step != GivenUp {
				return err
			}
			e.Step, e.Withdrawn = to, true
			text, _ := json.Marshal(e) // an Entry has a JSON
			v, err = do(c, "EVAL", changeScript, "1", s.key, e.text, string(text))
		}
	})
	if err != nil {
		return Entry{}, err
	}
	return s.Look()
}

// Probe returns an error unless a new entry would reach the replicas within some time.
func (s *Store) Probe(most time.Duration) error {
	return s.use(func(c *client.Conn) error {
		if _, err := do(c, "HINCRBY", s.key, "writes", "1"); err != nil {
			return err
		}
		return AwaitReplicas(c.Do, most)
	})
}

// entryBy sends a request whose reply is the entry, and returns the entry when the replicas have it, or when it is withdrawn.
func (s *Store) entryBy(request ...string) (Entry, error) {
	var text string
	err := s.use(func(c *client.Conn) error {
		v, err := do(c, request...)
		if text = string(v.Str); err != nil || text == s.safe || text == "" || isWithdrawn(text) {
			return err
		}
		if _, err := do(c, "HINCRBY", s.key, "writes", "1"); err != nil {
			return err
		}
		for end := time.Now().Add(replicasMost); ; {
			if err = AwaitReplicas(c.Do, withdrawnEvery); !errors.As(err, new(refusal)) || time.Now().After(end) {
				return err
			}
			if v, err = do(c, "HGET", s.key, "entry"); err != nil || isWithdrawn(string(v.Str)) {
				text = string(v.Str)
				return err
			}
		}
	})
	if err != nil {
		return Entry{}, err
	}
	s.safe = text
	return parseEntry(text)
}

func isWithdrawn(text string) bool {
	e, _ := parseEntry(text) // an entry that cannot be read is not withdrawn
	return e.Withdrawn
}

// Tell writes the report of a proxy.
func (s *Store) Tell(proxy string, r Report) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return s.use(func(c *client.Conn) error {
		_, err := do(c, "EVAL", reportScript, "1", s.key, reportField+proxy, string(text))
		return err
	})
}

// Reports returns the newest report of each proxy, by its name.
func (s *Store) Reports() (all map[string]Report, err error) {
	err = s.use(func(c *client.Conn) error {
		fields, err := do(c, "HGETALL", s.key)
		if err != nil {
			return err
		}
		clock, err := do(c, "TIME")
		if err != nil || len(clock.Elems) == 0 {
			return err
		}
		now, _ := strconv.ParseInt(string(clock.Elems[0].Str), 10, 64) // a node sends a number
		all = map[string]Report{}
		for pair := range slices.Chunk(fields.Elems, 2) {
			name, isReport := strings.CutPrefix(string(pair[0].Str), reportField)
			seconds, text, _ := strings.Cut(string(pair[len(pair)-1].Str), " ")
			var r Report
			if then, err := strconv.ParseInt(seconds, 10, 64); isReport && err == nil && json.Unmarshal([]byte(text), &r) == nil {
				r.Age = time.Duration(now-then) * time.Second
				all[name] = r
			}
		}
		return nil
	})
	return all, err
}

// use runs an exchange with the master of the key. It asks the nodes one after the other until one answers, and follows redirections.
func (s *Store) use(exchange func(c *client.Conn) error) (problem error) {
	const hopsMost = 4
	queue, hops := slices.Concat(s.nodes, s.seeds), 0
	for s.conn != nil || len(queue) > 0 {
		var err error
		if s.conn == nil {
			s.at, queue = queue[0], queue[1:]
			err = s.connect()
		}
		if err == nil {
			if err = exchange(s.conn); err == nil {
				return nil
			}
		}
		s.Close()
		problem = fmt.Errorf("node %s: %s", s.at, logx.Reason(err))
		var reply refusal
		if !errors.As(err, &reply) { // the node is asked last from now on
			s.nodes = append(slices.DeleteFunc(s.nodes, func(n string) bool { return n == s.at }), s.at)
			continue
		}
		words := strings.Fields(string(reply))
		if hops++; len(words) != 3 || words[0] != "MOVED" || hops > hopsMost {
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
	nodes, err := nodesOf(s.conn.Do)
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if address := client.Address(strings.Trim(n.Host, "[]"), n.Port); n.Host != "" && n.Port != 0 && !slices.Contains(s.nodes, address) {
			s.nodes = append(s.nodes, address)
		}
	}
	return nil
}

// Do sends a request to a server and returns the reply. An error reply may be the value or the error.
type Do func(words ...string) (resp.Value, error)

// refusal is an error reply, or another answer that asking the next node would not change.
type refusal string

func (r refusal) Error() string { return string(r) }

func do(c *client.Conn, words ...string) (resp.Value, error) { return Do(c.Do).must(words...) }

// must sends a request. An error reply becomes the error.
func (d Do) must(words ...string) (resp.Value, error) {
	v, err := d(words...)
	if err == nil && v.IsError() {
		err = refusal(v.Str)
	}
	return v, err
}

func nodesOf(d Do) ([]plan.Node, error) {
	v, err := d.must("CLUSTER", "NODES")
	if err != nil {
		return nil, err
	}
	return plan.ParseNodes(string(v.Str))
}

// AwaitReplicas waits until all replicas of a master of a cluster have what was written on a connection, except for replicas
// that the cluster has found failed.
func AwaitReplicas(d Do, most time.Duration) error {
	nodes, err := nodesOf(d)
	if err != nil {
		return err
	}
	count := 0
	if at := slices.IndexFunc(nodes, func(n plan.Node) bool { return n.Is("myself") }); at >= 0 {
		for _, n := range nodes {
			if n.MasterID == nodes[at].ID && !n.Is("fail") {
				count++
			}
		}
	}
	return await(d, count, most)
}

// AwaitOldReplicas does what AwaitReplicas does for a master outside of a cluster, whose replicas count if they are online.
func AwaitOldReplicas(d Do, most time.Duration) error {
	v, err := d.must("INFO", "replication")
	if err != nil {
		return err
	}
	return await(d, strings.Count(string(v.Str), "state=online"), most)
}

func await(d Do, replicas int, most time.Duration) error {
	if replicas == 0 {
		return nil
	}
	v, err := d.must("WAIT", strconv.Itoa(replicas), strconv.FormatInt(max(most.Milliseconds(), 1), 10))
	if err == nil && v.Int < int64(replicas) {
		err = refusal(fmt.Sprintf("only %d of its %d replicas have the newest writes", v.Int, replicas))
	}
	return err
}
