package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client/resolve"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/rules/placement"
)

// risksShownMax is how many risks of one level are printed without --verbose.
const risksShownMax = 10

// nodePlacement is where the nodes of the cluster run, and what they have said.
type nodePlacement struct {
	placement.Cluster
	table nodetable.Table
	infos map[string]nodeinfo.Status // by node ID
}

// askPlacement reads the labels from INFO, which Redis and Valkey have, too. A node that does not answer counts as down.
func (s *session) askPlacement() nodePlacement {
	now := nodePlacement{infos: map[string]nodeinfo.Status{}}
	infos := make([]nodeinfo.Status, len(s.nodes))
	topology.AskAll(s.nodes, func(n *node) (err error) {
		infos[slices.Index(s.nodes, n)], err = n.status()
		return err
	})
	for i, n := range s.nodes {
		now.infos[n.ID] = infos[i]
	}
	for _, n := range slices.Concat(s.nodes, s.unreachableNodes) {
		now.table = append(now.table, n.Node)
	}
	// The first node has the address that the user has typed, which may be another name of its host.
	seen, _ := s.nodes[len(s.nodes)-1].view() // empty after an error
	if first := seen.ByID(s.nodes[0].ID); first != nil && first.Host != "" {
		now.table[0].Host = first.Host
	}
	now.Cluster = plan.Placement(now.table, now.infos)
	return now
}

// failureDomain is a host or a zone. The zero value has no nodes.
type failureDomain struct {
	level placement.Level
	name  string
}

func (d failureDomain) String() string { return string(d.level) + " " + d.name }

func (d failureDomain) has(n placement.Node) bool { return d.name != "" && n.Domain(d.level) == d.name }

// findDomain also finds a host or zone of the standby site, on which no master depends.
func (s *session) findDomain(now nodePlacement, name string) (failureDomain, error) {
	domain, err := now.findDomain(name)
	if err == nil || slices.Contains(now.Domains(placement.Zone), name) || len(now.hostsOf(name)) > 0 {
		return domain, err
	}
	if standby, errStandby := s.standbyPlacement().findDomain(name); errStandby == nil {
		return standby, nil
	}
	return domain, err
}

// findDomain returns the zone or host with a name, or else the host of the nodes with that ID, address or host name.
func (now nodePlacement) findDomain(name string) (failureDomain, error) {
	hosts, zones := now.Domains(placement.Host), now.Domains(placement.Zone)
	if slices.Contains(zones, name) {
		for _, n := range now.Cluster {
			if !n.Down && n.Zone == "" {
				return failureDomain{}, wire.Failf("Node %s has no availability-zone, so it may be in zone %s. Set it, or name a host.", n.Name, name)
			}
		}
		return failureDomain{placement.Zone, name}, nil
	}
	if slices.Contains(hosts, name) {
		return failureDomain{placement.Host, name}, nil
	}
	found := now.hostsOf(name)
	if len(found) == 0 {
		addresses, _ := resolve.Default.LookupHost(context.Background(), name) // an unknown name has none
		found = now.hostsOf(addresses...)
	}
	switch len(found) {
	case 0:
		return failureDomain{}, wire.Failf("No running node is in a host or zone %q. The cluster has: %s.", name, strings.Join(append(hosts, zones...), ", "))
	case 1:
		return failureDomain{placement.Host, found[0]}, nil
	}
	return failureDomain{}, wire.Failf("%q stands for several hosts. Name one of them: %s.", name, strings.Join(found, ", "))
}

func (now nodePlacement) hostsOf(names ...string) []string {
	var named placement.Cluster
	for _, n := range now.table.Known() {
		own := []string{n.ID, n.Host, n.Hostname, n.Address(), n.Hostname + ":" + strconv.Itoa(n.Port)}
		if now.ByID(n.ID) != nil && slices.ContainsFunc(names, func(name string) bool { return slices.Contains(own, name) }) {
			named = append(named, *now.ByID(n.ID))
		}
	}
	return named.Domains(placement.Host)
}

// labels says how the domains of a level were told apart: the IP addresses of pods look like distinct hosts.
func (now nodePlacement) labels(level placement.Level) string {
	labelled := 0
	for _, info := range now.infos {
		if info.PhysicalHost != "" {
			labelled++
		}
	}
	source := "cluster-physical-host"
	switch {
	case level == placement.Zone:
		source = "availability-zone"
	case labelled == 0:
		source = "IP address"
	case labelled < len(now.infos):
		source += ", or by IP address where it is not set"
	}
	return fmt.Sprintf("%d %ss by %s", len(now.Domains(level)), level, source)
}

