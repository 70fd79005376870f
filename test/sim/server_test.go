package sim

import (
	"fmt"
	"strconv"
	"strings"

	"kvorum/rules/repl"
)

// What a data server answers to Sentinels. Its state is that of the replication's simulation.

// obey executes a command of a Sentinel.
func (n *node) obey(s *session, words []string) {
	name := strings.ToUpper(words[0])
	if s.inMulti && name != "EXEC" {
		s.queued = append(s.queued, words)
		s.reply(status("+QUEUED"))
		return
	}
	switch name {
	case "PING":
		s.reply(status(n.group.pingReply()))
	case "INFO":
		s.reply(bulk(n.info()))
	case "PUBLISH":
		n.publish(words[2])
		s.reply(number(1))
	case "SUBSCRIBE":
		s.listens = true
		s.reply(array(bulk("subscribe"), bulk(words[1]), number(1)))
	case "MULTI":
		s.inMulti, s.queued = true, nil
		s.reply(status("+OK"))
	case "EXEC":
		s.inMulti = false
		for _, queued := range s.queued {
			n.change(s, queued)
		}
		s.reply(array())
	case "CLIENT": // without CLIENT PAUSE a master is fenced by REPLICAOF, which does not expire by itself
		s.reply(status("-ERR unknown subcommand"))
	case "SLAVEOF":
		if words[1] == "nobody" || n.m.FailoverState() != repl.FailoverNone {
			s.reply(status("-ERR not allowed"))
			return
		}
		n.change(s, words)
		s.reply(status("+OK"))
	case "FAILOVER":
		if words[1] == "ABORT" {
			n.step(repl.AbortFailover{})
			s.reply(status("+OK"))
			return
		}
		f := repl.Failover{Host: words[2], TimeoutMs: 5000, Successors: n.group.successors()}
		f.Port, _ = strconv.Atoi(words[3])
		if refusal := n.m.CheckFailover(f); refusal != "" {
			s.reply(status("-ERR " + refusal))
			return
		}
		n.step(f)
		s.reply(status("+OK"))
	default:
		s.reply(status("+OK"))
	}
}

// change executes a command of a transaction.
func (n *node) change(s *session, words []string) {
	if words[0] != "SLAVEOF" || n.m.FailoverState() != repl.FailoverNone { // the server refuses SLAVEOF during a FAILOVER
		return
	}
	if n.group.on() {
		n.group.obeySentinel(words)
		return
	}
	if words[1] == "NO" {
		if n.m.IsReplica() {
			n.promoted(s.from)
			n.step(repl.NoOne{By: "sentinel"})
		}
		return
	}
	port, _ := strconv.Atoi(words[2])
	if l := n.m.Link(); l.Host == words[1] && l.Port == port {
		return
	}
	n.step(repl.ReplicaOf{Host: words[1], Port: port, By: "sentinel"})
}

// publish gives a message to the subscribers here, and to those of the replicas.
func (n *node) publish(text string) {
	for _, s := range n.sessions {
		if s.listens {
			s.reply(array(bulk("message"), bulk("__sentinel__:hello"), bulk(text)))
		}
	}
	for _, c := range n.ordered() {
		if c.streaming {
			n.deliver(c, func() { c.replica.publish(text) })
		}
	}
}

// info returns the fields of INFO that Sentinels read.
func (n *node) info() string {
	var b strings.Builder
	line := func(name string, v any) { fmt.Fprintf(&b, "%s:%v\r\n", name, v) }
	line("run_id", fmt.Sprintf("%040x", n.number))
	id, id2, to := n.m.ReplIDs()
	if n.m.IsReplica() {
		l := n.m.Link()
		line("role", "slave")
		line("master_host", l.Host)
		line("master_port", l.Port)
		offset := n.end()
		if !l.Known {
			offset = 1
		}
		line("slave_repl_offset", offset)
		if l.State == repl.LinkConnected {
			line("master_link_status", "up")
		} else {
			line("master_link_status", "down")
			since := int64(-1)
			if l.DownSince > 0 {
				since = (n.w.now - l.DownSince) / 1000
			}
			line("master_link_down_since_seconds", since)
		}
		line("slave_priority", 100)
	} else {
		line("role", "master")
		for i, p := range n.m.Peers() {
			ip, port := p.Address()
			line("slave"+strconv.Itoa(i), fmt.Sprintf("ip=%s,port=%d,state=%s,offset=%d,lag=0", ip, port, p.Stage(), p.Ack))
		}
	}
	line("dataset_id", (n.id-1)/n.w.group)
	line("master_failover_state", n.m.FailoverState())
	if n.m.Recovering() {
		line("master_recovering", 1)
	}
	line("master_replid", id)
	line("master_replid2", id2)
	line("master_repl_offset", n.end())
	line("second_repl_offset", to)
	if n.group.on() {
		n.group.info(line)
	}
	if hasKeys(n.log) || n.group == nil && len(n.log) > 0 {
		line("db0", "keys=1,expires=0,avg_ttl=0")
	}
	return b.String()
}
