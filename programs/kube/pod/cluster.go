package pod

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"kvorum/admin/bootstrap"
	"kvorum/base/logx"
	"kvorum/programs/kube/container"
	"kvorum/programs/kube/health"
	"kvorum/programs/kube/reconfigure"
)

// gapMax is how many pods in a row may be missing before the search for further pods of a set ends.
const gapMax = 8

// tendEvery is how often a node looks for what is left of its predecessor.
const tendEvery = 5 * time.Second

// cluster returns what the cluster of the set is to be.
func (p *set) cluster(a health.Access, log *logx.Logger) *bootstrap.Cluster {
	return &bootstrap.Cluster{
		Nodes: p.hosts(), Port: a.Port, Replicas: p.number("KVORUM_CLUSTER_REPLICAS"), Create: os.Getenv("KVORUM_CLUSTER_CREATE") != "",
		Repair: true, Dialer: a.Dialer, Logf: log.Noticef, Announced: os.Getenv("KVORUM_OUTER_HOSTS") == "",
	}
}

// clusterNode is the role "cluster". The node is not ready until it has its place in the cluster.
func (p *set) clusterNode(s *container.Setup) error {
	if err := p.dataServer(s); err != nil {
		return err
	}
	s.Add("cluster-enabled", "yes")
	for directive, variable := range map[string]string{
		"cluster-physical-host": "KVORUM_NODE_NAME", "availability-zone": "KVORUM_ZONE", "cluster-spread-delay": "KVORUM_SPREAD_DELAY",
	} {
		if value := os.Getenv(variable); value != "" {
			s.Default(directive, value)
		}
	}
	stepsDown := !s.Config.IsSet("shutdown-on-sigterm")
	s.Default("shutdown-on-sigterm", "failover") // for a pod with a hook of the user's, and if StepDown fails
	c, index := p.cluster(s.Access(), s.Log), p.index()
	if index < 0 {
		return fmt.Errorf("the pod %s is not one of the set %s", p.pod, p.name)
	}
	p.announce(s, index)
	if err := cmp.Or(p.err, s.Err(), c.Check()); err != nil {
		return err
	}
	p.applySyncOff(s.Access(), s.Log)
	own := health.NoteOf(s.Config)
	err := whenEnding(func() {
		together := endTogether(own, s.Log, stepsDown, deletionSkewMax)
		if stepsDown && !together {
			reconfigure.StepDown(c, index)
		}
	})
	if err != nil {
		return err
	}
	note := own
	note.Joining = true
	s.Then(note, func() {
		_ = c.Join(context.Background(), index) // no deadline, so no error
		note.Joining = false
		if err := note.Leave(); err != nil {
			s.Log.Warningf("The pod cannot become ready: %v", err)
		}
		for ; ; time.Sleep(tendEvery) {
			c.Tend(index)
		}
	})
	return nil
}

// announce sets the name under which a node is known. With access from outside the node announces its own service.
func (p *set) announce(s *container.Setup, index int) {
	hosts, ips := strings.Fields(os.Getenv("KVORUM_OUTER_HOSTS")), strings.Fields(os.Getenv("KVORUM_OUTER_IPS"))
	s.Add("cluster-announce-hostname", p.own())
	switch {
	case index < len(hosts):
		s.Add("cluster-announce-hostname", hosts[index])
		s.Default("cluster-preferred-endpoint-type", "hostname")
	case index < len(ips):
		s.Add("cluster-announce-ip", ips[index])
	default:
		return
	}
	if s.Config.Bool("tls-cluster") {
		s.Default("cluster-announce-tls-port", p.text("KVORUM_OUTER_PORT"))
	} else {
		s.Default("cluster-announce-port", p.text("KVORUM_OUTER_PORT"))
	}
}

// resize is the roles "shrink" and "resize". Before an upgrade it does nothing unless pods are to go, so that an upgrade can repair
// a cluster that is down.
func (p *set) resize(beforeUpgrade bool) error {
	log := logx.New(logx.Options{Role: logx.RoleChild, Level: logx.LevelNotice})
	c := p.cluster(p.access(), log)
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(p.number("KVORUM_RESIZE_SECONDS"))*time.Second)
	defer cancel()
	if err := cmp.Or(p.err, c.Check()); err != nil {
		return err
	}
	var leaving []string
	if beforeUpgrade {
		var err error
		if leaving, err = p.leaving(lookupHost); err != nil {
			return err
		}
		if len(leaving) == 0 {
			log.Noticef("No pod leaves the cluster.")
			return nil
		}
	}
	if err := reconfigure.Resize(ctx, c, leaving, os.Getenv("KVORUM_RESIZE_FORCE") != ""); err != nil {
		return err
	}
	log.Noticef("The cluster has its %d nodes.", p.size)
	return nil
}

// leaving returns the hosts of the pods that exist beyond the size of the set. A name service that fails is an error: a pod
// that is overlooked would go with its slots.
func (p *set) leaving(lookup func(host string) ([]string, error)) (hosts []string, err error) {
	for i, missing := p.size, 0; missing < gapMax; i++ {
		switch exists, err := podExists(p.host(i), lookup); {
		case err != nil:
			return nil, fmt.Errorf("the name service does not say which pods leave the cluster: %w", err)
		case exists:
			hosts, missing = append(hosts, p.host(i)), 0
		default:
			missing++
		}
	}
	return hosts, nil
}
