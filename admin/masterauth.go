package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/client"
)

// Nodes log in at each other with masterauth: replicas at their masters, and masters at those to which they move slots by
// themselves. Nothing else in a cluster needs it, so nobody notices that it is missing until then.

// setting returns a directive of the node, "" if the node does not tell it.
func (n *node) setting(name string) string {
	value, _, _ := client.AskSetting(n.do, name)
	return value
}

// lacksMasterauth reports whether a replica has no password for its master. With min-sync-replicas it uses its own requirepass.
func (n *node) lacksMasterauth() bool {
	if n.setting("masterauth") != "" {
		return false
	}
	k := n.setting("min-sync-replicas")
	return k == "" || k == "0" || n.setting("requirepass") == "" || n.setting("masteruser") != ""
}

// noLogin are in the replies of a server to somebody who has not logged in, or has done so with a wrong password.
var noLogin = []string{"NOAUTH", "WRONGPASS", "NOPERM", "unauthenticated", "invalid password", "Failed to AUTH"}

// whyRefused adds to the message of a node that another node has refused what is wrong with masterauth, if this is the reason.
func (n *node) whyRefused(by *node, message string) string {
	if !slices.ContainsFunc(noLogin, func(s string) bool { return strings.Contains(message, s) }) {
		return message
	}
	wrong := "is not set"
	if n.setting("masterauth") != "" {
		wrong = "or masteruser is wrong"
	}
	return fmt.Sprintf("%s cannot authenticate with %s, because its masterauth %s (%s)", n.address(), by.address(), wrong, message)
}

// standing is how far a replica is with the data of its master.
type standing struct {
	follows bool   // the replica has the data, and gets all changes
	barred  bool   // the replica cannot log in at its master
	why     string // the reason why the replica does not follow, if somebody knows it
}

// standing asks a replica whether it has the data of its master.
func (s *session) standing(n *node) (now standing, err error) {
	info, err := client.AskStatus(n.do) // master_sync_last_error is not in the section replication
	if err != nil {
		return now, err
	}
	now.follows = !info.IsReplica() || info.Link.Up
	if now.follows || info.Link.Syncing {
		return now, nil
	}
	now.why = info.Link.LastError // only kvorum tells the reason
	if master := s.byID(n.MasterID); master != nil {
		if now.why == "" && n.lacksMasterauth() && master.setting("requirepass") != "" {
			now.why = "NOAUTH"
		}
		why := n.whyRefused(master, now.why)
		now.barred, now.why = why != now.why, why
	}
	return now, nil
}

// checkReplicas prints which replicas do not have the data of their masters. It returns an error if one of them cannot log in
// to get the data. Other reasons may pass.
func (s *session) checkReplicas() (failed error) {
	for _, n := range s.nodes {
		if n.MasterID == "" {
			continue
		}
		now, err := s.standing(n)
		switch {
		case err != nil:
			return err
		case now.barred:
			s.bad("[ERR] Replica %s does not have the data of its master: %s\n", n.address(), now.why)
			failed = errFailed
		case now.follows:
		case now.why != "":
			s.warn("[WARNING] Replica %s does not have the data of its master yet: %s\n", n.address(), now.why)
		default:
			s.warn("[WARNING] Replica %s does not have the data of its master yet.\n", n.address())
		}
	}
	return failed
}

// followWaitMax is how long new replicas may take to reach their masters.
const followWaitMax = 5 * time.Second

// awaitReplicas waits until the replicas have reached their masters, and prints what keeps them from it. They may get the data
// later: masters wait for further replicas before they send any. It returns an error if a replica cannot log in.
func (s *session) awaitReplicas() error {
	reached := false
	s.poll(followWaitMax, func() bool {
		reached = !slices.ContainsFunc(s.masters(), func(n *node) bool {
			info, err := n.status()
			return err != nil || int(info.ReplicaCount)-info.Site.StandbysOnline < n.replicas
		})
		return reached || slices.ContainsFunc(s.nodes, func(n *node) bool {
			now, err := s.standing(n)
			return err == nil && now.barred
		})
	})
	if reached {
		return nil
	}
	return s.checkReplicas()
}

// warnOfLogin names nodes that have a password and no masterauth, before a cluster with replicas is made of them.
func (s *session) warnOfLogin() {
	var missing []*node
	for _, n := range s.nodes {
		if n.setting("requirepass") != "" && n.lacksMasterauth() {
			missing = append(missing, n)
		}
	}
	if len(missing) > 0 {
		s.warn("*** These nodes have a password, but no masterauth, which replicas need to authenticate with their masters: %s\n"+
			"Set it on all nodes: CONFIG SET masterauth, and in their configuration.\n", addresses(missing))
	}
}
