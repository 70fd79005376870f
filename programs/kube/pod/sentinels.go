package pod

import (
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"kvorum/admin"
	"kvorum/admin/plan"
	"kvorum/client/topology"
	"kvorum/programs/kube/container"
	"kvorum/programs/kube/health"
	"kvorum/resp"
)

// failoverWait is how long the master of the Sentinels holds back its start while another server seems to replace it.
const failoverWait = 20 * time.Second

// opinion is what the Sentinel of a pod says about the master.
type opinion struct {
	host        string // host of the Sentinel
	master      string // host of the master; "" if the Sentinel does not answer
	port        string
	epoch       int64
	failingOver bool
	working     []string // hosts of the replicas that answer the Sentinel
}

// askSentinels returns the opinions of the Sentinels that answer, the one with the newest failover first.
func (p *set) askSentinels(a health.Access) []opinion {
	a.Port = p.number("KVORUM_SENTINEL_PORT")
	name := p.text("KVORUM_MASTER_NAME")
	all := topology.AskAll(p.hosts(), func(host string) opinion { return askSentinel(a, host, name) })
	all = slices.DeleteFunc(all, func(o opinion) bool { return o.master == "" })
	slices.SortStableFunc(all, func(a, b opinion) int { return int(b.epoch - a.epoch) })
	return all
}

// askSentinel asks for the epoch before the address: during a failover a new epoch then never comes with an old address.
func askSentinel(a health.Access, host, name string) (o opinion) {
	c, err := a.Dial(host)
	if err != nil {
		return o
	}
	defer c.Close()
	var replies [3]resp.Value
	for i, subcommand := range []string{"MASTER", "GET-MASTER-ADDR-BY-NAME", "REPLICAS"} {
		if replies[i], err = c.Do("SENTINEL", subcommand, name); err != nil {
			return o
		}
	}
	if len(replies[1].Elems) != 2 {
		return o
	}
	state := topology.ParseInstance(replies[0])
	o = opinion{
		host: host, master: string(replies[1].Elems[0].Str), port: string(replies[1].Elems[1].Str),
		epoch: state.Epoch, failingOver: state.FailingOver(),
	}
	for _, replica := range topology.ParseInstances(replies[2]) {
		if replica.WorksAs("slave") && replica.RunID != "" {
			o.working = append(o.working, replica.Host)
		}
	}
	return o
}

// sentinel is the role "sentinel". A Sentinel without a state file begins with what the other Sentinels know, else with the
// external master or the first pod as the master in epoch 0, which every failover outranks.
func (p *set) sentinel(s *container.Setup) error {
	s.Variables()
	addUsers(s)
	if s.Config.Int("tls-port") != 0 {
		s.Add("port", "0")
	} else {
		s.Add("port", p.text("KVORUM_SENTINEL_PORT"))
	}
	name, state := p.text("KVORUM_MASTER_NAME"), p.text("KVORUM_SENTINEL_STATE")
	known := opinion{master: p.host(0), port: strconv.Itoa(p.number("KVORUM_SERVER_PORT"))}
	if external := os.Getenv("KVORUM_MASTER"); external != "" {
		known = opinion{master: external, port: p.text("KVORUM_MASTER_PORT")}
	}
	if _, err := os.Stat(state); err != nil && s.Err() == nil {
		s.Fail(health.Note{Waiting: "the Sentinel asks the others who the master is"}.Leave())
		if all := p.askSentinels(s.Access()); len(all) > 0 {
			known = all[0]
		}
	}
	// The ID follows from the pod's name, as in Bitnami's chart, so that a pod with a new volume is not counted twice.
	id, epoch := sha1.Sum([]byte(p.pod+"\n")), strconv.FormatInt(known.epoch, 10)
	for _, line := range [][]string{
		{"state-file", state}, {"myid", hex.EncodeToString(id[:])}, {"announce-ip", p.own()},
		{"resolve-hostnames", "yes"}, {"announce-hostnames", "yes"},
		{"monitor", name, known.master, known.port, strconv.Itoa(p.number("KVORUM_QUORUM"))},
		{"current-epoch", epoch}, {"config-epoch", name, epoch},
	} {
		s.Add("sentinel", line...)
	}
	if password := s.Config.String("masterauth"); password != "" {
		s.Add("sentinel", "auth-pass", name, password)
	}
	s.Default("io-threads", "1")
	return p.err
}

