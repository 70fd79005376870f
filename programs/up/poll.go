package up

import (
	"context"
	"crypto/tls"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/resp"
)

// answerMax is how long a node may take to answer before it counts as silent.
const answerMax = 500 * time.Millisecond

// healthConn is the connection on which a node is asked how it is.
type healthConn struct {
	conn     *client.Conn
	trust    *tls.Config // settings for encrypted connections; nil for plain ones
	password string      // sent when the node asks for one

	admitted bool   // the node has accepted this connection,
	accepted string // with this password; "" if it has asked for none
}

func (l *healthConn) close() {
	if l.conn != nil {
		_ = l.conn.Close() // nobody uses the connection any more
		l.conn, l.admitted, l.accepted = nil, false, ""
	}
}

// ask sends a command on the node's healthConn.
func (n *node) ask(words ...string) (resp.Value, error) { return n.health.do(n.port, words...) }

// do returns a reply that is no error. After a failure the next call connects again.
func (l *healthConn) do(port int, words ...string) (resp.Value, error) {
	if l.conn == nil {
		c, err := client.Dialer{TLS: l.trust, Timeout: answerMax}.Dial(context.Background(), client.Address(host, port))
		if err != nil {
			return resp.Value{}, err
		}
		l.conn = c
		_, err = l.send(client.SetName(client.UpName))
		if err != nil && !client.IsReply(err) { // after an error reply the connection has no name
			return resp.Value{}, err
		}
	}
	return l.send(words)
}

// send returns the reply to a command, and authenticates first if the node asks for it. It closes a connection that has failed.
func (l *healthConn) send(words []string) (resp.Value, error) {
	v, authenticated, err := client.Dialer{Password: l.password}.CallOrAuth(l.conn, words...)
	if authenticated {
		l.accepted = l.password
	}
	l.admitted = l.admitted || authenticated || err == nil
	if err == nil {
		return v, nil
	}
	if !client.IsReply(err) {
		l.close()
	}
	return resp.Value{}, err
}

// The troubles of a node that says nothing about itself.
const (
	unresponsive = "is not responding"
	notRunning   = "is not running"
)

// state is what this program must know about a node to run it. Whether the node is healthy is for the survey to say.
type state struct {
	trouble string // why the node has not answered; "" if it has
	loading bool   // the node loads its data
	master  int    // port of the master that a replica follows, 0 for a master
	linked  bool   // the node is a master, or has a link to its master
	keys    int64
	group   nodeinfo.Group
	problem string // what keeps a proxy from finding its masters
}

func silent(s *state) bool { return s.trouble != "" }

// unanswered returns the state of a node at which a question has failed.
func unanswered(err error) state {
	if refusesLogin(err.Error()) {
		return state{trouble: locked}
	}
	return state{trouble: unresponsive}
}

// probe asks a node for its state.
func (n *node) probe() state {
	if n.role == isProxy {
		info, err := client.AskInfo(n.ask, "proxy") // it answers that without the servers
		if err != nil {
			return unanswered(err)
		}
		return state{problem: info["problem"]}
	}
	f, err := client.AskStatus(n.ask)
	if err != nil {
		return unanswered(err)
	}
	if f.PID != n.cmd.Process.Pid {
		return state{trouble: notRunning} // another server has its port, and what that one says is not true of the node
	}
	return stateOf(&f)
}

func stateOf(f *nodeinfo.Status) state {
	s := state{keys: f.Keys(), loading: f.Persistence.Loading, group: f.Group}
	if f.IsReplica() && !s.loading {
		s.master = f.Link.Port
	}
	s.linked = !s.loading && !f.Group.Broken() && (f.IsMaster() || f.Link.Up)
	return s
}

// probeAll asks all nodes for their states.
func (r *run) probeAll() {
	states := topology.AskAll(r.nodes, func(n *node) state {
		if n.ended() {
			n.health.close()
			return state{trouble: notRunning}
		}
		n.learnPassword()
		return n.probe()
	})
	for i, n := range r.nodes {
		n.seen = states[i]
	}
}
