package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/base/num"
)

// report is the output. Scripts rely on its JSON names, so it is not the dashboard's overview.
type report struct {
	Name     string            `json:"name"`
	Healthy  bool              `json:"healthy"`
	Nodes    []node            `json:"nodes"` // each master is followed by its replicas
	Problems []problem         `json:"problems"`
	Notes    []problem         `json:"notes"` // they do not count for Healthy
	Survival []survey.Survival `json:"survival"`
	Sites    []site            `json:"sites,omitempty"`

	Replication survey.Replication `json:"replication"`
	Backup      backup             `json:"backup"`
}

type site struct {
	Name       string            `json:"name"`
	Role       nodeinfo.SiteRole `json:"role"`
	Nodes      int               `json:"nodes"`
	Reachable  int               `json:"reachable"`
	LagMs      *int64            `json:"lagMs,omitempty"`
	Promotable bool              `json:"promotable"`
	Reasons    []string          `json:"reasons,omitempty"`
}

type node struct {
	Address string `json:"address"`
	Host    string `json:"host"`
	Zone    string `json:"zone,omitempty"`
	Role    string `json:"role"`
	State   string `json:"state"`
	Version string `json:"version,omitempty"`
	Master  string `json:"master,omitempty"`
	Slots   int    `json:"slots,omitempty"`
	Keys    int64  `json:"keys"`
	Memory  int64  `json:"memory"`

	Site     string            `json:"site,omitempty"`
	SiteRole nodeinfo.SiteRole `json:"siteRole,omitempty"`

	hasStats         bool
	name, masterName string // as the operator knows them
}

type problem struct {
	Level  string `json:"level"`
	Code   string `json:"code"`
	Node   string `json:"node,omitempty"`
	Text   string `json:"text"`
	Remedy string `json:"remedy"`
	Detail string `json:"detail,omitempty"`

	Commands    []string `json:"commands,omitempty"`
	Consequence bool     `json:"consequence,omitempty"` // of the last problem before it that is none

	advice string // Remedy without its commands
}

// newReport describes an overview. environment is put before each command of a remedy.
func newReport(p *survey.Overview, environment string) *report {
	r := &report{Name: p.Name, Problems: []problem{}, Notes: []problem{}, Survival: append([]survey.Survival{}, p.Survivals()...)}
	for _, g := range p.Groups {
		for _, address := range append([]string{g.Master}, g.Replicas...) {
			r.addNode(p, p.Node(address))
		}
	}
	for _, n := range p.Nodes {
		r.addNode(p, n)
	}
	for _, s := range p.Sites {
		shown := site{Name: s.Name, Role: s.Role, Nodes: s.Nodes, Reachable: s.Reachable, LagMs: s.LagMs, Promotable: s.Promotable}
		for _, obstacle := range s.Obstacles {
			shown.Reasons = append(shown.Reasons, obstacle.Error())
		}
		r.Sites = append(r.Sites, shown)
	}

	for _, found := range p.Problems {
		r.Problems = append(r.Problems, describe(found, environment))
	}
	for _, note := range p.Notes {
		r.Notes = append(r.Notes, describe(note, environment))
	}
	if len(r.Problems) == 0 && (!p.Ready || len(p.Groups) == 0) {
		r.Problems = append(r.Problems, describe(survey.Problem{Level: survey.Bad, Says: text.Say("problem.incomplete")}, ""))
	}
	r.Replication, r.Backup = p.Replication, backupOf(p)
	r.Healthy = len(r.Problems) == 0
	return r
}

