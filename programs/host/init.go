package host

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/base/quote"
	backupprogram "kvorum/programs/backup"
	"kvorum/programs/safety"
	"kvorum/rules/placement"
)

const (
	projectFile       = "deployment.json"
	appConnectionFile = "app.connection"
)

// project is the content of projectFile, from which all other files follow.
type project struct {
	deployment
	Passwords passwords `json:"passwords"`

	Declined  []laterDefault `json:"declined,omitempty"`
	CertNames []certName     `json:"certNames,omitempty"`

	SyncDefaultOf string `json:"syncDefaultOf,omitempty"` // the ID that got Sync by default: see confirmMode

	history         history                   // from historyFile
	backupVariables backupprogram.Environment // of the operator's backupFile
}

type passwords struct {
	Admin       string `json:"admin"`
	App         string `json:"app"`
	Replication string `json:"replication"`
	Sentinel    string `json:"sentinel"`
	Proxy       string `json:"proxy"`
	Monitor     string `json:"monitor,omitempty"` // since the adoption of monitorUser
}

// passwordPattern allows what needs no quotes in any of the files.
var passwordPattern = regexp.MustCompile(`^[A-Za-z0-9_.+/=-]+$`)

// initialize is kvorum init. It writes nothing unless all options and certificates are in order.
func initialize(o *initOptions, rootOf func(host string) root, out io.Writer) error {
	dir := directory{path: o.dir}
	p, isNew, err := openProject(dir, o)
	if err != nil {
		return err
	}
	p.warnOfFixedSettings(out)
	if err := p.confirmMode(o); err != nil {
		return err
	}
	before := p.deployment
	before.Hosts = slices.Clone(p.Hosts)
	tolerated, err := p.applyAll(dir, o, &before, out)
	if err != nil {
		return err
	}
	adopted := p.applyDefaults(o)
	requests, err := p.requestCertificates(o)
	if err != nil {
		return err
	}
	top := []file{{".gitignore", "*\n"}, jsonFile(projectFile, p), p.prometheusTargets()}
	fixed := make([][]file, len(p.Hosts))
	var expiries []time.Time
	if p.TLS {
		ca, err := openIssuer(dir, p, o.certs, isNew)
		if err == nil {
			err = ca.rotate(dir, o.rotateCA)
		}
		if err != nil {
			return err
		}
		for i, m := range p.Hosts {
			id, expires, err := ca.identity(directory{path: filepath.Join(o.dir, m.Name)}, requests[i])
			if err != nil {
				return err
			}
			fixed[i], expiries = id.files(), append(expiries, expires)
		}
		top = append(ca.files(), top...)
	}

	if err := p.writeTop(dir, slices.Concat(top, p.newBackupFile(), []file{tolerated}), out); err != nil {
		return err
	}
	if err := p.writeRevision(o); err != nil {
		return err
	}
	var updated []string
	for i, m := range p.Hosts {
		own := append(fixed[i], jsonFile(hostFile, manifest{m.Name, p.deployment, p.history}))
		changed, err := writeHost(filepath.Join(o.dir, m.Name), own, renderer{p, rootOf(m.Name), m}.files(), out)
		if err != nil {
			return err
		}
		if changed {
			updated = append(updated, m.Name)
		}
	}
	appProxyChanged, err := p.writeAppProxy(dir, rootOf(appProxyDir), out)
	if err != nil {
		return err
	}
	if err := p.writeRemoved(o.dir); err != nil {
		return err
	}
	p.describe(out, o.dir, isNew, expiries)
	describeCertificates(out, requests)
	p.describeDefaults(out, o, adopted)
	p.describeOutcome(out, o, &before)
	p.nextSteps(out, o, updated)
	if appProxyChanged {
		p.appProxySteps(out, o.dir)
	}
	advice, err := o.rotateCA.conclude(o.dir)
	fmt.Fprint(out, advice)
	return err
}

