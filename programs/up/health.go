package up

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvorum/base/num"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/resp"
	"kvorum/rules/repl"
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

// state is what a node says about itself.
type state struct {
	trouble string // why the node is not healthy; "" if it is
	refused bool   // nobody listens on the port of the node
	loading bool   // the node loads its data
	master  int    // port of the master that a replica follows, 0 for a master
	keys    int64
	memory  string          // used memory, for people
	cluster nodetable.Table // CLUSTER NODES

	warning  string // what the user should know about a master, although waiting may not change it
	readOnly bool   // min-replicas-to-write wants more replicas than the deployment has; warning says so
	tooFew   int    // min-sync-replicas of a master whose group will never have that many replicas; else 0
	broken   bool   // sync_promise is broken; trouble says why
	unsaved  bool   // the last snapshot, or the last write to the AOF, has failed
}

// unanswered returns the state of a node at which a question has failed.
func unanswered(err error) state {
	if refusesLogin(err.Error()) {
		return state{trouble: locked}
	}
	return state{trouble: unresponsive, refused: errors.Is(err, syscall.ECONNREFUSED)}
}

// probe asks a node how it is.
func (n *node) probe(d *deployment) state {
	if n.role == isSentinel {
		return n.probeSentinel(d)
	}
	if n.role == isProxy {
		return n.probeProxy()
	}
	f, err := client.AskStatus(n.ask)
	if err != nil {
		return unanswered(err)
	}
	if n.cmd != nil && n.cmd.Process != nil && f.PID != n.cmd.Process.Pid {
		return state{trouble: notRunning} // another server has its port, and what that one says is not true of the node
	}
	s := state{memory: num.HumanBytes(f.Memory.Used), keys: f.Keys()}
	s.unsaved = f.Persistence.SaveFailed || f.Persistence.WriteFailed
	switch {
	case f.Persistence.Loading:
		s.trouble, s.loading = "is loading its dataset", true
		if p := f.Persistence; p.TotalBytes > 0 {
			s.trouble += fmt.Sprintf(" (%.2f %%)", 100*float64(p.LoadedBytes)/float64(p.TotalBytes))
		}
	case f.Recovering:
		s.trouble = "is recovering writes from its replicas"
	case f.IsReplica():
		s.master = f.Link.Port
		if !f.Link.Up {
			s.trouble = fmt.Sprintf("is not in sync with %d", s.master)
			if f.Link.LastError == repl.ReasonEmpty && !d.isCluster() && !d.Sync {
				s.trouble += fmt.Sprintf(", which is empty (to keep the keys, %s; to discard them, send this replica REPLICAOF %s %d)",
					promotionStep(d), f.Link.Host, s.master)
			}
		}
	}
	if d.isCluster() {
		n.probeCluster(&s)
	}
	if !f.Persistence.Loading && !silent(&s) {
		s.checkGroup(d, &f)
		n.checkGoodReplicas(d, &f, &s)
	}
	return s
}

// promotionStep says how an operator makes the replica with the newest data the master.
func promotionStep(d *deployment) string {
	const loss = ", which undoes the writes and deletions that it has missed; offsets compare only within one master_replid"
	if d.Kind == sentinel {
		return "set replica-priority 0 on all replicas but the one with the highest slave_repl_offset, and send a Sentinel " +
			"SENTINEL FAILOVER " + masterName + loss + "; then set the priorities back"
	}
	return "send the replica with the highest slave_repl_offset REPLICAOF NO ONE, and point all other servers to it" + loss
}

// probeCluster adds what a node says about its cluster.
func (n *node) probeCluster(s *state) {
	f, err := client.AskClusterStatus(n.ask)
	if err != nil {
		s.trouble = unresponsive
		return
	}
	if s.trouble == "" && (!f.OK || f.SlotsOK != slot.Count) {
		s.trouble = fmt.Sprintf("reports only %d of %d slots covered", f.SlotsOK, slot.Count)
		if f.SlotsOK == slot.Count {
			s.trouble = "cannot reach a majority of the masters yet"
		}
	}
	s.cluster, err = topology.AskNodes(n.ask)
	if err != nil && s.trouble == "" {
		s.trouble = err.Error()
	}
}

// probeProxy asks the proxy a question that it answers without the servers.
func (n *node) probeProxy() state {
	info, err := client.AskInfo(n.ask, "proxy")
	if err != nil {
		return unanswered(err)
	}
	if problem := info["problem"]; problem != "" {
		return state{trouble: "has not discovered all masters: " + problem}
	}
	return state{}
}

func (n *node) probeSentinel(d *deployment) state {
	info, err := client.AskInfo(n.ask, "sentinel")
	if err != nil {
		return unanswered(err)
	}
	// master0:name=mymaster,status=ok,address=127.0.0.1:6379,slaves=2,sentinels=3
	f := client.Pairs(info["master0"])
	s := state{}
	_, port, _ := strings.Cut(f["address"], ":")
	s.master, _ = strconv.Atoi(port) // 0 if the Sentinel has no master
	if f["status"] != "ok" || f["slaves"] != strconv.Itoa(d.Replicas) || f["sentinels"] != strconv.Itoa(sentinelCount) {
		s.trouble = fmt.Sprintf("sees the master as %s, with %s replicas and %s Sentinels", f["status"], f["slaves"], f["sentinels"])
	}
	return s
}
