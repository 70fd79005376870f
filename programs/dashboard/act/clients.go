package act

import (
	"context"
	"strconv"
	"strings"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/client"
)

// kill closes one client connection. The client is named by ID and address, because IDs begin anew when a server restarts.
func (p *planner) kill() error {
	n, err := p.node(p.Node)
	if err != nil {
		return err
	}
	if _, err := strconv.ParseUint(p.Client, 10, 64); err != nil {
		return text.Say("error.number", p.Client)
	}
	v, err := reach.Once(p.ctx, n.Address, p.Login, "CLIENT", "LIST", "ID", p.Client)
	if err != nil {
		return err
	}
	fields := client.ClientFields(string(v.Str))
	if fields["addr"] == "" || fields["addr"] != p.Address {
		return text.Say("error.client")
	}
	if strings.ContainsAny(fields["flags"], "SM") { // a replica, or this replica's master
		p.risk("risk.kill.replication")
	} else {
		p.risk("risk.kill")
	}
	p.step(text.Say("step.kill", n.Address, p.Client, p.Address), func(ctx context.Context, _ Progress) error {
		v, err := reach.Once(ctx, n.Address, p.Login, "CLIENT", "KILL", "ID", p.Client, "ADDR", p.Address)
		if err == nil && v.Int == 0 {
			return text.Say("error.client")
		}
		return err
	})
	return nil
}
