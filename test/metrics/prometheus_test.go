package metrics

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/test/peer"
)

const (
	boardFile  = "../../contrib/grafana/kvorum.json"
	alertsFile = "../../contrib/prometheus/alerts.yml"
)

func needPrometheus(t *testing.T) {
	if os.Getenv("KVORUM_PROMETHEUS") == "" {
		t.Skip("needs Prometheus, which make deps does not install: make metrics runs this test")
	}
}

// prometheus is the address of a running Prometheus.
type prometheus string

// startPrometheus starts a Prometheus that reads programs every second, with the alerts of contrib. The name of its job does not tell
// that the programs are kvorum.
func startPrometheus(t *testing.T, programs []*program) prometheus {
	alerts, err := filepath.Abs(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	var targets []string
	for _, p := range programs {
		targets = append(targets, `"`+p.metrics+`"`)
	}
	dir, address := t.TempDir(), "127.0.0.1:"+freePort(t)
	write(t, dir+"/prometheus.yml", fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%q]\n"+
		"scrape_configs: [{job_name: cache, static_configs: [{targets: [%s]}]}]\n", alerts, strings.Join(targets, ", ")))
	run(t, "http://"+address+"/-/ready", "prometheus", "--config.file", dir+"/prometheus.yml", "--storage.tsdb.path", dir+"/data", "--web.listen-address", address)
	return prometheus(address)
}

// query returns the labels of the series that an expression has now, except those whose value is no number.
func (p prometheus) query(t *testing.T, expression string) (series []map[string]string) {
	t.Helper()
	text, err := fetch("http://" + string(p) + "/api/v1/query?query=" + url.QueryEscape(expression))
	var reply struct {
		Data struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any
			}
		}
	}
	if err == nil {
		err = json.Unmarshal([]byte(text), &reply)
	}
	if err != nil {
		t.Fatalf("%s: %v", expression, err)
	}
	for _, r := range reply.Data.Result {
		if r.Value[1] != "NaN" {
			series = append(series, r.Metric)
		}
	}
	return series
}

// boardQueries returns the queries of all panels of the board, with values in the place of Grafana's variables.
func boardQueries(t *testing.T) (queries []string) {
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(read(t, boardFile)), &board); err != nil {
		t.Fatal(err)
	}
	variables := strings.NewReplacer("$job", "cache", "$instance", ".*", "$__rate_interval", "1m")
	for _, panel := range board.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, variables.Replace(target.Expr))
		}
	}
	if len(queries) == 0 {
		t.Fatal("the board has no queries")
	}
	return queries
}

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var metricName = regexp.MustCompile(`\b(redis|kvorum)_\w+`)

func TestPrometheusReadsADeployment(t *testing.T) {
	needPrometheus(t)
	d := startDeployment(t)
	proxy, _ := startProxy(t, d.master)
	secure := startServer(t, "0", peer.SecureArgs(certstest.New(t), peer.ReservePort(t))...)
	d.node.await(t, "CLUSTER INFO", "cluster_state:ok")
	active, standby := startSites(t)
	programs := append(startGroup(t, 3), active, standby, d.master, d.replica, d.sentinel, d.node, proxy, secure, startBackup(t, d.master))
	programs = append(programs, startWitnessed(t)...)
	p := startPrometheus(t, programs)
	awaitData := func(t *testing.T, expression string) {
		until(t, func() string {
			d.work(t)
			proxy.ask(t, "GET a")
			if len(p.query(t, expression)) == 0 {
				return "no data: " + expression
			}
			return ""
		})
	}

	t.Run("every query of the board has data", func(t *testing.T) {
		for _, expression := range boardQueries(t) {
			awaitData(t, expression)
		}
	})
	t.Run("every metric of the alerts exists", func(t *testing.T) {
		for _, name := range metricName.FindAllString(read(t, alertsFile), -1) {
			if name != "kvorum_program" { // a label
				awaitData(t, name)
			}
		}
	})
	t.Run("promtool accepts every name that is not the exporter's", func(t *testing.T) {
		for _, program := range programs {
			check := exec.Command("promtool", "check", "metrics")
			check.Stdin = strings.NewReader(program.page(t).text)
			out, err := check.CombinedOutput()
			if len(out) == 0 && err != nil {
				t.Fatal(err)
			}
			for line := range strings.Lines(string(out)) {
				if !strings.HasPrefix(line, "redis_") {
					t.Errorf("promtool: %s", line)
				}
			}
		}
	})
	t.Run("a server that has ended raises one alert", func(t *testing.T) {
		if err := secure.Kill(); err != nil {
			t.Fatal(err)
		}
		awaitData(t, `ALERTS{alertname="KvorumDown", alertstate="firing", instance="`+secure.metrics+`"}`)
		awaitData(t, `ALERTS{alertname="KvorumClusterPlacementUnsafe"}`) // startSites has a single master
		if alerts := p.query(t, "ALERTS"); len(alerts) != 2 {
			t.Errorf("alerts: %v", alerts)
		}
	})
}

// Each alert fires for the metrics that it is about, and the file of these tests leaves no alert out.
func TestPromtoolAcceptsTheAlerts(t *testing.T) {
	needPrometheus(t)
	const tests = "testdata/alerts_test.yml"
	for _, args := range [][]string{{"check", "rules", "--lint-fatal", alertsFile}, {"test", "rules", tests}} {
		if out, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s", args, err, out)
		}
	}
	alertName := regexp.MustCompile(`Kvorum\w+`)
	tested := alertName.FindAllString(read(t, tests), -1)
	for _, name := range alertName.FindAllString(read(t, alertsFile), -1) {
		if !slices.Contains(tested, name) {
			t.Errorf("%s has no test of %s", tests, name)
		}
	}
}