// roleView is what a data server knows when it chooses its role.
type roleView struct {
	own       string
	pods      int
	opinions  []opinion // answers of the Sentinels, the newest failover first
	servers   []server  // data servers of the other pods
	hasData   bool
	waited    time.Duration
	emptyWait time.Duration
}

// choice is what a data server does next. The zero value starts it as the master.
type choice struct {
	follow    *opinion // start as a replica of this master
	wait      string   // poll again, for this reason
	needsPods bool     // the wait is for pods that do not answer
	replaceBy *opinion // ask this Sentinel for a failover before the next poll
	fetch     *server  // fetch the data of this server before the next poll
}

// choose decides how a data server among Sentinels starts.
func (s *roleView) choose() choice {
	// A Sentinel of another pod may have stopped before the failover that made this server the master. The Sentinel of this pod
	// has outlived the server, and knows.
	majority := s.pods/2 + 1
	informed := !s.hasData || len(s.opinions) >= majority || slices.ContainsFunc(s.opinions, func(o opinion) bool { return o.host == s.own })
	if informed && len(s.opinions) > 0 && s.opinions[0].master != s.own {
		return choice{follow: &s.opinions[0]}
	}
	if len(s.opinions) < majority {
		return choice{wait: fmt.Sprintf("%d of %d Sentinels must say who the master is, and %d answer", majority, s.pods, len(s.opinions)), needsPods: true}
	}
	if s.waited < failoverWait && (slices.ContainsFunc(s.opinions, func(o opinion) bool { return o.failingOver }) ||
		slices.ContainsFunc(s.servers, func(other server) bool { return other.info.IsMaster() })) {
		return choice{wait: "another server may be taking over"}
	}
	if s.hasData {
		return choice{}
	}
	holder, reason := findData(s.servers, s.waited, s.emptyWait)
	if holder == nil {
		return choice{wait: reason, needsPods: reason != "" && slices.ContainsFunc(s.servers, func(other server) bool { return !other.info.HasRole() })}
	}
	for i := range s.opinions {
		if slices.Contains(s.opinions[i].working, holder.host) && s.waited < s.emptyWait+failoverWait {
			return choice{wait: "this pod has no data, so the Sentinels are to make a replica the master", replaceBy: &s.opinions[i]}
		}
	}
	return choice{fetch: holder}
}

// node is the role "node": a data server that Sentinels watch.
func (p *set) node(s *container.Setup) error {
	if err := p.dataServer(s); err != nil {
		return err
	}
	handsOver := !s.Config.IsSet("shutdown-on-sigterm")
	s.Default("shutdown-on-sigterm", "failover")
	p.applySyncOff(s.Access(), s.Log)
	if err := p.chooseRole(s); err != nil {
		return err
	}
	own := health.NoteOf(s.Config)
	return whenEnding(func() { endTogether(own, s.Log, handsOver, deletionSkewMax) })
}

// chooseRole returns when a data server among Sentinels may start: as the master, or with the line replicaof.
func (p *set) chooseRole(s *container.Setup) error {
	a, w := s.Access(), p.newWaiter(s)
	others := slices.DeleteFunc(p.hosts(), func(host string) bool { return host == p.own() })
	now := roleView{own: p.own(), pods: len(p.hosts()), hasData: hasData(s), emptyWait: w.emptyWait}
	for p.err == nil {
		now.opinions = p.askSentinels(a)
		if len(now.opinions) > 0 && now.opinions[0].master == now.own {
			now.servers = askServers(a, others)
		}
		now.waited = time.Since(w.began)
		switch c := now.choose(); {
		case c.follow != nil:
			s.Log.Noticef("The Sentinels say that %s is the master.", c.follow.master)
			s.Add("replicaof", c.follow.master, c.follow.port)
			return nil
		case c.fetch != nil:
			if err := w.fetch(a, c.fetch, false); err != nil {
				w.wait(err.Error(), false)
			} else {
				now.hasData = true
			}
		case c.wait == "":
			s.Log.Noticef("The Sentinels say that this pod is the master.")
			return nil
		default:
			if c.replaceBy != nil {
				to := a
				to.Port = p.number("KVORUM_SENTINEL_PORT")
				f := admin.Failover{Way: plan.AskSentinel, Sentinel: to.At(c.replaceBy.host), MasterName: p.text("KVORUM_MASTER_NAME")}
				_ = f.Order() // the next poll asks again
			}
			w.wait(c.wait, c.needsPods)
		}
	}
	return p.err
}
