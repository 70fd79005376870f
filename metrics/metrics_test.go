package metrics

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"kvorum/base/hist"
)

func wantLines(t *testing.T, p *Page, lines ...string) {
	t.Helper()
	if text, want := string(p.Text()), strings.Join(lines, "\n")+"\n"; !strings.Contains(text, want) {
		t.Errorf("the page lacks\n%s\nIt has\n%s", want, text)
	}
}

func TestSeriesOfOneNameStandTogetherAndOnce(t *testing.T) {
	var p Page
	p.Add(Gauge, "a", "A.", 1, "x", "1")
	p.Add(Counter, "b_total", "B.", 1e15)
	p.Add(Gauge, "a", "A.", 0.5, "x", "2")
	p.Add(Gauge, "a", "A.", 7, "x", "1")
	wantLines(t, &p, "# HELP a A.", "# TYPE a gauge", `a{x="1"} 1`, `a{x="2"} 0.5`, "# HELP b_total B.", "# TYPE b_total counter", "b_total 1000000000000000")
}

// Scripts choose the codes of errors. One that Prometheus cannot read would cost all metrics of the server.
func TestAnyCodeOfAnErrorMakesAValidLabel(t *testing.T) {
	var p Page
	p.AddInfo("errorstat_a:\"b\\\xff:count=3\r\n", 0)
	wantLines(t, &p, `redis_errors_total{err="a:\"b\\`+"\uFFFD"+`"} 3`)
}

func TestHistogramsOfAnyUnitHaveTheSameBuckets(t *testing.T) {
	for _, unit := range []time.Duration{time.Nanosecond, time.Microsecond} {
		h := hist.New()
		for _, d := range []time.Duration{0, 2 * time.Microsecond, 2 * time.Millisecond, time.Minute} {
			h.Record(int64(d / unit))
		}
		var p Page
		p.AddHistogram("d", "D.", h, unit)
		wantLines(t, &p, `d_bucket{le="1e-06"} 1`, `d_bucket{le="3e-06"} 2`)
		wantLines(t, &p, `d_bucket{le="0.001"} 2`, `d_bucket{le="0.003"} 3`)
		wantLines(t, &p, `d_bucket{le="10"} 3`, `d_bucket{le="+Inf"} 4`, "d_sum 60.002002", "d_count 4")
	}
}

// serve returns the address of a Service that ends with the test.
func serve(t *testing.T) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := NewService(func(p *Page) { p.Add(Gauge, "a", "A.", 1) })
	s.Serve(ln)
	t.Cleanup(s.Close)
	return ln.Addr().String()
}

// There are more requests than connectionsMax: each one must give its slot back.
func TestServiceAnswersEachRequest(t *testing.T) {
	address := serve(t)
	for range connectionsMax {
		for request, want := range map[string]string{
			"GET /metrics?x=1 HTTP/1.1\r\nHost: a\r\n\r\n": "\r\n\r\n# HELP a A.\n# TYPE a gauge\na 1\n",
			"GET / HTTP/1.0\r\n\r\n":                       "The metrics are at /metrics",
			"DELETE /metrics HTTP/1.0\r\n\r\n":             http.StatusText(http.StatusMethodNotAllowed),
			"PING\r\n":                                     http.StatusText(http.StatusBadRequest),
		} {
			c, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.WriteString(c, request) // the reply shows whether it has arrived
			reply, err := io.ReadAll(c)
			c.Close()
			if !strings.Contains(string(reply), want) {
				t.Fatalf("%q: the reply lacks %q: %q, %v", request, want, reply, err)
			}
		}
	}
}
