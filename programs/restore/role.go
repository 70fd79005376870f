package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/process"
)

// Without a group the backup lasts only if its server stays the master.

// clusterWaitMax is how long awaitCluster waits: other nodes may be stopped, too.
const clusterWaitMax = 5 * time.Second

// awaitCluster waits until a node that has started has heard from the others. Only then does it know whether it was replaced. The error
// says why it may not know.
func (s *service) awaitCluster() (err error) {
	var info nodeinfo.ClusterStatus
	ask := func(c *wire.Conn) (err error) { info, err = client.AskClusterStatus(c.Do); return err }
	hasHeard := func() bool { err = s.withServer(ask); return err != nil || info.OK || info.KnownNodes == 1 }
	if !process.Until(context.Background(), exitEvery, clusterWaitMax, hasHeard) {
		return errors.New("it does not report cluster_state:ok")
	}
	return err
}

// checkRole returns an error if a cluster node that has started with the backup is a replica, and warns if that cannot be told.
func (s *service) checkRole() error {
	doubt := s.awaitCluster()
	info, err := s.askInfo()
	if info.IsReplica() {
		return fmt.Errorf("this node is a replica of %s:%d, whose data replace those of the backup as soon as it answers: restore there",
			info.Link.Host, info.Link.Port)
	}
	if doubt = cmp.Or(doubt, err); doubt != nil {
		fmt.Fprintf(s.out, "Warning: cannot tell whether this node is still a master (%v). Check ROLE: a replica discards the backup.\n", doubt)
	}
	return nil
}

// keepRoleAtStop takes two words out of shutdown-on-sigterm of a running server. With failover a replica would take over, and keep the old
// data; with safe a master with slots would not stop at all.
func (s *service) keepRoleAtStop() error {
	const name = "shutdown-on-sigterm"
	value := s.settings(name)[0]
	hinders := func(word string) bool { return word == "failover" || word == "safe" }
	if !slices.ContainsFunc(strings.Fields(value), hinders) {
		return nil
	}
	rest := strings.Join(slices.DeleteFunc(strings.Fields(value), hinders), " ")
	err := s.withServer(func(c *wire.Conn) error {
		_, err := c.Do("CONFIG", "SET", name, cmp.Or(rest, "default"))
		return err
	})
	if err != nil {
		return fmt.Errorf("with %s %s the server would not stop as a master, and the setting cannot be changed (%w); "+
			"nothing was changed. Stop the server with SHUTDOWN first", name, value, err)
	}
	return nil
}