// applyAll applies the options for the shape and the backup, and checks the result. It returns the next toleratedFile.
func (p *project) applyAll(dir directory, o *initOptions, before *deployment, out io.Writer) (file, error) {
	if err := p.apply(o); err != nil {
		return file{}, err
	}
	if err := p.applySites(o); err != nil {
		return file{}, err
	}
	if err := p.applyBackup(dir, o, before); err != nil {
		return file{}, err
	}
	return p.checkEdits(dir, before, out)
}

// writeTop writes the fixed files of the deployment's own directory, and the connection files.
func (p *project) writeTop(dir directory, fixed []file, out io.Writer) error {
	connections := []file{
		{connectionFile, p.connection("admin", p.Passwords.Admin, authorityCert)},
		{appConnectionFile, p.connection(p.appUser(), p.Passwords.App, authorityCert)},
	}
	if p.hasDefault(monitorUser) {
		connections = append(connections, p.monitorConnection())
	}
	if _, err := writeDirectory(dir.path, fixed, connections, out); err != nil {
		return err
	}
	return p.dropMonitorConnection(dir)
}

// writeHost writes the directory of a host, without the files of nodes that it no longer has.
func writeHost(path string, fixed, editable []file, out io.Writer) (changed bool, err error) {
	if err := (directory{path: path}).dropObsolete(editable, out); err != nil {
		return false, err
	}
	return writeDirectory(path, fixed, editable, out)
}

// writeDirectory replaces the fixed files, and merges the editable ones.
func writeDirectory(path string, fixed, editable []file, out io.Writer) (changed bool, err error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return false, err
	}
	replaced, err := directory{path: path}.write(fixed...)
	if err != nil {
		return false, err
	}
	merged, err := directory{path: path}.update(editable, out)
	return len(replaced)+len(merged) > 0, err
}

func openProject(dir directory, o *initOptions) (p *project, isNew bool, err error) {
	p = &project{}
	switch err := dir.readJSON(projectFile, p); {
	case err == nil:
		if err := checkProjectNames(dir); err != nil {
			return nil, false, err
		}
		return p, false, p.openHistory(dir)
	case !errors.Is(err, fs.ErrNotExist):
		return nil, false, err
	}
	if entries, _ := os.ReadDir(dir.path); len(entries) > 0 { // a missing directory is as good as an empty one
		return nil, false, fmt.Errorf("%s is not empty, and has no %s. Choose another name", dir.path, projectFile)
	}
	if o.renew || o.rotateCA != "" || len(o.remove) > 0 {
		return nil, false, fmt.Errorf("--remove, --renew and --rotate-ca need the directory of an earlier kvorum init, and there is none at %s", absolute(dir.path))
	}
	p.deployment = deployment{Name: filepath.Base(absolute(dir.path)), ID: rand.Text(), Kind: o.kind, Port: cmp.Or(o.port, defaultPort), TLS: !o.noTLS}
	p.chooseMode(o)
	p.Defaults = slices.Clone(laterDefaults)
	p.DataDir, p.AppUser, p.Databases = o.dataDir, o.appUser, o.databases
	p.Passwords = passwords{Admin: rand.Text(), App: rand.Text(), Replication: rand.Text(), Sentinel: rand.Text(), Proxy: rand.Text()}
	return p, true, nil
}

// absolute returns a path that does not depend on the working directory, unless that has been deleted.
func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil {
		return full
	}
	return path
}

