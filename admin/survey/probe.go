package survey

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"kvorum/admin/reach"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
	"kvorum/process"
)

const (
	askEvery  = 800 * time.Millisecond // with the owner's delay, updates are on the page within a second
	answerMax = 2 * time.Second        // a server that needs longer counts as silent
)

// report is what one round of questions has found out about a server.
type report struct {
	from     *member
	askedAt  time.Time
	at       time.Time
	took     time.Duration
	err      error
	info     nodeinfo.Status
	fields   client.Info             // the same INFO, for the metrics
	backends map[string]client.Info  // of a proxy
	commands client.Info             // INFO commandstats; nil for a Sentinel or a proxy
	cluster  *nodeinfo.ClusterStatus // CLUSTER INFO; nil for a server that is no node of a cluster
	view     *clusterView            // CLUSTER NODES; nil if the node was not asked for its view
	watches  []watch                 // the masters of a Sentinel
	listedAt time.Time               // when the last view, or the lists in watches, were asked for
	audit    *audit                  // nil if the server takes part in no failover

	removedReplicas []string // see findRemovedReplicas
	libraries       []string // see maybeListLibraries

	unresolved   bool // err comes from DNS
	hearsCluster bool // the node has received a message on the cluster bus since its start

	// A report of a search for Sentinels says nothing else.
	search   search
	sentinel string // address of one that has announced itself
}

// read takes the reply to INFO.
func (r *report) read(text string) {
	r.info, r.fields = nodeinfo.Parse(text), client.ParseInfo(text)
	r.backends = Backends(r.fields)
	if r.info.Recovering { // the replica from which it fetches is not its master
		r.info.Role, r.info.Link = nodeinfo.Master, nodeinfo.Link{Priority: r.info.Link.Priority}
	}
}

func isProxy(info nodeinfo.Status) bool { return info.PoolKind != "" }

// probe asks one server. All fields belong to the probe's goroutine.
type probe struct {
	s          *Survey
	member     *member // the probe names its member in reports, and never reads it
	address    string
	conn       *reach.Conn
	sentinel   bool // the server is known to be a Sentinel
	remote     bool // the server is on another host
	proxy      bool
	inCluster  bool
	sections   bool      // INFO takes several sections, as from Redis 7 on
	summary    string    // what the short replies said when the long ones were last asked for
	listedAt   time.Time // when the long replies were last asked for
	watches    []watch
	listenedAt time.Time
	dialedAt   time.Time

	audit     *audit
	audited   string // what INFO said about changes when the audit was made
	auditedAt time.Time

	listed nodetable.Table // the last view of a node whose deployment has removed hosts

	libraries libraryList

	sitesRefused bool // the account may not send CLUSTER SITE
}

func (p *probe) run(ctx context.Context) {
	// The first pause is of any length, so that the servers are not all asked at the same moment.
	for pause := rand.N(askEvery); ; pause = askEvery {
		r := &report{from: p.member, askedAt: time.Now()}
		reused := p.conn != nil
		r.err = p.ask(ctx, r)
		if s, ok := errors.AsType[*reach.Silence](r.err); ok && reused && !s.TimedOut { // a failover closes all connections
			r.err = p.ask(ctx, r)
		}
		p.s.deliver(ctx, r)
		if !process.Pause(ctx, pause-time.Since(r.askedAt)) {
			return
		}
	}
}

// ask fills a report. After an error there is no connection.
func (p *probe) ask(ctx context.Context, r *report) (err error) {
	if p.conn == nil {
		p.conn, err = p.dial(ctx, p.sentinel)
		if err != nil {
			r.unresolved = isUnresolved(ctx, p.address)
			return err
		}
		p.summary, p.proxy, p.inCluster, p.sections = "", false, false, false // another program may have the address now
		p.remote, p.dialedAt = reach.IsRemote(ctx, p.address), time.Now()
	}
	if err = p.askStats(r); err == nil {
		switch {
		case p.sentinel:
			err = p.askSentinel(r)
		case p.inCluster:
			err = p.askCluster(r)
			p.findRemovedReplicas(ctx, r)
		case !p.proxy && r.info.Role != nodeinfo.Witness:
			p.maybeListen(ctx, r.info)
		}
	}
	r.listedAt = p.listedAt
	if err == nil {
		err = p.maybeAudit(r)
	}
	if err == nil {
		err = p.maybeListLibraries(r)
	}
	reconnect := p.readCertificate(r)
	if err != nil || reconnect {
		p.conn.Close()
		p.conn = nil
	}
	return err
}

