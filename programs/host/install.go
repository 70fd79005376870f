package host

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// install is kvorum host install. It never restarts a server, a Sentinel or a proxy.
func (s *session) install(source directory) error {
	if own, found := appProxyIn(source); found {
		return s.installAppProxy(source, own)
	}
	fixed, editable, err := s.readSource(source)
	if err == nil {
		err = s.checkRevision(source)
	}
	if err != nil {
		return err
	}
	if s.isRemoved(s.Host) {
		return s.retire()
	}
	stopped, stockOn, err := s.checkInstall(source, editable)
	if err != nil {
		return err
	}
	for _, flaw := range s.installedBackupFlaws() {
		s.say("Warning: %s.", flaw)
	}

	purged := s.hasRun(s.own()[0]) && !exists(s.etc(s.own()[0].file()))
	etc, err := s.prepare()
	if err != nil {
		return err
	}
	if err := s.rehearse(etc, fixed, editable, s.own()); err != nil {
		return fmt.Errorf("%w\n%s is unchanged. Correct the file in %s, or there if it has the mistake, and repeat this command", err, etc.path, source.path)
	}
	if _, err := etc.write(jsonFile(startedFile, s.startRecords())); err != nil {
		return err
	}
	changed, err := etc.receive(fixed, editable, s.out)
	if err != nil {
		return err
	}
	if len(changed) > 0 {
		s.advise("Installed in %s: %s", etc.path, strings.Join(changed, " "))
	}
	if err := s.authenticate(etc); err != nil {
		return err
	}
	if err := s.refreshTools(changed); err != nil {
		return err
	}

	if stockOn {
		s.say("Disabling the package's unused %s.", stockUnit)
		if err := s.systemctl("disable", "--now", stockUnit); err != nil {
			return err
		}
	}
	if err := s.aimAtMaster(etc, purged); err != nil {
		return err
	}
	if err := s.activate(etc, stopped); err != nil {
		return err
	}
	if s.leavesRenewalToOthers() {
		return nil
	}
	join := s.join
	if s.hasSites() {
		join = s.joinSites
	}
	err = s.withBackup(func() error { return join(len(stopped) > 0, purged) })
	return errors.Join(err, s.dataLoss)
}

// checkInstall makes the checks that need no installed file, and changes only editable. It returns the services that do not run, and
// whether the package's single server is on.
func (s *session) checkInstall(source directory, editable []file) (stopped []service, stockOn bool, err error) {
	if err := cmp.Or(s.checkLocal(s.Host), s.checkOccupant(), s.checkNotLost(), s.checkBackup(source)); err != nil {
		return nil, false, err
	}
	stockOn, err = s.checkStock()
	if err != nil {
		return nil, false, err
	}
	stopped = slices.DeleteFunc(s.own(), s.active)
	if err := s.checkFree(stopped, stockOn); err != nil {
		return nil, false, err
	}
	return stopped, stockOn, s.consultPeers(source, editable)
}

// consultPeers checks the files against the running deployment, and adapts them to it.
func (s *session) consultPeers(source directory, editable []file) error {
	if err := s.authenticate(source); err != nil {
		return err
	}
	defer s.disconnect()
	if err := s.checkPeers(); err != nil {
		return err
	}
	if err := s.checkRotation(source); err != nil {
		return err
	}
	if err := s.checkMemory(); err != nil {
		return err
	}
	return s.holdBack(editable)
}

// readSource reads a host's directory from kvorum init.
func (s *session) readSource(source directory) (fixed, editable []file, err error) {
	if _, err := os.Stat(source.path); errors.Is(err, fs.ErrNotExist) {
		return nil, nil, fmt.Errorf("%s does not exist on this machine. Copy this host's directory from kvorum init here, and give the path of the copy", absolute(source.path))
	}
	s.manifest, err = readManifest(source)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s has no %s. Expected the directory of one host from kvorum init, such as shop/a", source.path, hostFile)
	}
	if err != nil || s.isRemoved(s.Host) {
		return nil, nil, err
	}
	fixed = []file{jsonFile(hostFile, s.manifest)}
	if s.TLS {
		id, err := readIdentity(source)
		if err == nil {
			_, err = id.verify(s.Host, id.ca)
		}
		if err != nil {
			return nil, nil, err
		}
		fixed = append(fixed, id.files()...)
	}
	editable = renderer{&project{deployment: s.deployment}, s.root, s.Hosts[s.index(s.Host)]}.files() // only for their names
	for i, f := range editable {
		editable[i].Text, err = source.read(f.Name)
		if err != nil {
			return nil, nil, err
		}
	}
	return fixed, editable, nil
}

