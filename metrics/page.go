// Package metrics gives the metrics of a program to Prometheus: Page is the text that Prometheus reads, Service sends
// it over HTTP, and Page.AddInfo turns the text of INFO into the metrics of the Prometheus exporter for Redis
// (github.com/oliver006/redis_exporter, versions 1.45 to 1.88), with its names, types and labels.
//
// Names that begin with redis_ are the exporter's, and keep its spelling also where Prometheus advises another one. All other
// names begin with kvorum_ and follow the advice of `promtool check metrics`.
//
// I1: a Page has no series twice, and all its text is UTF-8: Prometheus would drop the whole page. I2: a Service
// makes one Page at a time.
//
// The package must not count anything itself: all metrics are read when somebody asks for them.
package metrics

import (
	"math"
	"strconv"
	"strings"
	"time"

	"kvorum/base/hist"
)

// Kind is the type of a metric.
type Kind string

// The kinds of metrics.
const (
	Gauge     Kind = "gauge"
	Counter   Kind = "counter"
	summary   Kind = "summary"
	histogram Kind = "histogram"
)

// Page collects metrics in any order and writes them in Prometheus's text format 0.0.4. The zero value is an empty page.
type Page struct {
	families []*family // all families, in the order in which they were added
	byName   map[string]*family
	series   map[string]bool // name and labels of each line
}

// family is all series with one name. The format wants their lines together.
type family struct{ text []byte }

// Add adds a series. labels are names and values in turn. A series that the page has already keeps its first value.
func (p *Page) Add(kind Kind, name, help string, value float64, labels ...string) {
	p.line(p.family(kind, name, help), name, value, labels)
}

// bounds are the upper bounds of the buckets of all histograms. They never change, so that histograms of
// different servers can be added.
var bounds = [...]time.Duration{
	time.Microsecond, 3 * time.Microsecond, 10 * time.Microsecond, 30 * time.Microsecond, 100 * time.Microsecond, 300 * time.Microsecond,
	time.Millisecond, 3 * time.Millisecond, 10 * time.Millisecond, 30 * time.Millisecond, 100 * time.Millisecond, 300 * time.Millisecond,
	time.Second, 3 * time.Second, 10 * time.Second,
}

// AddHistogram adds a histogram of durations in seconds. unit is the unit of the values in h. A value that is up to 3 % below a
// bound may count for the next bucket.
func (p *Page) AddHistogram(name, help string, h *hist.Histogram, unit time.Duration, labels ...string) {
	p.addHistogram(name, help, h, unit, bounds[:], time.Second, labels)
}

// exporterBounds are the bounds of LATENCY HISTOGRAM, in which the exporter's histograms count: 1, 2, 4 ... 66, 132 ... µs, up to a second.
var exporterBounds = func() (all []time.Duration) {
	for ns := time.Duration(1024); ns < 2*time.Second; ns *= 2 {
		all = append(all, (ns + ns/128 - 1).Truncate(time.Microsecond))
	}
	return all
}()

// AddCommandLatency adds the histograms of a command's execution time, which h has in nanoseconds: ours and the exporter's.
func (p *Page) AddCommandLatency(command string, h *hist.Histogram) {
	const help = "Time that the server has taken for a call of a command."
	labels := []string{"cmd", command}
	p.AddHistogram("kvorum_command_duration_seconds", help, h, time.Nanosecond, labels...)
	p.addHistogram("redis_commands_latencies_usec", help, h, time.Nanosecond, exporterBounds, time.Microsecond, labels)
}

// addHistogram adds h, whose values count in unit, as a histogram whose bounds and sum count in shown.
func (p *Page) addHistogram(name, help string, h *hist.Histogram, unit time.Duration, bounds []time.Duration, shown time.Duration, labels []string) {
	counts, bucket := make([]uint64, len(bounds)+1), 0
	h.Each(func(top int64, count uint64) {
		for bucket < len(bounds) && top > int64(bounds[bucket]/unit) {
			bucket++
		}
		counts[bucket] += count
	})
	f, sum := p.family(histogram, name, help), uint64(0)
	for i, count := range counts {
		bound := math.Inf(1)
		if i < len(bounds) {
			bound = float64(bounds[i]) / float64(shown)
		}
		sum += count
		p.line(f, name+"_bucket", float64(sum), with(labels, "le", strconv.FormatFloat(bound, 'g', -1, 64)))
	}
	p.line(f, name+"_sum", float64(h.Sum())*float64(unit)/float64(shown), labels)
	p.line(f, name+"_count", float64(sum), labels)
}

// with returns a copy of labels with one more label.
func with(labels []string, name, value string) []string {
	return append(labels[:len(labels):len(labels)], name, value)
}

// Text returns the page.
func (p *Page) Text() (text []byte) {
	for _, f := range p.families {
		text = append(text, f.text...)
	}
	return text
}

func (p *Page) family(kind Kind, name, help string) *family {
	if f := p.byName[name]; f != nil {
		return f
	}
	if p.byName == nil {
		p.byName, p.series = map[string]*family{}, map[string]bool{}
	}
	f := &family{text: []byte("# HELP " + name + " " + help + "\n# TYPE " + name + " " + string(kind) + "\n")}
	p.byName[name], p.families = f, append(p.families, f)
	return f
}

var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func (p *Page) line(f *family, name string, value float64, labels []string) {
	start := len(f.text)
	b := append(f.text, name...)
	opener := byte('{')
	for i := 0; i < len(labels); i += 2 {
		b = append(append(append(b, opener), labels[i]...), `="`...)
		b = append(append(b, labelEscapes.Replace(strings.ToValidUTF8(labels[i+1], "\uFFFD"))...), '"')
		opener = ','
	}
	if len(labels) > 0 {
		b = append(b, '}')
	}
	if series := string(b[start:]); !p.series[series] {
		p.series[series] = true
		f.text = append(strconv.AppendFloat(append(b, ' '), value, 'f', -1, 64), '\n')
	}
}

// OneIf returns the value of a gauge that says yes or no.
func OneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}
