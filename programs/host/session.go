package host

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/admin"
	"kvorum/admin/plan"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/process"
	"kvorum/programs/cmdline/link"
	"kvorum/resp"
)

const (
	askTimeout     = 3 * time.Second  // for a connection
	replyTimeout   = 15 * time.Second // a busy server, or one that waits for its disk, is not down
	askEvery       = 250 * time.Millisecond
	reportInterval = 5 * time.Second  // the shortest time between two reasons for waiting
	stepTimeout    = 30 * time.Second // for what copies no data, such as a failover
)

// session is one run of kvorum host.
type session struct {
	hostOptions
	machine
	manifest
	out    io.Writer
	dialer client.Dialer
	idle   sync.Map // open connections, by address

	reviewed bool  // the risks of the failover have been shown
	dataLoss error // about the shards that have come back empty

	// What a restart has found out.
	restartLimits plan.Restart // nil with --force
	joinLater     []service    // see awaitingChange

	// What an installation has found out from the nodes.
	secondActive bool // the second site has the masters
	promoted     bool // a site has been promoted at some time
}

func (s *session) say(format string, args ...any) { fmt.Fprintf(s.out, format+"\n", args...) }

// AppliedVariable is set in the environment of the commands that kvorum apply runs.
const AppliedVariable = "KVORUM_APPLY"

// advise is say for what only an operator who takes the steps by hand needs to know.
func (s *session) advise(format string, args ...any) {
	if os.Getenv(AppliedVariable) == "" {
		s.say(format, args...)
	}
}

func readManifest(dir directory) (m manifest, err error) {
	if err := dir.readJSON(hostFile, &m); err != nil {
		return m, err
	}
	if m.index(m.Host) < 0 && !m.isRemoved(m.Host) {
		return m, fmt.Errorf("%s in %s does not list its own host", hostFile, dir.path)
	}
	return m, m.check()
}

// authenticate reads the credentials of the administrator.
func (s *session) authenticate(dir directory) error {
	c, err := link.ReadFile(filepath.Join(dir.path, connectionFile))
	if err != nil {
		return err
	}
	s.dialer, _, err = c.Dialers()
	s.dialer.Timeout, s.dialer.Resolver = askTimeout, s.resolver
	return err
}

// at returns a way to send commands to a server. It connects when necessary, and returns error replies as errors.
func (s *session) at(address string) client.Sender {
	return func(words ...string) (v resp.Value, err error) {
		kept, _ := s.idle.LoadAndDelete(address)
		conn, open := kept.(*client.Conn)
		if !open {
			conn, err = s.dialer.Dial(context.Background(), address)
			if err != nil {
				return v, err
			}
			conn.SetTimeout(max(s.dialer.Timeout, replyTimeout))
		}
		v, err = conn.Call(words...)
		if err != nil {
			conn.Close()
			return v, err
		}
		s.idle.Store(address, conn)
		return v, nil
	}
}

// send sends a command whose reply does not matter.
func (s *session) send(address string, words ...string) error {
	if _, err := s.at(address)(words...); err != nil {
		return fmt.Errorf("%s: %s: %w", address, strings.Join(words, " "), err)
	}
	return nil
}

// insist is tell for a command that may be repeated. Sentinels close the connections of clients when they reconfigure a server.
func (s *session) insist(address string, words ...string) error {
	return s.await(stepTimeout, func() error { return s.send(address, words...) })
}

// configure gives a running server pairs of directives and values, also for its next start.
func (s *session) configure(server service, settings ...string) error {
	if err := s.insist(server.address(), append([]string{"CONFIG", "SET"}, settings...)...); err != nil {
		return err
	}
	return s.insist(server.address(), "CONFIG", "REWRITE")
}

// toolDialer returns a dialer with the time limits of kvorum cluster, for nodes that are busy with resyncs.
func (s *session) toolDialer() client.Dialer {
	dialer := s.dialer
	dialer.Timeout = 0
	return dialer
}

func (s *session) disconnect() {
	for _, conn := range s.idle.Range {
		conn.(*client.Conn).Close()
	}
	s.idle.Clear()
}

// answer is the INFO of a service, or why there is none.
type answer struct {
	service
	nodeinfo.Status
	err   error
	clock nodeinfo.ClockReading
}

