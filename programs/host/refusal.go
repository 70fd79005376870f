package host

// Check is a part of the examination. Its value is a word of kvorum apply --ignore, and never changes.
type Check string

// The checks.
const (
	CheckRepository Check = "repository"
	CheckDiskSpace  Check = "disk-space"
	CheckPrograms   Check = "programs"

	// kvorum host restart makes these checks, too, so they yield only to --force.
	CheckClocks   Check = "clocks"
	CheckDataDisk Check = "data-disk"
)

// IgnorableChecks are the checks that kvorum apply --ignore takes. Any other yields only to --force.
var IgnorableChecks = []Check{CheckRepository, CheckDiskSpace, CheckPrograms}

// Refusal says that a step on a host is certain to fail, or to do harm. kvorum apply then changes nothing, unless it is overridden.
// What is only likely to go wrong belongs into Report.Warnings.
type Refusal struct {
	Check  Check  `json:"check"`
	Reason string `json:"reason"` // with the remedy, but without the host's name and the override

	OnlyRestart bool `json:"onlyRestart,omitempty"` // the host's other steps are not affected
}