// idFile marks the data directories as this deployment's. It outlives a purge of the package.
func (s *session) idFile() file { return file{s.Name + ".id", s.ID + " " + s.Host + "\n"} }

// checkOccupant returns an error if the machine has the configuration or the data of another deployment or host.
func (s *session) checkOccupant() error {
	installed, err := readManifest(directory{path: s.etc("")})
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case installed.Name != s.Name:
		return fmt.Errorf("a host keeps one deployment, and this machine is already the host %s of %s. Give %s other hosts", installed.Host, installed.Name, s.Name)
	case installed.ID != s.ID || installed.Host != s.Host:
		return fmt.Errorf("this machine is already the host %s of a deployment %s, and these files are from another kvorum init or for another host. "+
			"See A lost directory, or Uninstall, in docs/ops/production.md", installed.Host, installed.Name)
	default:
		if err := s.checkFixedSettings(installed); err != nil {
			return err
		}
	}
	id, _ := directory{path: s.data("")}.read(s.idFile().Name) // without it, data are somebody else's
	for _, own := range s.own() {
		if s.hasRun(own) && id != s.idFile().Text {
			return fmt.Errorf("%s has the data of another deployment or host. Move that directory away", s.data(own.instance))
		}
	}
	return nil
}

// checkFixedSettings returns an error for a change that the installed host cannot follow. A data directory has the port in its name.
// Somebody who has moved the data by hand, or has stopped the services for a change of TLS, is not refused.
func (s *session) checkFixedSettings(installed manifest) error {
	former := &session{machine: s.machine, manifest: installed}
	hasData := former.hasRun(former.own()[0])
	correct := func(key string, value any) string {
		return fmt.Sprintf("Set %q in %s back to %#v, and repeat kvorum init", key, projectFile, value)
	}
	switch {
	case former.dataDir() != s.dataDir() && hasData:
		return fmt.Errorf("this host has its data in %s, and these files have the --data-dir %s. %s", former.dataDir(), s.dataDir(), correct("dataDir", former.dataDir()))
	case former.Port != s.Port && hasData && former.own()[0].program == dataServer:
		return fmt.Errorf("these files have the --port %d, so the servers would start without their data. %s", s.Port, correct("port", former.Port))
	case former.TLS != s.TLS && slices.ContainsFunc(former.own(), s.active):
		return fmt.Errorf("TLS cannot be turned on or off while the services run. %s", correct("tls", former.TLS))
	case !former.Sync && s.Sync && !s.SyncAdded:
		return fmt.Errorf("this host is asynchronous, and these files are of a deployment that began synchronous. %s. "+
			"After that, kvorum init --sync can convert it", correct("sync", false))
	case former.Sync && !s.Sync && !s.revert:
		return fmt.Errorf("this host is synchronous, and these files would turn that off. %s", correct("sync", true))
	case !former.hasWitness() && s.hasWitness():
		return fmt.Errorf("the deployment has three data hosts by now, and cannot get a witness. Repeat kvorum init with %s in --hosts", s.Hosts[hostsMin-1].Name)
	}
	return nil
}

func (s *session) hasRun(own service) bool {
	entries, _ := os.ReadDir(s.data(own.instance)) // a missing directory is an empty one
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "lost+found" })
}

// prepare creates the units, the user and the directories that are missing, and returns the directory of the configuration.
func (s *session) prepare() (etc directory, err error) {
	if err := s.installUnits(s.dataDropIns()); err != nil {
		return etc, err
	}
	user, err := s.user()
	if err != nil {
		return etc, err
	}
	paths := []string{s.etc(""), s.log(""), s.data("")}
	for _, own := range s.own() {
		if own.program != proxy {
			paths = append(paths, s.data(own.instance))
		}
	}
	if err := makeOwned(user, paths...); err != nil {
		return etc, err
	}
	_, err = directory{s.data(""), user}.write(s.idFile())
	return directory{s.etc(""), user}, err
}

// receive replaces the fixed files and stages the editable ones. It returns the names of those that have changed.
func (d directory) receive(fixed, editable []file, warnings io.Writer) (changed []string, err error) {
	replaced, err := d.write(fixed...)
	if err != nil {
		return nil, err
	}
	merged, err := d.stage(editable, warnings)
	return append(merged, replaced...), err
}