func (s *session) survey(services []service) []answer {
	return topology.AskAll(services, func(at service) answer {
		sent := time.Now()
		status, err := client.AskStatus(s.at(at.address()))
		if err != nil && !client.IsTimeout(err) { // the connection may be from before a restart
			status, err = client.AskStatus(s.at(at.address()))
		}
		if err != nil {
			err = fmt.Errorf("%s does not answer: %w", at.address(), err)
		}
		return answer{at, status, err, nodeinfo.ClockReading{TimeUs: status.TimeUs, Sent: sent, Received: time.Now()}}
	})
}

func isEmpty(s nodeinfo.Status) bool {
	return s.Keys() == 0 && s.Libraries == 0 && !s.Persistence.Loading
}

// await repeats check until it returns nil, and tells the operator what it is waiting for. After the limit it returns the last error.
func (s *session) await(limit time.Duration, check func() error) (err error) {
	ctx, cancel := s.within(limit)
	defer cancel()
	reported, reportedAt := "", time.Now()
	for range process.Polls(context.Background(), askEvery, process.Forever) { // the last check comes after the limit
		if err = check(); err == nil || ctx.Err() != nil {
			break
		}
		if err.Error() != reported && time.Since(reportedAt) > reportInterval {
			reported, reportedAt = err.Error(), time.Now()
			s.say("Waiting: %s", reported)
		}
	}
	return err
}

// settled returns nil if this host's services answer, and everything that runs agrees and is in sync. Standbys do not count.
func (s *session) settled() error {
	d := topology.Deployment{MasterName: s.Name}
	var informant answer
	for _, a := range s.survey(s.members()) {
		p := topology.Process{Name: a.address(), Do: s.at(a.address())}
		switch {
		case a.err != nil && a.host == s.Host && !s.isRemoved(s.Host):
			return a.err
		case a.Site.Role == nodeinfo.SitePromoting:
			return plan.Finding{Kind: plan.Promoting, Args: []any{a.address(), a.Site.Name}}.Phrase()
		case a.err != nil || !a.isActive() || slices.Contains(s.joinLater, a.service):
		case a.program == sentinel:
			d.Sentinels = append(d.Sentinels, p)
		case a.program == witnessServer:
			d.Witnesses = append(d.Witnesses, p)
		default:
			d.Servers, informant = append(d.Servers, p), a
		}
	}
	listed, err := s.siteNodes(informant)
	if err != nil {
		return err
	}
	for _, n := range listed {
		if n.Role != nodeinfo.SiteActive {
			d.Ignored = append(d.Ignored, n.ID)
		}
	}
	return topology.Settled(d)
}

// members returns the servers and Sentinels of this host's site, and those that have joined since the manifest was written.
func (s *session) members() []service {
	list := slices.Concat(s.home().all(dataServer), s.all(sentinel), s.all(witnessServer))
	discover := s.knownToSentinel
	if s.Kind == clustered {
		discover = s.knownToNode
	}
	informant := s.seeds()[max(0, s.index(s.Host))] // a removed host asks another one
	for _, found := range discover(informant) {
		if !slices.ContainsFunc(list, func(listed service) bool { return listed.address() == found.address() }) {
			list = append(list, found)
		}
	}
	return list
}

// finish waits until the deployment is in sync. A host whose nodes have just started then gets its share of a cluster's masters.
func (s *session) finish(started bool) error {
	var warnings []string
	passive := false
	err := s.await(s.timeout, func() (err error) {
		passive = s.isPassive() // a node that has just started may be about to be fenced
		if passive || s.hasSites() {
			warnings, err = s.siteWarnings()
		}
		if passive || err != nil {
			return err
		}
		return s.settled()
	})
	takesMasters := started && s.Kind == clustered && !passive
	if err == nil && takesMasters {
		err = s.spread(admin.Spread{})
	}
	if err != nil {
		return errors.Join(fmt.Errorf("the services of %s are started, but %s is not in sync: %w", s.Host, s.Name, err),
			errors.New("Do not stop another host before kvorum status succeeds. Without --timeout, this command waits as long as a resync makes progress"))
	}
	for _, warning := range warnings {
		s.say("Warning: %s", warning)
	}
	if len(warnings) == 0 {
		s.say("%s is in sync with %s.", s.Host, s.Name)
	}
	return nil
}
