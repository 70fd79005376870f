package host

// kvorum init --lost-site. The files say only that a deployment which they found needs a restore, and say so for good. Whether it has had
// one is in the deployment's own shared entries, which every node keeps, also one that joins later:
//
//	no entry ── host install ──► the disabled user client.RestoreUser ── host restore ──► its tombstone
//
// A tombstone is never removed, and wins over an entry that was made without knowledge of it. So neither a new host nor a repeated
// kvorum init makes a restored deployment wait again.

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"kvorum/admin/shared"
	"kvorum/client"
	"kvorum/client/topology"
	rules "kvorum/rules/shared"
)

// lostSite says that all hosts of a deployment have been lost at some time.
type lostSite struct {
	Hosts   []string `json:"hosts"`   // new hosts may have the same names
	Restore bool     `json:"restore"` // there was a backup
}

// lostHosts returns the hosts that --lost-site has given up.
func (d *deployment) lostHosts() []string { return d.Lost.Hosts }

// applyLostSite applies --lost-site, before the list of hosts changes.
func (p *project) applyLostSite(o *initOptions) error {
	leaves := func(host string) bool { return p.index(host) >= 0 && slices.Contains(o.remove, host) }
	switch {
	case !o.lostSite: // a namesake of a lost host leaves like any other
		p.Lost.Hosts = slices.DeleteFunc(slices.Clone(p.Lost.Hosts), leaves)
		return nil
	case len(p.Hosts) == 0:
		return fmt.Errorf("--lost-site needs the directory of the lost deployment, and there is none at %s. "+
			"If that is lost too, run this command without --lost-site first", absolute(o.dir))
	case p.hasSites():
		return errors.New("--lost-site is for a deployment without a standby site. Promote the other site: kvorum cluster site promote")
	}
	p.Lost.Restore = p.Backup.isOn() || o.backup != ""
	if isRepeated := len(p.Lost.Hosts) > 0 && len(o.remove) > 0 && !slices.ContainsFunc(o.remove, leaves); isRepeated {
		return nil
	}
	for _, m := range p.Hosts {
		if !slices.Contains(p.Lost.Hosts, m.Name) {
			p.Lost.Hosts = append(p.Lost.Hosts, m.Name)
		}
	}
	p.SyncAdded = false // the new deployment begins with it
	return nil
}

// forgetConversions notes that no new host of a lost site has been a witness, whose place it may have taken.
func (p *project) forgetConversions(o *initOptions) {
	for i := range p.Hosts {
		p.Hosts[i].WasWitness = p.Hosts[i].WasWitness && !o.lostSite
	}
}

// describeOutcome says what installing the files will do.
func (d *deployment) describeOutcome(out io.Writer, o *initOptions, before *deployment) {
	if !o.lostSite {
		d.describeChanges(out, before)
		return
	}
	fmt.Fprintln(out, "\nThe new hosts form an empty deployment, with the same CA and passwords. The lost machines must stay off.")
	if d.Lost.Restore {
		fmt.Fprintf(out, "Keep the applications stopped until kvorum apply, or kvorum host restore on %s, has restored the backup.\n", d.Backup.Host)
	} else {
		fmt.Fprintln(out, "Warning: no data will be restored. If there is a continuous backup, repeat this command with --backup REPOSITORY.")
	}
}

// checkNotLost returns an error on a machine that still has its installation from before --lost-site.
func (s *session) checkNotLost() error {
	installed, err := readManifest(directory{path: s.etc("")})
	if err != nil || !slices.Contains(s.lostHosts(), s.Host) || len(installed.lostHosts()) > 0 {
		return nil
	}
	return fmt.Errorf("--lost-site has given up %s, but this machine still has its installation. Nothing was installed. Uninstall it first (docs/ops/production.md#uninstall), "+
		"or if the site is not lost, delete \"lostSite\" from %s and repeat kvorum init without that option", s.Host, projectFile)
}

var restoreKey = rules.Key{Kind: rules.User, Name: client.RestoreUser}

// sharedEntries returns the union of the shared entries of the servers that answer, and an error about the others.
func (s *session) sharedEntries() (union rules.Set, err error) {
	type reply struct {
		set rules.Set
		err error
	}
	for _, r := range topology.AskAll(s.survey(s.all(dataServer)), func(a answer) reply {
		if a.err != nil {
			return reply{err: a.err}
		}
		set, err := shared.Read(s.at(a.address()))
		return reply{set, err}
	}) {
		merged, errMerge := union.Merge(r.set)
		if errMerge == nil {
			union = merged
		}
		err = cmp.Or(err, r.err, errMerge)
	}
	return union, err
}

func isRestored(set rules.Set) bool {
	entry, _ := set.Find(restoreKey)
	return entry.Deleted
}

// lacksRestore reports whether the files ask for a restore, and no server that answers knows of one.
func (s *session) lacksRestore() bool {
	if !s.Lost.Restore {
		return false
	}
	set, _ := s.sharedEntries() // kvorum host restore itself needs all answers
	return !isRestored(set)
}

// awaitsRestore reports whether kvorum host restore is pending on this host, which need not be installed yet. It changes nothing.
func (s *session) awaitsRestore() bool { return s.Host == s.Backup.Host && s.lacksRestore() }

// announceRestore lets kvorum status know that a deployment which has just been founded lacks its data. That needs all
// servers, so it falls to the last host: data directories that have outlived a purge make the deployment count as founded sooner.
func (s *session) announceRestore() error {
	if absent, _ := s.probeOthers(s.home()); len(absent) > 0 || !s.isFounded() {
		return nil
	}
	s.advise("%s waits for its data, and has no backup until then. Run on %s: kvorum host restore", s.Name, s.Backup.Host)
	return s.shareUnlessRestored(rules.Entry{Key: restoreKey, Value: "off sanitize-payload resetchannels -@all"})
}

// shareUnlessRestored gives all servers some entries.
func (s *session) shareUnlessRestored(entries ...rules.Entry) error {
	id := fmt.Sprintf("%.8x", sha256.Sum256([]byte(s.ID))) // hosts that are installed at once must begin the same set
	return s.await(stepTimeout, func() error {
		set, err := s.sharedEntries()
		if err != nil || isRestored(set) || len(entries) == 0 {
			return err
		}
		set, err = set.Merge(set.Stamp(entries, id, id, time.Now().UnixMilli()))
		if err != nil {
			return err
		}
		return errors.Join(topology.AskAll(s.all(dataServer), func(node service) error { return shared.Write(s.at(node.address()), set) })...)
	})
}
