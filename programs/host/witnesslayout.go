package host

// A deployment with Sentinels can have two data hosts and a witness host. That runs the third Sentinel, and if it is synchronous a server
// that stores only the state of the group. It is the last of deployment.Hosts, so the first one always has data.

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"kvorum/base/usage"
)

// A witness has ports and files of its own, because it runs beside the new data server while its host becomes a data host.
const (
	witnessOffset        = 1
	witnessMetricsOffset = metricsOffset + 3 // after those of a data server, a Sentinel and a proxy

	witnessDirective = "min-sync-witness"
)

func (m member) isWitness() bool { return m.Witness }

func (d *deployment) hasWitness() bool { return slices.ContainsFunc(d.Hosts, member.isWitness) }

// dataHosts returns all hosts but the witness.
func (d *deployment) dataHosts() []member {
	return slices.DeleteFunc(slices.Clone(d.Hosts), member.isWitness)
}

func (d *deployment) witnessOn(host string) service {
	port := d.Port + witnessOffset
	return service{program: witnessServer, host: host, instance: d.Name + "-" + strconv.Itoa(port), port: port, metrics: d.Port + witnessMetricsOffset}
}

// witnessAddress returns the value of min-sync-witness; "" if there is no such server.
func (d *deployment) witnessAddress() string {
	if list := d.all(witnessServer); len(list) > 0 {
		return list[0].address()
	}
	return ""
}

func (d *deployment) checkWitness() error {
	switch {
	case !d.hasWitness():
	case d.Kind == clustered:
		return errors.New("a cluster cannot have a witness: each of two data hosts would hold all data, so sharding would add no capacity. " +
			"Use kvorum init sentinel")
	case len(d.Hosts) != hostsMin || slices.IndexFunc(d.Hosts, member.isWitness) != hostsMin-1:
		return errors.New("a witness goes with exactly two data hosts, as in --hosts a,b --witness c. Three data hosts need no witness: --hosts a,b,c")
	}
	return nil
}

// takeBackConversion lets --witness undo a kvorum init that has made the witness a data host. That works only until the files are
// installed, which only the hosts can tell: see checkFixedSettings.
func (p *project) takeBackConversion(o *initOptions) {
	if len(p.Hosts) != hostsMin {
		return
	}
	if last := &p.Hosts[hostsMin-1]; last.WasWitness && last.Name == o.witness {
		last.Witness, last.WasWitness, last.Nodes = true, false, 0
	}
}

// allowsWitness refuses the changes that a running deployment cannot make.
func (p *project) allowsWitness(o *initOptions) error {
	if !p.hasWitness() {
		if o.witness != "" && len(p.Hosts) > 0 && p.Kind == monitored {
			return fmt.Errorf("%s exists, and kvorum init cannot give it a witness. If no host has been installed from it, delete the directory and begin again", o.dir)
		}
		return nil
	}
	current := p.Hosts[len(p.Hosts)-1].Name
	leaving := slices.DeleteFunc(slices.Clone(o.remove), p.isRemoved)
	switch {
	case len(leaving) > 1 && !o.lostSite:
		return errors.New("with a witness, --remove takes one host at a time")
	case len(leaving) > 0 && slices.Contains(o.hosts, current) && !o.lostSite:
		return fmt.Errorf("--hosts lists the witness %s, which would become a data host for good. Leave it out, or convert it in a separate step", current)
	case o.witness == "" || o.witness == current:
	case p.index(o.witness) >= 0:
		return fmt.Errorf("the data host %s cannot become the witness", o.witness)
	case !slices.Contains(leaving, current):
		return fmt.Errorf("the witness is %s. To replace it, add --remove %[1]s", current)
	}
	return nil
}

// applyWitness gives the hosts that the options name their roles.
func (p *project) applyWitness(o *initOptions) {
	for i := range p.Hosts {
		switch m := &p.Hosts[i]; {
		case m.Name == o.witness:
			m.Witness, m.Nodes = true, 0
		case m.Witness && slices.Contains(o.hosts, m.Name):
			m.Witness, m.WasWitness, m.Nodes = false, true, 1
		}
	}
	if at := slices.IndexFunc(p.Hosts, member.isWitness); at >= 0 {
		p.Hosts = slices.Concat(p.Hosts[:at], p.Hosts[at+1:], p.Hosts[at:at+1])
	}
}

func setWitness(o *initOptions, name string) error {
	var names []string
	if err := addHosts(&names, name); err != nil {
		return err
	}
	if len(names) > 1 || o.witness != "" {
		return &usage.BadValue{Problem: "must be one host"}
	}
	o.witness = names[0]
	return nil
}

// firstSite returns the hosts of --hosts and --witness, in the order of --zones.
func (o *initOptions) firstSite() []string {
	if o.witness == "" {
		return o.hosts
	}
	return append(slices.Clone(o.hosts), o.witness)
}

func (d *deployment) describeWitness(out io.Writer) {
	if !d.hasWitness() {
		return
	}
	fmt.Fprintf(out, "The witness %s votes, and has no data and no proxy. While a data host is down, new writes have only one copy.\n", d.Hosts[hostsMin-1].Name)
	if d.Sync {
		fmt.Fprintf(out, "The data hosts must reach it at %s.\n", d.witnessAddress())
	}
}

func (r renderer) witness(t *text, s service) {
	r.listener(t, s)
	t.user("replication", r.Passwords.Replication, replicationRules)
	t.line("\n# It stores only the state of the synchronous group, and never gets data.\nwitness yes\nsave \"\"\nio-threads 1")
	if r.host.Zone != "" {
		t.line("availability-zone %s", r.host.Zone)
	}
}