func (r *report) addNode(p *survey.Overview, n *survey.Node) {
	if slices.ContainsFunc(r.Nodes, func(listed node) bool { return listed.Address == n.Address }) {
		return
	}
	r.Nodes = append(r.Nodes, node{
		Address: n.Address, Role: cmp.Or(n.Role, "unknown"), State: stateOf(n), Version: n.Version, Master: n.Master,
		Slots: n.SlotCount, Keys: n.Keys, Memory: n.Memory, hasStats: (n.HasData() || n.SiteRole != "") && n.State == survey.Answers,
		Site: n.Site, SiteRole: n.SiteRole, Host: n.Host, Zone: n.Zone, name: n.Name(), masterName: p.Named(n.Master),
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
	case n.Impaired != "":
		return n.Impaired
	}
	return "up"
}

// describe returns a problem or a note as the report has it.
func describe(found survey.Problem, environment string) problem {
	_, code, _ := strings.Cut(found.Says.Key, ".")
	shown := problem{
		Level: "warning", Code: code, Node: found.Node, Text: found.Says.Error(),
		Remedy: text.Phrase{Key: found.Says.Key + ".do", Args: found.Says.Args}.Error(), Detail: found.Reason, Consequence: found.Consequence,
	}
	switch found.Level {
	case survey.Bad:
		shown.Level = "error"
	case survey.Note:
		shown.Level = "note"
	}
	for _, command := range found.Commands {
		shown.Commands = append(shown.Commands, strings.TrimSpace(environment+" "+command))
	}
	shown.advice = shown.Remedy
	if len(shown.Commands) > 0 { // for scripts that show only the remedy
		shown.Remedy += " Run: " + strings.Join(shown.Commands, "; ")
	}
	return shown
}

// reasonsShown is how many reasons of a verdict, or consequences of a problem, the text has; the JSON has all.
const reasonsShown = 3

func (r *report) text() string {
	var b strings.Builder
	r.writeNodes(&b)
	r.writeSites(&b)

	fmt.Fprintf(&b, "\n%v\n", text.Say("replication."+string(r.Replication)))
	b.WriteString(r.Backup.line())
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

	writeProblems(&b, slices.Concat(r.Problems, r.Notes))
	if r.Healthy {
		b.WriteString("\n[OK] The deployment is healthy.\n")
	}
	return b.String()
}

// Problems returns the problems of an overview as kvorum status prints them; "" if the deployment is healthy.
func Problems(p *survey.Overview) string {
	var b strings.Builder
	writeProblems(&b, newReport(p, "").Problems)
	return b.String()
}

func writeProblems(b *strings.Builder, problems []problem) {
	for rest := problems; len(rest) > 0; {
		end := 1
		for end < len(rest) && rest[end].Consequence {
			end++
		}
		writeProblem(b, rest[0], rest[1:end])
		rest = rest[end:]
	}
}

// writeProblem writes a problem with its remedy. Its consequences get none: that could be wrong while the cause lasts.
func writeProblem(b *strings.Builder, p problem, consequences []problem) {
	fmt.Fprintf(b, "\n[%s] %s\n    %s\n", strings.ToUpper(p.Level), p.Text, p.advice)
	for _, command := range p.Commands {
		fmt.Fprintf(b, "        %s\n", command)
	}
	if p.Detail != "" {
		fmt.Fprintf(b, "    %s\n", p.Detail)
	}
	if len(consequences) > 0 {
		b.WriteString("    As a result:\n")
	}
	for _, c := range consequences[:min(len(consequences), reasonsShown)] {
		fmt.Fprintf(b, "      - %s\n", c.Text)
	}
	if more := len(consequences) - reasonsShown; more > 0 {
		fmt.Fprintf(b, "      ... and %d more\n", more)
	}
}

func (r *report) writeNodes(b *strings.Builder) {
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	writeSite := func(name string) {
		if len(r.Sites) > 0 {
			fmt.Fprint(table, cmp.Or(name, "-"), "\t")
		}
	}
	writeSite("SITE")
	fmt.Fprintln(table, "NODE\tROLE\tSTATE\tVERSION\tKEYS\tMEMORY")
	for _, n := range r.Nodes {
		role, stats := n.Role, "-\t-"
		if n.SiteRole == nodeinfo.SiteStandby {
			role = string(n.SiteRole)
		}
		if n.Master != "" {
			role += " of " + n.masterName
		} else if n.Slots > 0 {
			role += fmt.Sprintf(", %d slots", n.Slots)
		}
		if n.hasStats {
			stats = fmt.Sprintf("%d\t%s", n.Keys, num.HumanBytes(n.Memory))
		}
		writeSite(n.Site)
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", n.name, role, n.State, cmp.Or(n.Version, "-"), stats)
	}
	_ = table.Flush() // a Builder does not fail
}

func (r *report) writeSites(b *strings.Builder) {
	if len(r.Sites) > 0 {
		b.WriteString("\n")
	}
	for _, s := range r.Sites {
		fmt.Fprintf(b, "Site %s: %s, %d of %d nodes reachable", s.Name, s.Role, s.Reachable, s.Nodes)
		lag := "unknown"
		if s.LagMs != nil {
			lag = fmt.Sprintf("%.1f s", float64(*s.LagMs)/1000)
		}
		switch {
		case s.Promotable:
			fmt.Fprintf(b, ", lag %s, promotable now", lag)
		case s.Role == nodeinfo.SiteStandby:
			fmt.Fprintf(b, ", lag %s, not promotable", lag)
		case len(r.Sites) == 1:
			b.WriteString(", no standby site")
		}
		b.WriteString("\n")
		for _, reason := range s.Reasons {
			fmt.Fprintf(b, "    %s\n", reason)
		}
	}
}
