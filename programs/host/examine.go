package host

// kvorum host examine makes the checks of an installation, and reports what is left to do. It changes nothing.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"kvorum/admin/plan"
	"kvorum/base/nodeinfo"
	"kvorum/config"
)

// Report is the output of kvorum host examine. kvorum apply of other versions reads it, so fields are only added.
type Report struct {
	Installed bool `json:"installed"`
	Masters   int  `json:"masters"` // those that a restart would fail over

	// Unformed says that the host is installed, and its servers are empty and still wait for the deployment to form.
	Unformed bool `json:"unformed,omitempty"`

	// What a host that is not installed has from earlier times.
	HasData   bool `json:"hasData,omitempty"`   // of this deployment, which outlive a purge
	HasBackup bool `json:"hasBackup,omitempty"` // it is to run the backup, and the repository exists

	// What kvorum host install would do.
	Files      []string `json:"files,omitempty"`
	Settings   []string `json:"settings,omitempty"`   // the changes in these files, for people
	Start      []string `json:"start,omitempty"`      // units
	Leaving    []string `json:"leaving,omitempty"`    // removed hosts that are still members, or run
	Unfinished string   `json:"unfinished,omitempty"` // the change of the whole deployment that the last installation carries out
	Obstacle   string   `json:"obstacle,omitempty"`   // why such a change could not happen now
	AddsShards bool     `json:"addsShards,omitempty"`

	UnreadyShard string `json:"unreadyShard,omitempty"` // what a master without slots lacks before it can get some

	StopsBackup bool               `json:"stopsBackup,omitempty"` // a running one, for another host or for other settings
	Repository  *RepositoryFailure `json:"repository,omitempty"`

	// What would be pending afterwards.
	Restart []string `json:"restart,omitempty"` // units
	Restore bool     `json:"restore,omitempty"`

	Warnings []string  `json:"warnings,omitempty"`
	Flaws    []string  `json:"flaws,omitempty"`    // of the installed files; unlike Warnings, they matter without a step on this host
	Refusals []Refusal `json:"refusals,omitempty"` // they count if the plan has a step on this host
}

// FormDeployment is the Report.Unfinished of a host that finds no deployment to join.
const FormDeployment = "form the deployment"

// UpgradeAdvice ends the refusal of a release whose servers cannot run beside those of this one.
const UpgradeAdvice = "From a release before 0.5.0, first upgrade with the --package of 0.5.0. Or stop all servers: install the new package " +
	"on all hosts yourself, shut them all down, boot them together, and repeat kvorum apply"

// examine is kvorum host examine. program is the binary that is about to be installed, or "".
func (s *session) examine(source directory, program string) error {
	var warnings strings.Builder
	out := s.out
	s.out = &warnings
	r, err := s.report(source, program)
	if err != nil {
		return err
	}
	for line := range strings.Lines(warnings.String()) {
		r.Warnings = append(r.Warnings, strings.TrimSpace(line))
	}
	return json.NewEncoder(out).Encode(r)
}

func (s *session) report(source directory, program string) (*Report, error) {
	fixed, editable, err := s.readSource(source)
	if err == nil {
		err = s.checkRevision(source)
	}
	if err != nil {
		return nil, err
	}
	before, missing := readManifest(directory{path: s.etc("")})
	r := &Report{Installed: missing == nil}
	if s.isRemoved(s.Host) {
		r.Installed = r.Installed && before.ID == s.ID && before.Host == s.Host // its name may belong to another machine by now
		s.reportYielding(r)
		return r, nil
	}

	stopped, _, err := s.checkInstall(source, editable)
	if err == nil {
		err = s.authenticate(source)
	}
	if err != nil {
		return nil, err
	}
	for _, own := range stopped {
		r.Start = append(r.Start, own.unit())
	}
	if err := s.reportBackup(r, source, &before.deployment); err != nil {
		return nil, err
	}
	r.Flaws = s.installedBackupFlaws()
	if err := s.reportMembers(r, &before.deployment); err != nil {
		return nil, err
	}
	s.reportDisks(r)
	if !r.Installed {
		r.HasData = s.hasRun(s.own()[0])
		return r, nil
	}
	r.AddsShards = s.Shards > before.Shards
	return r, s.reportFiles(r, fixed, editable, program)
}

