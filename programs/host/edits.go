package host

// What an operator writes into projectFile and backupFile passes the checks of the options. Releases up to 0.4.0 took some things
// unchecked, and a deployment may be running with them. Those get a warning for as long as they stay:
//
//	no toleratedFile    the last kvorum init was of such a release; the flaws that it has accepted are tolerated from now on
//	a toleratedFile     only the flaws in it are

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"

	"kvorum/base/usage"
)

// toleratedFile has the fingerprints of the tolerated flaws.
const toleratedFile = ".tolerated.json"

// flaw is a value or a line that fails a check.
type flaw struct {
	err         error
	text        string // identifies it, wherever in its file it is
	wasAccepted bool   // the last kvorum init has seen it already, as far as can be told
}

// checkEdits returns the flaws that are not tolerated, or else the next toleratedFile. before is the project without the options.
func (p *project) checkEdits(dir directory, before *deployment, out io.Writer) (file, error) {
	var tolerated []string
	err := dir.readJSON(toleratedFile, &tolerated)
	wasUnchecked := errors.Is(err, fs.ErrNotExist)
	if err != nil && !wasUnchecked {
		return file{}, err
	}

	var failures error
	remaining := []string{}
	for _, f := range slices.Concat(p.projectFlaws(dir), p.backupFlaws(dir, before)) {
		id := fingerprint(p.ID + f.text)
		if slices.Contains(tolerated, id) || wasUnchecked && f.wasAccepted {
			fmt.Fprintf(out, "Warning: %v. An earlier version has accepted that, so it stays.\n", f.err)
			remaining = append(remaining, id)
			continue
		}
		failures = errors.Join(failures, f.err)
	}
	return jsonFile(toleratedFile, remaining), failures
}

// projectFlaws gives the values of projectFile to their options. deployment.check covers the others.
func (p *project) projectFlaws(dir directory) (flaws []flaw) {
	accepted := p.history.values()
	check := func(name, value string, set func(*initOptions, string) error, wasAccepted bool) {
		if value == "" {
			return
		}
		err := set(&initOptions{}, value)
		if bad, ok := errors.AsType[*usage.BadValue](err); ok {
			err = errors.New(bad.Problem)
		}
		if err != nil {
			flaws = append(flaws, flaw{fmt.Errorf("%s, %q: %w", filepath.Join(dir.path, projectFile), name, err), name + " " + value, wasAccepted})
		}
	}
	check("maxmemory", p.MaxMemory, setMaxMemory, accepted["maxmemory"] == p.MaxMemory)
	check("dataDir", p.DataDir, setDataDir, accepted["dataDir"] == p.DataDir)
	check("appUser", p.AppUser, setAppUser, false)
	if p.Databases != 0 {
		check("databases", strconv.Itoa(p.Databases), setDatabases, false)
	}
	check("repository", p.Backup.Repository, setBackup, accepted["backup repository"] == p.Backup.Repository)
	for _, n := range p.CertNames {
		check("certNames", n.Name, addCertNames, true) // they are in no revision
	}
	return flaws
}
