package host

// kvorum init --backup. The operator's own backupFile, beside projectFile, has the credentials, which go into that of each data host.

import (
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
	Host       string `json:"host"` // runs the service until it is removed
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
# Further options of kvorum backup run:
#OPTIONS=--keep 30d
`

// applyBackup applies --backup to the final list of hosts.
func (p *project) applyBackup(dir directory, o *initOptions) error {
	if o.backup != "" {
		p.Backup.Repository = o.backup
	}
	if !p.Backup.isOn() {
		return nil
	}
	candidates := p.site(false).dataHosts()
	if !slices.ContainsFunc(candidates, func(m member) bool { return m.Name == p.Backup.Host }) {
		p.Backup.Host = candidates[len(candidates)-1].Name // the replacement of a removed host, and not the first master
	}
	own, err := dir.read(backupFile)
	if err != nil {
		return vfs.Gone(err)
	}
	p.backupVariables = backupprogram.ParseEnvironment(own)
	for _, name := range []string{"REPOSITORY", "KVORUM_CONNECTION"} {
		if p.backupVariables[name] != "" {
			return fmt.Errorf("remove %s from %s: kvorum init sets it", name, filepath.Join(dir.path, backupFile))
		}
	}
	return nil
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
	options := "OPTIONS=--from " + strings.Join(r.seeds(), ",") + r.backupMetricsOption()
	if !r.Backup.isOn() || r.host.Witness {
		return "# For kvorum-backup.service, which also needs a line REPOSITORY=s3://BUCKET/PATH and the credentials for it.\n" + connect + options + "\n"
	}
	t := &text{}
	t.line("# For kvorum-backup.service, which kvorum host install runs on one host, and for sudo kvorum backup.")
	t.line("%s%s", connect, strings.TrimSpace(options+" "+r.backupVariables["OPTIONS"]))
	t.line("REPOSITORY=%s", r.Backup.location(r.root))
	for _, name := range slices.Sorted(maps.Keys(r.backupVariables)) {
		if name != "OPTIONS" {
			t.line("%s=%s", name, r.backupVariables[name])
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
}