// reportMembers compares the running deployment with the new manifest. before is the installed one, if any.
func (s *session) reportMembers(r *Report, before *deployment) error {
	leavers := s.leavers()
	asynchronous, _ := s.syncProgress()
	_, silent := s.silentHost()
	switch {
	case len(asynchronous) > 0:
		r.Unfinished = "turn on synchronous replication"
	case len(leavers) > 0:
		r.Unfinished = "finish the removal of " + leavers[0].host
	case s.awaitsConversion(), !s.hasWitness() && len(s.withFormerWitness()) > 0:
		r.Unfinished = "turn the witness into a data host"
	case (!r.Installed || silent == nil) && !s.hasSites() && !s.isFounded():
		r.Unfinished = FormDeployment
	}
	if silent != nil {
		r.Obstacle = silent.Error()
	}

	answers := s.survey(slices.Concat(s.all(dataServer), s.removed().all(dataServer), s.removed().all(sentinel)))
	for _, a := range answers {
		if a.Product == nodeinfo.Kvorum && !a.Version.AtLeast(0, 5) {
			return fmt.Errorf("%s runs kvorum %s.\n%s", a.address(), a.Version, UpgradeAdvice)
		}
	}
	s.reportClocks(r, answers)
	s.reportNewShards(r, answers)
	mayHaveData := func(a answer) bool { return a.host == s.Host && (a.err != nil || !isEmpty(a.Status)) }
	r.Unformed = r.Installed && !s.hasSites() && !slices.ContainsFunc(answers, mayHaveData) && !s.isFounded()
	for _, a := range answers {
		switch {
		case a.host == s.Host && a.IsMaster():
			r.Masters++
		case s.isRemoved(a.host) && (a.err == nil || before.index(a.host) >= 0):
			leavers = append(leavers, a.service)
			if a.err == nil {
				r.Obstacle = cmp.Or(r.Obstacle, "the removed host "+a.host+" still runs. Make it reachable by ssh, or switch it off")
			}
		}
	}
	for _, leaver := range leavers {
		r.Leaving = appendNew(r.Leaving, leaver.host)
	}
	return nil
}

// reportNewShards finds a master that kvorum cluster rebalance --use-empty-masters would give slots before it has its replicas.
func (s *session) reportNewShards(r *Report, answers []answer) {
	var masters []service
	for _, a := range answers {
		if a.err == nil && a.Clustered && a.IsMaster() && a.isActive() {
			masters = append(masters, a.service)
		}
	}
	for _, a := range s.emptyMasters(masters) {
		if err := plan.CheckNewShard(a.address(), a.Status, s.copies()-1); err != nil {
			r.UnreadyShard = err.Error()
		}
	}
}

// reportFiles installs into a temporary copy of /etc/kvorum.
func (s *session) reportFiles(r *Report, fixed, editable []file, program string) error {
	user, err := s.user()
	if err != nil {
		return err
	}
	etc := directory{s.etc(""), user}
	trial, changed, err := s.trial(etc, fixed, editable, s.out)
	if err != nil {
		return err
	}
	defer os.RemoveAll(trial.path)

	r.Files = append(r.Files, changed...)
	if witness := s.witnessOn(s.Host); s.self().WasWitness && s.active(witness) { // see dismissWitness
		r.Files = append(r.Files, witness.file())
	}
	if program == "" { // otherwise the package decides about the units
		r.Files = append(r.Files, s.outdatedUnits()...)
	}
	pending := s.awaitingRestart(trial)
	for _, own := range s.own() {
		if slices.Contains(pending, own) || s.runsReplacedBinary(own) {
			r.Restart = append(r.Restart, own.unit())
		}
		if before, err := etc.read(own.file()); err == nil {
			after, _ := trial.read(own.file()) // it has just been written
			r.Settings = appendNew(r.Settings, changedSettings(before, after)...)
		}
	}

	s.binary = cmp.Or(program, s.binary)
	lacksDirectory := func(own service) bool { return own.program != proxy && !exists(s.data(own.instance)) } // install creates it, and checks then
	return s.rehearse(etc, fixed, editable, slices.DeleteFunc(s.own(), lacksDirectory))
}

// runsReplacedBinary reports whether kvorum has been installed again since a service started.
func (m machine) runsReplacedBinary(s service) bool {
	pid, _ := m.exec("systemctl", "show", "--value", "--property=MainPID", s.unit())
	target, _ := os.Readlink(m.path("proc/" + pid + "/exe")) // empty if it does not run
	return strings.HasSuffix(target, " (deleted)")
}

// changedSettings describes how two versions of a file differ. It shows only values that are known to be no secrets.
func changedSettings(before, after string) (changes []string) {
	for line := range strings.Lines(after + "\n" + before) {
		name := directiveOf(line)
		if name == "" || name == "user "+syncReadyUser || valueOf(before, name) == valueOf(after, name) {
			continue
		}
		shown := func(content string) string {
			words := strings.Fields(linesOf(content, name))
			if len(words) == 0 {
				return "the default"
			}
			return strings.Join(words[len(strings.Fields(name)):], " ")
		}
		directive, known := config.Lookup(name)
		switch {
		case known && directive.Flags&config.Sensitive == 0, strings.HasPrefix(name, "sentinel ") && !strings.Contains(strings.ToLower(name), "pass"):
			changes = appendNew(changes, fmt.Sprintf("%s changes from %s to %s", name, shown(before), shown(after)))
		case linesOf(before, name) == "":
			changes = appendNew(changes, strings.TrimSuffix(name, ":")+" is added")
		case linesOf(after, name) == "":
			changes = appendNew(changes, strings.TrimSuffix(name, ":")+" is removed")
		default:
			changes = appendNew(changes, strings.TrimSuffix(name, ":")+" changes")
		}
	}
	return changes
}

func appendNew(list []string, more ...string) []string {
	for _, element := range more {
		if !slices.Contains(list, element) {
			list = append(list, element)
		}
	}
	return list
}
