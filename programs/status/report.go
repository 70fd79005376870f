package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/num"
)

// report is the output. Scripts rely on its JSON names, so it is not the dashboard's picture.
type report struct {
	Name     string            `json:"name"`
	Healthy  bool              `json:"healthy"`
	Nodes    []node            `json:"nodes"` // each master is followed by its replicas
	Problems []problem         `json:"problems"`
	Survival []survey.Survival `json:"survival"`
}

type node struct {
	Address string `json:"address"`
	Role    string `json:"role"`
	State   string `json:"state"`
	Version string `json:"version,omitempty"`
	Master  string `json:"master,omitempty"`
	Slots   int    `json:"slots,omitempty"`
	Keys    int64  `json:"keys"`
	Memory  int64  `json:"memory"`

	hasFigures bool
}

type problem struct {
	Level  string `json:"level"`
	Code   string `json:"code"`
	Node   string `json:"node,omitempty"`
	Text   string `json:"text"`
	Remedy string `json:"remedy"`
	Detail string `json:"detail,omitempty"`
}

func newReport(p *survey.Picture) *report {
	r := &report{Name: p.Name, Problems: []problem{}, Survival: append([]survey.Survival{}, p.Survivals()...)}
	for _, g := range p.Groups {
		for _, address := range append([]string{g.Master}, g.Replicas...) {
			r.addNode(p.Node(address))
		}
	}
	for _, n := range p.Nodes {
		r.addNode(n)
	}

	for _, found := range p.Problems {
		r.addProblem(p, found)
	}
	if len(r.Problems) == 0 && (!p.Ready || len(p.Groups) == 0) {
		r.addProblem(p, survey.Problem{Level: survey.Bad, Says: text.Say("problem.incomplete")})
	}
	r.Healthy = len(r.Problems) == 0
	return r
}

func (r *report) addNode(n *survey.Node) {
	if slices.ContainsFunc(r.Nodes, func(listed node) bool { return listed.Address == n.Address }) {
		return
	}
	r.Nodes = append(r.Nodes, node{
		Address: n.Address, Role: cmp.Or(n.Role, "unknown"), State: stateOf(n), Version: n.Version, Master: n.Master,
		Slots: n.SlotCount, Keys: n.Keys, Memory: n.Memory, hasFigures: n.HasData() && n.State == survey.Answers,
	})
}

func stateOf(n *survey.Node) string {
	switch {
	case n.State == survey.Refuses:
		return "refused"
	case n.State != survey.Answers:
		return "unreachable"
	case n.Failed:
		return "failed"
	case n.Link == "sync":
		return "syncing"
	case n.Link == "down":
		return "link-down"
	case n.Status.Persistence.Loading:
		return "loading"
	}
	return "up"
}

func (r *report) addProblem(p *survey.Picture, found survey.Problem) {
	shown := problem{
		Level: "warning", Code: strings.TrimPrefix(found.Says.Key, "problem."), Node: found.Node, Text: found.Says.Error(),
		Remedy: text.Phrase{Key: found.Says.Key + ".do", Args: found.Says.Args}.Error(), Detail: found.Reason,
	}
	if found.Level == survey.Bad {
		shown.Level = "error"
	}
	// The dashboard has a button for the repair.
	repairs := slices.ContainsFunc(found.Fixes, func(f survey.Fix) bool { return f["action"] == "repair" && f["abandon"] == "" })
	if entries := p.Where(func(n *survey.Node) bool { return n.ID != "" && n.Works() }); repairs && len(entries) > 0 {
		shown.Remedy += " Run: kvorum cluster fix " + entries[0].Address
	}
	r.Problems = append(r.Problems, shown)
}

// reasonsShown is how many reasons of a verdict the text has; the JSON has all.
const reasonsShown = 3

func (r *report) text() string {
	var b strings.Builder
	r.writeNodes(&b)

	if len(r.Survival) > 0 {
		b.WriteString("\n")
	}
	var said []string
	for _, s := range r.Survival {
		answer := "no"
		if s.Survives {
			answer = "yes"
		}
		fmt.Fprintf(&b, "Survives the loss of any %s: %s\n", s.Loss, answer)
		if slices.Equal(s.Reasons, said) {
			continue
		}
		said = s.Reasons
		for _, reason := range said[:min(len(said), reasonsShown)] {
			fmt.Fprintf(&b, "    %s\n", reason)
		}
		if more := len(said) - reasonsShown; more > 0 {
			fmt.Fprintf(&b, "    ... and %d more\n", more)
		}
	}

	for _, p := range r.Problems {
		fmt.Fprintf(&b, "\n[%s] %s\n    %s\n", strings.ToUpper(p.Level), p.Text, p.Remedy)
		if p.Detail != "" {
			fmt.Fprintf(&b, "    %s\n", p.Detail)
		}
	}
	if r.Healthy {
		b.WriteString("\n[OK] The deployment is healthy.\n")
	}
	return b.String()
}

func (r *report) writeNodes(b *strings.Builder) {
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NODE\tROLE\tSTATE\tVERSION\tKEYS\tMEMORY")
	for _, n := range r.Nodes {
		role, figures := n.Role, "-\t-"
		if n.Master != "" {
			role += " of " + n.Master
		} else if n.Slots > 0 {
			role += fmt.Sprintf(", %d slots", n.Slots)
		}
		if n.hasFigures {
			figures = fmt.Sprintf("%d\t%s", n.Keys, num.HumanBytes(n.Memory))
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", n.Address, role, n.State, cmp.Or(n.Version, "-"), figures)
	}
	_ = table.Flush() // a Builder does not fail
}