// dial connects with the first login that the server accepts. An address that was given may be a Sentinel's, and one server may
// need no password although others do.
func (p *probe) dial(ctx context.Context, sentinel bool) (*reach.Conn, error) {
	o := &p.s.options
	if o.LoginAt != nil {
		return reach.DialWithin(ctx, p.address, o.LoginAt(p.address), answerMax)
	}
	logins := []client.Dialer{o.Login, o.SentinelLogin}
	if sentinel {
		logins = logins[1:]
	}
	var refusal error
	for _, login := range slices.Compact(logins) {
		if !login.Authenticates() {
			continue
		}
		c, err := reach.DialWithin(ctx, p.address, login, answerMax)
		if !client.IsReply(err) {
			return c, err
		}
		refusal = cmp.Or(refusal, err)
	}
	c, err := reach.DialWithin(ctx, p.address, client.Dialer{TLS: o.Login.TLS, Name: o.Login.Name}, answerMax)
	if err == nil && refusal != nil {
		if _, err = c.Do("PING"); err != nil {
			c.Close()
			return nil, refusal
		}
	}
	return c, err
}

// askStats asks the questions of every round.
func (p *probe) askStats(r *report) error {
	var questions [][]string
	switch {
	case p.proxy:
		questions = [][]string{{"INFO", "proxy"}} // for the other sections the proxy would ask all masters
	case p.sentinel:
		questions = [][]string{{"INFO"}}
	case p.sections: // costs an idle server half of what two requests do
		questions = [][]string{{"INFO", "default", "commandstats"}}
	default:
		questions = [][]string{{"INFO"}, {"INFO", "commandstats"}}
	}
	infos := len(questions)
	if p.inCluster && !p.proxy && !p.sentinel {
		questions = append(questions, []string{"CLUSTER", "INFO"})
	}
	began := time.Now()
	replies, err := p.conn.Batch(questions...)
	r.at, r.took = time.Now(), time.Since(began)
	if err == nil {
		err = p.conn.Failed(replies[0])
	}
	if err != nil {
		return err
	}
	r.read(string(replies[0].Str))
	if p.remote && !r.info.Clustered {
		host, _ := reach.Split(p.address)
		r.localize(host)
	}
	p.sentinel, p.proxy = r.info.Mode == nodeinfo.Sentinel, isProxy(r.info)
	if !p.inCluster && r.info.Clustered {
		p.inCluster = true
		return p.askStats(r)
	}
	if _, stats, found := strings.Cut(string(replies[infos-1].Str), "# Commandstats\r\n"); found {
		stats, _, _ = strings.Cut(stats, "#")
		r.commands = client.ParseInfo(stats)
		maps.DeleteFunc(r.fields, func(field, _ string) bool { return r.commands[field] != "" })
	}
	p.sections = r.info.RedisVersion.AtLeast(7, 0)
	if len(replies) > infos && !r.info.Persistence.Loading {
		r.cluster = new(nodeinfo.ParseCluster(string(replies[infos].Str)))
		r.hearsCluster = client.ParseInfo(string(replies[infos].Str))["cluster_stats_messages_received"] != "0"
		return p.conn.Failed(replies[infos])
	}
	return nil
}

// shouldAskLists reports whether the long replies are to be asked for, and notes that they are.
func (p *probe) shouldAskLists(summary string) bool {
	if summary != p.summary && p.summary != "" {
		p.s.ExpectChange()
	}
	if summary == p.summary && time.Since(p.listedAt) < p.s.listEvery() {
		return false
	}
	p.summary, p.listedAt = summary, time.Now()
	return true
}
