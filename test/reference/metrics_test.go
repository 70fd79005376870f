package reference

import (
	"slices"
	"strings"
	"testing"

	"kvorum/metrics"
)

const metricsPage = "docs/reference/metrics.md"

// The metrics in the table of package metrics each show one INFO field. Their types and help texts are taken from a real page.
func TestFieldMetricsAreFresh(t *testing.T) {
	var own, exporter []string
	fields := captures(`(?m)^\t"(\w+)": +\{kind:`, read(t, "metrics/fields.go"))
	slices.Sort(fields)
	for _, field := range slices.Compact(fields) {
		var page metrics.Page
		page.AddField(field, "0")
		text := string(page.Text())
		for _, name := range captures(`# TYPE (\S+)`, text) {
			kind, help := captures(`# TYPE `+name+` (.*)`, text)[0], captures(`# HELP `+name+` (.*)`, text)[0]
			if strings.HasPrefix(name, "kvorum_") {
				own = append(own, row(code(name), kind, code(field), help))
			} else {
				exporter = append(exporter, row(code(name), kind, code(field)))
			}
		}
	}
	slices.Sort(own)
	slices.Sort(exporter)
	checkBlock(t, metricsPage, "own", header("Metric", "Type", "INFO field", "Description")+strings.Join(own, ""))
	checkBlock(t, metricsPage, "exporter", header("Metric", "Type", "INFO field")+strings.Join(exporter, ""))
}

func TestOtherMetricsAreDescribed(t *testing.T) {
	const fullName = `"((?:redis|kvorum)_\w+)"`
	info := read(t, "metrics/info.go")
	names := captures(fullName, read(t, "metrics/program.go")+read(t, "metrics/page.go")+read(t, "server/metrics.go")+info)
	// Labels of redis_instance_info that look like names of metrics.
	names = slices.DeleteFunc(names, func(name string) bool {
		return name == "redis_build_id" || name == "redis_mode" || name == "redis_version"
	})
	// The fields about the link to the master, which a loop turns into metrics of the same names.
	for _, list := range captures(`range \[\]string\{(.*)\} \{\n.*"redis_"\+name`, info) {
		for _, field := range captures(`"(\w+)"`, list) {
			names = append(names, "redis_"+field)
		}
	}
	checkDescribed(t, metricsPage, "Servers and Sentinels", names)

	proxy := read(t, "programs/proxy/metrics.go")
	names = slices.DeleteFunc(captures(fullName, proxy), func(name string) bool { return name == "kvorum_proxy_" })
	for _, name := range captures(`(?:add\(metrics\.\w+, |const \w+, help = )"(\w+)"`, proxy) {
		names = append(names, "kvorum_proxy_"+name)
	}
	checkDescribed(t, metricsPage, "The proxy", names)
}