// showVerdicts prints whether the cluster survives the loss of any host and of any zone. On one host it prints nothing.
func (s *session) showVerdicts(now nodePlacement) {
	const indent = "          "
	for _, level := range []placement.Level{placement.Host, placement.Zone} {
		verdict := now.Verdict(level)
		if !verdict.Applies {
			continue
		}
		s.step(">>> Check placement (%s)...\n", now.labels(level))
		if verdict.Survives() {
			s.good("[OK] The cluster survives the loss of any %s.\n", level)
			continue
		}
		for i, risk := range verdict.Risks {
			if i == risksShownMax && !s.Verbose {
				s.warn(indent+"--verbose shows %d more.\n", len(verdict.Risks)-i)
				break
			}
			s.warn("[WARNING] %s\n", risk)
		}
		remedy, advice := now.Remedy(level, s.nodes[0].address())
		s.warn(indent+"%s\n", advice)
		if remedy == placement.Failovers {
			s.warn(indent+"%s\n", now.automaticRemedy())
		}
	}
}

// automaticRemedy says whether the nodes will spread the masters themselves.
func (now nodePlacement) automaticRemedy() string {
	var longest int64
	for _, info := range now.infos {
		if info.SpreadDelaySec == 0 {
			return "A cluster of kvorum nodes does this itself if all have cluster-spread-delay, for example 300."
		}
		longest = max(longest, info.SpreadDelaySec)
	}
	return fmt.Sprintf("The nodes do this themselves after %d seconds without changes (cluster-spread-delay), or sooner with cluster-spread-first-delay.", longest)
}

// checkWithout returns an error unless a host or zone may stop now. checked is the result of the other checks.
func (s *session) checkWithout(name string, checked error) error {
	now := s.askPlacement()
	domain, err := s.findDomain(now, name)
	if err != nil {
		return err
	}
	s.step(">>> Check the cluster without %s (%s)...\n", domain, now.labels(domain.level))
	obstacles := s.obstacles(now.Cluster, domain)
	if slices.ContainsFunc(now.Cluster, func(n placement.Node) bool { return domain.has(n) && n.HasSlots }) {
		obstacles = append(obstacles, fmt.Sprintf("The %s still has a master. Run: kvorum cluster spread %s --avoid %s", domain, s.nodes[0].address(), domain.name))
	}
	for _, text := range obstacles {
		s.bad("[ERR] %s\n", text)
	}
	if len(obstacles) > 0 || checked != nil {
		return wire.Failf("The %s must not stop now.", domain)
	}
	s.good("[OK] The %s may stop now.\n", domain)
	return nil
}

// obstacles returns why writes would stop with a domain. Replicas that await maintenance elsewhere may stop at any time, too.
func (s *session) obstacles(c placement.Cluster, domain failureDomain) (texts []string) {
	c = slices.Clone(c)
	var avoided []string
	for i, n := range c {
		if n.Avoided && !n.HasSlots && !domain.has(n) {
			c[i].Down = true
			avoided = append(avoided, n.Name)
		}
	}
	for _, risk := range c.Without(domain.level, domain.name) {
		texts = append(texts, risk.String())
	}
	for _, n := range c {
		if n.HasSlots && !domain.has(n) && s.lacksGoodReplicas(c, n.ID, domain.has) {
			texts = append(texts, fmt.Sprintf("Without %s, %s would have fewer replicas than min-replicas-to-write.", domain, n.Name))
		}
	}
	if len(texts) > 0 && len(avoided) > 0 {
		texts = append(texts, avoidedText(avoided))
	}
	return texts
}

func avoidedText(names []string) string {
	return "These nodes await maintenance (--avoid), and do not count until they restart: " + strings.Join(names, ", ") +
		". If it was called off, run spread with --include-avoided."
}

// lacksGoodReplicas reports whether min-replicas-to-write would stop a master's writes without some of its replicas.
func (s *session) lacksGoodReplicas(c placement.Cluster, masterID string, leaves func(placement.Node) bool) bool {
	master := s.byID(masterID)
	if master == nil {
		return false
	}
	missing, _ := strconv.Atoi(master.setting("min-replicas-to-write")) // 0 if the node does not tell it
	for _, n := range c {
		if n.MasterID == masterID && !n.Down && !leaves(n) {
			missing--
		}
	}
	return missing > 0
}
