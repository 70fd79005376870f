package admin

import (
	"context"
	"slices"
	"strings"

	"kvorum/admin/ingest"
	"kvorum/admin/wire"
	"kvorum/proxy/codis"
	"kvorum/proxy/move"
)

// codisPool returns the groups of the dashboard that --from-codis names, as a pool.
func (s *session) codisPool() (*oldPool, error) {
	dashboard, ctx := codis.Dashboard(s.source.Pool.Dashboard), context.Background()
	login, err := s.sourceLogin()
	if err != nil {
		return nil, err
	}
	overview := func() (*codis.Overview, error) {
		o, err := dashboard.Overview(ctx)
		if err != nil {
			return nil, wire.Failf("%w", err)
		}
		return o, nil
	}
	o, err := overview()
	if err != nil {
		return nil, err
	}
	p := &oldPool{Pool: ingest.Pool{Name: o.Model.Product, Renames: true, Login: login}}
	p.Identity = move.Identity{Names: codis.Masters(o.Slots), Addresses: codis.Masters(o.Slots)}
	for _, proxy := range o.Stats.Proxy.Models {
		p.Identity.Proxies = append(p.Identity.Proxies, proxy.Admin)
	}
	p.findServers = func(readOnly bool) error {
		if err := fitForMove(o); err != nil {
			return err
		}
		var homes [codis.SlotCount]int
		for i, slot := range o.Slots {
			homes[i] = slices.IndexFunc(p.Servers, func(m *ingest.Server) bool { return m.Name == slot.Master })
			if homes[i] >= 0 {
				continue
			}
			n, err := parseAddress(slot.Master)
			if err != nil {
				return wire.Failf("The master of slot %d has the address %q, which cannot be read.", i, slot.Master)
			}
			homes[i], p.Servers = len(p.Servers), append(p.Servers, &ingest.Server{Name: slot.Master, Host: n.Host, Port: n.Port, Login: login})
		}
		p.Home, p.Placement = func(key []byte) int { return homes[codis.SlotOf(key)] }, codis.Placement(o.Slots)
		if readOnly {
			return nil
		}
		if err := dashboard.DisableMoves(ctx, p.Name); err != nil {
			return wire.Failf("%w", err)
		}
		s.step(">>> The dashboard moves no slots any more. This allows it again: codis-admin --dashboard=%s --slot-action --disabled=0\n", dashboard)
		return p.Unchanged()
	}
	p.Unchanged = func() error {
		now, err := overview()
		if err == nil {
			err = fitForMove(now)
		}
		if err == nil && codis.Placement(now.Slots) != p.Placement {
			err = wire.Failf("Slots of Codis have changed their master during the migration.")
		}
		return err
	}
	p.checkProxies = func(reports map[string]move.Report) error {
		for _, proxy := range o.Stats.Proxy.Models {
			if _, found := reports[proxy.Admin]; !found {
				return wire.Failf("The proxy %s does not report to this cluster. Name the nodes in moves_to in its file and send it "+
					"SIGUSR1, or remove it from the dashboard if it has stopped.", proxy.Admin)
			}
		}
		return nil
	}
	return p, nil
}

// fitForMove returns an error if a deployment of Codis has a proxy that cannot follow a move, or a slot without one master.
func fitForMove(o *codis.Overview) error {
	for _, proxy := range o.Stats.Proxy.Models {
		if !strings.HasPrefix(proxy.System, codis.OurSystem) {
			return wire.Failf("The proxy %s is not kvorum's, and could not follow the migration. Replace it by kvorum proxy, or remove it from the dashboard.", proxy.Admin)
		}
	}
	for _, slot := range o.Stats.Slots {
		if state := slot.Action.State; state != "" && state != "pending" {
			return wire.Failf("The dashboard is moving slot %d. Let it finish, with --slot-action --disabled=0 if moves are switched off.", slot.ID)
		}
	}
	for _, slot := range o.Slots {
		if slot.Master == "" || slot.From != "" || slot.Locked {
			return wire.Failf("Slot %d is offline or is getting another master. Each slot needs one group.", slot.ID)
		}
	}
	return nil
}
