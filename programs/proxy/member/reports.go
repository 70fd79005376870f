package member

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/client/resolve"
	"kvorum/process"
	"kvorum/proxy/codis"
)

// gauges are the metrics that InfluxDB and statsd get: their names, and their ways through the statistics.
var gauges = [][2]string{
	{"ops_total", "ops total"}, {"ops_fails", "ops fails"}, {"ops_redis_errors", "ops redis errors"}, {"ops_qps", "ops qps"},
	{"sessions_total", "sessions total"}, {"sessions_alive", "sessions alive"}, {"rusage_mem", "rusage mem"}, {"rusage_cpu", "rusage cpu"},
	{"runtime_gc_num", "runtime gc num"}, {"runtime_gc_total_pausems", "runtime gc total_pausems"}, {"runtime_num_procs", "runtime num_procs"},
	{"runtime_num_goroutines", "runtime num_goroutines"}, {"runtime_num_cgo_call", "runtime num_cgo_call"}, {"runtime_num_mem_offheap", "runtime mem_offheap"},
}

// eachGauge calls f with the name and the value of each gauge.
func (m *Member) eachGauge(f func(name string, value any)) {
	all := m.stats(withRuntime)
	for _, g := range gauges {
		var value any = all
		for step := range strings.FieldsSeq(g[1]) {
			value = value.(object)[step]
		}
		f(g[0], value)
	}
}

// startReports sends the statistics to the receivers that the file names, again and again.
func (m *Member) startReports() {
	f := m.file.Load()
	for _, r := range []struct {
		to     string
		period span
		send   func(f *File) error
	}{{f.ReportURL, f.ReportPeriod, m.sendOverview}, {f.InfluxURL, f.InfluxPeriod, m.sendToInflux}, {f.StatsdAddress, f.StatsdPeriod, m.sendToStatsd}} {
		if r.to == "" {
			continue
		}
		go func() {
			for failed := false; process.Pause(m.ctx, max(time.Duration(r.period), time.Second)); {
				err := r.send(f)
				if err != nil && !failed && m.ctx.Err() == nil {
					m.Log.Warningf("The statistics cannot be sent to %s: %s", r.to, logx.Reason(err))
				}
				failed = err != nil
			}
		}()
	}
}

func (m *Member) sendOverview(f *File) error {
	body, err := json.Marshal(m.overview(withRuntime))
	if err != nil {
		return err
	}
	return m.post(f.ReportURL, "application/json", body, "", "")
}

func (m *Member) sendToInflux(f *File) error {
	p, escape := &m.model, strings.NewReplacer(",", `\,`, " ", `\ `, "=", `\=`)
	line := []byte("codis_usage")
	for _, tag := range [][2]string{{"admin_addr", p.Admin}, {"hostname", p.Hostname}, {"product_name", p.Product}, {"proxy_addr", p.Address}, {"token", p.Token}} {
		if tag[1] != "" {
			line = fmt.Appendf(line, ",%s=%s", tag[0], escape.Replace(tag[1]))
		}
	}
	separator := " "
	m.eachGauge(func(name string, value any) {
		if fraction, is := value.(float64); is {
			line = fmt.Appendf(line, "%s%s=%f", separator, name, fraction)
		} else {
			line = fmt.Appendf(line, "%s%s=%di", separator, name, value)
		}
		separator = ","
	})
	to := strings.TrimSuffix(f.InfluxURL, "/") + "/write?" + url.Values{"db": {f.InfluxDatabase}, "precision": {"ns"}}.Encode()
	return m.post(to, "text/plain", fmt.Appendf(line, " %d\n", time.Now().UnixNano()), f.InfluxUser, f.InfluxPassword)
}

func (m *Member) sendToStatsd(f *File) error {
	conn, err := resolve.Default.DialContext(m.ctx, "udp", f.StatsdAddress)
	if err != nil {
		return err
	}
	plain := strings.NewReplacer(".", "_", ":", "_")
	prefix := strings.Join([]string{f.StatsdPrefix, m.model.Product, plain.Replace(m.model.Admin), plain.Replace(m.model.Address)}, ".")
	m.eachGauge(func(name string, value any) {
		if err == nil {
			_, err = fmt.Fprintf(conn, "%s.%s:%v|g", prefix, name, value)
		}
	})
	return errors.Join(err, conn.Close())
}

func (m *Member) post(to, kind string, body []byte, user, password string) error {
	ctx, cancel := context.WithTimeout(m.ctx, 5*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", kind)
	if user != "" {
		request.SetBasicAuth(user, password)
	}
	reply, err := codis.Client().Do(request)
	if err != nil {
		return err
	}
	reply.Body.Close()
	if reply.StatusCode >= http.StatusMultipleChoices {
		return errors.New(reply.Status)
	}
	return nil
}
