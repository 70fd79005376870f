package up

import (
	"crypto/tls"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"kvorum/admin/survey"
	"kvorum/base/num"
	"kvorum/programs/status"
)

// showNodes prints a line for each node and the problems of the deployment, and returns whether it is healthy.
func showNodes(out io.Writer, d *deployment, dir string, trust *tls.Config) bool {
	all := run{d: d, succession: succession{master: savedMaster(dir)}}
	for _, s := range d.nodes() {
		all.nodes = append(all.nodes, &node{spec: s, dir: filepath.Join(dir, s.name())})
	}
	p := survey.Glance(surveyOf(all.nodes, trust))
	if len(p.Problems) > 0 { // they may be those of a failover that is just ending
		p = survey.Once(surveyOf(all.nodes, trust))
	}

	complete := true
	for _, n := range all.nodes {
		found := p.Resolve(n.address())
		n.seen = surveyedState(n, found)
		complete = complete && (found != nil || d.Kind == replication)
		fmt.Fprintln(out, lineOf(p, n, found))
	}
	if warning := all.endpointWarning(); warning != "" {
		fmt.Fprintln(out, "  Warning: "+warning)
	}
	problems := status.Problems(p)
	if problems != "" {
		fmt.Fprintln(out, problems)
	}
	return complete && problems == ""
}

// surveyedState returns the state of a node from what a survey has found at its address, which may be nil.
func surveyedState(n *node, found *survey.Node) state {
	switch {
	case found == nil:
		return state{trouble: "was removed from the deployment"}
	case found.State == survey.Answers:
		return stateOf(&found.Status)
	case refusesLogin(found.Reason):
		return state{trouble: locked}
	}
	return state{trouble: howEnded(n.dir)}
}

// lineOf describes a node. The line ends with the ID of its process, if that runs.
func lineOf(p *survey.Overview, n *node, found *survey.Node) string {
	line := fmt.Sprintf("  %-6d %-32s  %s", n.port, "", n.seen.trouble)
	if !silent(&n.seen) {
		line = fmt.Sprintf("  %-6d %-32s", n.port, roleOf(p, n, found))
	}
	if !silent(&n.seen) && n.hasData() {
		line += fmt.Sprintf(" %9d keys  %8s", found.Keys, num.HumanBytes(found.Memory))
	}
	return strings.TrimRight(fmt.Sprintf("%-67s  %s", line, processOf(n.dir)), " ")
}

// roleOf returns the role that a node claims.
func roleOf(p *survey.Overview, n *node, found *survey.Node) string {
	switch g := p.GroupOf(found.Address); {
	case n.role == isSentinel && g != nil:
		return "Sentinel, master is " + byPort(g.Master)
	case !n.hasData():
		return found.Role
	case n.seen.loading:
		return "loading"
	case n.seen.master == n.port:
		return "candidate"
	case n.seen.master != 0:
		return fmt.Sprintf("replica of %d", n.seen.master)
	case p.Cluster:
		return fmt.Sprintf("master, %d slots", found.SlotCount)
	}
	return "master"
}
