package up

import (
	"fmt"
	"strconv"
	"strings"

	"kvorum/base/nodeinfo"
	"kvorum/client"
)

// A master whose replicas are connected may still refuse writes: because of min-sync-replicas, or of min-replicas-to-write.

// checkDirectives returns an error if the user's directives for the servers contradict the deployment.
func (d *deployment) checkDirectives(args []string) error {
	needed := -1 // as in a server, the last value counts
	for i := 0; i+1 < len(args); i++ {
		if !strings.EqualFold(args[i], "--min-sync-replicas") {
			continue
		}
		if n, err := strconv.Atoi(args[i+1]); err == nil { // the server reports what is no number
			needed = n
		}
	}
	switch {
	case d.Sync && needed == 0:
		return fmt.Errorf("the deployment is synchronous, and --min-sync-replicas 0 turns that off: omit it, or create a deployment with --async")
	case needed > d.Replicas:
		return d.tooFewReplicas(needed)
	}
	return nil
}

// tooFewReplicas returns the error for a value of min-sync-replicas that the deployment cannot meet.
func (d *deployment) tooFewReplicas(needed int) error {
	kind := d.Kind
	if kind == single {
		kind = replication
	}
	return fmt.Errorf("min-sync-replicas is %d, and a master has %s, so it would never accept a write: lower the setting, or use up %s --replicas %d",
		needed, count(d.Replicas, "replica"), kind, 2*needed)
}

// checkGroup adds what the INFO of a server says about min-sync-replicas.
func (s *state) checkGroup(d *deployment, f *nodeinfo.Status) {
	isMaster := f.IsMaster()
	s.broken = f.Group.Broken()
	switch {
	case s.broken && isMaster:
		s.trouble = "cannot commit writes: " + f.Group.Reason
		// Servers from outside the deployment may be members, too.
		if needed := f.Group.Needed; needed > d.Replicas && f.Group.Size <= needed {
			s.tooFew = needed
		}
	case s.broken:
		s.trouble = "does not count for min-sync-replicas: " + f.Group.Reason
	}
	switch {
	case !isMaster || f.Group.Warning == "": // the master speaks for its group
	case f.Group.NoFailover:
		s.warning = "cannot fail over: " + f.Group.Warning
	default:
		s.warning = "reports: " + f.Group.Warning
	}
}

// checkGoodReplicas adds whether a master has the replicas that min-replicas-to-write wants.
func (n *node) checkGoodReplicas(d *deployment, f *nodeinfo.Status, s *state) {
	if !f.IsMaster() || f.GoodReplicas == nil {
		return
	}
	value, known, _ := client.AskSetting(n.ask, "min-replicas-to-write")
	if !known {
		return // CONFIG may be disabled
	}
	needed, _ := strconv.Atoi(value) // always a number
	good := *f.GoodReplicas
	text := fmt.Sprintf("rejects writes: min-replicas-to-write is %d, and it has %s in sync", needed, count(good, "replica"))
	switch {
	case good >= needed:
	case needed > d.Replicas:
		s.warning, s.readOnly = text, true
	case s.trouble == "":
		s.trouble = text
	}
}