// trial installs into a temporary copy of etc, and returns the names of the files that would change. Neither etc nor the services' user
// has to exist. Unless there is an error, the caller removes the copy.
func (s *session) trial(etc directory, fixed, editable []file, warnings io.Writer) (staged directory, changed []string, err error) {
	path, err := os.MkdirTemp(s.path("run"), "kvorum-check-")
	if err != nil {
		return directory{}, nil, err
	}
	staged = directory{path, etc.owner}
	var warned strings.Builder
	err = etc.copyTo(staged, slices.Concat([]file{{Name: formerFile}, {Name: pendingFile}}, fixed, editable))
	if err == nil {
		changed, err = staged.receive(fixed, editable, &warned)
	}
	if err != nil {
		return directory{}, nil, errors.Join(err, os.RemoveAll(path))
	}
	fmt.Fprint(warnings, strings.ReplaceAll(warned.String(), path, etc.path))
	return staged, changed, nil
}

// rehearse returns an error if one of the services would not start after an installation into etc.
func (s *session) rehearse(etc directory, fixed, editable []file, services []service) error {
	trial, _, err := s.trial(etc, fixed, editable, io.Discard)
	if err != nil {
		return err
	}
	path := trial.path
	defer os.RemoveAll(path)
	var moved []string // the new certificates are not in etc yet
	for _, f := range fixed {
		moved = append(moved, s.etc(f.Name), filepath.Join(path, f.Name))
	}
	if err := trial.copyTo(trial, editable, moved...); err != nil {
		return err
	}
	if err := os.Lchown(path, etc.owner.uid, etc.owner.gid); err != nil {
		return err
	}
	if err := s.checkConfig(trial, services); err != nil {
		return err
	}
	return s.authenticate(trial)
}

// activate starts the stopped services. Of the running ones, servers and Sentinels reload certificates by themselves.
func (s *session) activate(etc directory, stopped []service) error {
	for _, own := range s.own() {
		switch {
		case slices.Contains(stopped, own):
			s.say("Starting %s.", own.unit())
		case own.program == proxy:
			if err := s.systemctl("reload", own.unit()); err != nil {
				return err
			}
		default:
			s.grantMissing(own) // also if the file is the same: an earlier installation may have failed to
			if err := s.lowerQuorum(own); err != nil {
				return err
			}
		}
	}
	if err := s.announceRestarts(etc); err != nil {
		return err
	}
	if err := s.systemctl(unitsOf("enable", s.own())...); err != nil {
		return err
	}
	return s.start(s.own())
}

// join founds the deployment if this is the last host, or else joins it if it exists. The last host also carries out a change.
func (s *session) join(started, purged bool) error {
	founded, form, change := s.hasMaster, s.formReplication, s.forgetRemoved
	if s.Kind == clustered {
		founded, form, change = s.hasSlots, s.formCluster, s.reshape
	}
	if err := s.checkNotLeftBehind(founded); err != nil {
		return err
	}
	if !purged { // otherwise the missing members come with the next hosts
		if err := s.checkQuorums(); err != nil {
			return err
		}
	}
	if err := s.switchWitness(); err != nil {
		return err
	}
	if err := s.dismissWitness(); err != nil {
		return err
	}
	leavers := s.leavers()
	asynchronous, _ := s.syncProgress()
	if len(asynchronous) > 0 {
		if err := s.markReadyForSync(); err != nil {
			return err
		}
	}
	if (len(leavers)+len(asynchronous) > 0 || s.awaitsConversion()) && founded() {
		if s.leavesChangeToOthers(leavers) {
			return nil
		}
		if err := change(); err != nil {
			return err
		}
		started = true // the masters need spreading, whichever host is the last
	}

	absent, closed := s.probeOthers(s.home())
	switch {
	case closed != nil:
		return closed
	case len(absent) > 0 && (purged || !founded()): // after a purge, the master may be on a host that comes later
		return s.leaveToOthers(absent)
	}
	for _, host := range absent {
		s.say("Warning: %v", host.err)
	}
	if err := form(); err != nil {
		return err
	}
	if err := s.enableSync(); err != nil {
		return err
	}
	if started && s.Kind == clustered { // hosts that spread the masters at once undo each other's failovers
		release, err := s.awaitClaim()
		if err != nil {
			return err
		}
		defer release()
	}
	return s.finish(started)
}

// leaveToOthers ends an installation that is not the last one. A host that refuses connections is up, and only not installed.
func (s *session) leaveToOthers(absent []absentHost) (unreachable error) {
	var names []string
	for _, host := range absent {
		names = append(names, host.name)
		if !host.refuses {
			unreachable = errors.Join(unreachable, host.err)
		}
	}
	s.advise("%s is installed. %s forms when kvorum host install has also run on %s.", s.Host, s.Name, strings.Join(names, ", "))
	s.advise("If you have already run it there, those hosts do not answer: start their services or open port %d, and repeat this command.", s.Port)
	return unreachable
}
