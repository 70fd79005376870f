package host

// The files only say which site a host belongs to. The first site founds the cluster; from then on the nodes know which one is active.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// site returns the part of the deployment at one site. Without sites, the first one is the whole.
func (d *deployment) site(second bool) *deployment {
	part := *d
	part.Sites = nil
	part.Hosts = slices.DeleteFunc(slices.Clone(d.Hosts), func(m member) bool { return m.Second != second })
	return &part
}

func (d *deployment) hasSites() bool { return len(d.Sites) > 0 }

func (d *deployment) siteName(second bool) string {
	if second {
		return d.Sites[1]
	}
	return d.Sites[0]
}

func (m *manifest) atSecond() bool { return m.self().Second }

// home returns the part of the deployment at this host's site.
func (m *manifest) home() *deployment { return m.site(m.atSecond()) }

func (d *deployment) checkSites() error {
	switch {
	case d.Kind != clustered:
		return errors.New("a standby site is for a cluster")
	case len(d.Sites) != 2 || d.Sites[0] == d.Sites[1]:
		return errors.New("--sites needs two different names: that of --hosts, and that of --standby-hosts")
	case !namePattern.MatchString(d.Sites[0]) || !namePattern.MatchString(d.Sites[1]):
		return errors.New("the names of --sites must consist of letters, digits, dots, hyphens and underscores")
	case len(d.site(true).Hosts) < hostsMin:
		return fmt.Errorf("--standby-hosts needs at least %d hosts, because that site needs a majority of its own when it is active", hostsMin)
	}
	return cmp.Or(d.site(false).check(), d.site(true).check())
}

// applySites gives the second site as many nodes as the first one has, so that either can be the active one.
func (p *project) applySites(o *initOptions) error {
	isNew := !p.hasSites()
	switch {
	case !isNew:
	case o.sites != nil:
		p.Sites = o.sites
	case o.standbyHosts != nil:
		p.Sites = []string{"site1", "site2"}
	default:
		return nil
	}
	for i, name := range o.standbyHosts {
		if p.index(name) < 0 {
			p.Hosts = append(p.Hosts, member{Name: name, Nodes: p.copies(), Second: true})
		}
		if o.standbyZones != nil {
			p.Hosts[p.index(name)].Zone = o.standbyZones[i]
		}
	}
	if err := p.check(); err != nil {
		return err
	}

	first, second := p.site(false), p.site(true)
	if isNew {
		if err := second.divide(p.Shards); err != nil {
			return err
		}
		p.Hosts = append(first.Hosts, second.Hosts...)
	}
	if len(first.all(dataServer)) != len(second.all(dataServer)) {
		return errors.New("both sites have the same shards: add as many hosts to --standby-hosts as to --hosts")
	}
	return p.check()
}