// apply changes the project as the options say. Options that are not given keep their values.
func (p *project) apply(o *initOptions) error {
	p.takeBackConversion(o)
	if err := p.allowsWitness(o); err != nil {
		return err
	}
	if err := p.allows(o); err != nil {
		return err
	}
	p.MaxMemory = cmp.Or(o.maxMemory, p.MaxMemory)
	if err := p.applyLostSite(o); err != nil {
		return err
	}
	if err := p.applyHosts(o); err != nil {
		return err
	}
	if err := p.applySync(o); err != nil {
		return err
	}
	all := p.Passwords
	for _, password := range []string{all.Admin, all.App, all.Replication, all.Sentinel, all.Proxy, cmp.Or(all.Monitor, "unset")} {
		if !passwordPattern.MatchString(password) {
			return fmt.Errorf("the passwords in %s must consist of letters, digits and _.+/=-, and none may be missing", projectFile)
		}
	}
	if p.Kind != clustered || p.Shards != 0 {
		return nil
	}
	if o.shards != 0 {
		return p.distribute(o.shards)
	}
	for shards := len(p.Hosts); ; shards++ { // the fewest that are safe, and give every host a node
		if err := p.distribute(shards); err == nil || shards > nodesPerHostMax {
			return err
		}
	}
}

// allows refuses what installing new files host by host cannot change in a running deployment.
func (p *project) allows(o *initOptions) error {
	fixed := func(what string) error {
		return fmt.Errorf("%s exists, and kvorum init cannot %s. If no host has been installed from it, delete the directory and begin again", o.dir, what)
	}
	hasSites := p.hasSites() || o.standbyHosts != nil
	switch {
	case o.kind != p.Kind:
		return fixed("change its kind from " + string(p.Kind))
	case o.port != 0 && o.port != p.Port:
		return fixed("change its --port")
	case o.dataDir != "" && o.dataDir != p.dataDir():
		return fixed("change its --data-dir")
	case o.appUser != "" && o.appUser != p.appUser():
		return fixed("change its --app-user")
	case o.databases != 0 && o.databases != max(1, p.Databases):
		return fixed("change its --databases")
	case hasSites && (o.sync && !p.Sync || slices.ContainsFunc(o.remove, func(host string) bool { return p.index(host) >= 0 })):
		return errors.New("with a standby site, kvorum init can neither turn on --sync nor remove a host. A host can be replaced under its own name")
	case o.async && p.Sync:
		return fixed("turn off synchronous replication")
	case o.noTLS && p.TLS:
		return fixed("turn off TLS")
	case !p.TLS && (o.renew || o.certs != "" || o.rotateCA != ""):
		return fixed("turn on TLS")
	case o.shards != 0 && p.Shards != 0 && o.shards != p.Shards:
		return fixed("change its --shards; each added host brings one more")
	case o.sites != nil && p.hasSites() && !slices.Equal(o.sites, p.Sites):
		return fixed("rename its --sites")
	}
	for _, m := range p.dataHosts() {
		own, other, option := o.hosts, o.standbyHosts, "--hosts"
		if m.Second {
			own, other, option = other, own, "--standby-hosts"
		}
		switch {
		case slices.Contains(other, m.Name):
			return fixed("move the host " + m.Name + " to the other site; it stays in " + option + " whichever site is active")
		case own != nil && !slices.Contains(own, m.Name) && !slices.Contains(o.remove, m.Name):
			// The directory has the only copy of the CA's key. One that was changed since the first init is probably in use.
			advice := ""
			if len(p.history) <= 1 {
				advice = ". If no host is installed yet, delete the directory instead, and begin again"
			}
			return fmt.Errorf("%s cannot leave out the host %s. To remove or replace it, add --remove %[2]s%s", option, m.Name, advice)
		}
	}
	return nil
}

