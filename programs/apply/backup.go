package apply

// A run must neither stop a backup that works for one that does not, nor create an empty deployment where there may be data to restore.

import (
	"fmt"
	"slices"

	"kvorum/programs/host"
)

// keepBackups lets the hosts that would yield the backup keep it, if its new host is skipped or cannot read the repository.
func (r *run) keepBackups() error {
	successor, hosts, reason := r.deployment.BackupHost, slices.Concat(r.listed, r.leaving), "is skipped"
	if !slices.Contains(r.Skip, successor) {
		if !slices.ContainsFunc(r.listed, func(t *target) bool { return t.Repository != nil }) {
			return nil
		}
		hosts, reason = r.listed, "cannot read the repository" // no later run would stop the backup of a host that has left
	}
	advice := fmt.Sprintf("To move it for good: kvorum init %s %s --backup-host", r.deployment.Kind, r.Dir)
	for _, t := range hosts {
		if t.name == successor || !t.StopsBackup {
			continue
		}
		r.say("The backup keeps running on %s, because %s %s. %s HOST", t.name, successor, reason, advice)
		t.keepsBackup = true
		if err := r.examine(t); err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
	}
	return nil
}

const emptyStartHarm = "This would create an empty deployment, although the repository may have a backup to restore with kvorum init --lost-site."

// repositoryRefusals decides what a repository that cannot be read means for a plan. Where it is no refusal, it prints a warning: above
// all, an outage of S3 must not prevent the replacement of a host.
func (r *run) repositoryRefusals(steps []step) (list []refusal) {
	if d := r.deployment; slices.Contains(r.Skip, d.BackupHost) && len(d.Lost) == 0 && r.startsEmpty(steps) {
		reason := "it is skipped, so the repository cannot be read.\n" + emptyStartHarm
		list = append(list, refusal{host.Refusal{Check: host.CheckRepository, Reason: reason}, []string{d.BackupHost}})
	}
	for _, t := range r.listed {
		failure := t.Repository
		var harm string
		switch {
		case failure == nil:
			continue
		case t.Restore:
			harm = "The restore would fail, and leave an empty deployment."
		case r.startsEmpty(steps):
			harm = emptyStartHarm
		case t.StopsBackup:
			harm = "The running backup would stop for these settings."
		case failure.IsNew && !failure.Outage:
			harm = "The backup would store nothing."
		default:
			r.say("Warning: %s cannot read the repository %s", t.name, failure.Reason)
			continue
		}
		reason := fmt.Sprintf("cannot read the repository %s\n%s After an edit of %s/backup.env, repeat kvorum init.", failure.Reason, harm, r.Dir)
		list = append(list, refusal{host.Refusal{Check: host.CheckRepository, Reason: reason}, []string{t.name}})
	}
	return list
}

// startsEmpty reports whether a plan creates an empty deployment.
func (r *run) startsEmpty(steps []step) bool {
	exists := slices.ContainsFunc(r.listed, func(t *target) bool { return t.Installed && !t.Unformed || t.HasData })
	findsNone := slices.ContainsFunc(r.listed, func(t *target) bool { return t.Unfinished == host.FormDeployment })
	mayBeOnSkipped := len(r.Skip) > 0 && !findsNone
	return !exists && !mayBeOnSkipped && !has(steps, restore)
}
