package survey

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/client"
)

const (
	publishEvery     = time.Second
	updateDelay      = 50 * time.Millisecond // updates of several servers that come within this time make one overview
	shortIntervalFor = 10 * time.Second
	marksMax         = 750 // ten minutes of reports
)

// Options say what a Survey watches.
type Options struct {
	Name          string   // name of the deployment; "" derives one
	Seeds         []string // HOST:PORT of any servers, Sentinels or proxies of the deployment
	Fallback      []string // further addresses, which are tried if the first seed is silent
	Proxies       []string // the seeds that are known to be proxies, even if they never answer
	Login         client.Dialer
	SentinelLogin client.Dialer
	Backup        string // HOST:PORT of the metrics of kvorum backup run; "" if there is none

	// LoginAt, if it is set, replaces both logins. It is called for each new connection, by any goroutine.
	LoginAt func(address string) client.Dialer
	// OneDataset says that the deployment is meant to have one master, unless it is a cluster.
	OneDataset bool

	once bool // see Once
}

// Survey watches a deployment.
type Survey struct {
	options            Options
	ctx                context.Context
	running            sync.WaitGroup
	reports            chan *report
	forgotten          chan []string
	memberCount        atomic.Int64
	changeExpectedAtMs atomic.Int64
	hasSentinels       atomic.Bool
	listening          atomic.Int64 // searches for Sentinels that are under way
	history            history
	backup             atomic.Pointer[Backup]

	mu       sync.Mutex
	overview *Overview
	next     chan struct{} // closed when overview is replaced

	handsOverAs []string // see handoverUsers; guarded by mu

	// The rest belongs to the owner.
	members map[string]*member
	sorted  []*member         // the members by address
	aliases map[string]*alias // aliases by the address that is not watched
	view    *clusterView      // the view of a cluster that is shown; nil without a cluster
	viewAt  time.Time
	journal journal

	forgotAt       time.Time // when Forget was last called
	nodesChangedAt time.Time // when view last gained or lost a node
}

// member is a server that is watched.
type member struct {
	address  string
	stop     context.CancelFunc
	state    string
	reason   string
	since    time.Time // when the round of questions began that has found the state
	managed  bool      // Sentinels or a cluster have listed the server, so they also say when it is gone
	heard    bool      // a Sentinel that has announced itself
	named    bool      // another server names this one now
	at       time.Time // time of the newest answer; the following fields come from this answer
	took     time.Duration
	info     nodeinfo.Status
	fields   client.Info
	backends map[string]client.Info
	cluster  nodeinfo.ClusterStatus // zero if the server has not told it
	own      ownView
	openedAt time.Time // since when the first of own.open has been open
	sharedAt time.Time // since when the server has had its present shared entries, or none
	watches  []watch
	marks    []mark // counters of earlier answers, the oldest first
	loads    []load // the oldest first

	silence      reach.Silence // why the server is Silent; else zero
	unresolved   bool          // it is Silent because DNS has not answered
	search       search        // the last one for its Sentinels
	audit        audit
	listedAt     time.Time
	hearsCluster bool

	// pooled has the backends of a proxy outside of a cluster, also former ones, with the time at which it last had each. One that is not
	// watched any more stays for missedFor.
	pooled map[string]time.Time

	doubt      doubt     // of a replica
	followed   *member   // the master that the server has named last, even if it has been promoted since
	waitedFor  *member   // of a replica: the empty master whose data it has refused, until it has a link again
	waitsSince time.Time // time of the answer of waitedFor at which that was first seen, or last seen while it was a master
	refusedAt  time.Time // of a master: time of its newest answer at which a replica refused its empty dataset

	replIDSince  time.Time // time of the first answer with the current replication ID
	followsSince time.Time // time of the first answer with the current master

	removedReplicas []string // see findRemovedReplicas
	libraries       []string // names of its function libraries; nil if there are none, or they are not known
}

// Start begins to watch a deployment, until ctx ends.
func Start(ctx context.Context, o Options) *Survey {
	o.Login.Name, o.SentinelLogin.Name = client.DashboardName, client.DashboardName
	s := &Survey{
		options: o, ctx: ctx, reports: make(chan *report), forgotten: make(chan []string), next: make(chan struct{}),
		members: map[string]*member{}, aliases: map[string]*alias{},
	}
	s.publish()
	s.running.Go(s.own)
	if o.Backup != "" {
		s.running.Go(s.watchBackup)
	}
	return s
}

// Wait returns when the context has ended, and with it all goroutines of the survey.
func (s *Survey) Wait() { s.running.Wait() }

// Overview returns the newest overview, and a channel that is closed when there is a newer one.
func (s *Survey) Overview() (*Overview, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.overview, s.next
}

// ExpectChange says that the deployment is changing: for some seconds the lists of nodes and slots are asked for more often.
func (s *Survey) ExpectChange() { s.changeExpectedAtMs.Store(time.Now().UnixMilli()) }

