package metrics

import (
	"math"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"kvorum/internal/need"
)

// exporterVersion is the version of the exporter in Debian 12.
const exporterVersion = "1.45."

// startExporter returns the address of an exporter that looks at the server that a request names.
func startExporter(t *testing.T) string {
	name := need.Program(t, "prometheus-redis-exporter")
	version, err := exec.Command(name, "-version").CombinedOutput()
	if err != nil {
		t.Fatalf("%s, with which this test compares, does not run: %v: %s", name, err, version)
	}
	if !strings.Contains(string(version), "Exporter "+exporterVersion) {
		t.Skipf("each version of the exporter has other metrics: the page has those of %sx, and this is %s", exporterVersion, version)
	}
	address := "127.0.0.1:" + freePort(t)
	run(t, "http://"+address+"/health", name, "-web.listen-address", address, "-redis.addr", "")
	return address
}

// ofExporter matches the metrics that the exporter gives about itself.
var ofExporter = regexp.MustCompile(`^redis_(exporter_|target_|last_key_groups_scrape_)`)

// restless matches the series whose values change between two scrapes: time passes, and scraping is load. The others
// must be equal.
var restless = regexp.MustCompile(`^redis_(allocator_|mem_|memory_used_|cpu_|net_|uptime_|start_time_|db_avg_ttl|client_recent_|connected_clients|` +
	`connections_received|commands_processed|total_(reads|writes|error)|io_threaded|errors_total\{err="ERR"|latency_|.*slow|.*offset|.*backlog_history|` +
	`aof_pending_bio|aof_buffer|pubsub_channels|lazyfree_|.*lag_seconds|.*seconds_ago|.*\{cmd="(info|ping|publish|replconf|client\||config\||latency\||slowlog\||cluster\|info))`)

// Every series of the exporter is there with its name, type and labels, and with its value unless that changes all the time. The page
// is read between two scrapes of the exporter, and must have what both have.
func TestPageHasAllThatTheExporterGives(t *testing.T) {
	t.Parallel()
	exporter, d, later := startExporter(t), startDeployment(t), laterMetrics(t)
	for kind, server := range d.servers() {
		url := "http://" + exporter + "/scrape?target=unix://" + server.sock
		before, ours, after := readPage(t, url), server.page(t), readPage(t, url)
		before.want(t, "redis_up", 1)
		for name, want := range before.kinds {
			if have := ours.kinds[name]; have != want && after.kinds[name] == want && !ofExporter.MatchString(name) {
				t.Errorf("%s: %s has the type %q, want %s", kind, name, have, want)
			}
		}
		for series, want := range before.values {
			then, lasts := after.values[series]
			if have, ok := ours.values[series]; !lasts || ofExporter.MatchString(series) {
				continue
			} else if !ok {
				t.Errorf("%s: %s is missing", kind, series)
			} else if then == want && math.Abs(have-want) > 1e-9 && !restless.MatchString(series) {
				t.Errorf("%s: %s is %v, want %v", kind, series, have, want)
			}
		}
		for name, have := range ours.kinds {
			// The exporter gives the memory of the machine only if it is asked to.
			if strings.HasPrefix(name, "redis_") && before.kinds[name]+after.kinds[name] == "" && later[name] != have && name != "redis_total_system_memory_bytes" {
				t.Errorf("%s: the exporter has no %s", kind, name)
			}
		}
		t.Logf("%s: the exporter has %d series, the page %d", kind, len(before.values), len(ours.values))
	}
}

// laterMetrics returns the types of the metrics of a later exporter than Debian's, by their names.
func laterMetrics(t *testing.T) map[string]string {
	text, err := os.ReadFile("testdata/exporter-1.88.txt")
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); words[0] != "#" {
			kinds[words[0]] = words[1]
		}
	}
	return kinds
}

func TestPagesHaveTheMetricsOfALaterExporter(t *testing.T) {
	t.Parallel()
	missing := laterMetrics(t)
	missing["redis_expired_time_cap_reached_total"] = "gauge" // as in version 1.45
	for _, server := range startDeployment(t).servers() {
		for name, kind := range server.page(t).kinds {
			if missing[name] == kind {
				delete(missing, name)
			}
		}
	}
	if len(missing) > 0 {
		t.Errorf("no page has %v", missing)
	}
}
