package admin

// To an import, the master of a Sentinel deployment is a cluster of one node that has all slots. Unlike a cluster node, it may accept
// writes after it has been replaced. So the import ends only when a replica has its writes, and the Sentinels still name it.

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
)

// SentinelTarget says how to find the master that gets the keys, if Import.Node belongs to a Sentinel deployment.
type SentinelTarget struct {
	MasterName     string   // may be "" if the Sentinels monitor one master
	Addresses      []string // of Sentinels; needed only if Import.Node is a data server
	User, Password string   // for the Sentinels, if they differ from those of the servers
	Required       bool     // these are the user's options, and not only those of a connection file, so a cluster is refused
}

// replicaWaitMs is how long a replica may take to acknowledge the import. It is below the longest pause of the source's writers.
const replicaWaitMs = 20000

// monitoredTarget is the master that gets the keys of an import.
type monitoredTarget struct {
	name     string
	sentinel *node // not connected; its login follows
	login    client.Dialer
	master   *node
	info     nodeinfo.Status
	replicas bool // it had some at the beginning
}

// openMonitored makes the master of first's Sentinel deployment the only node of the session. If first belongs to none, or does not
// answer, it returns nil, and opening the cluster says what is wrong.
func (s *session) openMonitored(first *node) (*monitoredTarget, error) {
	to := s.source.To
	info, login, err := s.probeTarget(first)
	t := &monitoredTarget{sentinel: first, login: login}
	switch {
	case err != nil:
		return nil, nil
	case info.Mode == nodeinfo.Sentinel:
	case !to.Required && (info.Clustered || to.MasterName == ""):
		return nil, nil
	case info.Clustered || !s.findSentinel(t):
		return nil, wire.Failf("%s is no Sentinel. Name a Sentinel of the target that is up.", first.address())
	}
	if s.source.Pool.source() != "" {
		return nil, usageError("A pool can be migrated only to a cluster. Import its servers one by one with --from.")
	}
	if err := s.connectMonitored(t); err != nil {
		return nil, err
	}
	if info.Mode != nodeinfo.Sentinel && !t.hasMember(info) {
		return nil, wire.Failf("%s is not a server of %s, which the connection file describes.", first.address(), t.name)
	}
	return t, nil
}

// probeTarget returns the INFO of a Sentinel or a server, and the login that it accepts.
func (s *session) probeTarget(n *node) (info nodeinfo.Status, login client.Dialer, err error) {
	logins := []client.Dialer{s.Dialer, s.Dialer}
	if to := s.source.To; to.Password != "" {
		logins[0].User, logins[0].Password = to.User, to.Password
	} else { // Sentinels often have no password
		logins[1].User, logins[1].Password, logins[1].Auth = "", "", client.AuthIfSet
	}
	for _, login = range slices.Compact(logins) {
		var c *wire.Conn
		c, err = wire.Dial(n.Host, n.Port, login)
		if err == nil {
			info, err = client.AskStatus(c.Do)
			c.Close()
		}
		if !client.IsReply(err) {
			break
		}
	}
	return info, login, err
}

// findSentinel gives t the first of the known Sentinels that answers.
func (s *session) findSentinel(t *monitoredTarget) bool {
	for _, address := range s.source.To.Addresses {
		n, err := parseAddress(address)
		if err != nil {
			continue // a Unix socket
		}
		if info, login, err := s.probeTarget(n); err == nil && info.Mode == nodeinfo.Sentinel {
			t.sentinel, t.login = n, login
			return true
		}
	}
	return false
}

func (s *session) connectMonitored(t *monitoredTarget) error {
	t.name = s.source.To.MasterName
	named, err := t.askMaster()
	if err != nil {
		return err
	}
	t.name = named.Name
	t.master, err = parseAddress(named.Address())
	if err == nil {
		err = t.master.connect(&s.Options)
	}
	if err != nil {
		return err
	}
	s.nodes = []*node{t.master}
	t.info, err = t.master.status()
	switch {
	case err != nil:
		return err
	case !t.info.IsMaster():
		return wire.Failf("%s is no master, although the Sentinels name it. Repeat the command when kvorum status succeeds.", t.master.address())
	case t.info.Group.Broken():
		return wire.Failf("The master %s acknowledges no writes: %s.", t.master.address(), t.info.Group.Reason)
	}
	t.replicas = len(t.info.OnlineReplicas()) > 0
	// The ID outlasts a failover, so that --resume recognizes the deployment.
	t.master.ID, t.master.Slots = cmp.Or(t.info.Identity.Dataset, t.name), *everySlot()
	return nil
}

// askMaster returns the master that the Sentinel names, unless it is down or being replaced.
func (t *monitoredTarget) askMaster() (*topology.Instance, error) {
	c, err := wire.Dial(t.sentinel.Host, t.sentinel.Port, t.login)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	master, names, err := topology.AskMonitored(c.Do, t.name)
	switch {
	case err != nil:
		return nil, err
	case master == nil:
		return nil, usageError("--master-name must be one of the masters of this Sentinel: " + strings.Join(names, ", "))
	case master.Down() || master.FailingOver():
		return nil, wire.Failf("The master %s is down or failing over.", master.Address())
	}
	return master, nil
}

// hasMember reports whether a server is the master, or replicates it.
func (t *monitoredTarget) hasMember(info nodeinfo.Status) bool {
	return info.RunID == t.info.RunID || info.Position.SameStream(t.info.Position)
}

// journalKey names the deployment, through whichever Sentinel it is reached, if its servers have a dataset ID.
func (t *monitoredTarget) journalKey() string {
	return t.name + " " + cmp.Or(t.info.Identity.Dataset, t.sentinel.address())
}

// confirm implements ingest.Job.Confirm.
func (t *monitoredTarget) confirm(master client.Sender) error {
	resume := errors.New("The same command with --resume continues.")
	if t.replicas {
		acknowledged, err := master.Call("WAIT", "1", strconv.Itoa(replicaWaitMs))
		if err != nil || acknowledged.Int == 0 {
			return errors.Join(wire.Failf("No replica of %s has confirmed the keys, so a failover would lose them.", t.master.address()), err, resume)
		}
	}
	named, err := t.askMaster()
	if err == nil && named.Address() != t.master.address() {
		err = wire.Failf("The Sentinels have replaced the master %s during the import.", t.master.address())
	}
	if err != nil {
		return errors.Join(err, resume)
	}
	return nil
}

// withSentinelHint adds to the refusal of a server outside of a cluster what to name instead.
func withSentinelHint(err error, n *node) error {
	if n.report.Info.Mode != nodeinfo.Standalone {
		return err
	}
	if count, _ := topology.CountSentinels(n.do); count == 0 { // also after an error
		return err
	}
	return errors.Join(err, errors.New("To import into its Sentinel deployment, name one of the Sentinels."))
}
