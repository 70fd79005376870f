package host

import "slices"

// laterDefault names a behaviour that kvorum init has not always written. A deployment changes its behaviour only on request, so its
// description lists those that it has, and the renderer asks for each by name. Repairs, such as a missing permission, have no name:
// every deployment gets them.
type laterDefault string

const (
	lagTarget    laterDefault = "repl-lag-target"
	fastFailover laterDefault = "fast-failover"
	minReplicas  laterDefault = "min-replicas-to-write"
	restartWait  laterDefault = "restart-wait"
	spreadSooner laterDefault = "spread-sooner"
)

// laterDefaults are those that a new deployment gets. Their names are in files, and never change.
var laterDefaults = []laterDefault{lagTarget, fastFailover, minReplicas, sharedHost, diskBacklog, aofOnly, backupMetrics, restartWait, spreadSooner, monitorUser}

func (d *deployment) hasDefault(name laterDefault) bool { return slices.Contains(d.Defaults, name) }
