package act

import (
	"context"
	"slices"
	"strings"

	"kvorum/admin/survey"
)

// Supervisor describes the program that has started the nodes and restarts them. The zero value means that there is none.
type Supervisor struct {
	// Remove runs the step that takes nodes out of the deployment. Their roles would not tell a removal from a promotion.
	Remove func(addresses []string, step func() error) error

	Servers  []string // addresses of the servers that it has started
	Endpoint string   // address that leads to the master if that is one of Servers; "" if there is none
	Includes []string // files that Servers read after their configuration files

	HasEndpoint bool     // there is a master endpoint, also one that asks Sentinels
	Directives  []string // names of the settings on its command line, which override the configuration files when it is started again
}

// announceRemoval has the supervisor run the plan's first step, which is the one that removes the nodes.
func (p *planner) announceRemoval(addresses []string) {
	remove, first := p.Supervisor.Remove, p.work[0]
	if remove == nil {
		return
	}
	p.work[0] = func(ctx context.Context, progress Progress) error {
		return remove(addresses, func() error { return first(ctx, progress) })
	}
}

// riskOfEndpoint warns if the master endpoint cannot follow a failover.
func (p *planner) riskOfEndpoint(old, successor *survey.Node) {
	if s := &p.Supervisor; s.Endpoint != "" && slices.Contains(s.Servers, old.Address) && !slices.Contains(s.Servers, successor.Address) {
		p.risk("risk.endpoint", s.Endpoint, successor.Address)
	}
}

// riskOfDisconnect warns that the master endpoint, unlike a server, drops clients whose password has changed.
func (p *planner) riskOfDisconnect() {
	if p.Supervisor.HasEndpoint {
		p.risk("risk.password.endpoint")
	}
}

// risksOfOverrides warns if a restart may undo a setting although it is saved.
func (p *planner) risksOfOverrides(name string) {
	p.riskOfDirective(name)
	if files := p.Supervisor.Includes; len(files) > 0 {
		p.risk("risk.include", strings.Join(files, ", "))
	}
}

// riskOfDirective warns if the supervisor's next start undoes a setting, also a shared one.
func (p *planner) riskOfDirective(name string) {
	if slices.Contains(p.Supervisor.Directives, name) {
		p.risk("risk.directive", name)
	}
}