func (p *project) describe(out io.Writer, dir string, isNew bool, expiries []time.Time) {
	if isNew {
		fmt.Fprintf(out, "Created a new deployment, with new secrets, in %s.\n", absolute(dir))
	}
	shape, replication := "a master with replicas and Sentinels", "asynchronous replication"
	if p.Kind == clustered {
		shape = fmt.Sprintf("a cluster of %d shards", p.Shards)
	}
	if p.Sync {
		replication = "synchronous replication"
	}
	fmt.Fprintf(out, "%s is %s on %d hosts, with %s.\n", p.Name, shape, len(p.Hosts), replication)
	if isNew {
		p.describeMode(out)
	}
	p.describeWitness(out)
	if p.policy().LimitsRestartWait() {
		fmt.Fprintln(out, safety.RestartWaitPrice)
	}
	if p.policy().NeedsReplicaToWrite() {
		fmt.Fprintln(out, safety.MinReplicasPrice)
	}
	fmt.Fprintf(out, "Its secrets are in %s: keep that directory safe.\n", dir)
	if p.TLS {
		fmt.Fprintf(out, "Renew the certificates before %s.\n", slices.MinFunc(expiries, time.Time.Compare).Format(time.DateOnly))
	}
	p.describeBackup(out, dir)
	noteTargets(out, dir)
	p.noteMemory(out)
	p.warnOfLoopback(out)
	p.site(false).warnOfZones(out)
	if !p.hasSites() {
		return
	}
	second := p.site(true)
	fmt.Fprintf(out, "The site %s founds the cluster, and the %d hosts of %s begin as its standby site.\n", p.Sites[0], len(second.Hosts), p.Sites[1])
	second.warnOfZones(out)
	if !placement.Feasible(p.Shards, len(second.Hosts)) {
		fmt.Fprintf(out, "Warning: while %s is active, one of its hosts has at least half of the masters, and its loss stops the cluster.\n", p.Sites[1])
	}
}

func (d *deployment) warnOfZones(out io.Writer) {
	domains, areZones := d.domains()
	outvotes := slices.ContainsFunc(domains, func(hosts []int) bool { return 2*len(hosts) >= len(d.Hosts) })
	if d.Kind == clustered {
		outvotes = !placement.Feasible(d.Shards, len(domains))
	}
	if d.Hosts[0].Zone != "" && (!areZones || outvotes) {
		fmt.Fprintln(out, "Warning: one zone has at least half of the votes, so its loss stops the deployment. Spread the hosts evenly over three zones.")
	}
}

func (p *project) nextSteps(out io.Writer, o *initOptions, updated []string) {
	dir, removed := o.dir, o.remove
	if o.lostSite { // nobody is left to hand anything over
		removed = nil
	}
	if len(updated) == 0 {
		fmt.Fprintln(out, "No host's files have changed.")
		return
	}
	nodes := slices.MaxFunc(p.Hosts, func(a, b member) int { return a.Nodes - b.Nodes }).Nodes
	ports := func(first int) string {
		if nodes == 1 {
			return strconv.Itoa(first)
		}
		return fmt.Sprintf("%d-%d", first, first+nodes-1)
	}
	open := fmt.Sprintf("%d, %d and %d to the clients and the hosts", p.Port, p.Port+proxyOffset, p.Port+sentinelOffset)
	if p.Kind == clustered {
		open = fmt.Sprintf("%s and %d to the clients and the hosts, and %s to the hosts only", ports(p.Port), p.Port+proxyOffset, ports(p.Port+busOffset))
	}
	if witness := p.witnessAddress(); witness != "" {
		open += ", and " + witness + " to the hosts"
	}
	fmt.Fprintf(out, "\n1. Open the TCP ports %s.\n", open)
	fmt.Fprintf(out, "2. Install the files of %s over ssh. With --package FILE, this also installs kvorum:\n", strings.Join(slices.Concat(updated, removed), ", "))
	fmt.Fprintf(out, "     kvorum apply %s\n", quote.Shell(dir))
	connection := filepath.Join(dir, connectionFile)
	if !filepath.IsAbs(connection) {
		connection = "$PWD/" + connection // the variable outlives a cd
	}
	fmt.Fprintf(out, "3. Connect the other tools:\n     export KVORUM_CONNECTION=%s\n     kvorum status %s\n", connection, p.addresses(p.Port)[0])
	fmt.Fprintf(out, "4. Give the applications the addresses %s, and the credentials in %s.\n", strings.Join(p.seeds(), ","), filepath.Join(dir, appConnectionFile))
	fmt.Fprintf(out, "   Clients without cluster or Sentinel support use port %d of any data host.\n", p.Port+proxyOffset)
}
