package host

import (
	"fmt"
	"io"
	"path/filepath"

	"kvorum/client"
)

const (
	targetsFile = "prometheus-targets.json"

	backupMetrics       laterDefault = "backup-metrics"
	backupMetricsOffset              = metricsOffset - 1 // the ports above belong to the nodes, however many there are
)

// targetGroup is an entry of a file for Prometheus's file_sd_configs.
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// prometheusTargets lists all metrics ports. The backup may run on any data host, and the alerts know by the label that one is enough.
func (d *deployment) prometheusTargets() file {
	var groups []targetGroup
	add := func(label string, targets []string) {
		if len(targets) > 0 {
			groups = append(groups, targetGroup{targets, map[string]string{"kvorum_program": label}})
		}
	}
	for _, p := range []program{dataServer, sentinel, proxy, witnessServer} {
		var targets []string
		for _, s := range d.all(p) {
			targets = append(targets, client.Address(s.host, s.metrics))
		}
		add(string(p), targets)
	}
	if d.hasDefault(backupMetrics) {
		add("backup", d.addresses(d.Port+backupMetricsOffset))
	}
	return jsonFile(targetsFile, groups)
}

func noteTargets(out io.Writer, dir string) {
	fmt.Fprintf(out, "The targets for Prometheus (file_sd_configs) are in %s.\n", filepath.Join(dir, targetsFile))
}

// backupMetricsOption returns the end of the options of kvorum backup run.
func (r renderer) backupMetricsOption() string {
	if !r.hasDefault(backupMetrics) {
		return ""
	}
	bind := ""
	if r.host.isIP() {
		bind = r.host.Name
	}
	return " --metrics " + client.Address(bind, r.Port+backupMetricsOffset)
}