// Forget ends the watching of servers. One is found again if another server names it when it is next asked.
func (s *Survey) Forget(addresses ...string) {
	select {
	case s.forgotten <- addresses:
	case <-s.ctx.Done():
	}
}

// listEvery returns the pause between two long replies of a server when its short ones do not change.
func (s *Survey) listEvery() time.Duration {
	count := time.Duration(s.memberCount.Load())
	if time.Since(time.UnixMilli(s.changeExpectedAtMs.Load())) < shortIntervalFor {
		return count * 20 * time.Millisecond
	}
	return max(3*time.Second, count*150*time.Millisecond)
}

func (s *Survey) deliver(ctx context.Context, r *report) {
	select {
	case s.reports <- r:
	case <-ctx.Done():
	}
}

// own is the owner's goroutine.
func (s *Survey) own() {
	publishTimer := time.NewTimer(publishEvery)
	defer publishTimer.Stop()
	for soon := false; ; {
		urgent := false
		select {
		case <-s.ctx.Done():
			return
		case r := <-s.reports:
			urgent = s.take(r)
		case addresses := <-s.forgotten:
			for _, address := range addresses {
				s.drop(address)
			}
			s.forgotAt, urgent = time.Now(), true
		case <-publishTimer.C:
			s.publish()
			soon = false
			publishTimer.Reset(publishEvery)
		}
		if urgent && !soon {
			soon = true
			publishTimer.Reset(updateDelay)
		}
	}
}

// take notes a report, and says whether it has an update that should not wait for the next second.
func (s *Survey) take(r *report) (urgent bool) {
	m := r.from
	if s.members[m.address] != m {
		return false
	}
	if r.search != notSearched {
		m.search = r.search
		if sentinel := s.want(r.sentinel, true); sentinel != nil {
			sentinel.heard = true
		}
		return true
	}
	state, reason := Answers, ""
	m.silence, m.unresolved = reach.Silence{}, r.unresolved
	if refusal, ok := errors.AsType[*client.ReplyError](r.err); ok {
		state, reason = Refuses, refusal.Text
	} else if silence, ok := errors.AsType[*reach.Silence](r.err); ok {
		state, reason, m.silence = Silent, silence.Reason, *silence
	} else if r.err != nil {
		state, reason = Refuses, r.err.Error()
	}
	if urgent = state != m.state; urgent {
		if m.state != Asked {
			s.ExpectChange()
		}
		m.state, m.since = state, r.askedAt
	}
	m.reason = text.Line(text.Head(reason, 300))
	if r.err != nil {
		return urgent
	}
	cluster := *cmp.Or(r.cluster, new(nodeinfo.ClusterStatus))
	clusterChanged := cluster.SlotsFail != m.cluster.SlotsFail || cluster.CurrentEpoch != m.cluster.CurrentEpoch
	urgent = urgent || r.info.Role != m.info.Role || !sameMasters(r.watches, m.watches) || clusterChanged
	if r.info.RunID != m.info.RunID {
		m.marks, m.loads = nil, nil // the counters have begun anew
	}
	if r.info.Position.OtherStream(m.info.Position) {
		m.replIDSince = r.at
	}
	if r.info.Link.Host != m.info.Link.Host || r.info.Link.Port != m.info.Link.Port {
		m.followsSince = r.at
	}
	if m.sharedAt.IsZero() || r.info.Shared.Digest != m.info.Shared.Digest {
		m.sharedAt = r.at
	}
	m.at, m.took, m.info, m.cluster, m.watches = r.at, r.took, r.info, cluster, r.watches
	m.fields, m.backends = r.fields, r.backends
	m.removedReplicas, m.libraries = r.removedReplicas, r.libraries
	m.audit, m.listedAt, m.hearsCluster = *cmp.Or(r.audit, new(audit)), r.listedAt, r.hearsCluster || r.cluster == nil
	m.marks = append(m.marks[max(len(m.marks)+1-marksMax, 0):], markOf(r))
	m.loads = append(m.loads[max(len(m.loads)-smoothOver, 0):], loadOf(r))
	if r.view != nil {
		if len(r.view.own.open) == 0 || len(m.own.open) == 0 || r.view.own.open[0] != m.own.open[0] {
			m.openedAt = r.at
		}
		m.own = r.view.own
		s.maybeBelieve(r.view)
	}
	return urgent
}

func sameMasters(a, b []watch) bool {
	for i := range min(len(a), len(b)) {
		if a[i].master != b[i].master || a[i].failingOver != b[i].failingOver {
			return false
		}
	}
	return len(a) == len(b)
}

// publish makes a new overview.
func (s *Survey) publish() {
	rings := s.find()
	before, _ := s.Overview()
	p := s.compose(rings, before)
	p.Backup, p.once, p.undecided = backupOf(p, s.backup.Load()), s.options.once, s.listening.Load() > 0
	p.slowDNS = ownSlowDNS()
	if p.Ready {
		p.Problems, p.Notes = problemsOf(p), notesOf(p)
		p.Events = s.journal.compare(before, p)
		s.history.add(p)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.next)
	s.overview, s.next = p, make(chan struct{})
}
