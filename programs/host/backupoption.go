package host

// kvorum init --backup. The operator's own backupFile, beside projectFile, has the credentials, which go into that of each data host.

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"kvorum/admin/backup/store"
	"kvorum/base/usage"
	"kvorum/base/vfs"
	backupprogram "kvorum/programs/backup"
)

// backupPlan is the continuous backup of a deployment. The zero value leaves the service to the operator.
type backupPlan struct {
	Repository string `json:"repository"`
	Host       string `json:"host"` // runs the service
}

func (b backupPlan) isOn() bool    { return b.Repository != "" }
func (b backupPlan) isLocal() bool { return filepath.IsAbs(b.Repository) }

// location returns the repository as the programs of a host name it.
func (b backupPlan) location(r root) string {
	if b.isLocal() {
		return r.path(b.Repository)
	}
	return b.Repository
}

// checkAccess returns an error if the variables of a service do not suffice for the repository. It sends no request.
func (b backupPlan) checkAccess(variables backupprogram.Environment) error {
	_, err := store.Open(b.Repository, func(name string) string { return variables[name] })
	return err
}

var (
	repositoryPattern = regexp.MustCompile(`^(s3:/)?(/[A-Za-z0-9_.+=-]+)+$`) // needs no quotes in a unit
	hiddenPattern     = regexp.MustCompile(`^/(home|root|run|tmp|var/tmp)(/|$)`)
)

func setBackup(o *initOptions, repository string) error {
	o.backup = strings.TrimRight(repository, "/")
	switch {
	case !repositoryPattern.MatchString(o.backup) || strings.Contains(o.backup, "/.."):
		return errors.New("--backup must be s3://BUCKET/PREFIX or an absolute path, of letters, digits and _.+=-") // the value may have a secret
	case hiddenPattern.MatchString(o.backup):
		return &usage.BadValue{Problem: "the service cannot keep files there. Use a directory such as /srv/backup"}
	}
	return nil
}

const backupTemplate = `# Variables for the continuous backup. After a change, repeat kvorum init, which copies them into the hosts' files.
#AWS_ACCESS_KEY_ID=
#AWS_SECRET_ACCESS_KEY=
#AWS_ENDPOINT_URL=https://HOST:PORT
#AWS_REGION=
# A private CA, in a file that all data hosts have, and a proxy:
#SSL_CERT_FILE=/etc/ssl/s3-ca.crt
#HTTPS_PROXY=http://HOST:PORT
# Further options of kvorum backup run:
#OPTIONS=--keep 30d
`

func setBackupHost(o *initOptions, name string) error {
	o.backupHost = canonicalHost(strings.ToLower(name))
	return nil
}

func (d *deployment) isDataHost(name string) bool {
	return d.index(name) >= 0 && !d.Hosts[d.index(name)].Witness
}

// applyBackup applies --backup and --backup-host to the final list of hosts. before is the project without the options.
func (p *project) applyBackup(dir directory, o *initOptions, before *deployment) error {
	p.Backup.Repository = cmp.Or(o.backup, p.Backup.Repository)
	p.Backup.Host = cmp.Or(o.backupHost, p.Backup.Host)
	switch {
	case !p.Backup.isOn() && o.backupHost != "":
		return errors.New("--backup-host needs --backup REPOSITORY")
	case !p.Backup.isOn():
		return nil
	case p.isDataHost(p.Backup.Host):
	case o.backupHost != "":
		return fmt.Errorf("--backup-host: %s has no data host %s", p.Name, o.backupHost)
	case p.Backup.Host == "" || before.isDataHost(p.Backup.Host) || p.isRemoved(p.Backup.Host):
		candidates := p.site(false).dataHosts()
		p.Backup.Host = candidates[len(candidates)-1].Name // the replacement of a removed host, and not the first master
	default:
		return fmt.Errorf(`%s, the "host" of "backup": %s has no data host %s. Choose one with --backup-host`, filepath.Join(dir.path, projectFile), p.Name, p.Backup.Host)
	}

	if err := p.readBackupFile(dir); err != nil {
		return err
	}
	for _, name := range []string{"REPOSITORY", "KVORUM_CONNECTION"} {
		if p.backupVariables[name] != "" {
			return fmt.Errorf("remove %s from %s: kvorum init sets it", name, filepath.Join(dir.path, backupFile))
		}
	}
	return nil
}

// readBackupFile reads the operator's variables, if there is such a file.
func (p *project) readBackupFile(dir directory) error {
	own, err := dir.read(backupFile)
	if err == nil {
		p.backupVariables = backupprogram.ParseEnvironment(own)
	}
	return vfs.Gone(err)
}

// backupFileFlaws returns the lines of a directory's backupFile that the service would drop, or end with.
func backupFileFlaws(dir directory) (flaws []flaw) {
	path := filepath.Join(dir.path, backupFile)
	content, _ := dir.read(backupFile) // a missing file has none
	assignments, bad := backupprogram.ParseAssignments(content)
	for _, line := range bad {
		flaws = append(flaws, flaw{err: fmt.Errorf("%s, %w", path, line), text: line.Text})
	}
	for _, a := range slices.Backward(assignments) {
		if a.Name != "OPTIONS" {
			continue
		}
		if err := backupprogram.CheckRunOptions(a.Value); err != nil { // not wrapped: it is about no option of this command
			flaws = append(flaws, flaw{err: fmt.Errorf("%s, line %d: OPTIONS: %v", path, a.Line, err), text: err.Error()})
		}
		break
	}
	return flaws
}

