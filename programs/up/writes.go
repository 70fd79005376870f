package up

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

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

// checkGroup returns an error if a node is a master whose group will never have enough replicas.
func (d *deployment) checkGroup(n *node) error {
	g := &n.seen.group // servers from outside the deployment may be members, too
	if n.servesAsMaster() && g.Broken() && g.Needed > d.Replicas && g.Size <= g.Needed {
		return fmt.Errorf("node %d: %w", n.port, d.tooFewReplicas(g.Needed))
	}
	return nil
}

// isReadOnly reports whether min-replicas-to-write of a master wants more replicas than the deployment has.
func (r *run) isReadOnly() bool {
	return slices.ContainsFunc(r.nodes, func(n *node) bool {
		if !n.servesAsMaster() {
			return false
		}
		value, _, _ := client.AskSetting(n.ask, "min-replicas-to-write") // CONFIG may be disabled
		needed, _ := strconv.Atoi(value)
		return needed > r.d.Replicas
	})
}
