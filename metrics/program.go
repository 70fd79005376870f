package metrics

import "runtime"

// AddProgram adds what every program tells of itself. mode is standalone, cluster, sentinel or proxy; startSec is
// the Unix time of the start; up says whether the program answers commands now.
func (p *Page) AddProgram(mode, version string, startSec int64, up bool) {
	p.Add(Gauge, "redis_up", "1 while the program answers commands. A program that has exited has no metrics: see the metric up.", OneIf(up))
	p.Add(Gauge, "redis_start_time_seconds", "Unix time at which the program has started.", float64(startSec))
	p.Add(Gauge, "kvorum_build_info", "Version and kind of the program, in labels.", 1, "go_version", runtime.Version(), "mode", mode, "version", version)
}

// AddField adds the metric of a field of INFO, for a program that has the value and no INFO. The field must have a metric without labels.
func (p *Page) AddField(name, value string) { p.addField(map[string]string{name: value}, name) }