// backupFlaws returns the flaws of the operator's file. They were accepted if the backup's host has got the variables of that file.
// Its copy may have further ones, and other values: the operator can edit that, too.
func (p *project) backupFlaws(dir directory, before *deployment) []flaw {
	if !p.Backup.isOn() {
		return nil
	}
	rendered := backupVariables(directory{path: filepath.Join(dir.path, before.Backup.Host)})
	wasAccepted := before.Backup.isOn() && rendered["REPOSITORY"] != "" && strings.Contains(rendered["OPTIONS"], p.backupVariables["OPTIONS"])
	for name := range p.backupVariables {
		_, isRendered := rendered[name]
		wasAccepted = wasAccepted && isRendered
	}

	flaws := backupFileFlaws(dir)
	for i := range flaws {
		flaws[i].wasAccepted = wasAccepted
	}
	return flaws
}

// newBackupFile returns the operator's file if that is yet to be created.
func (p *project) newBackupFile() []file {
	if !p.Backup.isOn() || p.backupVariables != nil {
		return nil
	}
	return []file{{backupFile, backupTemplate}}
}

// backupEnvironment returns a host's backupFile. connect is the line for the connection file.
func (r renderer) backupEnvironment(connect string) string {
	options := "--from " + strings.Join(r.seeds(), ",") + r.backupMetricsOption()
	if !r.Backup.isOn() || r.host.Witness {
		return "# For kvorum-backup.service, which also needs a line REPOSITORY=s3://BUCKET/PATH and the credentials for it.\n" + connect + "OPTIONS=" + options + "\n"
	}
	t := &text{}
	t.line("# For kvorum-backup.service, which kvorum host install runs on one host, and for sudo kvorum backup.")
	t.line("%sOPTIONS=%s", connect, backupprogram.QuoteValue(strings.TrimSpace(options+" "+r.backupVariables["OPTIONS"])))
	t.line("REPOSITORY=%s", r.Backup.location(r.root))
	for _, name := range slices.Sorted(maps.Keys(r.backupVariables)) {
		if name != "OPTIONS" {
			t.line("%s=%s", name, backupprogram.QuoteValue(r.backupVariables[name]))
		}
	}
	return t.String()
}

func (p *project) describeBackup(out io.Writer, dir string) {
	if !p.Backup.isOn() {
		return
	}
	fmt.Fprintf(out, "%s runs the continuous backup to %s.\n", p.Backup.Host, p.Backup.Repository)
	if p.Backup.isLocal() {
		fmt.Fprintln(out, "Unless that directory is on a network file system, its recovery points are lost with the host, and do not move to its replacement.")
	}
	if err := p.Backup.checkAccess(p.backupVariables); err != nil {
		fmt.Fprintf(out, "Warning: %v. Edit %s, and repeat this command before you install.\n", err, filepath.Join(dir, backupFile))
	}
	warnOfBackupVariables(out, directory{path: dir})
}

// privatePattern matches the paths that units/common hides from the services.
var privatePattern = regexp.MustCompile(`^/(home|root|tmp|var/tmp)/`)

// usualVariables are those whose misspellings get a warning. The service and its credential helpers may read others.
var usualVariables = []string{"OPTIONS", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_ENDPOINT_URL",
	"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL_STS", "AWS_REGION", "AWS_DEFAULT_REGION", "KVORUM_S3_CREDENTIALS",
	"SSL_CERT_FILE", "SSL_CERT_DIR", "HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"}

// warnOfBackupVariables names the lines of the operator's file that are valid, but will not have the effect that they seem to have.
func warnOfBackupVariables(out io.Writer, dir directory) {
	content, _ := dir.read(backupFile) // applyBackup has read it
	assignments, _ := backupprogram.ParseAssignments(content)
	for i, a := range assignments {
		where := fmt.Sprintf("%s, line %d", filepath.Join(dir.path, backupFile), a.Line)
		mistyped := resembling([]string{a.Name}, usualVariables)
		switch {
		case len(mistyped) > 0:
			fmt.Fprintf(out, "Warning: %s: %s should probably be %s.\n", where, a.Name, mistyped[0].meant)
		case slices.ContainsFunc(assignments[i+1:], func(later backupprogram.Assignment) bool { return later.Name == a.Name }):
			fmt.Fprintf(out, "Warning: %s has no effect, because a later line sets %s again.\n", where, a.Name)
		case a.Name != "OPTIONS" && strings.Contains(a.Value, "\n"):
			fmt.Fprintf(out, "Warning: %s: the value of %s takes in the next line. Is a quote missing?\n", where, a.Name)
		case a.Name != "OPTIONS" && strings.Contains(a.Value, " #"):
			fmt.Fprintf(out, "Warning: %s: the text after # belongs to the value of %s. A comment needs a line of its own.\n", where, a.Name)
		case privatePattern.MatchString(a.Value):
			fmt.Fprintf(out, "Warning: %s: the service sees no file in /home, /root, /tmp or /var/tmp. Put that of %s into /etc.\n", where, a.Name)
		}
	}
}
